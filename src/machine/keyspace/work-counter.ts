/** Counts the steps of the running operation of a tenant, see `machine/tenant-work.ts`. Not part of the state. */
import { TENANT_REQUEST_BYTES, TENANT_REQUEST_STEPS } from "../../base/limits.ts";

/** The price of a key or element that a command goes through. */
export const SCANNED_STEPS = 32;

/** Bytes that are copied for the price of one step. */
export const STEP_BYTES = Math.floor(TENANT_REQUEST_BYTES / TENANT_REQUEST_STEPS);

export function stepsOfBytes(bytes: number): number {
  return Math.floor(bytes / STEP_BYTES);
}

export class WorkCounter {
  #steps = 0;
  /** Infinity while no operation is metered. */
  #stepsMax = Infinity;
  #isCutShort = false;
  #isForDebtor = false;

  /** True while a script of a tenant in debt runs. Its work must be small, because no further charge deters it. */
  get isForDebtor(): boolean {
    return this.#isForDebtor;
  }

  /** True if some work was left out, so the result of the operation is incomplete and must not be used. */
  get isCutShort(): boolean {
    return this.#isCutShort;
  }

  /** The limit for the running operation; null if it is not metered. */
  get stepsMax(): number | null {
    return this.#stepsMax === Infinity ? null : this.#stepsMax;
  }

  begin(stepsMax: number, isForDebtor: boolean): void {
    this.#isForDebtor = isForDebtor;
    this.#steps = 0;
    this.#stepsMax = stepsMax;
  }

  /** Returns the steps since {@link begin}. */
  end(): number {
    this.#stepsMax = Infinity;
    this.#isCutShort = false;
    this.#isForDebtor = false;
    return this.#steps;
  }

  /** Notes that work was left out. */
  cutShort(): void {
    this.#isCutShort = true;
  }

  add(steps: number): void {
    if (this.#stepsMax !== Infinity) this.#steps += steps;
  }

  /** Adds steps of work that is about to be done. False if the caller must leave it out. */
  take(steps: number): boolean {
    if (this.#stepsMax === Infinity) return true;
    this.#steps += steps;
    if (this.#steps > this.#stepsMax) this.#isCutShort = true;
    return !this.#isCutShort;
  }
}

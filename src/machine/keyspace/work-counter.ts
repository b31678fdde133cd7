/** Counts the steps of a tenant's running operation, see `machine/tenant-work.ts`. The counter is not stored. */
import { TENANT_REQUEST_BYTES, TENANT_REQUEST_STEPS } from "../../base/limits.ts";

/** The steps charged for each key or element that a command scans. */
export const SCANNED_STEPS = 32;

/** The number of copied bytes that count as one step. */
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

  /** True while a script of a throttled tenant runs. Its work must be small, because no further charge deters it. */
  get isForDebtor(): boolean {
    return this.#isForDebtor;
  }

  /**
   * True if work was skipped because of the tenant's limits, so the result of the operation is incomplete and must not be
   * used.
   */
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

  /** Records that work was skipped because of the tenant's limits. */
  cutShort(): void {
    this.#isCutShort = true;
  }

  add(steps: number): void {
    if (this.#stepsMax !== Infinity) this.#steps += steps;
  }

  /** Charges for work that is about to be done. Returns false if the limit is exceeded and the caller must skip it. */
  take(steps: number): boolean {
    if (this.#stepsMax === Infinity) return true;
    this.#steps += steps;
    if (this.#steps > this.#stepsMax) this.#isCutShort = true;
    return !this.#isCutShort;
  }
}

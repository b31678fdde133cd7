/**
 * Measures how long a connection's buffered commands have waited for the node to work through earlier commands.
 *
 * Scripts wait for room in the `HeavyWindow` and in the fair queue, and transactions for earlier replies, so they rarely
 * queue in `Intake`. Its time limit applies to them too. Time alone cannot tell an overload from a bulk load, so commands
 * are overdue only while many connections of their tenant are behind.
 */
import type { Millis } from "../../base/ids.ts";
import { HEAVY_WINDOW_LATE_MS } from "../../base/limits.ts";

/** Up to this many connections of one tenant can be behind by half of the time limit without a rejection. */
export const DEEP_PIPELINES_MAX = 32;

/** The most that one wait adds to a waiting time. A longer wait is a process pause or an election, not overload. */
export const STEP_MS_MAX: Millis = 1_000;

/** Input that arrives within this time counts from the arrival of its first part. */
const ARRIVAL_MS: Millis = 100;

/** The connections of one tenant that are behind. */
interface Crowd {
  size: number;
  /** Rejections shrink the crowd, so it counts for a while longer. Otherwise its last connections would stay behind. */
  largeUntilMs: Millis;
}

/** Shared by all connections of a node. */
export interface LagTotal {
  readonly waitMsMax: Millis;
  readonly crowds: Map<number, Crowd>;
}

/** Exists only while the connection has input that waits. Offsets count all bytes that the connection has received. */
export class InputLag {
  /** True while the wait is for a pipeline barrier. That takes a round trip on an idle node too, so only a late reply counts. */
  isAtBarrier = false;
  readonly #waitMsMax: Millis;
  readonly #crowd: Crowd;
  /** The end of each part of the input, and the value of {@link #waitedMs} at its arrival. Oldest first. */
  readonly #arrivals: { through: number; readonly waitedMs: Millis }[] = [];
  /** The time that the connection had waited in all when its last command started. */
  #waitedMs: Millis = 0;
  #startedAtMs: Millis;
  #isBehind = false;

  constructor({ waitMsMax, crowds }: LagTotal, tenant: number, nowMs: Millis) {
    this.#waitMsMax = waitMsMax;
    this.#crowd = crowds.get(tenant) ?? { size: 0, largeUntilMs: -Infinity };
    crowds.set(tenant, this.#crowd);
    this.#startedAtMs = nowMs;
  }

  /** Records that the input up to the offset `through` has arrived. */
  arrived(through: number, nowMs: Millis): void {
    const waitedMs = this.#waitedBy(nowMs);
    const last = this.#arrivals.at(-1);
    if (last !== undefined && waitedMs - last.waitedMs < ARRIVAL_MS) last.through = through;
    else if (last?.through !== through) this.#arrivals.push({ through, waitedMs });
  }

  /** Records that the command at `offset` starts. Returns true if it has waited too long. */
  starts(offset: number, nowMs: Millis): boolean {
    this.#waitedMs = this.#waitedBy(nowMs);
    this.#startedAtMs = nowMs;
    while ((this.#arrivals[0]?.through ?? Infinity) <= offset) this.#arrivals.shift();
    const ageMs = this.#waitedMs - (this.#arrivals[0]?.waitedMs ?? this.#waitedMs);
    const crowd = this.#crowd;
    this.#setBehind(ageMs >= this.#waitMsMax / 2);
    if (crowd.size > DEEP_PIPELINES_MAX) crowd.largeUntilMs = nowMs + this.#waitMsMax;
    return ageMs >= this.#waitMsMax && nowMs < crowd.largeUntilMs;
  }

  end(): void {
    this.#setBehind(false);
  }

  #waitedBy(nowMs: Millis): Millis {
    const stepMs = nowMs - this.#startedAtMs;
    if (this.isAtBarrier && stepMs <= HEAVY_WINDOW_LATE_MS) return this.#waitedMs;
    return this.#waitedMs + Math.min(stepMs, STEP_MS_MAX);
  }

  #setBehind(isBehind: boolean): void {
    this.#crowd.size += Number(isBehind) - Number(this.#isBehind);
    this.#isBehind = isBehind;
  }
}

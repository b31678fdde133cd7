/**
 * Group time is the clock that TTLs and leases are measured on.
 *
 * A leader continues from the last applied stamp using its own monotonic clock. Group time therefore never jumps, never
 * runs faster than real time, and stops while there is no leader. A failover can extend a lease but never shorten it.
 */
import { assert } from "../base/assert.ts";
import type { Millis, WallMillis } from "../base/ids.ts";
import type { Clock } from "../base/ports.ts";

/** The difference between two clocks that count whole milliseconds varies by this much from rounding alone. */
const ROUNDING_MS = 1;

/** If the process is preempted during this many measurements in a row, the last one is used anyway. */
const ATTEMPTS_MAX = 5;

export class GroupTime {
  readonly #clock: Clock;
  #baseMs: Millis;
  #startedAtMs: Millis | null = null;
  /** Wall time minus group time. NaN until it has been measured. */
  #offsetMs: Millis = NaN;
  /** The latest applied stamp, and when this node first observed it. */
  #observed = { stampMs: NaN, atMs: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#baseMs = 0;
  }

  /** Starts the clock. Call it when this node is the leader and has applied all earlier entries. */
  start(lastAppliedMs: Millis): void {
    this.#baseMs = lastAppliedMs;
    this.#startedAtMs = this.#clock.monotonicMs();
    this.#offsetMs = NaN;
  }

  stop(): void {
    this.#startedAtMs = null;
  }

  get running(): boolean {
    return this.#startedAtMs !== null;
  }

  /** Returns the group time, rounded down to a millisecond. The clock must be running. */
  nowMs(): Millis {
    assert(this.#startedAtMs !== null, "only a leader stamps");
    return this.#baseMs + Math.floor(this.#clock.monotonicMs() - this.#startedAtMs);
  }

  /** Call this on each tick, with the last applied stamp and the monotonic time. */
  observe(stampMs: Millis, atMs: Millis): void {
    if (stampMs !== this.#observed.stampMs) this.#observed = { stampMs, atMs };
  }

  /** Estimates the group time on any replica, although the last stamp of an idle group is seconds old. Never decide safety by it. */
  estimateMs(lastAppliedMs: Millis): Millis {
    const { stampMs, atMs } = this.#observed;
    return lastAppliedMs + (stampMs === lastAppliedMs ? this.#clock.monotonicMs() - atMs : 0);
  }

  /**
   * Returns the wall time that corresponds to group time `nowMs`, within one millisecond. The offset between the two
   * stays fixed until the wall clock is set or drifts, so PEXPIREAT and PEXPIRETIME convert a timestamp consistently.
   */
  wallMs(nowMs: Millis): WallMillis {
    if (!this.#matchesOffset(this.#clock.wallMs() - nowMs)) {
      // The clocks also seem to differ if the process was preempted after it read `nowMs`.
      const offsetMs = this.#measureOffset();
      if (!this.#matchesOffset(offsetMs)) this.#offsetMs = offsetMs;
    }
    return nowMs + this.#offsetMs;
  }

  #matchesOffset(offsetMs: Millis): boolean {
    return Math.abs(offsetMs - this.#offsetMs) <= ROUNDING_MS;
  }

  /** Reads both clocks within one millisecond of group time, so that only rounding affects the result. */
  #measureOffset(): Millis {
    for (let attempt = 1; ; attempt += 1) {
      const beforeMs = this.nowMs();
      const wallMs = this.#clock.wallMs();
      if (this.nowMs() === beforeMs || attempt === ATTEMPTS_MAX) return wallMs - beforeMs;
    }
  }
}

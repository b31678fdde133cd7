/** Decides how long a node must have been healthy before leadership returns to it. Each relapse doubles the time. */
import { backOff } from "../../base/scheduling/backoff.ts";
import type { Millis } from "../../base/ids.ts";

/** With the default timing, a probation lasts from 10 s to 320 s. */
const FACTOR_MAX = 64;

export class Probation {
  readonly #steadyMs: Millis;
  #faults = 0;
  #outages = 0;
  #isFaulty = false;
  #faultyAtMs: Millis = -Infinity;

  constructor(steadyMs: Millis) {
    this.#steadyMs = steadyMs;
  }

  /** The number of recent faults in which the node heard from no peer. */
  get outages(): number {
    return this.#outages;
  }

  update(fault: "degraded" | "isolated" | null, nowMs: Millis): void {
    this.#forgetOldFaults(nowMs);
    if (fault !== null && !this.#isFaulty) {
      this.#faults += 1;
      if (fault === "isolated") this.#outages += 1;
    }
    this.#isFaulty = fault !== null;
    if (this.#isFaulty) this.#faultyAtMs = nowMs;
  }

  /** For a peer, which forgets its own faults when it restarts. One crash needs no more than the usual wait. */
  crashed(nowMs: Millis): void {
    this.#forgetOldFaults(nowMs);
    if (this.#faultyAtMs !== -Infinity) this.#faults += 1;
    this.#faultyAtMs = nowMs;
  }

  isOver(nowMs: Millis): boolean {
    return nowMs - this.#faultyAtMs >= backOff(this.#steadyMs, this.#faults, FACTOR_MAX);
  }

  reset(): void {
    this.#faults = 0;
    this.#outages = 0;
    this.#faultyAtMs = -Infinity;
  }

  #forgetOldFaults(nowMs: Millis): void {
    if (nowMs - this.#faultyAtMs > 2 * FACTOR_MAX * this.#steadyMs) this.reset();
  }
}

/** Limits a recurring warning to one per minute, so that its cause cannot flood the log. */
import type { Millis } from "../ids.ts";

const WARNING_INTERVAL_MS: Millis = 60_000;

/** Use one throttle for each kind of warning. With a shared throttle, a harmless warning can hide a serious one. */
export class WarningThrottle {
  #warnedAtMs: Millis = -Infinity;

  /** Returns true if the caller should log the warning, and then starts a new interval. `nowMs` must be monotonic. */
  allows(nowMs: Millis): boolean {
    if (nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return false;
    this.#warnedAtMs = nowMs;
    return true;
  }
}

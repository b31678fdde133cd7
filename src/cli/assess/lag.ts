/** Detects that the reader of MONITOR has fallen behind. The clocks of Redis and of this machine need not agree. */
import type { Millis, WallMillis } from "../../base/ids.ts";

export const LAG_MS_MAX = 2_000;
/** After a pause of Redis or of this process, the reader has this long to catch up. */
const CATCH_UP_MS = 500;
/** The clocks may drift apart by this share of the time. */
const DRIFT = 0.001;

export class LagMeter {
  /** The shortest time from Redis's timestamp to its arrival, which includes the difference between the clocks. */
  #leastDelayMs = Infinity;
  #behindSinceMs: Millis | null = null;

  /** Call this when new lines have been processed, with the time of the last one and the monotonic time. */
  isBehind(lineMs: WallMillis, nowMs: Millis): boolean {
    const delayMs = (1 - DRIFT) * nowMs - lineMs;
    this.#leastDelayMs = Math.min(this.#leastDelayMs, delayMs);
    if (delayMs - this.#leastDelayMs <= LAG_MS_MAX) this.#behindSinceMs = null;
    else this.#behindSinceMs ??= nowMs;
    return nowMs - (this.#behindSinceMs ?? nowMs) >= CATCH_UP_MS;
  }
}

/** Measures the time that a log covers. It errs on the short side, because extra time would end leases that were valid. */
import type { Millis, WallMillis } from "../../base/ids.ts";

/** A line that is older by less than this is out of order. A larger difference is a step of the server's clock. */
const STEP_MS = 2_000;

export class LogClock {
  nowMs: Millis = 0;
  /** Converts a timestamp to {@link nowMs}. */
  #offsetMs: number | null = null;
  /** The offset before the last step back. The step may be undone, or the log may mix the lines of two servers. */
  #earlierOffsetMs = -Infinity;

  advanceTo(wallMs: WallMillis): void {
    let offsetMs = this.#offsetMs ?? -wallMs;
    if (wallMs + offsetMs < this.nowMs - STEP_MS) {
      this.#earlierOffsetMs = offsetMs;
      offsetMs = this.nowMs - wallMs;
    } else if (wallMs + this.#earlierOffsetMs >= this.nowMs - STEP_MS) {
      offsetMs = this.#earlierOffsetMs;
      this.#earlierOffsetMs = -Infinity;
    }
    this.#offsetMs = offsetMs;
    this.nowMs = Math.max(this.nowMs, wallMs + offsetMs);
  }
}

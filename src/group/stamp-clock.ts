/**
 * The clock of the stamps that agents put on their commands. A stamp from the past or the future gets its command
 * rejected, so the nodes must agree on this clock even if their wall clocks are wrong.
 *
 * It starts at the wall clock, continues with the monotonic clock, and follows any node that is ahead.
 */
import type { Millis, WallMillis } from "../base/ids.ts";
import { RECEIPT_STAMP_AHEAD_MS_MAX } from "../base/limits.ts";
import type { Clock } from "../base/ports.ts";

export class StampClock {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #offsetMs: Millis;

  constructor(clock: Pick<Clock, "monotonicMs" | "wallMs">) {
    this.#clock = clock;
    this.#offsetMs = clock.wallMs() - clock.monotonicMs();
  }

  nowMs(): WallMillis {
    return Math.max(0, Math.floor(this.#clock.monotonicMs() + this.#offsetMs));
  }

  /** Call this with the time that another node has reported. */
  follow(stampMs: WallMillis): void {
    this.#offsetMs = Math.max(this.#offsetMs, stampMs - this.#clock.monotonicMs());
  }

  /**
   * Call this with the highest stamp that a group has stored. It corrects a cluster that has restarted with its wall
   * clocks set back. A stamp that a leader could accept now is ignored, or an agent could push the clock ahead.
   */
  followStored(stampMs: WallMillis): void {
    if (stampMs > this.nowMs() + 2 * RECEIPT_STAMP_AHEAD_MS_MAX) this.follow(stampMs);
  }
}

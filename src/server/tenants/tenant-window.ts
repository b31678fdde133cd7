/**
 * Limits the heavy commands that all connections of a tenant have in flight on this node. Their cost is known only after
 * they have run, so the limit starts small and doubles with each round trip, like a connection's `HeavyWindow`.
 */
import { TENANT_WINDOW_START } from "../../base/limits.ts";
import type { HeavyCounter } from "../heavy-window.ts";

/** A slow script also keeps the window full for a while, and must not let in more of its kind. */
const PATIENCE_CHECKS = 25;

export class TenantWindow implements HeavyCounter {
  readonly #onRoom: () => void;
  #size = TENANT_WINDOW_START;
  #inFlight = 0;
  /** The window grows only as far as it is used, so that a slow trickle does not prepare a burst. */
  #peak = 0;
  #checksWithoutReply = 0;

  constructor(onRoom: () => void) {
    this.#onRoom = onRoom;
  }

  get isFull(): boolean {
    return this.#inFlight >= this.#size;
  }

  count(change: number): void {
    this.#inFlight += change;
    if (change >= 0) {
      this.#peak = Math.max(this.#peak, Math.min(this.#inFlight, this.#size));
      return;
    }
    this.#checksWithoutReply = 0;
    if (this.#size < 2 * this.#peak) this.#size += 1;
    this.#onRoom();
  }

  /** Call this periodically. If no replies come, it admits one more command, so that those that wait for a failed group or for a lock do not stop the others. */
  widen(): void {
    if (!this.isFull) return;
    this.#checksWithoutReply += 1;
    if (this.#checksWithoutReply > PATIENCE_CHECKS) this.#size = this.#inFlight + 1;
  }

  restart(): void {
    this.#size = TENANT_WINDOW_START;
    this.#peak = 0;
  }
}

/**
 * Limits the heavy commands that all connections of a tenant have in flight on this node. Their cost is known only after
 * they have run, so the limit starts small and doubles with each round trip, like a connection's `HeavyWindow`.
 */
import { TENANT_WINDOW_START } from "../../base/limits.ts";
import type { HeavyCounter } from "../heavy-window.ts";

export class TenantWindow implements HeavyCounter {
  readonly #onRoom: () => void;
  #size = TENANT_WINDOW_START;
  #inFlight = 0;
  /** The window grows only as far as it is used, so that a slow trickle does not prepare a burst. */
  #peak = 0;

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
    if (this.#size < 2 * this.#peak) this.#size += 1;
    this.#onRoom();
  }

  /** Admits one more command, so that those that wait for a failed group or for a lock do not stop the others. */
  widen(): void {
    if (this.isFull) this.#size = this.#inFlight + 1;
  }

  restart(): void {
    this.#size = TENANT_WINDOW_START;
    this.#peak = 0;
  }
}

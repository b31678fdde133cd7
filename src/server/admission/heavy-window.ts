/**
 * Limits the heavy commands (`machine/operations/heavy.ts`) that one connection has in flight.
 *
 * The cost of such a command is known only from its reply, and a logged command cannot wait for its client. Like TCP's
 * congestion window, the limit therefore starts small, doubles with each round trip, and shrinks when replies are large
 * or late. The rest of the pipeline waits as unparsed input, where it cannot time out or delay other clients.
 */
import type { Millis } from "../../base/ids.ts";
import {
  HEAVY_WINDOW_BYTES,
  HEAVY_WINDOW_LATE_MS,
  HEAVY_WINDOW_MAX,
  HEAVY_WINDOW_START,
} from "../../base/limits.ts";

/** Shared by all connections of a node. */
export interface HeavyTotal {
  inFlight: number;
}

export class HeavyWindow {
  /** True if the connection's next command must wait for a reply. */
  isFull = false;
  /** True if the last reply was large or late. */
  isShrinking = false;
  /** True if a write has started since the window was last empty. */
  hasWrites = false;
  readonly #total: HeavyTotal;
  #size = HEAVY_WINDOW_START;
  #inFlight = 0;
  #isClosed = false;

  constructor(total: HeavyTotal) {
    this.#total = total;
  }

  started(isWrite: boolean): void {
    this.hasWrites ||= isWrite;
    this.#count(1);
  }

  answered(replyBytes: number, tookMs: Millis): void {
    const isLate = tookMs > HEAVY_WINDOW_LATE_MS;
    const bySpeed = isLate && this.#size >= HEAVY_WINDOW_START ? this.#size - 1 : this.#size + 1;
    const bySize = Math.ceil(HEAVY_WINDOW_BYTES / replyBytes);
    this.isShrinking = isLate || bySize < bySpeed;
    this.#size = Math.min(bySpeed, bySize, HEAVY_WINDOW_MAX);
    this.#count(-1);
  }

  /** Stops limiting and counting the connection's commands. */
  close(): void {
    this.#count(-this.#inFlight);
    this.#isClosed = true;
  }

  #count(change: number): void {
    if (this.#isClosed) return;
    this.#inFlight += change;
    this.#total.inFlight += change;
    if (this.#inFlight === 0) this.hasWrites = false;
    // Many small windows add up, so on a busy node only connections with cheap replies may pipeline.
    const isCrowded = this.#size <= HEAVY_WINDOW_START && this.#total.inFlight > HEAVY_WINDOW_MAX;
    this.isFull = this.#inFlight >= (isCrowded ? 1 : this.#size);
  }
}

/**
 * Limits the bytes that a bulk transfer has in flight. Heartbeats and requests queue behind those bytes on the same
 * link, so the window follows the delay that it adds to a round trip. Distance and a slow disk do not shrink it.
 */

/** Takes a quarter of a second at 1 Mbit/s. */
const BYTES_MIN = 32 * 1024;

/** The window doubles up to the first added delay, and halves beyond the second. An election takes at least 12 ticks. */
const GROW_TICKS = 1;
const SHRINK_TICKS = 4;

export class BulkWindow {
  readonly #bytesMax: number;
  #bytes = BYTES_MIN;
  /** The round trip time without this transfer's queue. */
  #baseTicks = Infinity;
  /** The number of consecutive round trips at this size that added little delay. */
  #promptTrips = 0;
  #hasShrunk = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return Math.min(this.#bytes, this.#bytesMax);
  }

  /** Reports the round trip time of data that was sent while the window had the size `bytes`. */
  acknowledged(bytes: number, ticks: number): void {
    if (bytes !== this.bytes) return;
    // A delay that remains with the smallest window has another cause, and gradually counts as normal.
    this.#baseTicks = Math.min(ticks, this.#baseTicks + (bytes <= BYTES_MIN ? 1 : 0));
    const addedTicks = ticks - this.#baseTicks;
    this.#promptTrips = addedTicks <= GROW_TICKS ? this.#promptTrips + 1 : 0;
    // On a full link, other traffic queues behind the data and delays only the next round trip, so one proves little.
    if (this.#promptTrips >= (this.#hasShrunk ? 2 : 1)) {
      this.#bytes = 2 * bytes;
      this.#promptTrips = 0;
    } else if (addedTicks > SHRINK_TICKS) {
      this.#bytes = Math.max(BYTES_MIN, bytes / 2);
      this.#hasShrunk = true;
    }
  }
}

/** The stamps of a stream's `data` frames. A command gets the stamp of the frame that contains its last byte. */
import type { WallMillis } from "../../base/ids.ts";

/** The `data` frames with different stamps that may wait for their commands to start. */
export const STAMPS_MAX = { loggedIn: 65_536, anonymous: 4_096 };

/** The memory for one waiting stamp. */
export const STAMP_BYTES = 64;

export class FrameStamps {
  readonly #restart: number;
  #received: number;
  /** From `#head` on, the end and the stamp of each frame whose commands have not all started. */
  #stamps: { end: number; readonly stamp: WallMillis }[] = [];
  #head = 0;

  /** `restart` is the offset at which the first frame starts. */
  constructor(restart: number) {
    this.#restart = restart;
    this.#received = restart;
  }

  /** The offset at which the last frame ends. */
  get received(): number {
    return this.#received;
  }

  /** Records the next frame. Returns false if too many stamps are waiting. */
  add(bytes: number, stamp: WallMillis, isLoggedIn: boolean): boolean {
    this.#received += bytes;
    const last = this.#stamps.at(-1);
    if (last?.stamp === stamp) {
      last.end = this.#received;
      return true;
    }
    const most = STAMPS_MAX[isLoggedIn ? "loggedIn" : "anonymous"];
    return this.#stamps.push({ end: this.#received, stamp }) <= most + this.#head;
  }

  /** Gives all waiting commands a new stamp [S10]. */
  replaceAll(stamp: WallMillis): void {
    this.#stamps = [{ end: this.#received, stamp }];
    this.#head = 0;
  }

  /** Returns the stamp of the frame that contains the byte before `offset`. Offsets must be asked in ascending order. */
  take(offset: number): WallMillis {
    const stamps = this.#stamps;
    while ((stamps[this.#head]?.end ?? Infinity) < offset) this.#head += 1;
    const { stamp = 0, end = Infinity } = stamps[this.#head] ?? {};
    if (end === offset && offset > this.#restart) this.#head += 1;
    if (this.#head === stamps.length) stamps.length = 0;
    else if (this.#head > stamps.length / 2) this.#stamps = stamps.slice(this.#head);
    else return stamp;
    this.#head = 0;
    return stamp;
  }
}

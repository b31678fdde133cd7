/**
 * What was written to a file and is not on the disk yet, as Linux has it: the next process reads it, and
 * a power cut takes it away. A flush that fails leaves it looking flushed, so that no later flush takes it
 * to the disk: it has to be written again.
 */
import type { Prng } from "../../../src/base/prng.ts";

export interface FileWrite {
  /** A later write at the same place covers this one. */
  readonly place: number;
  /** Changes what processes read, and returns what changes it back. */
  readonly apply: () => () => void;
  /** Called when it is on the disk. */
  readonly flushed: () => void;
}

interface CachedWrite {
  readonly write: FileWrite;
  readonly takeBack: () => void;
  /** The next flush takes it to the disk. */
  dirty: boolean;
}

export class PageCache {
  readonly #writes = new Map<number, CachedWrite>();

  /** The last place of what is not on the disk, or 0. */
  get lastPlace(): number {
    return Math.max(0, ...this.#writes.keys());
  }

  write(write: FileWrite): void {
    this.#writes.get(write.place)?.takeBack();
    this.#writes.set(write.place, { write, takeBack: write.apply(), dirty: true });
  }

  flush(): void {
    for (const [place, { write, dirty }] of this.#writes) {
      if (!dirty) continue;
      this.#writes.delete(place);
      write.flushed();
    }
  }

  failFlush(): void {
    for (const cached of this.#writes.values()) cached.dirty = false;
  }

  /** Writes in place, unchanged, all that is not on the disk. */
  writeAgain(): void {
    for (const cached of this.#writes.values()) cached.dirty = true;
  }

  /** Each write is gone, or had come to the disk by itself. Returns how many are gone. */
  losePower(random: Prng): number {
    const cached = [...this.#writes.values()].reverse();
    this.#writes.clear();
    let gone = 0;
    for (const { write, takeBack } of cached) {
      if (random.chance(1, 2)) {
        write.flushed();
      } else {
        takeBack();
        gone += 1;
      }
    }
    return gone;
  }
}

/**
 * Models the Linux page cache. Unsynced writes are visible to the next process, but a power cut can discard
 * them. A failed fsync marks them clean, so no later fsync persists them unless they are written again.
 */
import type { Prng } from "../../../src/base/prng.ts";

export interface FileWrite {
  /** A later write to the same position overwrites this one. */
  readonly place: number;
  /** Makes the write visible to processes. Returns the undo function. */
  readonly apply: () => () => void;
  /** Called when the write reaches the disk. */
  readonly flushed: () => void;
}

interface CachedWrite {
  readonly write: FileWrite;
  readonly takeBack: () => void;
  /** True if the next fsync will persist the write. */
  dirty: boolean;
}

export class PageCache {
  readonly #writes = new Map<number, CachedWrite>();

  /** The highest position with an unsynced write, or 0. */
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

  /** Rewrites all unsynced data in place, which marks it dirty again. */
  writeAgain(): void {
    for (const cached of this.#writes.values()) cached.dirty = true;
  }

  /** Randomly discards or persists each unsynced write. Returns the number of discarded writes. */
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

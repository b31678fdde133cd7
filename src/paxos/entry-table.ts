/**
 * Stores log entries by log index.
 *
 * Consecutive entries are kept in an array, so the newest ones share a cache line. In a hash table with thousands of
 * entries, nearly every lookup would miss the CPU cache.
 */
import type { LogIndex } from "../base/ids.ts";

export class EntryTable<Entry extends { readonly index: LogIndex }> {
  /** The entries from {@link #first} up to the first gap. */
  readonly #consecutive: Entry[] = [];
  /** The entries after the first gap, which can be arbitrarily long on a lagging follower. */
  readonly #scattered = new Map<LogIndex, Entry>();
  #hasGap = false;
  #first: LogIndex;

  /** The table holds only entries after `cut`. */
  constructor(cut: LogIndex) {
    this.#first = cut + 1;
  }

  get(index: LogIndex): Entry | undefined {
    const offset = index - this.#first;
    if (offset >= 0 && offset < this.#consecutive.length) return this.#consecutive[offset];
    return this.#hasGap ? this.#scattered.get(index) : undefined;
  }

  /** The entry's log index must be unused, and after the last cut. */
  add(entry: Entry): void {
    if (entry.index === this.#end) {
      this.#consecutive.push(entry);
      if (this.#hasGap) this.#closeGap();
    } else {
      this.#scattered.set(entry.index, entry);
      this.#hasGap = true;
    }
  }

  /** Returns the entries after `index`, in unspecified order. */
  after(index: LogIndex): readonly Entry[] {
    const scattered = [...this.#scattered.values()].filter((entry) => entry.index > index);
    return [...this.#consecutive.slice(Math.max(0, index + 1 - this.#first)), ...scattered];
  }

  /** Removes all entries up to `index`. */
  cutThrough(index: LogIndex): void {
    if (index < this.#first) return;
    this.#consecutive.splice(0, index + 1 - this.#first);
    this.#first = index + 1;
    for (const known of this.#scattered.keys()) if (known <= index) this.#scattered.delete(known);
    this.#closeGap();
  }

  /** The first missing log index. */
  get #end(): LogIndex {
    return this.#first + this.#consecutive.length;
  }

  #closeGap(): void {
    const scattered = this.#scattered;
    for (let next = scattered.get(this.#end); next !== undefined; next = scattered.get(this.#end)) {
      scattered.delete(next.index);
      this.#consecutive.push(next);
    }
    this.#hasGap = scattered.size > 0;
  }
}

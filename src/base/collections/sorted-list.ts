/**
 * A sorted list for long queues. Supports insertion, removal and finding the rank of an item.
 *
 * Items are stored in chunks of limited length. An update finds its chunk by binary search and shifts items
 * only within that chunk. A rank query adds up the lengths of the preceding chunks. With 100,000 items, that
 * is about 17 comparisons, at most {@link CHUNK_ITEMS_MAX} moves and about 400 additions.
 */
import { assert } from "../assert.ts";

/** The maximum number of items in a chunk. Shifting this many is cheap, and 100,000 items need only 400 chunks. */
export const CHUNK_ITEMS_MAX = 256;

/** Adjacent chunks are merged if they have at most this many items in total, which keeps chunks a quarter full. */
const MERGED_ITEMS_MAX = CHUNK_ITEMS_MAX / 2;

/**
 * A list sorted by `before`, which must be a strict total order and must not change while an item is in the
 * list. The order is then independent of the insertion order, so all replicas agree on it.
 */
export class SortedList<T> {
  /** No chunk is empty. */
  readonly #chunks: T[][] = [];
  /** The last item of each chunk, so that a search needs to read only one chunk. */
  readonly #lasts: T[] = [];
  readonly #before: (a: T, b: T) => boolean;
  #size = 0;

  constructor(before: (a: T, b: T) => boolean) {
    this.#before = before;
  }

  get size(): number {
    return this.#size;
  }

  /** The first item, or null. */
  first(): T | null {
    return this.#chunks[0]?.[0] ?? null;
  }

  /** Returns the item at a zero-based index, or null if the index is out of range. */
  at(index: number): T | null {
    let left = index;
    if (left < 0) return null;
    for (const chunk of this.#chunks) {
      if (left < chunk.length) return chunk[left] ?? null;
      left -= chunk.length;
    }
    return null;
  }

  /** Returns the zero-based index of an item, or -1 if it is not in the list. */
  indexOf(item: T): number {
    const chunkIndex = this.#chunkFor(item);
    const place = this.#chunks[chunkIndex]?.indexOf(item) ?? -1;
    if (place < 0) return -1;
    let index = place;
    for (let earlier = 0; earlier < chunkIndex; earlier++) {
      index += (this.#chunks[earlier] as T[]).length;
    }
    return index;
  }

  /** Inserts an item, which must not be in the list yet. */
  insert(item: T): void {
    const chunks = this.#chunks;
    this.#size += 1;
    let chunkIndex = this.#chunkFor(item);
    let chunk = chunks[chunkIndex];
    if (chunk === undefined) {
      // Append without splitting. Most items arrive in order, so this keeps the earlier chunks full.
      chunk = chunks[chunks.length - 1];
      if (chunk === undefined || chunk.length === CHUNK_ITEMS_MAX) chunks.push([item]);
      else chunk.push(item);
      this.#lasts[chunks.length - 1] = item;
      return;
    }
    if (chunk.length === CHUNK_ITEMS_MAX) {
      const rest = chunk.splice(CHUNK_ITEMS_MAX / 2);
      const last = chunk[chunk.length - 1] as T;
      chunks.splice(chunkIndex + 1, 0, rest);
      this.#lasts.splice(chunkIndex, 0, last);
      if (this.#before(last, item)) {
        chunkIndex += 1;
        chunk = rest;
      }
    }
    const place = this.#placeIn(chunk, item);
    assert(chunk[place] !== item, "the item is not in this list yet");
    for (let index = chunk.length; index > place; index--) chunk[index] = chunk[index - 1] as T;
    chunk[place] = item;
  }

  /** Removes an item, which must be in this list. */
  remove(item: T): void {
    const chunkIndex = this.#chunkFor(item);
    const chunk = this.#chunks[chunkIndex];
    // A linear scan only compares references. A binary search would read items, usually missing the CPU
    // cache.
    const place = chunk === undefined ? -1 : chunk.indexOf(item);
    assert(chunk !== undefined && place >= 0, "the item is in this list");
    this.#size -= 1;
    if (place === 0) {
      chunk.shift();
    } else {
      for (let index = place + 1; index < chunk.length; index++)
        chunk[index - 1] = chunk[index] as T;
      chunk.pop();
    }
    if (place === chunk.length && place > 0) this.#lasts[chunkIndex] = chunk[place - 1] as T;
    this.#tidy(chunkIndex, chunk);
  }

  /** Iterates in order. The list must not change during iteration. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (const chunk of this.#chunks) yield* chunk;
  }

  /** Drops the chunk if it is empty, or merges it with a neighbour if both are short. */
  #tidy(chunkIndex: number, chunk: readonly T[]): void {
    const chunks = this.#chunks;
    if (chunk.length === 0) {
      if (chunkIndex === 0) {
        chunks.shift();
        this.#lasts.shift();
      } else {
        chunks.splice(chunkIndex, 1);
        this.#lasts.splice(chunkIndex, 1);
      }
    } else if (!this.#mergeWithNext(chunkIndex)) {
      this.#mergeWithNext(chunkIndex - 1);
    }
  }

  #mergeWithNext(chunkIndex: number): boolean {
    const chunk = this.#chunks[chunkIndex];
    const next = this.#chunks[chunkIndex + 1];
    if (chunk === undefined || next === undefined) return false;
    if (chunk.length + next.length > MERGED_ITEMS_MAX) return false;
    for (const moved of next) chunk.push(moved);
    this.#chunks.splice(chunkIndex + 1, 1);
    this.#lasts.splice(chunkIndex, 1);
    return true;
  }

  /** Finds the chunk in which `item` belongs: the first one whose last item does not sort before it. */
  #chunkFor(item: T): number {
    const lasts = this.#lasts;
    let low = 0;
    let high = lasts.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#before(lasts[middle] as T, item)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the first index in `chunk` whose item does not sort before `item`. */
  #placeIn(chunk: readonly T[], item: T): number {
    let low = 0;
    let high = chunk.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#before(chunk[middle] as T, item)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

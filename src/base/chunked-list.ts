/**
 * A list that supports fast insertion and removal at any position, even with hundreds of thousands of items.
 *
 * Items are stored in chunks, and each change touches one chunk. By comparison, inserting at the front of a
 * plain array of 200,000 items takes a millisecond.
 */

/** Items of a chunk. A list that was filled from one end has chunks of half as many. */
export const CHUNK_ITEMS_MAX = 512;

export class ChunkedList<T> {
  /** None is empty. */
  readonly #chunks: T[][] = [];
  #length = 0;

  constructor(items: Iterable<T> = []) {
    this.splice(0, 0, [...items]);
  }

  get length(): number {
    return this.#length;
  }

  /** The item at a place counted from 0; undefined where there is none. */
  at(place: number): T | undefined {
    if (place < 0 || place >= this.#length) return undefined;
    const [index, offset] = this.#find(place);
    return this.#chunks[index]?.[offset];
  }

  /** The items from one place up to another. */
  slice(start = 0, end: number = this.#length): T[] {
    const found: T[] = [];
    let [index, offset] = this.#find(start);
    for (let left = Math.min(end, this.#length) - start; left > 0; index += 1) {
      const part = (this.#chunks[index] as T[]).slice(offset, offset + left);
      for (const item of part) found.push(item);
      left -= part.length;
      offset = 0;
    }
    return found;
  }

  /** Puts items in the place of `most` others, or as many as there are from a place on; returns those. */
  splice(place: number, most: number, items: readonly T[]): T[] {
    const start = Math.min(place, this.#length);
    const count = Math.max(0, Math.min(most, this.#length - start));
    const [first, offset] = this.#find(start);
    const chunk = this.#chunks[first];
    this.#length += items.length - count;
    if (chunk !== undefined && offset + count <= chunk.length) {
      const length = chunk.length + items.length - count;
      if (length > 0 && length <= CHUNK_ITEMS_MAX) return chunk.splice(offset, count, ...items);
    }
    // All chunks that are touched become new ones.
    let last = first;
    const touched: T[] = [...(chunk ?? [])];
    while (touched.length < offset + count) {
      last += 1;
      for (const item of this.#chunks[last] as T[]) touched.push(item);
    }
    const joined = [...touched.slice(0, offset), ...items, ...touched.slice(offset + count)];
    const chunks: T[][] = [];
    for (let at = 0; at < joined.length; at += CHUNK_ITEMS_MAX / 2) {
      chunks.push(joined.slice(at, at + CHUNK_ITEMS_MAX / 2));
    }
    this.#chunks.splice(first, last - first + 1, ...chunks);
    return touched.slice(offset, offset + count);
  }

  /** How many items from the first one on are so. No item behind one that is not may be so. */
  countWhile(holds: (item: T) => boolean): number {
    const chunks = this.#chunks;
    const full = countIn(chunks, (chunk) => holds(chunk[chunk.length - 1] as T));
    let count = countIn(chunks[full] ?? [], holds);
    for (let index = 0; index < full; index += 1) count += (chunks[index] as T[]).length;
    return count;
  }

  /** From first to last. The list must not change meanwhile. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (const chunk of this.#chunks) yield* chunk;
  }

  /** The chunk of a place, and the place in it: that behind the last item is at the end of the last chunk. */
  #find(place: number): readonly [index: number, offset: number] {
    const chunks = this.#chunks;
    const last = Math.max(0, chunks.length - 1);
    const before = this.#length - (chunks[last]?.length ?? 0);
    if (place >= before) return [last, place - before];
    let offset = place;
    let index = 0;
    for (; offset >= (chunks[index] as T[]).length; index += 1) {
      offset -= (chunks[index] as T[]).length;
    }
    return [index, offset];
  }
}

function countIn<T>(items: readonly T[], holds: (item: T) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(items[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}

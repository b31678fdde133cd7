/**
 * A list that supports fast insertion and removal at any position, even with hundreds of thousands of items.
 *
 * Items are stored in chunks, and each change touches one chunk. By comparison, inserting at the front of a
 * plain array of 200,000 items takes a millisecond.
 */

/** The maximum number of items in a chunk. A list that was filled from one end has half-full chunks. */
export const CHUNK_ITEMS_MAX = 512;

export class ChunkedList<T> {
  /** No chunk is empty. */
  readonly #chunks: T[][];
  #length: number;

  constructor(items: Iterable<T> = []) {
    const all = [...items];
    this.#chunks = halfFullChunks(all);
    this.#length = all.length;
  }

  get length(): number {
    return this.#length;
  }

  /** Returns the item at a zero-based index, or undefined if the index is out of range. */
  at(place: number): T | undefined {
    if (place < 0 || place >= this.#length) return undefined;
    const [index, offset] = this.#find(place);
    return this.#chunks[index]?.[offset];
  }

  /** Returns the items from `start` up to but not including `end`. */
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

  /** Replaces up to `most` items at index `place` with `items`. Returns the removed items. */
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
    // Rebuild all affected chunks.
    let last = first;
    const touched: T[] = [...(chunk ?? [])];
    while (touched.length < offset + count) {
      last += 1;
      for (const item of this.#chunks[last] as T[]) touched.push(item);
    }
    const joined = [...touched.slice(0, offset), ...items, ...touched.slice(offset + count)];
    this.#chunks.splice(first, last - first + 1, ...halfFullChunks(joined));
    return touched.slice(offset, offset + count);
  }

  /** Counts the leading items that satisfy `holds`, by binary search. All such items must precede all others. */
  countWhile(holds: (item: T) => boolean): number {
    const chunks = this.#chunks;
    const full = countIn(chunks, (chunk) => holds(chunk[chunk.length - 1] as T));
    let count = countIn(chunks[full] ?? [], holds);
    for (let index = 0; index < full; index += 1) count += (chunks[index] as T[]).length;
    return count;
  }

  /** Iterates in order. The list must not change during iteration. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (const chunk of this.#chunks) yield* chunk;
  }

  /** Maps a list index to a chunk and an offset. The index after the last item maps to the end of the last chunk. */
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

function halfFullChunks<T>(items: readonly T[]): T[][] {
  const chunks: T[][] = [];
  for (let at = 0; at < items.length; at += CHUNK_ITEMS_MAX / 2) {
    chunks.push(items.slice(at, at + CHUNK_ITEMS_MAX / 2));
  }
  return chunks;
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

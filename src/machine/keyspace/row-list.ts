/**
 * A list of items ordered by row ID, which supports resumable iteration.
 *
 *     firsts:   1          130         412            lower bounds of the chunks, ascending
 *     chunks:  [1 · 5 …]  [130 131 …] [412 413 …]     of limited length, ascending
 *
 * A cursor is a row ID. Resuming after it takes two binary searches, even if items were deleted in between,
 * so SCAN needs no server-side state. New items have the highest ID and are appended. A `Map` could neither
 * resume from a cursor nor restore a deleted item to its old position after a rollback.
 *
 * A removal leaves a gap (·), because V8's write barrier makes shifting the following items expensive. At most half of
 * a chunk consists of gaps, and a chunk never ends with one.
 */
import { assert } from "../../base/assert.ts";

/** Items per chunk. This keeps the number of chunks low, while searching one takes only tens of nanoseconds. */
const CHUNK = 128;

interface Row {
  readonly row: number;
}

type Chunk<T> = (T | null)[];

export class RowList<T extends Row> {
  readonly #firsts: number[] = [];
  readonly #chunks: Chunk<T>[] = [];
  /** The number of items in each chunk. */
  readonly #counts: number[] = [];
  readonly #chunkMax: number;
  #size = 0;

  constructor(chunkMax = CHUNK) {
    this.#chunkMax = chunkMax;
  }

  get size(): number {
    return this.#size;
  }

  /** True if the list has no chunks, not even an empty one. */
  protected get isUnused(): boolean {
    return this.#chunks.length === 0;
  }

  /** Adds an item with a row id above all others. */
  append(item: T): void {
    const last = this.#chunks[this.#chunks.length - 1];
    if (last !== undefined && last.length < this.#chunkMax) {
      if (last.length === 0) this.#firsts[this.#firsts.length - 1] = item.row;
      else assert((last[last.length - 1] as T).row < item.row, "row ids ascend");
      last.push(item);
      (this.#counts[this.#counts.length - 1] as number) += 1;
      // Copy the last chunk periodically to keep it in V8's young generation. Storing new items in an
      // old-generation array incurs write barrier work for each item.
      if (item.row % CHUNK === 0) this.#chunks[this.#chunks.length - 1] = last.slice();
    } else {
      assert(
        last === undefined || (last[this.#chunkMax - 1] as T).row < item.row,
        "row ids ascend",
      );
      this.#chunks.push([item]);
      this.#firsts.push(item.row);
      this.#counts.push(1);
    }
    this.#size += 1;
  }

  /** Reinserts an item at the position given by its row ID. */
  insert(item: T): void {
    if (this.#chunks.length === 0) {
      this.append(item);
      return;
    }
    const found = this.#chunkOf(item.row);
    const at = found < 0 ? 0 : found;
    if (found < 0) this.#firsts[0] = item.row;
    const chunk = this.#closeGaps(at);
    const index = firstAtOrAfter(chunk, item.row);
    assert(chunk[index]?.row !== item.row, "a row id is in the list once");
    chunk.splice(index, 0, item);
    this.#size += 1;
    this.#counts[at] = chunk.length;
    if (chunk.length <= this.#chunkMax) return;
    const upper = chunk.splice(this.#chunkMax >> 1);
    this.#chunks.splice(at + 1, 0, upper);
    this.#firsts.splice(at + 1, 0, (upper[0] as T).row);
    this.#counts.splice(at, 1, chunk.length, upper.length);
  }

  /** Removes an item, which must be in the list. */
  remove(item: T): void {
    const at = this.#chunkOf(item.row);
    const chunk = this.#chunks[at];
    assert(chunk !== undefined, "the row is in the list");
    // Row IDs are often consecutive. Otherwise a linear scan is used, because it only compares references. A binary
    // search would read items, usually missing the CPU cache.
    const guess = item.row - (this.#firsts[at] as number);
    const index = guess < chunk.length && chunk[guess] === item ? guess : chunk.indexOf(item);
    assert(index >= 0, "the row is in the list");
    chunk[index] = null;
    if (index === chunk.length - 1)
      while (chunk.length > 0 && chunk[chunk.length - 1] === null) chunk.pop();
    const count = ((this.#counts[at] as number) -= 1);
    this.#size -= 1;
    if (2 * count < chunk.length) this.#closeGaps(at);
    // The last chunk is kept even if it is empty, because new items are appended to it.
    if (count < this.#chunkMax / 4 && at < this.#chunks.length - 1) this.#join(at, count);
  }

  /** Calls `visit` with the items after row id `row`, in order, until it returns false. */
  visitAfter(row: number, visit: (item: T) => boolean): void {
    let at = Math.max(0, this.#chunkOf(row + 1));
    let index = firstAtOrAfter(this.#chunks[at] ?? [], row + 1);
    for (; at < this.#chunks.length; at += 1) {
      const chunk = this.#chunks[at] as Chunk<T>;
      for (; index < chunk.length; index += 1) {
        const item = chunk[index] as T | null;
        if (item !== null && !visit(item)) return;
      }
      index = 0;
    }
  }

  /** Returns the item at a zero-based index. The result does not depend on the chunk layout. */
  at(rank: number): T {
    let rest = rank;
    for (let at = 0; at < this.#counts.length; at += 1) {
      const count = this.#counts[at] as number;
      if (rest < count) return this.#closeGaps(at)[rest] as T;
      rest -= count;
    }
    assert(false, "the rank is below the size");
  }

  /** Removes and returns up to `limit` items from the end. Returns at least one unless the list is empty. */
  takeLast(limit: number): readonly T[] {
    while (this.#chunks.length > 0) {
      const at = this.#chunks.length - 1;
      const chunk = this.#closeGaps(at);
      const taken = chunk.splice(Math.max(0, chunk.length - limit));
      this.#size -= taken.length;
      this.#counts[at] = chunk.length;
      if (chunk.length === 0) this.#drop(at);
      if (taken.length > 0) return taken;
    }
    return [];
  }

  /** Merges a small chunk with the next one, so that the number of chunks stays proportional to the list's size. */
  #join(at: number, count: number): void {
    if (count === 0) return this.#drop(at);
    if (count + (this.#counts[at + 1] as number) > this.#chunkMax / 2) return;
    this.#counts[at] = this.#closeGaps(at).push(...this.#closeGaps(at + 1));
    this.#drop(at + 1);
  }

  #drop(at: number): void {
    this.#chunks.splice(at, 1);
    this.#firsts.splice(at, 1);
    this.#counts.splice(at, 1);
  }

  #closeGaps(at: number): T[] {
    const chunk = this.#chunks[at] as Chunk<T>;
    if (chunk.length === this.#counts[at]) return chunk as T[];
    let count = 0;
    for (const item of chunk) if (item !== null) chunk[count++] = item;
    while (chunk.length > count) chunk.pop();
    return chunk as T[];
  }

  /** The last chunk whose lower bound is at or below `row`; -1 when all are above. */
  #chunkOf(row: number): number {
    let low = 0;
    let high = this.#firsts.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#firsts[middle] as number) <= row) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

/** The first position in a chunk from which all row ids are at or above `row`. */
function firstAtOrAfter(items: Readonly<Chunk<Row>>, row: number): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    let next = middle;
    while (items[next] === null) next += 1;
    if ((items[next] as Row).row < row) low = next + 1;
    else high = middle;
  }
  return low;
}

/** A heap whose items store their own index, so that any item can be updated or removed in O(log n). */
import { assert } from "../assert.ts";

/** An item stores its own heap index, so it can be in only one heap at a time. */
export interface HeapItem {
  /** The position in the heap, or {@link NOT_IN_HEAP}. Only the heap may change it. */
  heapIndex: number;
}

/** The `heapIndex` of an item that is in no heap. */
export const NOT_IN_HEAP = -1;

/** Children per node. Each level of a large heap misses the CPU cache, and this halves the levels of a binary heap. */
const CHILD_BITS = 2;

/**
 * A min-heap ordered by `before`, which must be a strict total order. The removal order is then independent
 * of the insertion order, so all replicas agree on it.
 */
export class Heap<T extends HeapItem> {
  readonly #items: T[] = [];
  /** The rank of each item. Comparing these avoids reading the items, which are scattered in memory. */
  readonly #ranks: number[] = [];
  readonly #before: (a: T, b: T) => boolean;
  readonly #rankOf: (item: T) => number;

  /** `rankOf` speeds up a large heap. An item with a lower rank must also come first according to `before`. */
  constructor(before: (a: T, b: T) => boolean, rankOf: (item: T) => number = () => 0) {
    this.#before = before;
    this.#rankOf = rankOf;
  }

  get size(): number {
    return this.#items.length;
  }

  /** The smallest item, or null. */
  peek(): T | null {
    return this.#items[0] ?? null;
  }

  /** Adds an item that is in no heap. */
  push(item: T): void {
    assert(item.heapIndex === NOT_IN_HEAP, "an item is in one heap at most");
    const rank = this.#rankOf(item);
    this.#items.push(item);
    this.#ranks.push(rank);
    this.#siftUp(item, rank, this.#items.length - 1);
  }

  /** Removes an item, which must be in this heap. */
  remove(item: T): void {
    const index = item.heapIndex;
    assert(this.#items[index] === item, "the item is in this heap");
    const last = this.#items.pop() as T;
    const rank = this.#ranks.pop() as number;
    item.heapIndex = NOT_IN_HEAP;
    if (last !== item) this.#settle(last, rank, index);
  }

  /** Restores the heap order after the item's sort key has changed. */
  moved(item: T): void {
    assert(this.#items[item.heapIndex] === item, "the item is in this heap");
    this.#settle(item, this.#rankOf(item), item.heapIndex);
  }

  #settle(item: T, rank: number, index: number): void {
    // Check for the root first: V8 treats index -1 as a named property, which is slow to look up.
    if (index > 0 && this.#precedes(item, rank, (index - 1) >> CHILD_BITS))
      this.#siftUp(item, rank, index);
    else this.#siftDown(item, rank, index);
  }

  /** True if `item` comes before the item at `index`. */
  #precedes(item: T, rank: number, index: number): boolean {
    const other = this.#ranks[index] as number;
    return rank === other ? this.#before(item, this.#items[index] as T) : rank < other;
  }

  /** Moves the hole at `from` towards the root until `item` fits in. */
  #siftUp(item: T, rank: number, from: number): void {
    const items = this.#items;
    const ranks = this.#ranks;
    let index = from;
    while (index > 0) {
      const parent = (index - 1) >> CHILD_BITS;
      const other = ranks[parent] as number;
      if (rank === other ? !this.#before(item, items[parent] as T) : rank > other) break;
      (items[index] = items[parent] as T).heapIndex = index;
      ranks[index] = other;
      index = parent;
    }
    (items[index] = item).heapIndex = index;
    ranks[index] = rank;
  }

  /** Moves the hole at `from` towards the leaves until `item` fits in. */
  #siftDown(item: T, rank: number, from: number): void {
    const items = this.#items;
    const ranks = this.#ranks;
    for (let index = from; ;) {
      let first = item;
      let firstRank = rank;
      let firstIndex = index;
      const end = Math.min(items.length, ((index + 1) << CHILD_BITS) + 1);
      for (let child = (index << CHILD_BITS) + 1; child < end; child += 1) {
        const other = ranks[child] as number;
        if (other === firstRank ? this.#before(first, items[child] as T) : other > firstRank)
          continue;
        first = items[child] as T;
        firstRank = other;
        firstIndex = child;
      }
      items[index] = first;
      ranks[index] = firstRank;
      first.heapIndex = index;
      if (first === item) return;
      index = firstIndex;
    }
  }
}

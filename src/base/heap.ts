/** A binary heap whose items store their own index, so that any item can be updated or removed in O(log n). */
import { assert } from "./assert.ts";

/** An item stores its own heap index, so it can be in only one heap at a time. */
export interface HeapItem {
  /** The position in the heap, or {@link NOT_IN_HEAP}. Only the heap may change it. */
  heapIndex: number;
}

/** The `heapIndex` of an item that is in no heap. */
export const NOT_IN_HEAP = -1;

/**
 * A min-heap ordered by `before`, which must be a strict total order. The removal order is then independent
 * of the insertion order, so all replicas agree on it.
 */
export class Heap<T extends HeapItem> {
  readonly #items: T[] = [];
  readonly #before: (a: T, b: T) => boolean;

  constructor(before: (a: T, b: T) => boolean) {
    this.#before = before;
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
    this.#items.push(item);
    this.#siftUp(item, this.#items.length - 1);
  }

  /** Removes an item, which must be in this heap. */
  remove(item: T): void {
    const index = item.heapIndex;
    assert(this.#items[index] === item, "the item is in this heap");
    const last = this.#items.pop() as T;
    item.heapIndex = NOT_IN_HEAP;
    if (last !== item) this.#settle(last, index);
  }

  /** Restores the heap order after the item's sort key has changed. */
  moved(item: T): void {
    assert(this.#items[item.heapIndex] === item, "the item is in this heap");
    this.#settle(item, item.heapIndex);
  }

  #settle(item: T, index: number): void {
    // Check for the root first: V8 treats index -1 as a named property, which is slow to look up.
    if (index > 0 && this.#before(item, this.#items[(index - 1) >> 1] as T))
      this.#siftUp(item, index);
    else this.#siftDown(item, index);
  }

  /** Moves the hole at `from` towards the root until `item` fits in. */
  #siftUp(item: T, from: number): void {
    const items = this.#items;
    let index = from;
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = items[parentIndex] as T;
      if (!this.#before(item, parent)) break;
      items[index] = parent;
      parent.heapIndex = index;
      index = parentIndex;
    }
    items[index] = item;
    item.heapIndex = index;
  }

  /** Moves the hole at `from` towards the leaves until `item` fits in. */
  #siftDown(item: T, from: number): void {
    const items = this.#items;
    const size = items.length;
    let index = from;
    for (;;) {
      let childIndex = 2 * index + 1;
      if (childIndex >= size) break;
      let child = items[childIndex] as T;
      if (childIndex + 1 < size) {
        const right = items[childIndex + 1] as T;
        if (this.#before(right, child)) {
          child = right;
          childIndex += 1;
        }
      }
      if (!this.#before(child, item)) break;
      items[index] = child;
      child.heapIndex = index;
      index = childIndex;
    }
    items[index] = item;
    item.heapIndex = index;
  }
}

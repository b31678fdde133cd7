/**
 * A priority queue for items that mostly arrive in order and leave soon, as leases do.
 *
 *     recent   · · a · b c · d      ascending; a removed item leaves a gap
 *     heap                          items that arrived out of order or stayed long
 *
 * Removing the oldest item is a heap's worst case. Here it takes constant time.
 */
import { assert } from "../assert.ts";
import type { HeapItem } from "./heap.ts";
import { Heap, NOT_IN_HEAP } from "./heap.ts";

const RECENT_MAX = 2_048;

/** The `heapIndex` of a recent item is this value minus its position. */
const FIRST_RECENT = NOT_IN_HEAP - 1;

/** Has the same interface and order as {@link Heap}. */
export class DeadlineQueue<T extends HeapItem> {
  readonly #before: (a: T, b: T) => boolean;
  readonly #heap: Heap<T>;
  readonly #recentMax: number;
  /** Only the positions from `#start` to before `#end` are in use. Neither end of that range is a gap. */
  #recent: (T | null)[] = [];
  #start = 0;
  #end = 0;
  #size = 0;

  constructor(
    before: (a: T, b: T) => boolean,
    rankOf?: (item: T) => number,
    recentMax = RECENT_MAX,
  ) {
    this.#before = before;
    this.#heap = new Heap(before, rankOf);
    this.#recentMax = recentMax;
  }

  get size(): number {
    return this.#size;
  }

  peek(): T | null {
    const other = this.#heap.peek();
    if (this.#start === this.#end) return other;
    const first = this.#recent[this.#start] as T;
    return other !== null && this.#before(other, first) ? other : first;
  }

  push(item: T): void {
    assert(item.heapIndex === NOT_IN_HEAP, "an item is in one heap at most");
    this.#size += 1;
    if (this.#end === this.#recentMax) this.#compact();
    const last = this.#start === this.#end ? null : (this.#recent[this.#end - 1] as T);
    if (last === null || this.#before(last, item)) {
      this.#append(item);
      return;
    }
    // Move the last item too, or one long lease would divert all later items to the heap.
    this.#moveToHeap(last);
    this.#heap.push(item);
  }

  remove(item: T): void {
    if (item.heapIndex > FIRST_RECENT) this.#heap.remove(item);
    else this.#removeRecent(item);
    this.#size -= 1;
  }

  /** Restores the order after the item's sort key has changed. */
  moved(item: T): void {
    if (item.heapIndex > FIRST_RECENT) this.#heap.moved(item);
    else this.#moveToHeap(item);
  }

  #append(item: T): void {
    item.heapIndex = FIRST_RECENT - this.#end;
    this.#recent[this.#end] = item;
    this.#end += 1;
  }

  #removeRecent(item: T): void {
    const recent = this.#recent;
    const position = FIRST_RECENT - item.heapIndex;
    assert(recent[position] === item, "the item is in this heap");
    recent[position] = null;
    item.heapIndex = NOT_IN_HEAP;
    while (this.#start < this.#end && recent[this.#end - 1] === null) this.#end -= 1;
    while (this.#start < this.#end && recent[this.#start] === null) this.#start += 1;
  }

  #moveToHeap(item: T): void {
    this.#removeRecent(item);
    this.#heap.push(item);
  }

  /** Moves the items in the older half of the positions to the heap, and closes the gaps between the others. */
  #compact(): void {
    while (this.#start < this.#recentMax / 2) this.#moveToHeap(this.#recent[this.#start] as T);
    const kept = this.#recent.slice(this.#start, this.#end);
    this.#recent = [];
    this.#start = 0;
    this.#end = 0;
    for (const item of kept) if (item !== null) this.#append(item);
  }
}

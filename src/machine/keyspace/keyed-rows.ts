/**
 * A list of keyed rows that can also be searched by hash slot.
 *
 * The slot index costs a CRC and several cache misses for every insertion and removal. Most locks are released soon, so
 * rows join it only after a while, or when it is searched. It is not replicated.
 */
import { HASH_SLOTS, hashSlot } from "../../base/slots/hash-slot.ts";
import type { HashSlot } from "../../base/ids.ts";
import { RowList } from "./row-list.ts";

/** The number of hash slots per index bucket. With a million rows, a bucket holds about a thousand. */
export const BUCKET_SLOTS = 16;

/**
 * A removal shifts the rest of a chunk, and V8's write barrier reads the heap page of each shifted row. The rows of a
 * bucket are on different pages, so each of them is a cache miss.
 */
const BUCKET_CHUNK = 16;

/** The index stays this many calls of {@link KeyedRows.index} behind, which is about a second. */
const LAG_CALLS = 25;

/** A search first indexes the remaining rows. This many take about 2 ms. */
const LAG_ROWS_MAX = 4_096;

export class KeyedRows<
  T extends { readonly row: number; readonly key: string },
> extends RowList<T> {
  #buckets: (RowList<T> | undefined)[] = [];
  /** Rows up to this id are in the index. */
  #indexedThrough = 0;
  #indexed = 0;
  /** The number of recently added rows, as a decaying sum. */
  #recent = 0;

  override append(item: T): void {
    super.append(item);
    if (this.#recent < LAG_ROWS_MAX) this.#recent += 1;
    if (item.row > this.#indexedThrough) return;
    this.#bucketFor(item).append(item);
    this.#indexed += 1;
  }

  override insert(item: T): void {
    // On an unused list, `super.insert` calls `append`, which already indexes the item.
    const isIndexed = !this.isUnused && item.row <= this.#indexedThrough;
    super.insert(item);
    if (!isIndexed) return;
    this.#bucketFor(item).insert(item);
    this.#indexed += 1;
  }

  override remove(item: T): void {
    super.remove(item);
    if (item.row > this.#indexedThrough) return;
    this.#bucketFor(item).remove(item);
    this.#indexed -= 1;
  }

  /** Call this periodically. Adds up to `limit` of the older rows to the index, and returns the number added. */
  index(limit: number): number {
    const lag = this.#recent;
    this.#recent = Math.floor(lag - lag / LAG_CALLS);
    return this.#indexOldest(Math.min(limit, this.size - this.#indexed - lag));
  }

  #indexOldest(limit: number): number {
    if (limit <= 0) return 0;
    if (this.#indexedThrough === 0) this.#buckets = new Array<undefined>(HASH_SLOTS / BUCKET_SLOTS);
    let count = 0;
    this.visitAfter(this.#indexedThrough, (item) => {
      if (count >= limit) return false;
      this.#bucketFor(item).append(item);
      this.#indexedThrough = item.row;
      count += 1;
      return true;
    });
    this.#indexed += count;
    return count;
  }

  /** Visits all rows in the bucket of `slot`, which covers {@link BUCKET_SLOTS} hash slots. */
  visitBucket(slot: HashSlot, visit: (item: T) => void): void {
    if (this.size === 0) return;
    this.#indexOldest(this.size - this.#indexed);
    this.#buckets[Math.floor(slot / BUCKET_SLOTS)]?.visitAfter(0, (item) => {
      visit(item);
      return true;
    });
  }

  #bucketFor({ key }: T): RowList<T> {
    return (this.#buckets[Math.floor(hashSlot(key) / BUCKET_SLOTS)] ??= new RowList<T>(
      BUCKET_CHUNK,
    ));
  }
}

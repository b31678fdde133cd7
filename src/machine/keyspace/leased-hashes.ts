/** A database's index of the hashes whose fields can expire. */
import type { HeapItem } from "../../base/collections/heap.ts";
import { Heap, NOT_IN_HEAP } from "../../base/collections/heap.ts";
import type { Millis } from "../../base/ids.ts";
import type { FieldLeases } from "./field-leases.ts";
import type { Item } from "./item.ts";
import { expiresBefore } from "./item.ts";

/** A hash, with the values of its {@link FieldLeases} at the last update. */
export interface LeasedHash extends HeapItem {
  readonly item: Item;
  readonly row: number;
  /** The earliest deadline of a field, or Infinity. */
  readonly deadlineMs: Millis;
  readonly bytes: number;
  readonly checksum: number;
}

export class LeasedHashes {
  readonly #byItem = new Map<Item, LeasedHash>();
  readonly #byDeadline = new Heap<LeasedHash>(expiresBefore);
  #checksum = 0;

  /** The 32-bit sum of the deadlines of all fields. */
  get checksum(): number {
    return this.#checksum;
  }

  /** The hash with the field that expires next, or null. */
  firstToExpire(): LeasedHash | null {
    if (this.#byDeadline.size === 0) return null;
    const first = this.#byDeadline.peek();
    return first?.deadlineMs === Infinity ? null : first;
  }

  /** Records an item's current leases, or removes the item if `leases` is null. Returns the change in memory usage. */
  update(item: Item, leases: FieldLeases | null): number {
    if (leases === null && this.#byItem.size === 0) return 0;
    const before = this.#byItem.get(item);
    if (before !== undefined) this.#byDeadline.remove(before);
    if (leases === null) this.#byItem.delete(item);
    else {
      const { nextDeadlineMs: deadlineMs, bytes, checksum } = leases;
      const hash = { item, row: item.row, deadlineMs, bytes, checksum, heapIndex: NOT_IN_HEAP };
      this.#byItem.set(item, hash);
      this.#byDeadline.push(hash);
    }
    this.#checksum = (this.#checksum + (leases?.checksum ?? 0) - (before?.checksum ?? 0)) | 0;
    return (leases?.bytes ?? 0) - (before?.bytes ?? 0);
  }
}

/** One group's share of one Redis database. */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import { DeadlineQueue } from "../../base/collections/deadline-queue.ts";
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import { isInRange } from "../../base/slots/hash-slot.ts";
import type { Millis } from "../../base/ids.ts";
import { KeyMap } from "../../base/collections/key-map.ts";
import { CHECKPOINT_ROW_BYTES, LIST_SCANNED_MAX, VALUE_BYTES_MAX } from "../../base/limits.ts";
import { bytesOf } from "../state-bytes.ts";
import { ClientTable } from "./client-table.ts";
import type { Content } from "./value-type.ts";
import type { Item } from "./item.ts";
import { CLEAN, expiresBefore, sizeOf } from "./item.ts";
import { KeyedRows } from "./keyed-rows.ts";
import { LeasedHashes } from "./leased-hashes.ts";
import type { KeyCounts } from "./slot-counts.ts";
import { SlotCounts } from "./slot-counts.ts";
import { sampleOf } from "./value-sample.ts";

/** A row whose changes are tracked for checkpoints: an item or a lock holder. Flushing its database deletes it. */
export interface Dirty {
  dirtyIndex: number;
  readonly content?: Content | null;
}

/**
 * Owns all indexes over a database's items. FLUSHDB simply drops this object, and a rollback puts it back, so
 * both take constant time.
 */
export class Database {
  readonly #items = new KeyMap<Item>();
  readonly #deadlines = new DeadlineQueue<Item>(expiresBefore, (item) => item.deadlineMs);
  readonly rows = new KeyedRows<Item>();
  readonly leasedHashes = new LeasedHashes();
  readonly clients = new ClientTable(this);
  /** The rows that have changed since the last checkpoint, mostly oldest first. */
  #dirty: Dirty[] = [];
  /** The rows before this index have been taken for a slice of a checkpoint. */
  #dirtyStart = 0;
  /** The total size of the changed collections, each measured at its first change. */
  #dirtyBytes = 0;
  readonly #longLists = new Set<Item>();
  /** Built on first use, because maintaining it costs a hash slot calculation per change. */
  #slotCounts: SlotCounts | null = null;
  #deadlineSumMs = 0;
  #checksum = 0;
  #bytes = 0;
  readonly #total: { bytes: number };

  /** `total` counts the bytes of all databases. */
  constructor(total: { bytes: number }) {
    this.#total = total;
  }

  get size(): number {
    return this.#items.size;
  }

  /** How many keys have a deadline. */
  get withDeadline(): number {
    return this.#deadlines.size;
  }

  /** The sum of all deadlines, for the average TTL. It loses precision for deadlines that are millennia away. */
  get deadlineSumMs(): number {
    return this.#deadlineSumMs;
  }

  /** The 32-bit sum of all deadlines and value samples, for the group's fingerprint. */
  get checksum(): number {
    return (this.#checksum + this.leasedHashes.checksum) | 0;
  }

  /** The memory that is counted for this database, see {@link bytesOf}. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The number of changed rows. A large collection counts as several rows. */
  get dirtySize(): number {
    const length = this.#dirty.length - this.#dirtyStart;
    return length === 0 ? 0 : length + Math.floor(this.#dirtyBytes / CHECKPOINT_ROW_BYTES);
  }

  get(key: string): Item | undefined {
    return this.#items.get(key);
  }

  countsIn(range: SlotRange): KeyCounts {
    if (this.size === 0) return { keys: 0, withDeadline: 0 };
    if (this.#slotCounts === null) {
      const counts = new SlotCounts();
      this.rows.visitAfter(0, ({ key, deadlineMs }) => {
        counts.add(key, 1, deadlineMs === 0 ? 0 : 1);
        return true;
      });
      this.#slotCounts = counts;
    }
    return this.#slotCounts.in(range);
  }

  /** The first key in `range` at or after a position in the rows, wrapping around; null if there is none. */
  keyIn(range: SlotRange, position: number): string | null {
    if (this.countsIn(range).keys === 0) return null;
    const firstAfter = (row: number): string | null => {
      let found: string | null = null;
      this.rows.visitAfter(row, ({ key }) => {
        if (isInRange(key, range)) found = key;
        return found === null;
      });
      return found;
    };
    return firstAfter(this.rows.at(position % this.size).row - 1) ?? firstAfter(0);
  }

  /** The item that expires next, or null when none has a deadline. */
  firstToExpire(): Item | null {
    return this.#deadlines.peek();
  }

  /** Adds a new item, with the highest row id so far. */
  append(item: Item): void {
    this.rows.append(item);
    this.#link(item);
  }

  /** Brings back an item that was removed. */
  restore(item: Item): void {
    this.rows.insert(item);
    this.#link(item);
  }

  remove(item: Item): void {
    this.#items.remove(item.key);
    this.#checksum = (this.#checksum - sampleOf(item.row, item.value) - (item.deadlineMs | 0)) | 0;
    this.rows.remove(item);
    this.#slotCounts?.add(item.key, -1, 0);
    if (item.content !== null) {
      this.#longLists.delete(item);
      this.addBytes(this.leasedHashes.update(item, null));
    }
    if (item.deadlineMs !== 0) this.#unlinkDeadline(item);
    this.addBytes(-itemBytes(item));
    this.clients.release(item.client);
    this.clean(item);
  }

  setClient(item: Item, client: ClientIdentity): void {
    this.clients.release(item.client);
    item.client = this.clients.retain(client);
  }

  setValue(item: Item, value: string): void {
    this.addBytes(value.length - item.value.length);
    const change = sampleOf(item.row, value) - sampleOf(item.row, item.value);
    this.#checksum = (this.#checksum + change) | 0;
    item.value = value;
  }

  setDeadline(item: Item, deadlineMs: Millis): void {
    if (item.deadlineMs === deadlineMs) return;
    this.#checksum = (this.#checksum + (deadlineMs | 0) - (item.deadlineMs | 0)) | 0;
    if (deadlineMs === 0) {
      this.#unlinkDeadline(item);
      item.deadlineMs = 0;
      return;
    }
    this.#deadlineSumMs += deadlineMs - item.deadlineMs;
    const linked = item.deadlineMs !== 0;
    item.deadlineMs = deadlineMs;
    if (linked) this.#deadlines.moved(item);
    else this.#linkDeadline(item);
  }

  /** Updates the memory accounting and the indexes after an item's content has changed. */
  resized(item: Item, growth: number): void {
    this.addBytes(growth + this.leasedHashes.update(item, item.content?.leases ?? null));
    if ((item.content?.size ?? 0) > LIST_SCANNED_MAX) this.#longLists.add(item);
    else this.#longLists.delete(item);
  }

  /** True if a list other than `item` has more than `LIST_SCANNED_MAX` elements. */
  hasLongListBeside(item: Item | null): boolean {
    return this.#longLists.size > (item !== null && this.#longLists.has(item) ? 1 : 0);
  }

  /** Adjusts the memory usage, for example for holder records. `bytes` may be negative. */
  addBytes(bytes: number): void {
    this.#bytes += bytes;
    this.#total.bytes += bytes;
  }

  /** Marks the item as changed, so that the next checkpoint writes it. */
  touch(item: Dirty): void {
    if (item.dirtyIndex !== CLEAN) return;
    // Cap the size, or every push to a long list would trigger a checkpoint.
    if (item.content) this.#dirtyBytes += Math.min(item.content.bytes, VALUE_BYTES_MAX);
    item.dirtyIndex = this.#dirty.length;
    this.#dirty.push(item);
  }

  /** Takes an item off the list of changes. */
  clean(item: Dirty): void {
    const index = item.dirtyIndex;
    if (index === CLEAN) return;
    const last = this.#dirty.pop() as Dirty;
    if (last !== item) {
      this.#dirty[index] = last;
      last.dirtyIndex = index;
    }
    item.dirtyIndex = CLEAN;
  }

  /** Returns the first changed rows and marks them as clean. `rowsMax` counts like {@link dirtySize}. */
  takeDirty(rowsMax: number): readonly Dirty[] {
    const taken: Dirty[] = [];
    let bytes = 0;
    while (taken.length + bytes / CHECKPOINT_ROW_BYTES < rowsMax) {
      const item = this.#dirty[this.#dirtyStart + taken.length];
      if (item === undefined) break;
      item.dirtyIndex = CLEAN;
      if (item.content) bytes += Math.min(item.content.bytes, VALUE_BYTES_MAX);
      taken.push(item);
    }
    this.#dirtyStart += taken.length;
    this.#dirtyBytes = Math.max(0, this.#dirtyBytes - bytes);
    if (this.#dirtyStart === this.#dirty.length) {
      this.#dirty = [];
      this.#dirtyStart = 0;
      this.#dirtyBytes = 0;
    }
    return taken;
  }

  #link(item: Item): void {
    this.#items.add(item.key, item);
    this.#checksum = (this.#checksum + sampleOf(item.row, item.value) + (item.deadlineMs | 0)) | 0;
    this.#slotCounts?.add(item.key, 1, 0);
    if (item.content !== null) this.resized(item, 0);
    this.addBytes(itemBytes(item));
    item.client = this.clients.retain(item.client);
    if (item.deadlineMs === 0) return;
    this.#linkDeadline(item);
    this.#deadlineSumMs += item.deadlineMs;
  }

  #linkDeadline(item: Item): void {
    this.#deadlines.push(item);
    this.#slotCounts?.add(item.key, 0, 1);
  }

  #unlinkDeadline(item: Item): void {
    this.#deadlines.remove(item);
    this.#slotCounts?.add(item.key, 0, -1);
    this.#deadlineSumMs -= item.deadlineMs;
    if (this.#deadlines.size === 0) this.#deadlineSumMs = 0;
  }
}

function itemBytes(item: Item): number {
  return bytesOf(item.key.length, sizeOf(item)) + (item.content?.holds?.bytes ?? 0);
}

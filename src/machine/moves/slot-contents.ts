/** Finds the records in given key slots, and the slots that must move together. It changes no state. */
import { HASH_SLOTS } from "../../base/slots/hash-slot.ts";
import type { KeySlot, KeySlots } from "../../base/slots/key-slots.ts";
import { databasesOf, keySlot, NAMESPACES } from "../../base/slots/key-slots.ts";
import type { Item } from "../keyspace/item.ts";
import { prefetch } from "../keyspace/item.ts";
import { BUCKET_SLOTS } from "../keyspace/keyed-rows.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { keysOfElementWait } from "../locks/pops/pop-command.ts";
import { lockOf } from "../locks/lock-facts.ts";
import type { Holder, Lock, SequenceRecord, Ticket, Waiter } from "../locks/lock-records.ts";
import type { WaitReceipt } from "../receipts/receipt.ts";
import { bucketOf } from "./bucket-index.ts";

/** The records in one or more slots. */
export class Contents {
  readonly items: Item[] = [];
  readonly locks = new Set<Lock>();
  readonly elementWaiters = new Set<Waiter>();
  readonly tickets: Ticket[] = [];
  readonly sequences: SequenceRecord[] = [];
  /** The receipts with an undelivered element. They travel in the head of a packet. */
  readonly popped: WaitReceipt[] = [];
}

/** Slots that must move together, and their records. */
export interface Unit {
  readonly slots: ReadonlySet<KeySlot>;
  readonly contents: Contents;
}

/** Returns all holder records of a lock, including suspended and auxiliary ones. */
export function holdersOf(lock: Lock): Holder[] {
  const { auxiliaryHolders, suspendedSharedHold, exclusiveHolder, sharedHolders } = lock;
  return [
    ...(auxiliaryHolders ?? []),
    ...[suspendedSharedHold, exclusiveHolder].filter((holder) => holder !== null),
    ...(sharedHolders?.values() ?? []),
  ];
}

export class SlotContents {
  readonly #keyspace: Keyspace;
  readonly #buckets = new Map<number, Map<KeySlot, Contents>>();
  /** By namespace, the databases that have keys or locks. */
  readonly #databases: (readonly number[] | undefined)[] = [];
  readonly #loadedBuckets = new Set<number>();

  readonly #poppedNamespaces = new Set<number>();

  constructor(keyspace: Keyspace, popped: Iterable<WaitReceipt> = []) {
    this.#keyspace = keyspace;
    for (const receipt of popped) {
      this.#contentsOfSlot(receipt.wait.slot).popped.push(receipt);
      this.#poppedNamespaces.add(Math.floor(receipt.wait.slot / HASH_SLOTS));
    }
  }

  /** Yields the `wanted` slots that have records, in ascending order. Buckets are loaded lazily. */
  *slotsInUse(wanted: KeySlots): Generator<KeySlot> {
    for (let namespace = 0; namespace < NAMESPACES; namespace += 1) {
      if (this.#isEmpty(namespace)) continue;
      for (const [from, to] of wanted.inNamespace(namespace).ranges()) {
        for (let bucket = bucketOf(from); bucket <= bucketOf(to - 1); bucket += 1) {
          const slots = [...(this.#bucket(bucket)?.keys() ?? [])];
          yield* slots.filter((slot) => slot >= from && slot < to).sort((a, b) => a - b);
        }
      }
    }
  }

  /**
   * Returns a slot together with all slots that are linked to it by a multi-key request that is waiting or can still be
   * withdrawn. Such a request must be granted, looked up and withdrawn in a single group.
   */
  unitOf(first: KeySlot): Unit {
    const slots = new Set([first]);
    const all = new Contents();
    const followed = new Set<Holder | Waiter>();
    for (const slot of slots) {
      const contents = this.#bucket(bucketOf(slot))?.get(slot);
      if (contents === undefined) continue;
      for (const item of contents.items) all.items.push(item);
      for (const ticket of contents.tickets) all.tickets.push(ticket);
      for (const record of contents.sequences) all.sequences.push(record);
      for (const receipt of contents.popped) all.popped.push(receipt);
      for (const waiter of contents.elementWaiters) {
        if (all.elementWaiters.has(waiter)) continue;
        all.elementWaiters.add(waiter);
        for (const key of keysOfElementWait(waiter)) slots.add(keySlot(waiter.db, key));
      }
      for (const lock of contents.locks) {
        all.locks.add(lock);
        for (const { db, key } of this.#linkedTo(lock, followed)) slots.add(keySlot(db, key));
      }
    }
    return { slots, contents: all };
  }

  /**
   * Yields the locks that share a multi-key request with `lock`. Skips the requests in `followed`, and adds the others.
   */
  *#linkedTo(lock: Lock, followed: Set<Holder | Waiter>): Generator<Lock> {
    for (const waiter of lock.queue ?? []) {
      if (waiter.others === null || followed.has(waiter)) continue;
      followed.add(waiter);
      yield waiter.lock;
      yield* waiter.others;
    }
    for (const holder of holdersOf(lock)) {
      if (!holder.all || followed.has(holder)) continue;
      const { session, node, boot, request } = holder;
      for (const other of this.#keyspace.locks.holders.ofRequest(session, node, boot, request)) {
        followed.add(other);
        yield other.lock;
      }
    }
  }

  #bucket(bucket: number): ReadonlyMap<KeySlot, Contents> | undefined {
    if (!this.#loadedBuckets.has(bucket)) {
      this.#loadedBuckets.add(bucket);
      this.#load(bucket * BUCKET_SLOTS);
    }
    return this.#buckets.get(bucket);
  }

  #load(slot: KeySlot): void {
    const keyspace = this.#keyspace;
    const { tickets, sequences, elements } = keyspace.locks;
    const bucket = bucketOf(slot);
    for (const ticket of tickets.bySlot.in(bucket)) this.#contentsOf(ticket).tickets.push(ticket);
    for (const one of sequences.bySlot.in(bucket)) this.#contentsOf(one).sequences.push(one);
    for (const waiter of elements.waiters.bySlot.in(bucket)) {
      const { db } = waiter;
      const keys = keysOfElementWait(waiter).filter((key) => bucketOf(keySlot(db, key)) === bucket);
      for (const key of keys) this.#contentsOf({ db, key }).elementWaiters.add(waiter);
    }
    for (const db of this.#usedDatabases(Math.floor(slot / HASH_SLOTS))) {
      const items: Item[] = [];
      keyspace.database(db).rows.visitBucket(slot % HASH_SLOTS, (item) => items.push(item));
      prefetch(items);
      for (const item of items) {
        const contents = this.#contentsOf(item);
        contents.items.push(item);
        const lock = lockOf(item);
        if (lock !== null) contents.locks.add(lock);
      }
      keyspace.locks.records.of(db).visitBucket(slot % HASH_SLOTS, (lock) => {
        this.#contentsOf(lock).locks.add(lock);
      });
    }
  }

  #usedDatabases(namespace: number): readonly number[] {
    const { records } = this.#keyspace.locks;
    return (this.#databases[namespace] ??= databasesOf(namespace).filter(
      (db) => this.#keyspace.hasKeysIn(db) || (records.isInUse(db) && records.of(db).size > 0),
    ));
  }

  #isEmpty(namespace: number): boolean {
    const { tickets, sequences, elements } = this.#keyspace.locks;
    if (this.#usedDatabases(namespace).length > 0 || this.#poppedNamespaces.has(namespace))
      return false;
    return ![tickets, sequences, elements.waiters].some(({ bySlot }) => bySlot.hasAnyIn(namespace));
  }

  #contentsOf({ db, key }: { readonly db: number; readonly key: string }): Contents {
    return this.#contentsOfSlot(keySlot(db, key));
  }

  #contentsOfSlot(slot: KeySlot): Contents {
    let bucket = this.#buckets.get(bucketOf(slot));
    if (bucket === undefined)
      this.#buckets.set(bucketOf(slot), (bucket = new Map<KeySlot, Contents>()));
    let contents = bucket.get(slot);
    if (contents === undefined) bucket.set(slot, (contents = new Contents()));
    return contents;
  }
}

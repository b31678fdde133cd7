/** Manages waiters: adds them to the queues of their locks, removes them, and accounts for their memory. */
import { assert, present } from "../../base/assert.ts";
import { KeyMap } from "../../base/collections/key-map.ts";
import {
  LOCK_HOLDER_OVERHEAD_BYTES,
  LOCK_RECORD_OVERHEAD_BYTES,
  LOCK_SESSION_OVERHEAD_BYTES,
  LOCK_TICKET_OVERHEAD_BYTES,
  LOCK_WAITER_OVERHEAD_BYTES,
  STATE_DATABASES,
} from "../../base/limits.ts";
import { RowList } from "../keyspace/row-list.ts";
import { BucketIndex } from "../moves/bucket-index.ts";
import { bytesOf } from "../state-bytes.ts";
import { locksOf } from "./lock-facts.ts";
import type { KeyspacePort } from "./keyspace-port.ts";
import type { LockLedger } from "./lock-ledger.ts";
import type { LockNotifier } from "./lock-notifier.ts";
import type { Lock, Terms, WaiterFields, WaitTerms } from "./lock-records.ts";
import { MovedWaiter, Place, Waiter } from "./lock-records.ts";
import type { SessionTable } from "./session-table.ts";
import { keysOfElementWait } from "./pops/pop-command.ts";
import { SortedWaiters } from "./wait-queue.ts";
import { SharedTerms } from "./wait-terms.ts";

type QueuedTerms = Terms & { readonly async?: boolean };

/** If a lock has more holders than this, the cycle check assumes that one of them is waiting. */
const HOLDERS_CHECKED_MAX = 16;

export class WaiterTable {
  readonly #host: KeyspacePort;
  readonly #ledger: LockLedger;
  readonly #notifier: LockNotifier | null;
  readonly #sessions: SessionTable;
  readonly #touch: (lock: Lock) => void;
  readonly rows = new RowList<Waiter>();
  /** Indexes blocked pops by hash slot, for slot moves. Lock waiters are found through their locks instead. */
  readonly bySlot = new BucketIndex(() => this.#all(), keysOfElementWait);
  /** The waiters that were moved from other groups, by ticket. */
  readonly #moved = new Map<number, Waiter>();
  readonly #terms = new SharedTerms();
  /** The number of waiters in each database. */
  readonly #counts = new Uint32Array(STATE_DATABASES);
  /** The number of queue entries of each owner, across all databases. */
  readonly #placesOf = new KeyMap<number>();
  #places = 0;

  constructor(
    host: KeyspacePort,
    parts: {
      readonly ledger: LockLedger;
      readonly notifier: LockNotifier | null;
      readonly sessions: SessionTable;
      /** Schedules a lock to be checked when the operation ends. */
      readonly touch: (lock: Lock) => void;
    },
  ) {
    this.#host = host;
    this.#ledger = parts.ledger;
    this.#notifier = parts.notifier;
    this.#sessions = parts.sessions;
    this.#touch = parts.touch;
  }

  countIn(db: number): number {
    return this.#counts[db] ?? 0;
  }

  /** True if the owner is in any queue. This is a cheap check before searching a queue, and is usually false. */
  isWaiting(owner: string): boolean {
    return this.#placesOf.get(owner) !== undefined;
  }

  #all(): Waiter[] {
    const all: Waiter[] = [];
    this.rows.visitAfter(0, (waiter) => all.push(waiter) > 0);
    return all;
  }

  #count({ db, owner, others }: Waiter, delta: 1 | -1): void {
    this.#counts[db] = this.countIn(db) + delta;
    const before = this.#placesOf.get(owner) ?? 0;
    const places = delta * (1 + (others?.length ?? 0));
    if (before > 0) this.#placesOf.remove(owner);
    if (before + places > 0) this.#placesOf.add(owner, before + places);
    this.#places += places;
  }

  /**
   * Returns false if no wait-for chain in this group can continue from the lock. That is the case when none of its
   * holders is waiting, and no owner is in two queues.
   */
  #mayContinueChain({ item, sharedHolders }: Lock): boolean {
    if (this.#places > this.#placesOf.size) return true;
    if (sharedHolders === null) return item !== null && this.isWaiting(item.value);
    if (sharedHolders.size > HOLDERS_CHECKED_MAX) return true;
    for (const owner of sharedHolders.keys()) if (this.isWaiting(owner)) return true;
    return false;
  }

  /**
   * Returns the memory charged for a waiter. It includes the future holder records, so that the grant cannot run
   * out of memory.
   */
  waiterBytes(keys: readonly { readonly length: number }[], terms: QueuedTerms): number {
    const { owner, session, address, data } = terms;
    const strings = owner.length + session.length + address.length + data.length;
    let bytes = LOCK_WAITER_OVERHEAD_BYTES + strings;
    bytes += (keys.length - 1) * (LOCK_HOLDER_OVERHEAD_BYTES + strings);
    for (const { length } of keys) {
      if (terms.async === true) bytes += LOCK_TICKET_OVERHEAD_BYTES + length + owner.length;
    }
    return bytes;
  }

  /**
   * Returns the maximum memory that queueing a request adds: the waiter, its session, lock records and reserved items.
   */
  queuedBytes(keys: readonly { readonly length: number }[], terms: QueuedTerms): number {
    let bytes = this.waiterBytes(keys, terms);
    bytes += LOCK_SESSION_OVERHEAD_BYTES + terms.session.length;
    for (const { length } of keys) {
      bytes += LOCK_RECORD_OVERHEAD_BYTES + length + bytesOf(length, 0);
    }
    return bytes;
  }

  #bytesOfWaiter(waiter: Waiter): number {
    const { lock, others } = waiter;
    if (others === null) return this.waiterBytes([lock.key], waiter);
    return this.waiterBytes(
      locksOf(waiter).map(({ key }) => key),
      waiter,
    );
  }

  /** Adds a waiter to the queues of its locks. A `place` of 0 means the end of the queue. */
  enqueue(locks: readonly Lock[], wanted: WaitTerms, place: WaiterFields): Waiter {
    const waiter = this.add(locks, wanted, place);
    if (this.#mayContinueChain(waiter.lock)) this.#notifier?.cyclePossible();
    for (const lock of locks) this.#notifier?.queued(waiter, lock);
    return waiter;
  }

  /** Like {@link enqueue}, but publishes no event. */
  add(locks: readonly Lock[], wanted: WaitTerms, fields: WaiterFields): Waiter {
    const waiter = this.#create(this.#ledger.nextRowId(), locks, wanted, fields);
    this.rows.append(waiter);
    if (waiter.needsSession) this.#sessions.linkWaiter(waiter);
    this.#insert(waiter);
    this.#ledger.markDirty(waiter);
    return waiter;
  }

  #create(row: number, locks: readonly Lock[], wanted: WaitTerms, fields: WaiterFields): Waiter {
    const terms = this.#terms.of(wanted, fields.upgrade);
    const { polling } = fields;
    if (polling === undefined) return new Waiter(row, locks, terms, fields);
    return new Place(row, locks, terms, { ...fields, polling });
  }

  /** Creates a waiter from a stored row. Pass it to {@link restore} once its session exists. */
  makeWaiter(
    row: number,
    locks: readonly Lock[],
    wanted: WaitTerms & WaiterFields & { readonly ticket?: number },
  ): Waiter {
    if (wanted.ticket === undefined) return this.#create(row, locks, wanted, wanted);
    const terms = this.#terms.of(wanted, wanted.upgrade);
    const waiter = new MovedWaiter(row, locks, terms, wanted);
    waiter.issued = wanted.ticket;
    return waiter;
  }

  /** Adds a waiter to its queues, the indexes and the deadline heap, and charges its memory. */
  #insert(waiter: Waiter): void {
    for (const lock of locksOf(waiter)) {
      lock.queue ??= new SortedWaiters<Waiter>(lock.options.policy);
      lock.queue.add(waiter);
      lock.next = undefined;
      this.reserve(lock);
      this.#touch(lock);
    }
    this.#count(waiter, 1);
    this.bySlot.add(waiter);
    this.#ledger.heap.push(waiter);
    this.#ledger.addBytes(this.#bytesOfWaiter(waiter));
  }

  /** Removes a waiter. Its locks are checked when the operation ends. */
  leave(waiter: Waiter): void {
    assert(this.#host.undo.journal === null, "no wait ends during a script");
    for (const lock of locksOf(waiter)) {
      lock.queue?.remove(waiter);
      if (lock.next === waiter) lock.next = undefined;
      if (lock.queue?.size === 0) lock.queue = null;
      this.reserve(lock);
      this.#touch(lock);
      this.#notifier?.changed(lock.db, lock.key);
    }
    this.#count(waiter, -1);
    this.bySlot.remove(waiter);
    this.#ledger.heap.remove(waiter);
    this.rows.remove(waiter);
    if (this.#moved.size > 0 && waiter instanceof MovedWaiter) this.#moved.delete(waiter.ticket);
    this.#ledger.addBytes(-this.#bytesOfWaiter(waiter));
    this.#ledger.removeRow(waiter);
    this.#sessions.unlinkWaiter(waiter);
  }

  /** Moves an upgrade whose shared hold has ended from the front of the queue to its position by arrival. */
  demote(waiter: Waiter): void {
    const { lock } = waiter;
    const queue = present(lock.queue, "a waiter is in a queue");
    queue.remove(waiter);
    waiter.terms = this.#terms.of(waiter, false);
    queue.add(waiter);
    lock.next = undefined;
    this.#ledger.markDirty(waiter);
    this.#notifier?.changed(lock.db, lock.key);
  }

  /** Returns the asynchronous waiter with this ticket, or null. */
  withTicket(ticket: number): Waiter | null {
    const waiter = this.#moved.get(ticket) ?? this.find(ticket);
    return waiter?.async === true && waiter.ticket === ticket ? waiter : null;
  }

  /** Returns the waiter with this row id, or null. */
  find(row: number): Waiter | null {
    let found: Waiter | null = null;
    this.rows.visitAfter(row - 1, (waiter) => {
      if (waiter.row === row) found = waiter;
      return false;
    });
    return found;
  }

  /** Reserves memory for the key of a free lock that has waiters, so that granting it cannot run out of memory. */
  reserve(lock: Lock): void {
    const bytes = lock.queue !== null && lock.item === null ? bytesOf(lock.key.length, 0) : 0;
    this.#ledger.addBytes(bytes - lock.reserved);
    lock.reserved = bytes;
  }

  restore(waiter: Waiter): boolean {
    if (waiter.needsSession && this.#sessions.find(waiter.session) === null) return false;
    this.rows.append(waiter);
    if (waiter instanceof MovedWaiter) this.#moved.set(waiter.ticket, waiter);
    if (waiter.needsSession) this.#sessions.linkWaiter(waiter);
    this.#insert(waiter);
    return true;
  }
}

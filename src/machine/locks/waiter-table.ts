/** Those who wait: they join the queues of their locks, and leave them. */
import { assert, present } from "../../base/assert.ts";
import {
  LOCK_HOLDER_OVERHEAD_BYTES,
  LOCK_RECORD_OVERHEAD_BYTES,
  LOCK_SESSION_OVERHEAD_BYTES,
  LOCK_TICKET_OVERHEAD_BYTES,
  LOCK_WAITER_OVERHEAD_BYTES,
  STATE_DATABASES,
} from "../../base/limits.ts";
import { KeyMap } from "../keyspace/key-map.ts";
import { RowList } from "../keyspace/row-list.ts";
import { BucketIndex } from "../moves/bucket-index.ts";
import { bytesOf } from "../state-bytes.ts";
import { locksOf } from "./lock-facts.ts";
import type { KeyspacePort } from "./keyspace-port.ts";
import type { LockLedger } from "./lock-ledger.ts";
import type { LockNotifier } from "./lock-notifier.ts";
import type { Lock, Terms, WaiterFields, WaitTerms } from "./lock-records.ts";
import { MovedWaiter, Waiter } from "./lock-records.ts";
import type { SessionTable } from "./session-table.ts";
import { keysOfElementWait } from "./pop-command.ts";
import { SortedWaiters } from "./wait-queue.ts";
import { SharedTerms } from "./wait-terms.ts";

/** Terms of who may have a ticket. */
type QueuedTerms = Terms & { readonly async?: boolean };

/** Up to so many holders of a lock are looked up among those who wait; of more, one is taken to wait. */
const HOLDERS_CHECKED_MAX = 16;

export class WaiterTable {
  readonly #host: KeyspacePort;
  readonly #ledger: LockLedger;
  readonly #notifier: LockNotifier | null;
  readonly #sessions: SessionTable;
  readonly #touch: (lock: Lock) => void;
  readonly rows = new RowList<Waiter>();
  /** Of those that wait for elements; the others are found by their locks. */
  readonly bySlot = new BucketIndex(() => this.#all(), keysOfElementWait);
  /** By ticket. */
  readonly #moved = new Map<number, Waiter>();
  readonly #terms = new SharedTerms();
  /** By database. */
  readonly #counts = new Uint32Array(STATE_DATABASES);
  /** By owner, of whichever database: how many places in queues it has. */
  readonly #placesOf = new KeyMap<number>();
  #places = 0;

  constructor(
    host: KeyspacePort,
    parts: {
      readonly ledger: LockLedger;
      readonly notifier: LockNotifier | null;
      readonly sessions: SessionTable;
      /** Has a lock looked at when the operation ends. */
      readonly touch: (lock: Lock) => void;
    },
  ) {
    this.#host = host;
    this.#ledger = parts.ledger;
    this.#notifier = parts.notifier;
    this.#sessions = parts.sessions;
    this.#touch = parts.touch;
  }

  /** How many wait in a database. */
  countIn(db: number): number {
    return this.#counts[db] ?? 0;
  }

  /** False when an owner is in no queue: asked first, since few are that hold a lock or ask for one. */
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
   * False where no chain of waits leads on from a lock in this group: none of its holders waits, and no owner has two
   * places, so that its waiters wait for nothing else.
   */
  #mayContinueChain({ item, sharedHolders }: Lock): boolean {
    if (this.#places > this.#placesOf.size) return true;
    if (sharedHolders === null) return item !== null && this.isWaiting(item.value);
    if (sharedHolders.size > HOLDERS_CHECKED_MAX) return true;
    for (const owner of sharedHolders.keys()) if (this.isWaiting(owner)) return true;
    return false;
  }

  /**
   * Bytes that a waiter adds to the state: no less than it will as a holder of all its keys, so that its turn is
   * never refused for want of room. Items have theirs by {@link Lock.reserved}.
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

  /** The most that a new waiter adds: itself, its session, the rows of its locks, and room for items. */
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

  /** Puts a waiter into the queues of its locks; a place of 0 is behind all others. */
  enqueue(locks: readonly Lock[], wanted: WaitTerms, place: WaiterFields): Waiter {
    const row = this.#ledger.nextRowId();
    const waiter = new Waiter(row, locks, this.#terms.of(wanted, place.upgrade), place);
    this.rows.append(waiter);
    if (!waiter.async || waiter.bind) this.#sessions.linkWaiter(waiter);
    this.#insert(waiter);
    if (this.#mayContinueChain(waiter.lock)) this.#notifier?.cyclePossible();
    this.#ledger.markDirty(waiter);
    for (const lock of locks) this.#notifier?.queued(waiter, lock);
    return waiter;
  }

  /** A waiter of a checkpoint, which {@link restore} puts in its place. */
  makeWaiter(
    row: number,
    locks: readonly Lock[],
    wanted: WaitTerms & WaiterFields & { readonly ticket?: number },
  ): Waiter {
    const terms = this.#terms.of(wanted, wanted.upgrade);
    if (wanted.ticket === undefined) return new Waiter(row, locks, terms, wanted);
    const waiter = new MovedWaiter(row, locks, terms, wanted);
    waiter.issued = wanted.ticket;
    return waiter;
  }

  /** Puts a waiter that has its row into queues, heap and account. */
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

  /** Takes a waiter out; what it waited for is looked at when the operation ends. */
  leave(waiter: Waiter): void {
    assert(this.#host.undoRecords === null, "nobody stops waiting in a script");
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

  /** An upgrade whose shared hold has ended loses its place in front: it stands where it arrived. */
  demote(waiter: Waiter): void {
    const { lock } = waiter;
    const queue = present(lock.queue, "who waits is in a queue");
    queue.remove(waiter);
    waiter.terms = this.#terms.of(waiter, false);
    queue.add(waiter);
    lock.next = undefined;
    this.#ledger.markDirty(waiter);
    this.#notifier?.changed(lock.db, lock.key);
  }

  /** The waiter with a ticket. */
  withTicket(ticket: number): Waiter | null {
    const waiter = this.#moved.get(ticket) ?? this.find(ticket);
    return waiter?.async === true && waiter.ticket === ticket ? waiter : null;
  }

  /** The waiter with a row id. */
  find(row: number): Waiter | null {
    let found: Waiter | null = null;
    this.rows.visitAfter(row - 1, (waiter) => {
      if (waiter.row === row) found = waiter;
      return false;
    });
    return found;
  }

  /** Keeps room for an item where somebody waits and there is none: a turn is never refused for it. */
  reserve(lock: Lock): void {
    const bytes = lock.queue !== null && lock.item === null ? bytesOf(lock.key.length, 0) : 0;
    this.#ledger.addBytes(bytes - lock.reserved);
    lock.reserved = bytes;
  }

  restore(waiter: Waiter): boolean {
    if ((!waiter.async || waiter.bind) && this.#sessions.find(waiter.session) === null)
      return false;
    this.rows.append(waiter);
    if (waiter instanceof MovedWaiter) this.#moved.set(waiter.ticket, waiter);
    if (!waiter.async || waiter.bind) this.#sessions.linkWaiter(waiter);
    this.#insert(waiter);
    return true;
  }
}

/**
 * Holds all lock records of a group, and provides the basic changes that lock commands are made of. These changes are
 * rolled back with a script, counted against the memory limit and written by checkpoints.
 *
 * [L1] This file never grants a lock to a waiter. It marks locks as touched, and `grant-waiters.ts` serves their queues
 * when the operation ends.
 */
import { present } from "../../base/assert.ts";
import {
  LOCK_BREAK_KEPT_MS,
  LOCK_DEADLOCKS_KEPT_MAX,
  LOCK_FLUSH_EVENTS_MAX,
} from "../../base/limits.ts";
import type { Millis } from "../../base/ids.ts";
import { KeyMap } from "../../base/collections/key-map.ts";
import { SortedList } from "../../base/collections/sorted-list.ts";
import type { Item } from "../keyspace/item.ts";
import { KeyedRows } from "../keyspace/keyed-rows.ts";
import { PerDatabase } from "../keyspace/per-database.ts";
import { promoteSuccessor, successorOf } from "../old-data/provisional-holds.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import { FEATURES } from "../feature-level.ts";
import { isRedlockDatabase } from "../namespace.ts";
import { findPlace, isFirst, isVacant } from "./polling/find-place.ts";
import { HolderTable } from "./holder-table.ts";
import {
  areDefaults,
  earlier,
  inOrder,
  lockOf,
  locksOf,
  recordBytes,
  needsRow,
} from "./lock-facts.ts";
import type { Ending, KeyspacePort } from "./keyspace-port.ts";
import { ElementQueues } from "./pops/element-queues.ts";
import { LockLedger } from "./lock-ledger.ts";
import { LockNotifier } from "./lock-notifier.ts";
import type { DeadlockRecord, Holder, LockOptions, Place, Waiter } from "./lock-records.ts";
import { ElementQueue, Lock, NO_OPTIONS } from "./lock-records.ts";
import { alreadyHolds, nextInLine } from "./next-in-line.ts";
import { OptionUsage } from "./option-usage.ts";
import { isNxRequest } from "./polling/nx-request.ts";
import { SequenceTable } from "./sequence-table.ts";
import { SessionTable } from "./session-table.ts";
import { TicketTable } from "./tickets/ticket-table.ts";
import { WaiterTable } from "./waiter-table.ts";

export class LockTable {
  readonly #host: KeyspacePort;
  readonly ledger: LockLedger;
  readonly notifier: LockNotifier;
  readonly sessions: SessionTable;
  readonly tickets: TicketTable;
  readonly sequences: SequenceTable;
  readonly holders: HolderTable;
  readonly waiters: WaiterTable;
  readonly elements: ElementQueues;
  readonly optionUsage = new OptionUsage();
  /** For each database, the locks whose keys do not currently exist, such as free locks with waiters. */
  readonly absent = new PerDatabase(() => new KeyMap<Lock>());
  /** For each database, the locks that have their own checkpoint row. */
  readonly records = new PerDatabase(() => new KeyedRows<Lock>());
  /** The locks to check when the operation ends. */
  #touched: Lock[] = [];
  /** The waiters to recheck when the current operation ends, in queue order. */
  readonly deferred = new SortedList<Waiter>((a, b) => a.place < b.place);
  /**
   * The queue entries of polling clients that have set a key in the current operation. They leave their queues when it
   * ends.
   */
  readonly usedPlaces = new Map<Place, readonly Lock[]>();
  /** For each lock, the length of a polling client's reservation that has expired unused in the current operation. */
  readonly missedTurns = new Map<Lock, Millis>();
  #deadlocks: DeadlockRecord[] = [];
  /** The number of the latest deadlock search that reached this group, see `LockLookOperation`. */
  deadlockLook = 0;

  constructor(rows: RowLedger, host: KeyspacePort) {
    this.#host = host;
    const ledger = new LockLedger(rows, host);
    this.sequences = new SequenceTable(ledger, host, (db, key) => this.find(db, key));
    const notifier = new LockNotifier(host, this.sequences);
    this.notifier = notifier;
    const sessions = new SessionTable(ledger);
    this.ledger = ledger;
    this.sessions = sessions;
    this.tickets = new TicketTable(ledger, host);
    const changed = ({ db, key }: Lock): void => {
      notifier.changed(db, key);
    };
    this.holders = new HolderTable(host, { rows, ledger, sessions, changed });
    const touch = (lock: Lock): void => {
      this.touch(lock);
    };
    this.waiters = new WaiterTable(host, { ledger, notifier, sessions, touch });
    this.elements = new ElementQueues(host, { ledger, sessions });
  }

  /** Returns the lock record of a key, or null if it has none. */
  find(db: number, key: string): Lock | null {
    const item = this.#host.database(db).get(key);
    return item === undefined ? this.findAbsent(db, key) : lockOf(item);
  }

  /** Returns the lock record of a key that does not currently exist, or null. */
  findAbsent(db: number, key: string): Lock | null {
    const locks = this.absent.of(db);
    return locks.size === 0 ? null : (locks.get(key) ?? null);
  }

  /**
   * Returns the lock record of a key, and creates it if necessary. An unused record is dropped when the operation ends.
   */
  lockFor(db: number, key: string): Lock {
    const item = this.#host.database(db).get(key);
    const known = item === undefined ? this.findAbsent(db, key) : lockOf(item);
    if (known !== null) return known;
    const lock = new Lock(db, key);
    if (item === undefined) this.#addAbsent(lock);
    else this.#link(lock, item);
    this.touch(lock);
    return lock;
  }

  /** Schedules a lock to be checked when the operation ends. */
  touch(lock: Lock): void {
    if (lock.touched) return;
    lock.touched = true;
    this.#touched.push(lock);
  }

  /**
   * Returns the lock at `index` in the list of locks to check, or null at the end. The lock can then be scheduled
   * again.
   */
  takeTouched(index: number): Lock | null {
    const lock = this.#touched[index];
    if (lock === undefined) return null;
    if (lock.delayUntilMs !== 0 && !this.isDelayed(lock)) this.#endDelay(lock);
    lock.touched = false;
    return lock;
  }

  /** True if no lock or session needs to be checked. */
  get isSettled(): boolean {
    return (
      this.#touched.length === 0 && this.sessions.idle.size + this.sequences.touched.size === 0
    );
  }

  /** Finishes an operation: updates the rows of the locks that it changed, and drops unused lock records. */
  settle(): void {
    for (const lock of this.#touched) this.#settle(lock);
    // Keep the array's storage in the usual case of one lock.
    if (this.#touched.length === 1) this.#touched.pop();
    else this.#touched = [];
    if (this.missedTurns.size > 0) this.missedTurns.clear();
    this.sessions.removeIdle();
    this.tickets.evictOldest();
    this.sequences.settle();
  }

  /** Call this before changing a lock's fields. It marks the lock as changed and records an undo step. */
  change(lock: Lock): void {
    lock.changed = true;
    this.touch(lock);
    const { journal } = this.#host.undo;
    if (journal === null) return;
    const { mode, used, limit, options, delayUntilMs, revoke, lastBreak } = lock;
    const image = { mode, used, limit, options, delayUntilMs, revoke, lastBreak };
    journal.records.push({
      kind: "other",
      undo: () => this.optionUsage.update(Object.assign(lock, image)),
    });
  }

  setOptions(lock: Lock, options: LockOptions): void {
    this.change(lock);
    lock.options = areDefaults(options) ? NO_OPTIONS : options;
    this.optionUsage.update(lock);
  }

  /** Returns the deadline of a lease that starts now, limited by the lock's MAXTTL. 0 means no expiry. */
  leaseEnd(lock: Lock | null, ttlMs: Millis): Millis {
    const maxTtlMs = lock?.options.maxTtlMs ?? 0;
    const leaseMs = maxTtlMs !== 0 && (ttlMs === 0 || ttlMs > maxTtlMs) ? maxTtlMs : ttlMs;
    return leaseMs === 0 ? 0 : this.#host.nowMs + leaseMs;
  }

  /** True during the DELAY that follows an expired lease or a lost session. */
  isDelayed(lock: Lock): boolean {
    return lock.delayUntilMs !== 0 && this.#host.nowMs <= lock.delayUntilMs;
  }

  /** True if the lock has a waiter that has not timed out and does not already hold it. */
  hasWaiters(lock: Lock): boolean {
    if (!this.ledger.hasOverdue) return nextInLine(lock) !== null;
    for (const waiter of lock.queue ?? []) {
      if (waiter.isIdle) break;
      if (!this.isOver(waiter) && !alreadyHolds(lock, waiter)) return true;
    }
    return false;
  }

  /** True if SET NX must not take a key that does not exist. */
  isReserved(db: number, key: string, value?: string): boolean {
    return (
      (db === 0 && this.#host.isHeldElsewhere(db, key)) || this.isKeptForWaiters(db, key, value)
    );
  }

  /**
   * True if the key is free but has waiters or a delay [L2]. The waiters do not count if the polling client with this
   * `value` is queued ahead of them.
   */
  isKeptForWaiters(db: number, key: string, value?: string): boolean {
    const lock = this.findAbsent(db, key);
    if (lock === null) return false;
    if (this.isDelayed(lock)) return true;
    if (!this.hasWaiters(lock)) return false;
    const place = value === undefined ? null : findPlace(lock, value, isVacant);
    return place === null || !isFirst(lock, place);
  }

  /**
   * Call this when a Redis command has created a key. Returns the queue entry of the polling client whose wait this
   * ends, or null.
   */
  usePlace(item: Item): Place | null {
    const lock = lockOf(item);
    const place = findPlace(lock, item.value, isVacant);
    if (lock === null || place === null) return null;
    const before = this.usedPlaces.get(place) ?? [];
    if (before.includes(lock)) return null;
    this.usedPlaces.set(place, [...before, lock]);
    this.ledger.undoable(() => {
      if (before.length === 0) this.usedPlaces.delete(place);
      else this.usedPlaces.set(place, before);
    });
    return place;
  }

  /** True if the waiter has timed out or its session has expired. */
  isOver({ deadlineMs, belongsTo }: Waiter): boolean {
    return (
      this.ledger.isPast(deadlineMs) ||
      (belongsTo !== null && this.ledger.isPast(belongsTo.deadlineMs))
    );
  }

  /** Ends the expired holds of a lock, oldest deadline first. This may delete the key. */
  refresh(lock: Lock): void {
    if (!this.ledger.hasOverdue) return;
    const { exclusiveHolder, sharedHolders, item } = lock;
    if (sharedHolders !== null) {
      const due = inOrder(sharedHolders)
        .map((holder) => ({ holder, endsMs: this.holders.endOf(holder) }))
        .filter(({ endsMs }) => this.ledger.isPast(endsMs))
        .sort((a, b) => a.endsMs - b.endsMs);
      for (const { holder, endsMs } of due) {
        this.endHolder(holder, holder.boundTo?.deadlineMs === endsMs ? "lost" : "expired");
      }
    } else if (
      exclusiveHolder !== null &&
      item !== null &&
      this.ledger.isPast(exclusiveHolder.boundTo?.deadlineMs ?? 0)
    ) {
      this.endItem(item, "lost");
    }
  }

  /** True if the holder's session ends no later than its lease. */
  endsWithSession(item: Item): boolean {
    const endsMs = lockOf(item)?.exclusiveHolder?.boundTo?.deadlineMs ?? 0;
    return endsMs !== 0 && endsMs <= item.deadlineMs;
  }

  /**
   * Call this when a lock's key is created. It ends any DELAY period, because an unconditional SET overrides the
   * delay.
   */
  created(item: Item): void {
    const lock = this.findAbsent(item.db, item.key);
    if (lock === null) return;
    this.#removeAbsent(lock);
    this.#link(lock, item);
    this.change(lock);
    lock.mode = "exclusive";
    lock.delayUntilMs = 0;
  }

  /** Call this before an unconditional write gives an item another owner. It breaks all current holds. */
  overwritten(item: Item, lock: Lock, ending: Ending = "broken"): void {
    this.#endAll(item, lock, ending, "");
    this.#freed(lock);
    this.change(lock);
    lock.mode = "exclusive";
    lock.delayUntilMs = 0;
  }

  /**
   * Call this when the owner renews a lock with a Redis command such as PEXPIRE. The owner evidently uses the
   * lock, so it must no longer be released by a ticket timeout or a cancelled request.
   */
  renewed({ db, key, item, exclusiveHolder }: Lock): void {
    if (item === null || exclusiveHolder === null || exclusiveHolder.provisional) return;
    if (exclusiveHolder.holds === 1) this.sequences.reliedOn(db, key, item.value);
    // Cancelling a queued `SET NX` releases nothing, and its node may still have to look the grant up.
    if (isNxRequest(exclusiveHolder)) return;
    this.claimTicket(exclusiveHolder);
    this.holders.clearRequest(exclusiveHolder);
  }

  /** Marks the holder's ticket as claimed, because the owner has learned of the grant in some other way. */
  claimTicket(holder: Holder): void {
    const { ticket } = holder;
    if (ticket === null) return;
    this.holders.change(holder);
    holder.ticket = null;
    this.tickets.end(ticket, "claimed");
  }

  /** Call this before an item is deleted. It ends all holds. */
  removing(item: Item, lock: Lock, ending: Ending, reason: string): void {
    this.#endAll(item, lock, ending, reason);
    this.#freed(lock);
    this.#unlink(lock, item);
    this.#addAbsent(lock);
    this.touch(lock);
  }

  /**
   * Clears the previous holders' state when a lock becomes free: the LOCK.REVOKE notice, and the permit limit if
   * nobody waits.
   */
  #freed(lock: Lock): void {
    const isCounted = lock.queue?.first()?.mode === "permits";
    if (lock.revoke === null && (lock.limit === 0 || isCounted)) return;
    this.change(lock);
    lock.revoke = null;
    if (!isCounted) lock.limit = 0;
  }

  #endAll(item: Item, lock: Lock, ending: Ending, reason: string): void {
    const { exclusiveHolder, sharedHolders } = lock;
    for (const successor of lock.auxiliaryHolders ?? []) this.holders.detach(successor);
    if (sharedHolders !== null) {
      for (const holder of inOrder(sharedHolders)) this.#endOne(holder, ending, reason);
      return;
    }
    if (lock.mode !== "exclusive") return;
    this.notifier.notifyOfItem(ending, item, exclusiveHolder, reason);
    this.#startDelay(lock, exclusiveHolder, ending);
    this.endSuspendedHold(lock, ending, reason);
    if (exclusiveHolder === null) return;
    if (exclusiveHolder.ticket !== null) this.tickets.end(exclusiveHolder.ticket, "lost");
    this.holders.detach(exclusiveHolder);
  }

  /**
   * Ends an exclusive hold that expired, lost its session or was withdrawn. An owner that had upgraded falls back to
   * its shared hold, with that hold's token and lease. In old logs, a pending reacquire can replace the hold. Otherwise
   * the item is deleted. Returns true if it was deleted.
   */
  endItem(item: Item, ending: Ending, reason = ""): boolean {
    const lock = lockOf(item);
    const successor = lock === null ? null : successorOf(this, { lock, owner: "" });
    const suspendedSharedHold = lock === null ? null : this.holders.suspendedSharedHoldOf(lock);
    if (lock === null || (successor === null && suspendedSharedHold === null)) {
      this.#host.remove(item, ending, reason);
      return true;
    }
    const { exclusiveHolder } = lock;
    this.notifier.notifyOfItem(ending, item, exclusiveHolder, reason);
    this.#startDelay(lock, exclusiveHolder, ending);
    this.holders.dropBindings({ lock, owner: "" });
    if (exclusiveHolder !== null) {
      if (exclusiveHolder.ticket !== null) this.tickets.end(exclusiveHolder.ticket, "lost");
      this.holders.detach(exclusiveHolder);
    }
    if (successor !== null) {
      promoteSuccessor(this, successor);
      this.touch(lock);
      this.#host.rewrite(item, item.value, 0);
      this.notifier.notifyOfHolder("renewed", successor);
    } else if (suspendedSharedHold !== null) {
      this.#resumeSharedHold(lock, item, suspendedSharedHold);
    }
    return false;
  }

  /** Ends the shared hold that an upgrade has suspended, if there is one. */
  endSuspendedHold({ suspendedSharedHold }: Lock, ending: Ending, reason = ""): void {
    if (suspendedSharedHold === null) return;
    this.notifier.recordOfHolder(ending, suspendedSharedHold, reason);
    this.holders.detach(suspendedSharedHold);
  }

  #resumeSharedHold(lock: Lock, item: Item, suspendedSharedHold: Holder): void {
    this.change(lock);
    lock.mode = "shared";
    this.#host.rewrite(item, "", 0);
    lock.suspendedSharedHold = null;
    this.holders.addShared(suspendedSharedHold);
    this.ledger.undoable(() => {
      this.holders.removeShared(suspendedSharedHold);
      lock.suspendedSharedHold = suspendedSharedHold;
    });
    this.notifier.notifyOfHolder("renewed", suspendedSharedHold);
  }

  /** True if the owner would keep the lock after {@link endItem}. */
  hasFallbackHold(lock: Lock): boolean {
    const { holders } = this;
    return (
      holders.suspendedSharedHoldOf(lock) !== null ||
      successorOf(this, { lock, owner: "" }) !== null
    );
  }

  /** Ends one hold. Ending the last hold deletes the item, except as described at {@link endItem}. */
  endHolder(holder: Holder, ending: Ending, reason = ""): void {
    const item = present(holder.lock.item, "a held lock has an item");
    if (holder.auxiliary || holder.lock.suspendedSharedHold === holder) {
      if (holder.auxiliary) this.holders.detach(holder);
      else this.endSuspendedHold(holder.lock, ending, reason);
      this.touch(holder.lock);
      return;
    }
    if (holder.lock.mode === "exclusive") {
      this.endItem(item, ending, reason);
      return;
    }
    const successor = successorOf(this, holder);
    this.holders.dropBindings(holder);
    this.#endOne(holder, ending, reason);
    this.touch(holder.lock);
    if (successor !== null) {
      promoteSuccessor(this, successor, holder);
      this.notifier.notifyOfHolder("renewed", successor);
    } else if (holder.lock.sharedHolders === null) {
      this.#host.remove(item, ending, reason);
    }
  }

  #endOne(holder: Holder, ending: Ending, reason: string): void {
    this.notifier.notifyOfHolder(ending, holder, reason);
    this.#startDelay(holder.lock, holder, ending);
    if (holder.ticket !== null) this.tickets.end(holder.ticket, "lost");
    this.holders.detach(holder);
  }

  /** Starts the DELAY after an expired lease or a lost session [L8]. */
  #startDelay(lock: Lock, holder: Holder | null, ending: Ending): void {
    if (ending !== "expired" && ending !== "lost") return;
    let delayMs = holder?.delayMs || lock.options.delayMs;
    if (holder !== null && isRedlockDatabase(lock.db)) delayMs ||= this.mainDelayOf(lock.key);
    if (delayMs !== 0) this.#delay(lock, delayMs);
  }

  /** Call this when a lock of Redlock votes expires. Its DELAY is that of database 0, and is stored there [V10]. */
  votesExpired(key: string): void {
    const delayMs = this.mainDelayOf(key);
    if (delayMs !== 0) this.#delay(this.lockFor(0, key), delayMs);
  }

  /** Returns the DELAY option of database 0 that applies to the name's locks on the Redlock ports. */
  mainDelayOf(key: string): Millis {
    return this.#host.level < FEATURES.portDelays ? 0 : (this.find(0, key)?.options.delayMs ?? 0);
  }

  #delay(lock: Lock, delayMs: Millis): void {
    this.change(lock);
    lock.delayUntilMs = Math.max(lock.delayUntilMs, this.#host.nowMs + delayMs);
  }

  #endDelay(lock: Lock): void {
    lock.delayUntilMs = 0;
    lock.changed = true;
    this.#host.delayEnded(lock);
  }

  #link(lock: Lock, item: Item): void {
    lock.item = item;
    item.lock = lock;
    this.#itemChanged(lock);
    this.ledger.undoable(() => {
      lock.item = null;
      item.lock = null;
      this.#itemChanged(lock);
    });
  }

  #unlink(lock: Lock, item: Item): void {
    lock.item = null;
    item.lock = null;
    this.#itemChanged(lock);
    this.ledger.undoable(() => {
      lock.item = item;
      item.lock = lock;
      this.#itemChanged(lock);
    });
  }

  #itemChanged(lock: Lock): void {
    this.waiters.reserve(lock);
    this.optionUsage.update(lock);
  }

  #addAbsent(lock: Lock): void {
    const locks = this.absent.of(lock.db);
    locks.add(lock.key, lock);
    this.ledger.undoable(() => {
      locks.remove(lock.key);
    });
  }

  #removeAbsent(lock: Lock): void {
    const locks = this.absent.of(lock.db);
    locks.remove(lock.key);
    this.ledger.undoable(() => {
      locks.add(lock.key, lock);
    });
  }

  /** Ends all delays in a database that is flushed. */
  endDelays(db: number): void {
    // Locks that this operation touched may not have a row yet.
    const locks = this.#touched.filter((lock) => lock.db === db);
    this.records.of(db).visitAfter(0, (lock) => {
      locks.push(lock);
      return true;
    });
    for (const lock of locks) {
      if (lock.delayUntilMs === 0) continue;
      this.change(lock);
      this.#endDelay(lock);
    }
  }

  /**
   * Before a database is flushed, deletes the keys that have lock records. The caller then drops all other keys
   * at once.
   */
  flush(db: number): void {
    this.notifier.changed(db, null);
    this.sequences.touchAll(db);
    const items: Item[] = [];
    this.records.of(db).visitAfter(0, ({ item }) => {
      if (item !== null) items.push(item);
      return true;
    });
    this.sessions.rows.visitAfter(0, (session) => {
      for (let holder = session.holders; holder !== null; holder = holder.next) {
        if (holder.lock.db === db && holder.lock.item !== null) items.push(holder.lock.item);
      }
      return true;
    });
    for (const { state, db: ticketDb, key } of this.tickets.byNumber.values()) {
      const item =
        state === "granted" && ticketDb === db ? this.#host.database(db).get(key) : undefined;
      if (item?.lock?.item === item && item !== undefined) items.push(item);
    }
    // Locks that this operation touched may not have a row yet.
    for (const lock of this.#touched) {
      if (lock.db === db && lock.item !== null) items.push(lock.item);
    }
    items.sort((a, b) => a.row - b.row);
    for (const item of items) {
      if (this.#host.database(db).get(item.key) === item) this.#host.displace(item);
    }
    this.notifier.flushed(db, LOCK_FLUSH_EVENTS_MAX);
    this.holders.dropRequests(db);
  }

  get deadlocks(): readonly DeadlockRecord[] {
    return this.#deadlocks;
  }

  addDeadlock(record: DeadlockRecord): void {
    this.#deadlocks = [...this.#deadlocks, record].slice(-LOCK_DEADLOCKS_KEPT_MAX);
  }

  #settle(lock: Lock): void {
    const { item, queue } = lock;
    const permits =
      (item !== null && lock.mode === "permits") || queue?.first()?.mode === "permits";
    if (lock.limit !== 0 && !permits) {
      lock.limit = 0;
      lock.changed = true;
    }
    if (lock.lastBreak !== null && this.ledger.isPast(lock.lastBreak.atMs + LOCK_BREAK_KEPT_MS)) {
      lock.lastBreak = null;
      lock.changed = true;
    }
    if (lock.delayUntilMs !== 0 && !this.isDelayed(lock)) {
      lock.delayUntilMs = 0;
      lock.changed = true;
    }
    if (!needsRow(lock)) {
      this.#dropLock(lock);
      return;
    }
    const { delayUntilMs, lastBreak } = lock;
    const keptMs = lastBreak === null ? 0 : lastBreak.atMs + LOCK_BREAK_KEPT_MS;
    const bytes = recordBytes(lock);
    this.ledger.addBytes(bytes - lock.bytes);
    lock.bytes = bytes;
    if (lock.row === 0) {
      lock.row = this.ledger.nextRowId();
      this.records.of(lock.db).append(lock);
      lock.changed = true;
    }
    this.ledger.setDeadline(lock, earlier(delayUntilMs, keptMs));
    if (!lock.changed) return;
    lock.changed = false;
    lock.version += 1;
    this.ledger.markDirty(lock);
  }

  /** Clears the lock's delay and the record of its last break, if they have expired. */
  deadlinePassed(lock: Lock): void {
    if (lock.delayUntilMs !== 0 && !this.isDelayed(lock)) this.#endDelay(lock);
    const { lastBreak } = lock;
    if (lastBreak !== null && this.ledger.isPast(lastBreak.atMs + LOCK_BREAK_KEPT_MS)) {
      lock.lastBreak = null;
    }
    lock.changed = true;
    this.touch(lock);
    this.ledger.setDeadline(lock, 0);
  }

  #dropLock(lock: Lock): void {
    if (lock.row !== 0) {
      this.ledger.setDeadline(lock, 0);
      this.records.of(lock.db).remove(lock);
      this.ledger.removeRow(lock);
      this.ledger.addBytes(-lock.bytes);
      lock.bytes = 0;
      lock.row = 0;
      lock.version = 0;
      lock.storedMark = NOT_STORED;
    }
    lock.changed = false;
    if (lock.item === null) {
      const locks = this.absent.of(lock.db);
      // A lock that a rolled-back script created is not in the map.
      if (locks.get(lock.key) === lock) locks.remove(lock.key);
    } else if (lock.exclusiveHolder === null) {
      lock.item.lock = null;
      lock.item = null;
    }
  }

  /**
   * Removes a lock that moves to another group. The caller must first remove its holders and waiters, and
   * afterwards its key.
   */
  evict(lock: Lock): void {
    if (lock.item !== null) lock.item.lock = null;
    Object.assign(lock, { item: null, options: NO_OPTIONS, delayUntilMs: 0 });
    Object.assign(lock, { revoke: null, lastBreak: null });
    this.optionUsage.update(lock);
    this.#dropLock(lock);
  }

  restoreDeadlocks(deadlocks: readonly DeadlockRecord[]): void {
    this.#deadlocks = [...deadlocks];
  }

  /** Returns or creates a lock during a restore. It is linked to its item later, by {@link attachRestored}. */
  restoringLock(db: number, key: string): Lock {
    const known = this.findAbsent(db, key);
    if (known !== null) return known;
    const lock = new Lock(db, key);
    this.absent.of(db).add(key, lock);
    return lock;
  }

  restoreLock(lock: Lock): void {
    this.optionUsage.update(lock);
    this.records.of(lock.db).append(lock);
  }

  /** Removes a lock waiter or a blocked pop from its queues. */
  leave(waiter: Waiter): void {
    const isForElement = waiter.lock instanceof ElementQueue;
    (isForElement ? this.elements.waiters : this.waiters).leave(waiter);
    if (isForElement) return;
    for (const { db, key } of locksOf(waiter)) this.sequences.touch(db, key, waiter.owner);
  }

  /** Links a restored lock to its item. Returns false if the stored rows are inconsistent. */
  attachRestored(lock: Lock): boolean {
    const item = this.#host.database(lock.db).get(lock.key);
    if (item !== undefined) {
      this.absent.of(lock.db).remove(lock.key);
      lock.item = item;
      item.lock = lock;
      this.#itemChanged(lock);
    } else if (lock.exclusiveHolder !== null || lock.sharedHolders !== null) {
      return false;
    }
    if (!needsRow(lock) && lock.exclusiveHolder === null) return false;
    if (lock.row === 0) return !needsRow(lock);
    // Do not require `needsRow` here: a lock can keep a row that it no longer needs until its next change.
    lock.bytes = recordBytes(lock);
    this.ledger.addBytes(lock.bytes);
    const { delayUntilMs, lastBreak } = lock;
    const keptMs = lastBreak === null ? 0 : lastBreak.atMs + LOCK_BREAK_KEPT_MS;
    this.ledger.setDeadline(lock, earlier(delayUntilMs, keptMs));
    return true;
  }

  /** Call this after restoring a checkpoint. It discards the scheduled checks, so that the restore grants no lock. */
  restored(): void {
    for (const lock of this.#touched) lock.touched = false;
    this.#touched = [];
    this.elements.restored();
  }
}

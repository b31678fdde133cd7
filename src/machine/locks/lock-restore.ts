/**
 * Rebuilds lock records from the rows of a checkpoint or a slot move. Rows arrive in order of row id, so a row can
 * precede the rows that it refers to. The records are therefore created first, and linked when all rows have been read.
 */
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import { ElementAnswer } from "./pops/element-answers.ts";
import { POP_TERMS } from "./pops/elements.ts";
import {
  Holder,
  NO_OPTIONS,
  revokeNotice,
  SequenceRecord,
  Session,
  Ticket,
} from "./lock-records.ts";
import type { Lock, Waiter } from "./lock-records.ts";
import type { LockStateRow } from "./lock-rows.ts";
import { markOfRecord } from "./lock-rows.ts";
import { LostSession } from "./lost-sessions.ts";

type RowOf<Kind extends LockStateRow["kind"]> = Extract<LockStateRow, { readonly kind: Kind }>;

const INCONSISTENT = "rows of locks do not fit together";

export class LockRestore {
  readonly #keyspace: Keyspace;
  readonly #rows: RowLedger | null;
  readonly #locks = new Set<Lock>();
  readonly #holders: Holder[] = [];
  readonly #waiters: Waiter[] = [];
  readonly #elementWaiters: Waiter[] = [];
  readonly #tickets: Ticket[] = [];
  readonly #sequences: SequenceRecord[] = [];

  /** Pass null as `rows` when importing moved slots. The caller must then have merged their sessions first. */
  constructor(keyspace: Keyspace, rows: RowLedger | null) {
    this.#keyspace = keyspace;
    this.#rows = rows;
  }

  /** Adds a row. Returns false if it is inconsistent with the earlier rows. */
  take(row: LockStateRow): boolean {
    const storedMark = this.#rows === null ? NOT_STORED : markOfRecord(row);
    this.#rows?.store(NOT_STORED, storedMark);
    switch (row.kind) {
      case "lock":
        return this.#restoreLock(row, storedMark);
      case "holder":
        if (this.#keyspace.checkpoint.restoreLeftover(row.db, row.row, storedMark)) return true;
        return this.#restoreHolder(row, storedMark);
      case "waiter":
      case "moved-waiter":
      case "polling-waiter":
        return this.#restoreWaiter(row, storedMark);
      case "element-waiter":
        return this.#restoreElementWaiter(row, storedMark);
      case "element-answer": {
        const answer = new ElementAnswer(row.row, row);
        answer.deadlineMs = row.deadlineMs;
        answer.storedMark = storedMark;
        return this.#keyspace.locks.elements.answers.restore(answer);
      }
      case "session": {
        const { session: id, node, boot, version, endsMs } = row;
        const home = this.#keyspace.locks.sessions.sharedNodes(node, boot);
        const session = new Session(row.row, id, home);
        session.version = version;
        session.deadlineMs = endsMs;
        session.storedMark = storedMark;
        return this.#keyspace.locks.sessions.restore(session);
      }
      case "lost-session": {
        const lost = new LostSession(row.row, row.session, row.deadlineMs);
        lost.storedMark = storedMark;
        return this.#keyspace.locks.sessions.lost.restore(lost);
      }
      case "ticket": {
        const ticket = new Ticket(row.row, row);
        ticket.version = row.version;
        ticket.storedMark = storedMark;
        this.#tickets.push(ticket);
        return this.#keyspace.locks.tickets.restore(ticket, row.deadlineMs);
      }
      case "sequence":
        return this.#restoreSequence(row, storedMark);
    }
  }

  /** Links the records. Returns a description of the problem if the rows are inconsistent, or null. */
  finish(): string | null {
    const { locks } = this.#keyspace;
    for (const holder of this.#holders) {
      if (!holder.bound) continue;
      if (locks.sessions.find(holder.session) === null) return INCONSISTENT;
      locks.holders.bind(holder);
    }
    for (const waiter of this.#waiters) if (!locks.waiters.restore(waiter)) return INCONSISTENT;
    const { elements } = locks;
    for (const one of this.#elementWaiters) if (!elements.waiters.restore(one)) return INCONSISTENT;
    for (const lock of this.#locks) if (!locks.attachRestored(lock)) return INCONSISTENT;
    for (const {
      suspendedSharedHold,
      item,
      auxiliaryHolders,
      mode,
      sharedHolders,
    } of this.#locks) {
      if (suspendedSharedHold !== null && suspendedSharedHold.owner !== item?.value)
        return INCONSISTENT;
      for (const { owner } of auxiliaryHolders ?? []) {
        if (item === null || (mode !== "exclusive" && sharedHolders?.has(owner) !== true))
          return INCONSISTENT;
      }
    }
    for (const ticket of this.#tickets) {
      if (ticket.state !== "granted") continue;
      const holder = this.#holderOfTicket(ticket);
      if (holder === null) return INCONSISTENT;
      holder.ticket = ticket;
    }
    if (this.#rows === null) this.#markDirty();
    else locks.restored();
    return null;
  }

  #markDirty(): void {
    const { ledger } = this.#keyspace.locks;
    for (const holder of this.#holders) this.#keyspace.database(holder.db).touch(holder);
    for (const lock of this.#locks) if (lock.row !== 0) ledger.markDirty(lock);
    for (const records of [this.#waiters, this.#elementWaiters, this.#tickets, this.#sequences]) {
      for (const record of records) ledger.markDirty(record);
    }
  }

  /** Finds the holder of a ticket that is granted but not claimed. */
  #holderOfTicket({ db, key, owner, tokenEpoch, tokenCounter }: Ticket): Holder | null {
    const lock = this.#keyspace.locks.find(db, key);
    if (lock === null) return null;
    const holder = lock.exclusiveHolder ?? lock.sharedHolders?.get(owner) ?? null;
    const token = lock.sharedHolders === null ? lock.item : holder;
    if (token?.tokenEpoch !== tokenEpoch || token.tokenCounter !== tokenCounter) return null;
    return holder;
  }

  #lock(db: number, key: string): Lock {
    const lock = this.#keyspace.locks.restoringLock(db, key);
    this.#locks.add(lock);
    return lock;
  }

  #restoreLock(row: RowOf<"lock">, storedMark: number): boolean {
    const lock = this.#lock(row.db, row.key);
    if (lock.row !== 0) return false;
    const { limit, policy, maxTtlMs, delayMs, maxWaiters } = row.options;
    const isNone =
      limit === 0 && policy === "fifo" && maxTtlMs === 0 && delayMs === 0 && maxWaiters === 0;
    lock.row = row.row;
    lock.version = row.version;
    lock.limit = row.limit;
    lock.options = isNone ? NO_OPTIONS : row.options;
    lock.delayUntilMs = row.delayUntilMs;
    lock.revoke = row.revoke && revokeNotice(row.revoke, row.revokedTokens);
    lock.lastBreak = row.lastBreak;
    lock.storedMark = storedMark;
    this.#keyspace.locks.restoreLock(lock);
    return true;
  }

  #restoreHolder(row: RowOf<"holder">, storedMark: number): boolean {
    const lock = this.#lock(row.db, row.key);
    const [suspendedSharedHold] =
      lock.mode === "shared" && lock.sharedHolders?.size === 1 ? lock.sharedHolders.values() : [];
    if (row.mode === "exclusive" && suspendedSharedHold !== undefined)
      this.#keyspace.locks.holders.suspend(suspendedSharedHold);
    const isFirst = lock.exclusiveHolder === null && lock.sharedHolders === null;
    if (!isFirst && lock.mode !== row.mode) return false;
    lock.mode = row.mode;
    const holder = new Holder(row.row, lock, row.owner, row);
    holder.version = row.version;
    holder.tokenEpoch = row.tokenEpoch;
    holder.tokenCounter = row.tokenCounter;
    holder.deadlineMs = row.deadlineMs;
    holder.sinceMs = row.sinceMs;
    holder.holds = row.holds;
    holder.auxiliary = row.auxiliary;
    holder.superseded = row.superseded;
    holder.storedMark = storedMark;
    this.#holders.push(holder);
    return this.#keyspace.locks.holders.restore(holder);
  }

  #restoreWaiter(
    row: RowOf<"waiter" | "moved-waiter" | "polling-waiter">,
    storedMark: number,
  ): boolean {
    const locks = row.keys.map((key) => this.#lock(row.db, key));
    if (locks.length === 0 || new Set(locks).size !== locks.length) return false;
    const waiter = this.#keyspace.locks.waiters.makeWaiter(row.row, locks, row);
    waiter.storedMark = storedMark;
    this.#waiters.push(waiter);
    return true;
  }

  #restoreSequence(row: RowOf<"sequence">, storedMark: number): boolean {
    const record = new SequenceRecord(row.row, row);
    record.version = row.version;
    record.number = row.number;
    record.token = row.token;
    record.isOwn = row.isOwn;
    record.suspendedToken = row.suspendedToken;
    record.isSuspendedOwn = row.isSuspendedOwn;
    record.node = row.node;
    record.boot = row.boot;
    record.request = row.request;
    record.storedMark = storedMark;
    this.#sequences.push(record);
    return this.#keyspace.locks.sequences.restore(record, row.deadlineMs);
  }

  #restoreElementWaiter(row: RowOf<"element-waiter">, storedMark: number): boolean {
    const { elements } = this.#keyspace.locks;
    const queues = row.keys.map((key) => elements.queueFor(row.db, key));
    if (queues.length === 0 || new Set(queues).size !== queues.length) return false;
    const place = { place: row.row, upgrade: false, owner: row.session };
    const waiter = elements.waiters.makeWaiter(row.row, queues, { ...POP_TERMS, ...row, ...place });
    waiter.storedMark = storedMark;
    this.#elementWaiters.push(waiter);
    return true;
  }
}

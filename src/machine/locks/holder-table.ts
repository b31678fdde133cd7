/** Manages holder records: their links to locks and sessions, their leases, and the index by request. */
import { BugError, fail, present } from "../../base/assert.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import {
  LOCK_HOLDER_OVERHEAD_BYTES,
  LOCK_RECORD_OVERHEAD_BYTES,
  LOCK_SESSION_OVERHEAD_BYTES,
} from "../../base/limits.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import { PerDatabase } from "../keyspace/per-database.ts";
import { earlier } from "./lock-facts.ts";
import type { KeyspacePort } from "./keyspace-port.ts";
import type { LockLedger } from "./lock-ledger.ts";
import type { Asker, LockMode } from "./lock-operation.ts";
import type { Lock, Terms } from "./lock-records.ts";
import { Holder } from "./lock-records.ts";
import { RequestIndex } from "./request-index.ts";
import type { SessionTable } from "./session-table.ts";

export class HolderTable {
  readonly #host: KeyspacePort;
  readonly #rows: RowLedger;
  readonly #ledger: LockLedger;
  readonly #sessions: SessionTable;
  readonly #changed: (lock: Lock) => void;
  readonly #requests = new PerDatabase(() => new RequestIndex<Holder>());

  constructor(
    host: KeyspacePort,
    parts: {
      readonly rows: RowLedger;
      readonly ledger: LockLedger;
      readonly sessions: SessionTable;
      /** Called when the visible details of a lock's holders change. */
      readonly changed: (lock: Lock) => void;
    },
  ) {
    this.#host = host;
    this.#rows = parts.rows;
    this.#ledger = parts.ledger;
    this.#sessions = parts.sessions;
    this.#changed = parts.changed;
  }

  /** Returns the memory that a holder record uses. */
  holderBytes(mode: LockMode, { owner, session, address, data }: Terms): number {
    const strings = session.length + address.length + data.length;
    return LOCK_HOLDER_OVERHEAD_BYTES + strings + (mode === "exclusive" ? 0 : owner.length);
  }

  /** Returns the maximum memory that a grant needs besides the key itself: a holder, a lock record and a session. */
  grantBytes(terms: Terms): number {
    return (
      this.holderBytes(terms.mode, terms) +
      LOCK_RECORD_OVERHEAD_BYTES +
      LOCK_SESSION_OVERHEAD_BYTES +
      terms.session.length
    );
  }

  /** Creates a holder record. The lock's key must already exist. */
  attach(lock: Lock, terms: Terms, auxiliary = false): Holder {
    const owner = lock.mode === "exclusive" ? "" : terms.owner;
    if (!auxiliary && lock.exclusiveHolder !== null)
      fail(new BugError("an exclusive holder is the only holder"));
    if (
      !auxiliary &&
      lock.sharedHolders !== null &&
      (lock.mode === "exclusive" || lock.sharedHolders.has(owner))
    )
      fail(new BugError("only a new shared holder joins the shared holders"));
    const holder = new Holder(this.#ledger.nextRowId(), lock, owner, terms);
    holder.auxiliary = auxiliary;
    this.link(holder);
    this.#register(holder);
    this.#ledger.undoable(() => {
      this.#unregister(holder);
    });
    if (holder.bound) this.bind(holder);
    return holder;
  }

  /** Removes a holder record from its lock and its session. */
  detach(holder: Holder): void {
    const isSuspended = holder.lock.suspendedSharedHold === holder;
    this.unbind(holder);
    this.#unregister(holder);
    const { row, storedMark } = holder;
    if (storedMark !== NOT_STORED) this.#rows.remove(row, storedMark);
    this.#ledger.undoable(() => {
      if (storedMark !== NOT_STORED) this.#rows.unremove();
      if (isSuspended) holder.lock.suspendedSharedHold = holder;
      else this.link(holder);
      this.#register(holder);
    });
  }

  /** Stores the holder in its lock, as an exclusive, shared or auxiliary holder. */
  link(holder: Holder): void {
    const { lock } = holder;
    if (holder.auxiliary) lock.auxiliaryHolders = [...(lock.auxiliaryHolders ?? []), holder];
    else if (lock.mode === "exclusive") lock.exclusiveHolder = holder;
    else this.addShared(holder);
  }

  /** Undoes {@link link}. */
  unlink(holder: Holder): void {
    const { lock } = holder;
    if (holder.auxiliary) {
      const others = (lock.auxiliaryHolders ?? []).filter((one) => one !== holder);
      lock.auxiliaryHolders = others.length === 0 ? null : others;
    } else if (lock.exclusiveHolder === holder) lock.exclusiveHolder = null;
    else if (lock.suspendedSharedHold === holder) lock.suspendedSharedHold = null;
    else this.removeShared(holder);
  }

  /** Adds a holder to the lock's shared holders. */
  addShared(holder: Holder): void {
    const { lock } = holder;
    lock.sharedHolders ??= new Map();
    lock.sharedHolders.set(holder.owner, holder);
    lock.next = undefined;
    if (lock.queue !== null) (lock.joined ??= []).push(holder.owner);
    lock.used += holder.permits;
    if (holder.deadlineMs !== 0) this.#ledger.heap.push(holder);
  }

  /** Undoes {@link addShared}. */
  removeShared(holder: Holder): void {
    const { lock } = holder;
    lock.sharedHolders?.delete(holder.owner);
    lock.next = undefined;
    if (lock.sharedHolders?.size === 0) lock.sharedHolders = null;
    lock.used -= holder.permits;
    if (holder.deadlineMs !== 0) this.#ledger.heap.remove(holder);
  }

  #register(holder: Holder): void {
    const database = this.#host.database(holder.lock.db);
    database.addBytes(storedBytes(holder));
    database.touch(holder);
    if (holder.request !== 0) this.#requestsOf(holder).add(holder);
  }

  #unregister(holder: Holder): void {
    const { lock } = holder;
    this.unlink(holder);
    const database = this.#host.database(lock.db);
    database.addBytes(-storedBytes(holder));
    database.clean(holder);
    if (holder.request !== 0) this.#requestsOf(holder).remove(holder);
  }

  #requestsOf({ lock }: Holder): RequestIndex<Holder> {
    return this.#requests.of(lock.db);
  }

  /** Suspends the only shared hold of a lock, for an upgrade. */
  suspend(holder: Holder): void {
    const { lock } = holder;
    this.removeShared(holder);
    lock.suspendedSharedHold = holder;
    this.#ledger.undoable(() => {
      lock.suspendedSharedHold = null;
      this.addShared(holder);
    });
  }

  /** Returns a hold's extra records (see `Lock.auxiliaryHolders`), ordered by row ID. */
  auxiliariesOf({ lock, owner }: Pick<Holder, "lock" | "owner">): readonly Holder[] {
    if (lock.auxiliaryHolders === null) return NONE;
    return lock.auxiliaryHolders.filter((one) => one.owner === owner).sort((a, b) => a.row - b.row);
  }

  /** Removes a hold's extra records (see `Lock.auxiliaryHolders`) when it is released or changes mode. */
  dropAuxiliaries(holder: Pick<Holder, "lock" | "owner">): void {
    for (const auxiliary of this.auxiliariesOf(holder)) this.detach(auxiliary);
  }

  /** Returns the records that bind a hold to additional sessions. */
  bindingsOf(holder: Pick<Holder, "lock" | "owner">): readonly Holder[] {
    if (holder.lock.auxiliaryHolders === null) return NONE;
    return this.auxiliariesOf(holder).filter(({ isBinding: isBond }) => isBond);
  }

  /** Removes the additional session bindings of a hold that has ended. */
  dropBindings(holder: Pick<Holder, "lock" | "owner">): void {
    for (const binding of this.bindingsOf(holder)) this.detach(binding);
  }

  /** True if the hold is bound to this session, alone or among others. */
  isBoundTo(holder: Holder, session: string): boolean {
    if (!holder.bind) return false;
    return (
      holder.session === session || this.bindingsOf(holder).some((one) => one.session === session)
    );
  }

  /** Binds a session-bound hold to one more session. The hold then lasts until all of its sessions have ended. */
  addBinding(holder: Holder, to: Asker): void {
    const { lock, session, node, boot, address, permits } = holder;
    const known = this.bindingsOf(holder).find((one) => one.session === to.session);
    if (known !== undefined) this.detach(known);
    const who = { session, node, boot, address, request: 0, owner: holder.owner, data: "" };
    const terms = { ...who, mode: lock.mode, permits, ttlMs: 0, delayMs: 0, reentrant: false };
    this.attach(lock, { ...terms, bind: true }, true);
    // `to` may be a waiter, whose fields are getters that a spread would not copy.
    const asker = { session: to.session, node: to.node, boot: to.boot, address: to.address };
    this.handOver(holder, { ...asker, request: to.request, bind: true });
  }

  /**
   * For a hold with several sessions, makes the one that will end last the primary session. `holder` may be any
   * of the hold's records. Returns true if the primary session changed.
   */
  bindToLongest(one: Holder): boolean {
    const { lock, owner } = one;
    const own =
      lock.mode === "exclusive" ? lock.exclusiveHolder : (lock.sharedHolders?.get(owner) ?? null);
    const holder = present(own, "a binding belongs to a holder");
    const endOf = ({ boundTo }: Holder): Millis => boundTo?.deadlineMs || Infinity;
    let longest = holder;
    for (const binding of this.bindingsOf(holder))
      if (endOf(binding) > endOf(longest)) longest = binding;
    if (longest === holder) return false;
    this.addBinding(holder, longest);
    return true;
  }

  /** Returns the shared hold that an upgraded owner can fall back to, or null if there is none or it has expired. */
  suspendedSharedHoldOf({ suspendedSharedHold }: Lock): Holder | null {
    return suspendedSharedHold === null || this.#ledger.isPast(this.endOf(suspendedSharedHold))
      ? null
      : suspendedSharedHold;
  }

  /** Returns the earlier of the holder's own lease deadline and the end of its session, or 0 if neither is set. */
  endOf({ deadlineMs, boundTo }: Holder): Millis {
    return earlier(deadlineMs, boundTo?.deadlineMs ?? 0);
  }

  /**
   * Call this before changing holder fields that no index depends on. It marks the row dirty and records an undo step.
   */
  change(holder: Holder): void {
    holder.version += 1;
    this.#host.database(holder.lock.db).touch(holder);
    this.#changed(holder.lock);
    if (this.#host.undo.journal === null) return;
    const { tokenEpoch, tokenCounter, sinceMs, holds, delayMs } = holder;
    const { bind, provisional, superseded, session, node, boot, address, data, ticket } = holder;
    const image = { tokenEpoch, tokenCounter, sinceMs, holds, delayMs };
    const more = { bind, provisional, superseded, session, node, boot, address, data, ticket };
    this.#ledger.undoable(() => Object.assign(holder, image, more));
  }

  /** Sets the lease deadline of a shared holder. 0 means no expiry. */
  setLease(holder: Holder, deadlineMs: Millis): void {
    const before = holder.deadlineMs;
    if (before === deadlineMs) return;
    holder.version += 1;
    this.#host.database(holder.lock.db).touch(holder);
    this.#setLease(holder, deadlineMs);
    this.#ledger.undoable(() => {
      this.#setLease(holder, before);
    });
  }

  #setLease(holder: Holder, deadlineMs: Millis): void {
    // A shared hold that is suspended by an upgrade is not in the deadline heap. Its lease is checked when it
    // resumes.
    if (holder.lock.suspendedSharedHold === holder) holder.deadlineMs = deadlineMs;
    else this.#ledger.setDeadline(holder, deadlineMs);
  }

  /** Updates the client details of a holder, and the memory that they use. */
  setClientInfo(holder: Holder, info: Pick<Terms, "session" | "address" | "data">): void {
    const database = this.#host.database(holder.lock.db);
    const before = storedBytes(holder);
    this.change(holder);
    holder.session = info.session;
    holder.address = info.address;
    holder.data = info.data;
    const grown = storedBytes(holder) - before;
    database.addBytes(grown);
    this.#ledger.undoable(() => {
      database.addBytes(-grown);
    });
  }

  /** Transfers a holder to another connection. A bound holder then ends with that connection's session. */
  handOver(holder: Holder, to: Asker & Pick<Terms, "bind">): void {
    this.unbind(holder);
    this.setClientInfo(holder, { session: to.session, address: to.address, data: holder.data });
    holder.node = to.node;
    holder.boot = to.boot;
    holder.bind = to.bind;
    if (!holder.bound) return;
    this.#sessions.ensure(to);
    this.bind(holder);
  }

  /** Unlinks a hold from the request that acquired it, so that withdrawing that request no longer releases it. */
  clearRequest(holder: Holder): void {
    const { request } = holder;
    if (request === 0) return;
    this.#requestsOf(holder).remove(holder);
    holder.request = 0;
    holder.version += 1;
    this.#host.database(holder.lock.db).touch(holder);
    this.#ledger.undoable(() => {
      holder.request = request;
      this.#requestsOf(holder).add(holder);
    });
  }

  /**
   * Links a hold to the LOCK.TICKET request that claimed it, so that the hold is released if that request is
   * cancelled.
   */
  claimedBy(holder: Holder, { session, node, boot, request, address }: Asker): void {
    this.clearRequest(holder);
    // A hold that is bound to another session ends with that session, so it cannot leak.
    if (holder.bound && holder.session !== session) return;
    this.setClientInfo(holder, { session, address, data: holder.data });
    holder.node = node;
    holder.boot = boot;
    holder.request = request;
    this.#requestsOf(holder).add(holder);
    this.#ledger.undoable(() => {
      this.#requestsOf(holder).remove(holder);
      holder.request = 0;
    });
  }

  /** Returns the holders that a request acquired, in all databases. */
  ofRequest(session: string, node: NodeId, boot: number, request: number): Holder[] {
    if (request === 0) return [];
    return this.#requests.inUse
      .flatMap((index) => index.of(request))
      .filter((one) => one.session === session && one.node === node && one.boot === boot);
  }

  /** Links a holder to its session, which must exist. */
  bind(holder: Holder): void {
    if (holder.boundTo !== null) return;
    const session = present(this.#sessions.find(holder.session), "the holder's session exists");
    this.#sessions.linkHolder(holder, session);
    this.#ledger.undoable(() => {
      this.#sessions.unlinkHolder(holder, session);
    });
  }

  /** Unlinks a holder from its session. */
  unbind(holder: Holder): void {
    const session = holder.boundTo;
    if (session === null) return;
    this.#sessions.unlinkHolder(holder, session);
    this.#sessions.checkIdle(session);
    this.#ledger.undoable(() => {
      this.#sessions.linkHolder(holder, session);
    });
  }

  restore(holder: Holder): boolean {
    const { lock } = holder;
    const isTaken =
      lock.exclusiveHolder !== null || (lock.sharedHolders !== null && lock.mode === "exclusive")
        ? true
        : lock.sharedHolders?.has(holder.owner) === true;
    if (isTaken && !holder.auxiliary) return false;
    this.link(holder);
    this.#register(holder);
    this.#host.database(lock.db).clean(holder);
    return true;
  }

  /** Clears the request index of a database that is flushed. */
  dropRequests(db: number): void {
    const requests = this.#requests.of(db);
    this.#requests.replace(db, new RequestIndex<Holder>());
    this.#ledger.undoable(() => {
      this.#requests.replace(db, requests);
    });
  }
}

const NONE: readonly Holder[] = [];

function storedBytes({ owner, session, address, data }: Holder): number {
  const strings = owner.length + session.length + address.length + data.length;
  return LOCK_HOLDER_OVERHEAD_BYTES + strings;
}

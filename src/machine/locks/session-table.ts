/** The sessions to which something in this group belongs, and what belongs to them. */
import { present } from "../../base/assert.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import { LOCK_SESSION_OVERHEAD_BYTES } from "../../base/limits.ts";
import { KeyMap } from "../keyspace/key-map.ts";
import { RowList } from "../keyspace/row-list.ts";
import type { LockLedger } from "./lock-ledger.ts";
import type { LockWithdrawOperation } from "./lock-operation.ts";
import type { Holder, NodeBoot, SessionNodes, Terms, Waiter } from "./lock-records.ts";
import { Session } from "./lock-records.ts";
import { LostSessions } from "./lost-sessions.ts";
import { RequestIndex } from "./request-index.ts";

/** As many as a cluster has nodes. */
const CACHED_NODES_MAX = 9;

const NONE: readonly Session[] = [];

type RequestId = Pick<LockWithdrawOperation, "session" | "node" | "boot" | "request">;

export class SessionTable {
  readonly #ledger: LockLedger;
  readonly rows = new RowList<Session>();
  readonly lost: LostSessions;
  readonly #byId = new KeyMap<Session>();
  /** The starts of nodes that sessions were met of last. */
  readonly #homes: SessionNodes[] = [];
  readonly #waiters = new RequestIndex<Waiter>();
  /** Sessions to which nothing may belong any more: they are looked at when the operation ends. */
  readonly #idle = new Set<Session>();

  constructor(ledger: LockLedger) {
    this.#ledger = ledger;
    this.lost = new LostSessions(ledger);
  }

  /** True when nothing was left by an operation to be forgotten. */
  get isSettled(): boolean {
    return this.#idle.size === 0;
  }

  /** The session with an id, or null where nothing here belongs to it. */
  find(id: string): Session | null {
    return this.#byId.get(id) ?? null;
  }

  /** Something is about to belong to a session. */
  ensure({ session, node, boot }: Pick<Terms, "session" | "node" | "boot">): void {
    if (this.find(session) !== null) return;
    const met = new Session(this.#ledger.nextRowId(), session, this.home(node, boot));
    this.#add(met);
    this.#ledger.markDirty(met);
    this.checkIdle(met);
  }

  /** The start of a node, in an object that other sessions may have, too. */
  home(node: NodeId, boot: number): SessionNodes {
    for (const known of this.#homes) if (known.node === node && known.boot === boot) return known;
    const home = { node, boot, others: NONE };
    if (this.#homes.push(home) > CACHED_NODES_MAX) this.#homes.shift();
    return home;
  }

  #add(session: Session): void {
    this.#byId.add(session.session, session);
    this.#addRow(session);
    if (session.deadlineMs !== 0) this.#ledger.heap.push(session);
  }

  #forget(session: Session): void {
    this.#byId.remove(session.session);
    if (session.deadlineMs !== 0) this.#ledger.heap.remove(session);
    for (const row of [session, ...session.others]) this.#removeRow(row);
  }

  #addRow(session: Session): void {
    this.rows.append(session);
    this.#ledger.addBytes(LOCK_SESSION_OVERHEAD_BYTES + session.session.length);
  }

  #removeRow(session: Session): void {
    this.rows.remove(session);
    this.#ledger.addBytes(-(LOCK_SESSION_OVERHEAD_BYTES + session.session.length));
    this.#ledger.removeRow(session);
  }

  /** Each session once, also one that lives at several nodes. */
  all(): Session[] {
    const found: Session[] = [];
    this.rows.visitAfter(0, (row) => {
      if (this.find(row.session) === row) found.push(row);
      return true;
    });
    return found;
  }

  /** Forgets a session with the operation if nothing belongs to it then. */
  checkIdle(session: Session): void {
    this.#idle.add(session);
  }

  /** When a session ends; 0 for one that lives. */
  setEnd(session: Session, endsMs: Millis): void {
    session.version += 1;
    this.#ledger.setDeadline(session, endsMs);
    this.#ledger.markDirty(session);
    this.checkIdle(session);
  }

  move(session: Session, node: NodeId, boot: number): void {
    session.version += 1;
    session.home = this.home(node, boot);
    this.#ledger.markDirty(session);
  }

  /** A session that lives goes on at one more node. */
  addNode(session: Session, node: NodeId, boot: number): void {
    if (session.isAt({ node, boot })) return;
    const other = new Session(this.#ledger.nextRowId(), session.session, this.home(node, boot));
    this.#addOther(session, other);
    this.#ledger.markDirty(other);
  }

  #addOther(session: Session, other: Session): void {
    const { node, boot, others } = session.home;
    session.home = { node, boot, others: [...others, other] };
    this.#addRow(other);
  }

  /** Some of a session's homes are gone; false where all are, and the last one is kept. */
  removeNodes(session: Session, isGone: (home: NodeBoot) => boolean): boolean {
    const { others } = session;
    if (others.length === 0) return !isGone(session.home);
    const left = others.filter(({ home }) => !isGone(home));
    const isPrimaryGone = isGone(session.home);
    const next = isPrimaryGone ? left.shift() : undefined;
    if (next !== undefined) this.move(session, next.node, next.boot);
    for (const other of others) if (!left.includes(other)) this.#removeRow(other);
    const { node, boot } = session;
    session.home = left.length === 0 ? this.home(node, boot) : { node, boot, others: left };
    return !isPrimaryGone || next !== undefined;
  }

  /** A holder ends with a session from now on. */
  linkHolder(holder: Holder, session: Session): void {
    holder.boundTo = session;
    holder.next = session.holders;
    if (session.holders !== null) session.holders.previous = holder;
    session.holders = holder;
  }

  /** Undoes {@link linkHolder}. */
  unlinkHolder(holder: Holder, session: Session): void {
    const { previous, next } = holder;
    if (previous === null) session.holders = next;
    else previous.next = next;
    if (next !== null) next.previous = previous;
    holder.boundTo = null;
    holder.previous = null;
    holder.next = null;
  }

  /** A waiter belongs to its session, which is known. */
  linkWaiter(waiter: Waiter): void {
    const session = present(this.find(waiter.session), "a session is met before it waits");
    waiter.from = session;
    waiter.next = session.waiters;
    if (session.waiters !== null) session.waiters.previous = waiter;
    session.waiters = waiter;
    this.#waiters.add(waiter);
  }

  /** The request that waits, if it does; not one for a ticket. */
  waiterOf({ session, node, boot, request }: RequestId): Waiter | null {
    const found = this.#waiters
      .of(request)
      .find(
        (one) => one.session === session && one.node === node && one.boot === boot && !one.async,
      );
    return found ?? null;
  }

  restore(session: Session): boolean {
    const known = this.find(session.session);
    if (known === null) {
      this.#add(session);
      return true;
    }
    if (known.isAt(session)) return false;
    this.#addOther(known, session);
    return true;
  }

  /** Forgets those to which nothing belongs any more. */
  removeIdle(): void {
    for (const session of this.#idle) {
      if (session.waiters === null && session.holders === null) this.#forget(session);
    }
    if (this.#idle.size > 0) this.#idle.clear();
  }

  /** A waiter belongs to its session no more. */
  unlinkWaiter(waiter: Waiter): void {
    const { belongsTo: session, previous, next } = waiter;
    if (session === null) return;
    if (previous === null) session.waiters = next;
    else previous.next = next;
    if (next !== null) next.previous = previous;
    this.#waiters.remove(waiter);
    this.checkIdle(session);
  }
}

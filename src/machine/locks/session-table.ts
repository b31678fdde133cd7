/** Manages the sessions that hold or wait for something in this group, and their lists of holders and waiters. */
import { assert, present } from "../../base/assert.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import { KeyMap } from "../../base/collections/key-map.ts";
import { LOCK_SESSION_OVERHEAD_BYTES } from "../../base/limits.ts";
import { RowList } from "../keyspace/row-list.ts";
import type { LockLedger } from "./lock-ledger.ts";
import type { LockWithdrawOperation } from "./lock-operation.ts";
import type { Holder, NodeBoot, SessionNodes, Terms, Waiter } from "./lock-records.ts";
import { Session } from "./lock-records.ts";
import { LostSessions } from "./lost-sessions.ts";
import { RequestIndex } from "./request-index.ts";

/** The number of node descriptions that are cached for new sessions to share. */
const CACHED_NODES_MAX = 9;

const NONE: readonly Session[] = [];

type RequestId = Pick<LockWithdrawOperation, "session" | "node" | "boot" | "request">;

export class SessionTable {
  readonly #ledger: LockLedger;
  readonly rows = new RowList<Session>();
  readonly lost: LostSessions;
  /** Set by LOCK.CHECK, whatever it finds, because an entry that is not applied yet may grant or bind the hold. It is not replicated. */
  checkedHold = false;
  /** By node, how many of its connected sessions slot moves have brought. It is not replicated, and only ever compared. */
  readonly arrivals = new Map<NodeId, number>();
  readonly #byId = new KeyMap<Session>();
  /** Recently used node descriptions, which new sessions share to save memory. */
  readonly #cachedNodes: SessionNodes[] = [];
  readonly #waiters = new RequestIndex<Waiter>();
  /** Sessions that may have lost their last holder or waiter. They are checked when the operation ends. */
  readonly idle = new Set<Session>();

  constructor(ledger: LockLedger) {
    this.#ledger = ledger;
    this.lost = new LostSessions(ledger);
  }

  /** Returns null if the session has no holder or waiter in this group. */
  find(id: string): Session | null {
    return this.#byId.get(id) ?? null;
  }

  /** Creates the session if it does not exist. Call this before linking a holder or waiter to it. */
  ensure({ session, node, boot }: Pick<Terms, "session" | "node" | "boot">): void {
    if (this.find(session) !== null) return;
    const created = new Session(this.#ledger.nextRowId(), session, this.sharedNodes(node, boot));
    this.#add(created);
    this.#ledger.markDirty(created);
    this.checkIdle(created);
  }

  /** Returns a shared object for one boot of a node. */
  sharedNodes(node: NodeId, boot: number): SessionNodes {
    for (const known of this.#cachedNodes)
      if (known.node === node && known.boot === boot) return known;
    const nodes = { node, boot, others: NONE };
    if (this.#cachedNodes.push(nodes) > CACHED_NODES_MAX) this.#cachedNodes.shift();
    return nodes;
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

  /** Returns each session once, without the placeholder records for its additional nodes. */
  all(): Session[] {
    const found: Session[] = [];
    this.rows.visitAfter(0, (row) => {
      if (this.find(row.session) === row) found.push(row);
      return true;
    });
    return found;
  }

  /** Schedules the session for removal at the end of the operation, if it then has no holders or waiters. */
  checkIdle(session: Session): void {
    this.idle.add(session);
  }

  /** Sets the end of the session's grace period. 0 marks the session as connected. */
  setEnd(session: Session, endsMs: Millis): void {
    session.version += 1;
    this.#ledger.setDeadline(session, endsMs);
    this.#ledger.markDirty(session);
    this.checkIdle(session);
  }

  move(session: Session, node: NodeId, boot: number): void {
    session.version += 1;
    session.nodes = this.sharedNodes(node, boot);
    this.#ledger.markDirty(session);
  }

  /** Attaches a connected session to one more node. */
  addNode(session: Session, node: NodeId, boot: number): void {
    if (session.isAt({ node, boot })) return;
    const other = new Session(
      this.#ledger.nextRowId(),
      session.session,
      this.sharedNodes(node, boot),
    );
    this.#addOther(session, other);
    this.#ledger.markDirty(other);
  }

  #addOther(session: Session, other: Session): void {
    const { node, boot, others } = session.nodes;
    session.nodes = { node, boot, others: [...others, other] };
    this.#addRow(other);
  }

  /** Detaches the session from the nodes that match `isGone`. If all match, it keeps one node and returns false. */
  removeNodes(session: Session, isGone: (nodes: NodeBoot) => boolean): boolean {
    const { others } = session;
    if (others.length === 0) return !isGone(session.nodes);
    const left = others.filter(({ nodes }) => !isGone(nodes));
    const isPrimaryGone = isGone(session.nodes);
    const next = isPrimaryGone ? left.shift() : undefined;
    if (next !== undefined) this.move(session, next.node, next.boot);
    for (const other of others) if (!left.includes(other)) this.#removeRow(other);
    const { node, boot } = session;
    session.nodes = left.length === 0 ? this.sharedNodes(node, boot) : { node, boot, others: left };
    return !isPrimaryGone || next !== undefined;
  }

  /** Adds a holder to the session's list, so that it ends with the session. */
  linkHolder(holder: Holder, session: Session): void {
    assert(holder.boundTo === null, "a holder record ends with one session [L9]");
    holder.boundTo = session;
    holder.next = session.holders;
    if (session.holders !== null) session.holders.previous = holder;
    session.holders = holder;
  }

  /** Undoes {@link linkHolder}. */
  unlinkHolder(holder: Holder, session: Session): void {
    assert(holder.boundTo === session, "a holder record leaves only its own session [L9]");
    const { previous, next } = holder;
    if (previous === null) session.holders = next;
    else previous.next = next;
    if (next !== null) next.previous = previous;
    holder.boundTo = null;
    holder.previous = null;
    holder.next = null;
  }

  /** Adds a waiter to the list of its session, which must exist. */
  linkWaiter(waiter: Waiter): void {
    const session = present(this.find(waiter.session), "the waiter's session exists");
    waiter.from = session;
    waiter.next = session.waiters;
    if (session.waiters !== null) session.waiters.previous = waiter;
    session.waiters = waiter;
    this.#waiters.add(waiter);
  }

  /** Returns the waiter of a blocked request, or null. Asynchronous requests are not found. */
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

  /** Removes the scheduled sessions that have no holders or waiters. */
  removeIdle(): void {
    if (this.idle.size === 0) return;
    for (const session of this.idle) {
      if (session.waiters === null && session.holders === null) this.#forget(session);
    }
    this.idle.clear();
  }

  /** Undoes {@link linkWaiter}. */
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

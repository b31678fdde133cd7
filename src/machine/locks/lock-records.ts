/**
 * The records of the lock state machine: locks, holders, waiters, sessions and tickets.
 *
 * ```
 *     Item ── Lock ─┬─ exclusiveHolder: the details of an exclusive hold that the item lacks
 *                   ├─ sharedHolders: the holders of a shared lock or semaphore, by owner
 *                   ├─ suspendedSharedHold: the shared hold of an owner that has upgraded
 *                   ├─ auxiliaryHolders: additional sessions that a hold is bound to
 *                   └─ queue ── Waiter ── Session ── Holder (bound)
 * ```
 * These classes only hold data, and the `*-table.ts` files change it. Each record is a row in checkpoints (see
 * `lock-rows.ts`), and is in the deadline heap if it has a deadline.
 */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { HeapItem } from "../../base/collections/heap.ts";
import { NOT_IN_HEAP } from "../../base/collections/heap.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { Item, ItemLock } from "../keyspace/item.ts";
import { CLEAN } from "../keyspace/item.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import type { Acquisition, LockMode, LockPolicy } from "./lock-operation.ts";
import type { SortedWaiters } from "./wait-queue.ts";

/** The options set with LOCK.SETOPTIONS. 0 means that an option is not set. */
export interface LockOptions {
  readonly limit: number;
  readonly policy: LockPolicy;
  readonly maxTtlMs: Millis;
  readonly delayMs: Millis;
  readonly maxWaiters: number;
}

/** Records who sent LOCK.BREAK or LOCK.REVOKE, why and when. */
export interface LockNotice {
  readonly reason: string;
  readonly address: ClientIdentity;
  readonly atMs: Millis;
}

export interface RevokeNotice extends LockNotice {
  /** The tokens of the revoked holds, separated by spaces. Absent if all holds that existed at `atMs` are revoked. */
  readonly tokens?: string;
}

/** Digests and packets cover every property of a notice, so an empty one would change those of level 18. */
export function revokeNotice(notice: LockNotice, tokens = ""): RevokeNotice {
  return tokens === "" ? notice : { ...notice, tokens };
}

/** A deadlock that was broken by rejecting a waiter. */
export interface DeadlockRecord {
  readonly atMs: Millis;
  readonly db: number;
  /** The key that the victim waited for, or the first one if there were several. */
  readonly key: string;
  /** The owners in the cycle. The victim is both the first and the last. */
  readonly cycle: readonly string[];
}

/** The default options. They are compared by identity. */
export const NO_OPTIONS: LockOptions = Object.freeze({
  limit: 0,
  policy: "fifo",
  maxTtlMs: 0,
  delayMs: 0,
  maxWaiters: 0,
});

/** The base class of all lock records. */
export abstract class LockRecord implements HeapItem {
  /** The row id. It is 0 for a lock that needs no row of its own. */
  row: number;
  /** The group time after which the record expires, or 0 for never. */
  deadlineMs: Millis = 0;
  heapIndex = NOT_IN_HEAP;
  dirtyIndex = CLEAN;
  storedMark = NOT_STORED;

  constructor(row: number) {
    this.row = row;
  }
}

/** Orders records by deadline and then by row id, as `expiresBefore` orders items. */
export function endsBefore(a: LockRecord, b: LockRecord): boolean {
  return a.deadlineMs < b.deadlineMs || (a.deadlineMs === b.deadlineMs && a.row < b.row);
}

/**
 * The lock state of a key that the key itself cannot store, such as waiters and holder details. A key without
 * such state has no `Lock`.
 */
export class Lock extends LockRecord implements ItemLock {
  readonly db: number;
  readonly key: string;
  /** Increases with each change of the row. */
  version = 0;
  item: Item | null = null;
  /** The mode of the current holders. It is meaningless while the lock is free. */
  mode: LockMode = "exclusive";
  exclusiveHolder: Holder | null = null;
  sharedHolders: Map<string, Holder> | null = null;
  /**
   * The owner's shared hold from before its upgrade. It resumes if the exclusive hold expires, see `LockTable.endItem`.
   */
  suspendedSharedHold: Holder | null = null;
  /**
   * Extra records of existing holds: one per additional bound session ({@link Holder.isBinding}) and, in old
   * logs, one per unconfirmed repeat request (`old-data/provisional-holds.ts`).
   */
  auxiliaryHolders: readonly Holder[] | null = null;
  /** The number of permits in use. */
  used = 0;
  /** The semaphore's permit limit while it has holders or waiters, and 0 otherwise. */
  limit = 0;
  options: LockOptions = NO_OPTIONS;
  /** The state in which `OptionUsage` has counted the options. */
  countedOptions: "none" | "held" | "free" = "none";
  /** The lock cannot be acquired until after this group time. 0 means no delay. */
  delayUntilMs: Millis = 0;
  revoke: RevokeNotice | null = null;
  lastBreak: LockNotice | null = null;
  queue: SortedWaiters<Waiter> | null = null;
  /** The cached result of `nextInLine`, or undefined if it must be recomputed. */
  next: Waiter | null | undefined = undefined;
  /** Shared holders whose queued requests must be rechecked, because they just acquired the lock or reconnected. */
  joined: string[] | null = null;
  /** The memory that the lock's row counts against the group's limit. */
  bytes = 0;
  /** Memory reserved for creating the key when a waiter is granted the lock. */
  reserved = 0;
  /** True if the lock is scheduled to be checked when the operation ends. */
  touched = false;
  /** True if the lock's row has changed during this operation. */
  changed = false;

  constructor(db: number, key: string) {
    super(0);
    this.db = db;
    this.key = key;
  }

  /** The row stores this part of the notice separately. */
  get revokedTokens(): string | undefined {
    return this.revoke?.tokens;
  }
}

/**
 * The queue of blocking pops for a key, see `elements.ts`. It reuses the wait queue of a lock, and never has holders.
 */
export class ElementQueue extends Lock {}

/**
 * One owner's hold on a lock. For an exclusive hold, the owner, lease and token are in the key's item and are
 * empty here.
 */
export class Holder extends LockRecord {
  readonly lock: Lock;
  version = 1;
  readonly owner: string;
  tokenEpoch = 0;
  tokenCounter = 0;
  sinceMs: Millis = 0;
  holds = 1;
  permits = 1;
  /** The DELAY of the request that acquired the hold. With 0, the lock's option applies. */
  delayMs: Millis = 0;
  /** True if the hold was acquired with BIND. */
  bind = false;
  /** Old logs only: true until the hold is confirmed, see `old-data/provisional-holds.ts`. */
  provisional = false;
  /** True if this record is one of {@link Lock.auxiliaryHolders}. */
  auxiliary = false;
  /** Old logs only: true for an unconfirmed repeat request that a newer request of the owner has made obsolete. */
  superseded = false;
  /** True if the hold was acquired with LOCK.ACQUIREALL. */
  all = false;
  session = "";
  node: NodeId = 0;
  boot = 0;
  /** The number of the request that acquired the hold. It is reset to 0 when another request relies on the hold. */
  request = 0;
  address: ClientIdentity = "";
  data = "";
  /** The session whose end also ends the hold. */
  boundTo: Session | null = null;
  previous: Holder | null = null;
  next: Holder | null = null;
  /** The ticket of an asynchronous grant that has not been claimed yet. */
  ticket: Ticket | null = null;

  constructor(row: number, lock: Lock, owner: string, terms: Omit<Terms, "ttlMs" | "reentrant">) {
    super(row);
    this.lock = lock;
    this.owner = owner;
    this.permits = terms.permits;
    this.delayMs = terms.delayMs;
    this.bind = terms.bind;
    this.provisional = terms.provisional === true;
    this.all = terms.all === true;
    this.session = terms.session;
    this.node = terms.node;
    this.boot = terms.boot;
    this.request = terms.request;
    this.address = terms.address;
    this.data = terms.data;
  }

  get db(): number {
    return this.lock.db;
  }

  get key(): string {
    return this.lock.key;
  }

  /** The lock's mode, except for a suspended shared hold. */
  get mode(): LockMode {
    return this === this.lock.suspendedSharedHold ? "shared" : this.lock.mode;
  }

  /** True if this record only binds an existing hold to an additional session. */
  get isBinding(): boolean {
    return this.auxiliary && this.request === 0;
  }

  /** True if the record currently ends with its session. */
  get bound(): boolean {
    return this.bind || this.provisional || this.auxiliary;
  }
}

/** The fields of a lock request that are needed to grant it. A LOCK.ACQUIRE operation can be used directly. */
export type Terms = Omit<Acquisition, "db" | "waitMs" | "limit" | "priority"> & {
  /** Old logs only, see `old-data/provisional-holds.ts`. The default is false. */
  readonly provisional?: boolean;
  /** True for LOCK.ACQUIREALL. The default is false. */
  readonly all?: boolean;
};

/**
 * The request fields that are usually identical for all waiters of one application. Waiters share them to save
 * memory.
 */
export type WaitTerms = Required<
  Pick<
    Terms,
    | "mode"
    | "permits"
    | "ttlMs"
    | "reentrant"
    | "bind"
    | "provisional"
    | "all"
    | "delayMs"
    | "data"
    | "node"
    | "boot"
  >
> & { readonly priority: number; readonly async: boolean; readonly claimMs: Millis };

/** The interned form of {@link WaitTerms}, see `wait-terms.ts`. */
export type SharedWaitTerms = WaitTerms & {
  /** True if the owner has a shared hold and waits for an exclusive one. Upgrades go to the front of the queue. */
  readonly upgrade: boolean;
};

/** The fields that differ from waiter to waiter. */
export type WaiterFields = Pick<
  Waiter,
  "place" | "arrivedMs" | "deadlineMs" | "upgrade" | "owner" | "session" | "request" | "address"
> & {
  /** Present only for a client that polls with `SET NX`, see {@link Place}. */
  readonly polling?: Polling | undefined;
};

/** A queued request. Its row id is also its ticket number. Keep it small, because there may be a million waiters. */
export class Waiter extends LockRecord {
  terms: SharedWaitTerms;
  /** The sort key for arrival order: the waiter's row ID, or that of the earlier request that it repeats. */
  readonly place: number;
  readonly arrivedMs: Millis;
  readonly lock: Lock;
  /** The remaining locks of a LOCK.ACQUIREALL request, or null for LOCK.ACQUIRE. */
  readonly others: readonly Lock[] | null;
  readonly owner: string;
  readonly request: number;
  readonly address: ClientIdentity;
  /** The waiter's session. An asynchronous request without BIND outlives its session, and has only the id. */
  from: Session | string;
  previous: Waiter | null = null;
  next: Waiter | null = null;

  constructor(row: number, locks: readonly Lock[], terms: SharedWaitTerms, place: WaiterFields) {
    super(row);
    this.terms = terms;
    this.place = place.place === 0 ? row : place.place;
    this.arrivedMs = place.arrivedMs;
    this.deadlineMs = place.deadlineMs;
    this.lock = locks[0] as Lock;
    this.others = terms.all ? locks.slice(1) : null;
    this.owner = place.owner;
    this.from = place.session;
    this.request = place.request;
    this.address = place.address;
  }

  get db(): number {
    return this.lock.db;
  }

  /** The ticket number. It is meaningful only for an asynchronous request. */
  get ticket(): number {
    return this.row;
  }

  get keys(): readonly string[] {
    const { key } = this.lock;
    return this.others === null ? [key] : [key, ...this.others.map((other) => other.key)];
  }

  get session(): string {
    return typeof this.from === "string" ? this.from : this.from.session;
  }

  /** The session whose end cancels the wait, or null for an asynchronous request without BIND. */
  get belongsTo(): Session | null {
    return typeof this.from === "string" ? null : this.from;
  }

  /** False if the waiter outlives its session. */
  get needsSession(): boolean {
    return !this.async || this.bind;
  }

  /** True for a polling client that may have given up, so that other requests may overtake it. */
  get isIdle(): boolean {
    return false;
  }

  /**
   * Identifies the wait in the history. Its node, boot and request numbers survive a slot move, and never recur
   * together.
   */
  get waitId(): string {
    return `${this.node}.${this.boot}.${this.request}`;
  }

  get upgrade(): boolean {
    return this.terms.upgrade;
  }

  get mode(): LockMode {
    return this.terms.mode;
  }

  get permits(): number {
    return this.terms.permits;
  }

  get ttlMs(): Millis {
    return this.terms.ttlMs;
  }

  get priority(): number {
    return this.terms.priority;
  }

  get reentrant(): boolean {
    return this.terms.reentrant;
  }

  get bind(): boolean {
    return this.terms.bind;
  }

  get provisional(): boolean {
    return this.terms.provisional;
  }

  get all(): boolean {
    return this.terms.all;
  }

  /** True if the client received a ticket instead of blocking. */
  get async(): boolean {
    return this.terms.async;
  }

  get claimMs(): Millis {
    return this.terms.claimMs;
  }

  get delayMs(): Millis {
    return this.terms.delayMs;
  }

  get node(): NodeId {
    return this.terms.node;
  }

  get boot(): number {
    return this.terms.boot;
  }

  get data(): string {
    return this.terms.data;
  }
}

/** An asynchronous waiter that was moved from another group. It has a new row id but keeps its ticket. */
export class MovedWaiter extends Waiter {
  /** The ticket id, see `ticket-id.ts`. */
  issued = 0;

  override get ticket(): number {
    return this.issued;
  }
}

/**
 * The phases of a polling client's queue entry, see `places.ts`. They are stored by index, so add new phases at the
 * end.
 */
export const PLACE_PHASES = ["blocked", "called", "expected", "offered", "idle"] as const;

/**
 * The retry state of a client that polls with `SET NX`. All times are durations, so a slot move need not convert them.
 */
export interface Polling {
  readonly phase: (typeof PLACE_PHASES)[number];
  /** The {@link Waiter.waitId} of the first attempt. */
  readonly waitId: string;
  /** The longest time between two attempts, or 0 if the client has not retried. */
  readonly retryMs: Millis;
  /** The total time that the client's attempts will have been blocked when the current phase ends. */
  readonly blockedMs: Millis;
  /** The time from the end of the last attempt to the end of the current phase. */
  readonly absentMs: Millis;
  /** How long the free lock is reserved for this client. It is 0 outside the phases `called` and `offered`. */
  readonly turnMs: Millis;
}

/** The queue position of a client that polls. It never changes: each phase has a new record at the same position. */
export class Place extends Waiter {
  readonly polling: Polling;

  constructor(
    row: number,
    locks: readonly Lock[],
    terms: SharedWaitTerms,
    fields: WaiterFields & { readonly polling: Polling },
  ) {
    super(row, locks, terms, fields);
    this.polling = fields.polling;
  }

  override get needsSession(): boolean {
    return this.polling.phase === "blocked";
  }

  override get isIdle(): boolean {
    return this.polling.phase === "idle";
  }

  override get waitId(): string {
    return this.polling.waitId;
  }
}

/** Identifies one run of a node's process. */
export interface NodeBoot {
  readonly node: NodeId;
  readonly boot: number;
}

/** The nodes that a session is attached to. Most sessions have only one, and share this object to save memory. */
export interface SessionNodes extends NodeBoot {
  /** One placeholder session record per additional node, through which that node is stored in checkpoints. */
  readonly others: readonly Session[];
}

/** A client session that holds or waits for something in this group. It lives as long as it is attached to any node. */
export class Session extends LockRecord {
  readonly session: string;
  version = 1;
  nodes: SessionNodes;
  /** The head of the linked list of the session's waiters, newest first. */
  waiters: Waiter | null = null;
  /** The head of the linked list of the session's bound holders, newest first. */
  holders: Holder | null = null;

  constructor(row: number, session: string, nodes: SessionNodes) {
    super(row);
    this.session = session;
    this.nodes = nodes;
  }

  get node(): NodeId {
    return this.nodes.node;
  }

  get boot(): number {
    return this.nodes.boot;
  }

  /** The end of the grace period of a disconnected session, in group time. It is 0 while the session is connected. */
  get endsMs(): Millis {
    return this.deadlineMs;
  }

  get others(): readonly Session[] {
    return this.nodes.others;
  }

  /** True if the session is attached to this node, or was last attached to it before it disconnected. */
  isAt({ node, boot }: NodeBoot): boolean {
    const isIt = ({ nodes }: Session): boolean => nodes.node === node && nodes.boot === boot;
    return isIt(this) || this.others.some(isIt);
  }

  /** True if the session is attached to any other node or boot. */
  isElsewhere({ node, boot }: NodeBoot): boolean {
    return this.others.length > 0 || this.node !== node || this.boot !== boot;
  }
}

/** The states of a ticket that is no longer pending. They are stored by index, so add new states at the end. */
export const TICKET_STATES = [
  "granted",
  "claimed",
  "timed-out",
  "cancelled",
  "deadlock",
  "lost",
] as const;

export type TicketState = (typeof TICKET_STATES)[number];

export type TicketFields = Pick<
  Ticket,
  "ticket" | "state" | "db" | "key" | "owner" | "tokenEpoch" | "tokenCounter"
>;

/**
 * The outcome of an ASYNC request that has left the queue. A granted ticket must be claimed before its deadline.
 * Other tickets are kept until their deadline, so that the client can read the outcome.
 */
export class Ticket extends LockRecord {
  /** The ticket number that the client uses. */
  readonly ticket: number;
  version = 1;
  state: TicketState;
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  /** The fencing token of the grant, or 0 if there was no grant. */
  readonly tokenEpoch: number;
  readonly tokenCounter: number;

  constructor(row: number, fields: TicketFields) {
    super(row);
    this.ticket = fields.ticket;
    this.state = fields.state;
    this.db = fields.db;
    this.key = fields.key;
    this.owner = fields.owner;
    this.tokenEpoch = fields.tokenEpoch;
    this.tokenCounter = fields.tokenCounter;
  }
}

/** Identifies an acquisition of one key whose requests have SEQ numbers. */
export type SequenceName = Pick<SequenceRecord, "db" | "key" | "owner" | "id">;

/** The state of one numbered acquisition for one key. See `numbered-requests.ts`. */
export class SequenceRecord extends LockRecord {
  version = 0;
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  readonly id: string;
  /** The number of the newest request that was applied. */
  number = 0;
  /** The token of the acquisition's hold, or an empty string. */
  token = "";
  /** True if the hold, or one of its reentrant counts, belongs to this acquisition alone. */
  isOwn = false;
  /** Like {@link token} and {@link isOwn}, for the shared hold that the acquisition has upgraded. */
  suspendedToken = "";
  isSuspendedOwn = false;
  /** With {@link request}, these identify the acquisition's queued request. */
  node: NodeId = 0;
  boot = 0;
  /** 0 if no request is queued. */
  request = 0;
  /** The record's keys in the indexes of `SequenceTable`. They are kept because building them is slow. */
  recordKey = "";
  ownerKey = "";
  /** The index of `SequenceTable` that has the record. */
  listedAs: "active" | "tombstone" | null = null;

  constructor(row: number, { db, key, owner, id }: SequenceName) {
    super(row);
    this.db = db;
    this.key = key;
    this.owner = owner;
    this.id = id;
  }

  get isActive(): boolean {
    return this.token !== "" || this.request !== 0;
  }

  has(token: string): boolean {
    return token !== "" && (token === this.token || token === this.suspendedToken);
  }

  /** Forgets the hold. A suspended shared hold takes its place. */
  dropHold(): void {
    this.token = this.suspendedToken;
    this.isOwn = this.isSuspendedOwn;
    this.suspendedToken = "";
    this.isSuspendedOwn = false;
  }
}

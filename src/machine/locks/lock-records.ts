/**
 * Records of the lock engine beyond plain keys: locks, holders, waiters, sessions, tickets.
 *
 * ```
 *     Item ── Lock ─┬─ exclusiveHolder: set where LOCK.ACQUIRE knows more than the item
 *                   ├─ sharedHolders: those that share it or count permits, by owner
 *                   ├─ suspendedSharedHold: what the exclusive holder goes back to, see `LockTable.endItem`
 *                   ├─ pendingReacquires: what its owners ask for again together with keys of other groups, and
 *                   │                      further sessions that a hold is bound to
 *                   └─ queue ── Waiter ── Session ── Holder (bound)
 * ```
 * Fields only; what changes them is in the tables beside it, and above. Each record is a row of the
 * checkpoint, see `lock-rows.ts`, and may be in the heap of deadlines.
 */
import type { HeapItem } from "../../base/heap.ts";
import { NOT_IN_HEAP } from "../../base/heap.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { Item, ItemLock } from "../keyspace/item.ts";
import { CLEAN } from "../keyspace/item.ts";
import { NOT_STORED } from "../row-ledger.ts";
import type { Acquisition, LockMode, LockPolicy } from "./lock-operation.ts";
import type { SortedWaiters } from "./wait-queue.ts";

/** The options of a lock as LOCK.SETOPTIONS leaves them; 0 is an option that is not set. */
export interface LockOptions {
  readonly limit: number;
  readonly policy: LockPolicy;
  readonly maxTtlMs: Millis;
  readonly delayMs: Millis;
  readonly maxWaiters: number;
}

/** The client that broke a lock or asked for it back, its reason, and the time. */
export interface LockNotice {
  readonly reason: string;
  /** The client's address. */
  readonly address: string;
  readonly atMs: Millis;
}

/** A cycle of waiting owners that was broken by refusing a waiter. */
export interface DeadlockRecord {
  readonly atMs: Millis;
  readonly db: number;
  /** The key that the victim waited for, the first of several. */
  readonly key: string;
  /** The owners, the victim first and last. */
  readonly cycle: readonly string[];
}

/** The options of a lock that has none. */
export const NO_OPTIONS: LockOptions = Object.freeze({
  limit: 0,
  policy: "fifo",
  maxTtlMs: 0,
  delayMs: 0,
  maxWaiters: 0,
});

/** A row that may have a deadline. */
export abstract class LockRecord implements HeapItem {
  /** 0 for a lock that says nothing beyond its holder. */
  row: number;
  /** Group time after which something happens to it; 0 for none. It is in the heap unless this is 0. */
  deadlineMs: Millis = 0;
  heapIndex = NOT_IN_HEAP;
  dirtyIndex = CLEAN;
  storedMark = NOT_STORED;

  constructor(row: number) {
    this.row = row;
  }
}

/** The order in which records end; that of items and records together, see `expiresBefore`. */
export function endsBefore(a: LockRecord, b: LockRecord): boolean {
  return a.deadlineMs < b.deadlineMs || (a.deadlineMs === b.deadlineMs && a.row < b.row);
}

/**
 * A key as a lock. There is one while it has waiters or holders that an item alone does not tell, and
 * it has a row while it says more than its holders do.
 */
export class Lock extends LockRecord implements ItemLock {
  readonly db: number;
  readonly key: string;
  /** Raised by each change of the row. */
  version = 0;
  item: Item | null = null;
  /** How it is held, while it is. */
  mode: LockMode = "exclusive";
  exclusiveHolder: Holder | null = null;
  sharedHolders: Map<string, Holder> | null = null;
  /** The owner's shared hold from before its upgrade; it may resume when that ends, see `LockTable.endItem`. */
  suspendedSharedHold: Holder | null = null;
  /**
   * Requests for several locks by holders of this one, while other groups may refuse still. They change nothing,
   * until they are confirmed or the hold ends beside which they stand. And the further sessions of a hold, see
   * {@link Holder.isBinding}.
   */
  auxiliaryHolders: readonly Holder[] | null = null;
  /** The permits that are held. */
  used = 0;
  /** How many permits there are while some are held or waited for; 0 else. */
  limit = 0;
  options: LockOptions = NO_OPTIONS;
  /** Nobody gets the lock through this group time; 0 for no delay. */
  delayUntilMs: Millis = 0;
  revoke: LockNotice | null = null;
  lastBreak: LockNotice | null = null;
  queue: SortedWaiters<Waiter> | null = null;
  /** The waiter that is next in line behind some of several holders, if that is known: see `nextInLine`. */
  next: Waiter | null | undefined = undefined;
  /** Owners that came to be among several holders while others wait, or came back, since it was last looked at. */
  joined: string[] | null = null;
  /** Bytes that count for the bound of the state, while it has a row. */
  bytes = 0;
  /** Bytes reserved beside that: room for the item of the next holder, while there is none. */
  reserved = 0;
  /** It is looked at when the operation ends. */
  touched = false;
  /** Its row is not as it was when it was last looked at. */
  changed = false;

  constructor(db: number, key: string) {
    super(0);
    this.db = db;
    this.key = key;
  }
}

/** A key as those see it who wait for an element of it, see `elements.ts`. It is never held. */
export class ElementQueue extends Lock {}

/** A holder; of an exclusive one the item has owner, lease and token, and they are empty here. */
export class Holder extends LockRecord {
  readonly lock: Lock;
  version = 1;
  readonly owner: string;
  tokenEpoch = 0;
  tokenCounter = 0;
  sinceMs: Millis = 0;
  holds = 1;
  permits = 1;
  /** The delay after an unclean end that the grant asked for; 0 leaves it to the options. */
  delayMs: Millis = 0;
  /** Ends with its session. */
  bind = false;
  /** Of LOCK.ACQUIREALL before it was confirmed: has no lease yet, and ends with its session. */
  provisional = false;
  /** It is one of {@link Lock.auxiliaryHolders}. */
  auxiliary = false;
  /** Of a pending reacquire: after it was confirmed its owner asked over another connection, and goes on by that. */
  superseded = false;
  /** Came of LOCK.ACQUIREALL. */
  all = false;
  session = "";
  node: NodeId = 0;
  boot = 0;
  /** The request that was answered with it, if no other was since; 0 for none. */
  request = 0;
  address = "";
  data = "";
  /** The session with which it ends. */
  boundTo: Session | null = null;
  previous: Holder | null = null;
  next: Holder | null = null;
  /** The ticket that was granted and is not claimed yet. */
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

  /** That of its lock, but for what the exclusive holder goes back to. */
  get mode(): LockMode {
    return this === this.lock.suspendedSharedHold ? "shared" : this.lock.mode;
  }

  /**
   * A bond stands for a further session of the right beside it, which ends with the last of them. A
   * {@link auxiliary} is that when it belongs to no request, which could be refused still.
   */
  get isBinding(): boolean {
    return this.auxiliary && this.request === 0;
  }

  /** True when it ends with its session, for now at least. */
  get bound(): boolean {
    return this.bind || this.provisional || this.auxiliary;
  }
}

/** Terms of a request that its grant needs. LOCK.ACQUIRE is its own terms: a copy costs time. */
export type Terms = Omit<Acquisition, "db" | "waitMs" | "limit" | "priority"> & {
  /** See `LockAcquireAllOperation`; absent: false. */
  readonly provisional?: boolean;
  /** It was LOCK.ACQUIREALL; absent: false. */
  readonly all?: boolean;
};

/** Terms that the waiters of one program have in common, and share in memory. */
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

/** {@link WaitTerms} as they are shared. */
export type SharedWaitTerms = WaitTerms & {
  /** It holds the lock shared, and comes before all others. */
  readonly upgrade: boolean;
};

/** Fields that tell a waiter from others. */
export type WaiterFields = Pick<
  Waiter,
  "place" | "arrivedMs" | "deadlineMs" | "upgrade" | "owner" | "session" | "request" | "address"
>;

/** A request that waits. Its row id is the number of its ticket. There may be a million of them. */
export class Waiter extends LockRecord {
  terms: SharedWaitTerms;
  /** Its place by order of arrival: the row id, or that of the request whose place it took. */
  readonly place: number;
  readonly arrivedMs: Millis;
  readonly lock: Lock;
  /** The other locks that it waits for, of LOCK.ACQUIREALL. */
  readonly others: readonly Lock[] | null;
  readonly owner: string;
  readonly request: number;
  readonly address: string;
  /** The session with which it ends; of a ticket that is not bound the id alone. */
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

  /** The number of its ticket, if it has one. */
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

  /** The session with which it ends, or did; null for a ticket that is not bound. */
  get belongsTo(): Session | null {
    return typeof this.from === "string" ? null : this.from;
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

  /** It has a ticket instead of a client that waits. */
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

/** A waiter with a ticket that has come from another group: its row id is new, and its ticket is not. */
export class MovedWaiter extends Waiter {
  /** See `ticket-id.ts`. */
  issued = 0;

  override get ticket(): number {
    return this.issued;
  }
}

/** A start of a node. */
export interface NodeBoot {
  readonly node: NodeId;
  readonly boot: number;
}

/** The homes of a session. Many sessions share one of these in memory: nearly all have one home alone. */
export interface SessionNodes extends NodeBoot {
  /** A record of the same name for each further home, with nothing but that. */
  readonly others: readonly Session[];
}

/**
 * A session to which something in this group belongs. It lives on through the connections of each node that
 * has taken it up.
 */
export class Session extends LockRecord {
  readonly session: string;
  version = 1;
  home: SessionNodes;
  /** The newest of its waiters. */
  waiters: Waiter | null = null;
  /** The newest of what is bound to it. */
  holders: Holder | null = null;

  constructor(row: number, session: string, home: SessionNodes) {
    super(row);
    this.session = session;
    this.home = home;
  }

  get node(): NodeId {
    return this.home.node;
  }

  get boot(): number {
    return this.home.boot;
  }

  /** Its connection is closed; the group time through which it may come back. 0 for one that lives. */
  get endsMs(): Millis {
    return this.deadlineMs;
  }

  get others(): readonly Session[] {
    return this.home.others;
  }

  /** True when a connection of this start of a node goes on with it, or was the last one. */
  isAt({ node, boot }: NodeBoot): boolean {
    const isIt = ({ home }: Session): boolean => home.node === node && home.boot === boot;
    return isIt(this) || this.others.some(isIt);
  }

  /** True when it lives at another start of a node than this. */
  isElsewhere({ node, boot }: NodeBoot): boolean {
    return this.others.length > 0 || this.node !== node || this.boot !== boot;
  }
}

/** States of an asynchronous request that waits no more; while it is pending it is a {@link Waiter}. Append only. */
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

/** A ticket that was granted or has come to its end: it has to be claimed, or is kept, through its deadline. */
export class Ticket extends LockRecord {
  /** The id under which its client knows it. */
  readonly ticket: number;
  version = 1;
  state: TicketState;
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  /** The fencing token of the grant; 0 for none. */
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

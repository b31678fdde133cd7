/**
 * The operations of the lock engine: what LOCK.* and the end of a client's connection ask of a group.
 *
 * Parsed and validated as far as one command can tell; whether they fit the lock is the machine's to
 * say. Strings hold one character per byte, times are milliseconds of group time.
 */
import type { Millis, NodeId } from "../../base/ids.ts";

/** Lock modes decide which holders go together. Bytes number them in this order, as the lists below: append only. */
export const LOCK_MODES = ["exclusive", "shared", "permits"] as const;

export type LockMode = (typeof LOCK_MODES)[number];

/** In which order waiters are granted. */
export const LOCK_POLICIES = ["fifo", "priority"] as const;

export type LockPolicy = (typeof LOCK_POLICIES)[number];

/**
 * The origin of a request: a client's connection, seen by the cluster. The answer to a request that had to wait goes
 * to the node, which knows the request by its number.
 */
export interface Asker {
  /** The session's id; a connection that has none yet gets one with its first such operation. */
  readonly session: string;
  readonly node: NodeId;
  /** Counts the starts of the node's data folder. */
  readonly boot: number;
  /** Rises with each request of this start of the node. */
  readonly request: number;
  /** The client's address, for those who look. */
  readonly address: string;
}

/** How a waiting request waits and what it takes when its turn comes. */
export interface Acquisition extends Asker {
  readonly db: number;
  readonly owner: string;
  /** 0: no end of its own, only where {@link bind} is set. */
  readonly ttlMs: Millis;
  /** 0: answered at once. */
  readonly waitMs: Millis;
  readonly mode: LockMode;
  /** How many permits; 1 where the mode is another. */
  readonly permits: number;
  /** The limit that the client goes by; 0 where the mode is another. */
  readonly limit: number;
  /** 0 to 9, the highest first. */
  readonly priority: number;
  readonly reentrant: boolean;
  /** The lock ends with the session. */
  readonly bind: boolean;
  /** After an unclean end nobody gets the lock for so long; 0 leaves it to the lock's options. */
  readonly delayMs: Millis;
  /** Shown to those who look. */
  readonly data: string;
}

/** LOCK.ACQUIRE. Answers a grant, nil, `QUEUED`, or a ticket. */
export interface LockAcquireOperation extends Acquisition {
  readonly kind: "lock-acquire";
  readonly key: string;
  /** Answers a ticket at once. */
  readonly async: boolean;
  /** How long a grant to a ticket may stay unclaimed. */
  readonly claimMs: Millis;
}

/**
 * LOCK.ACQUIRE, asked by somebody. Field by field: an object with so many that is made by spreading others
 * into it becomes a table of properties, costs some 7 µs, and slows down all who read it.
 */
export function acquireOperation(
  claim: Acquisition,
  own: Pick<LockAcquireOperation, "key" | "async" | "claimMs">,
  asker: Asker,
): LockAcquireOperation {
  return {
    kind: "lock-acquire",
    session: asker.session,
    node: asker.node,
    boot: asker.boot,
    request: asker.request,
    address: asker.address,
    db: claim.db,
    owner: claim.owner,
    ttlMs: claim.ttlMs,
    waitMs: claim.waitMs,
    mode: claim.mode,
    permits: claim.permits,
    limit: claim.limit,
    priority: claim.priority,
    reentrant: claim.reentrant,
    bind: claim.bind,
    delayMs: claim.delayMs,
    data: claim.data,
    key: own.key,
    async: own.async,
    claimMs: own.claimMs,
  };
}

/** LOCK.ACQUIREALL, the keys that belong to this group: all of them or none. */
export interface LockAcquireAllOperation extends Acquisition {
  readonly kind: "lock-acquire-all";
  /** Without repeats. */
  readonly keys: readonly string[];
  /**
   * Other groups are still to come. Until {@link LockConfirmOperation} what is granted has no lease, and
   * ends with the session, or with the node that asks.
   */
  readonly provisional: boolean;
}

/** LOCK.ACQUIREALL, asked by somebody, see {@link acquireOperation}. */
export function acquireAllOperation(
  claim: Acquisition,
  own: Pick<LockAcquireAllOperation, "keys" | "provisional">,
  asker: Asker,
): LockAcquireAllOperation {
  return {
    kind: "lock-acquire-all",
    session: asker.session,
    node: asker.node,
    boot: asker.boot,
    request: asker.request,
    address: asker.address,
    db: claim.db,
    owner: claim.owner,
    ttlMs: claim.ttlMs,
    waitMs: claim.waitMs,
    mode: claim.mode,
    permits: claim.permits,
    limit: claim.limit,
    priority: claim.priority,
    reentrant: claim.reentrant,
    bind: claim.bind,
    delayMs: claim.delayMs,
    data: claim.data,
    keys: own.keys,
    provisional: own.provisional,
  };
}

/**
 * The other groups have granted their keys too: what was provisional is held for good, and its lease
 * begins. Answers `[remaining-ms]`, what is left of the lease that ends first, -1 for none with an end; or
 * 0 when the request has not all of the keys any more, or 2 where the owner held some of them before.
 * Those live on as they did, until all groups have answered this and are asked the same for the last
 * time: then nobody can refuse any more, and they are held as the request says. In the name of the
 * request that was granted.
 */
export interface LockConfirmOperation extends Asker {
  readonly kind: "lock-confirm";
  readonly db: number;
  readonly keys: readonly string[];
  readonly owner: string;
  readonly tokens: readonly string[];
  readonly ttlMs: Millis;
  readonly reentrant: boolean;
  readonly bind: boolean;
  readonly last: boolean;
}

/** LOCK.RELEASE: answers 1 or 0. */
export interface LockReleaseOperation {
  readonly kind: "lock-release";
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  /** A decimal token that must be the holder's; empty for any. */
  readonly token: string;
  /** Every hold of a reentrant lock. */
  readonly all: boolean;
}

/** LOCK.RENEW: answers `[token, remaining-ms]` or nil. */
export interface LockRenewOperation {
  readonly kind: "lock-renew";
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  readonly ttlMs: Millis;
  readonly token: string;
}

/** LOCK.SETOPTIONS: what is null stays as it is. 0 takes an option away. Answers OK. */
export interface LockSetOptionsOperation {
  readonly kind: "lock-set-options";
  readonly db: number;
  readonly key: string;
  readonly limit: number | null;
  readonly policy: LockPolicy | null;
  readonly maxTtlMs: Millis | null;
  readonly delayMs: Millis | null;
  readonly maxWaiters: number | null;
}

/** LOCK.REVOKE and LOCK.BREAK: how many holders it concerned. */
export interface LockBreakOperation {
  readonly kind: "lock-revoke" | "lock-break";
  readonly db: number;
  readonly key: string;
  readonly reason: string;
  /** The address of the client that asked. */
  readonly address: string;
}

/**
 * LOCK.TICKET and LOCK.CANCEL. The first claims what was granted; both answer a map with the state of
 * the ticket, nil for one that is not known (any more).
 */
export interface LockTicketOperation {
  readonly kind: "lock-ticket" | "lock-cancel";
  /** The id of the waiter that it stands for. */
  readonly ticket: number;
  /**
   * The request that claims the ticket: the grant belongs to it from now on, see {@link LockWithdrawOperation}, until
   * another request is answered with it. Absent where nobody may take a claim back.
   */
  readonly claimer?: Asker;
}

/**
 * The client of a request is gone or got another answer: the request waits no more, and its grant is released as by
 * LOCK.RELEASE, unless the owner has asked again since (any further LOCK.ACQUIRE of the holder makes the grant
 * nobody's request: the client that was answered with it may rely on it). Answers 1 when it waited or held, else 0.
 * There is no outcome for a request that is withdrawn.
 */
export interface LockWithdrawOperation {
  readonly kind: "lock-withdraw";
  readonly session: string;
  readonly node: NodeId;
  readonly boot: number;
  readonly request: number;
}

/** A connection has closed: what belongs to the session ends after the grace. Answers 1 or 0. */
export interface LockSessionEndOperation {
  readonly kind: "lock-session-end";
  readonly session: string;
  /** Those who closed it; a session that has moved on meanwhile is left alone. */
  readonly node: NodeId;
  readonly boot: number;
  readonly graceMs: Millis;
}

/** A client has come back with its session: what belongs to it stays. Answers 1 or 0. */
export interface LockSessionAttachOperation {
  readonly kind: "lock-session-attach";
  readonly session: string;
  readonly node: NodeId;
  readonly boot: number;
}

/**
 * A node is gone, or has started anew: its sessions up to that start end. Answers how many. What it was
 * granted provisionally ends at once where the session has gone on elsewhere.
 */
export interface LockNodeLostOperation {
  readonly kind: "lock-node-lost";
  readonly node: NodeId;
  /** The newest start that is gone. */
  readonly boot: number;
  readonly graceMs: Millis;
}

/**
 * A search for deadlocks looks at this group: what earlier looks have found is void from now on.
 * Answers 1, or 0 where a look with this number or a higher one was here before.
 */
export interface LockLookOperation {
  readonly kind: "lock-look";
  /** No two searches ever use the same. */
  readonly look: number;
}

/**
 * A cycle of waiting owners was found and confirmed: this waiter is refused, unless another look has
 * come after the one that found it. Answers 1 or 0.
 */
export interface LockVictimOperation {
  readonly kind: "lock-victim";
  /** See {@link LockLookOperation}. */
  readonly look: number;
  readonly waiter: number;
  /** The owners of the cycle, the victim first and last, as the error shows them. */
  readonly cycle: readonly string[];
}

/** Reads of one lock without further arguments. */
export interface LockKeyOperation {
  readonly kind: "lock-info" | "lock-token" | "lock-get-options";
  readonly db: number;
  readonly key: string;
}

/** LOCK.CHECK: 1 if the token is that of a present holder, else 0. */
export interface LockCheckOperation {
  readonly kind: "lock-check";
  readonly db: number;
  readonly key: string;
  readonly token: string;
}

/** LOCK.QUEUE: the first waiters in order. */
export interface LockQueueOperation {
  readonly kind: "lock-queue";
  readonly db: number;
  readonly key: string;
  readonly count: number;
}

/** One step of LOCK.LIST over the locks of this group: `[next cursor or 0, [map…]]`. */
export interface LockListOperation {
  readonly kind: "lock-list";
  readonly db: number;
  /** The cursor that the last step answered; 0 to begin. */
  readonly cursor: number;
  /** How many locks to look at; each further holder of one counts, too. */
  readonly count: number;
  /** See `ScanOperation`. */
  readonly through?: number;
  /** Glob pattern, or null for all. */
  readonly match: string | null;
  /** Only locks that this owner has to do with as `which` says; null for anybody. */
  readonly owner: string | null;
  /** Locks that are held, that are waited for, or both. */
  readonly which: "all" | "held" | "queued";
}

/** LOCK.WATCH's look: `[applied slot, the map of LOCK.INFO or nil]`. */
export interface LockStateOperation {
  readonly kind: "lock-state";
  readonly db: number;
  readonly key: string;
}

/** Wait-for edges of this group, see `LockEdge`: an array of them, at most `count`. */
export interface LockEdgesOperation {
  readonly kind: "lock-edges";
  readonly count: number;
  /** Only edges of these waiters; empty for all. */
  readonly waiters: readonly number[];
}

/** The last cycles whose victim waited in this group, newest first. */
export interface LockDeadlocksOperation {
  readonly kind: "lock-deadlocks";
}

/** Operations that change locks and so pass through the log. */
export type LockWrite =
  | LockAcquireOperation
  | LockAcquireAllOperation
  | LockConfirmOperation
  | LockReleaseOperation
  | LockRenewOperation
  | LockSetOptionsOperation
  | LockBreakOperation
  | LockTicketOperation
  | LockWithdrawOperation
  | LockSessionEndOperation
  | LockSessionAttachOperation
  | LockNodeLostOperation
  | LockLookOperation
  | LockVictimOperation;

/** Operations that look at locks. */
export type LockRead =
  | LockKeyOperation
  | LockCheckOperation
  | LockQueueOperation
  | LockListOperation
  | LockStateOperation
  | LockEdgesOperation
  | LockDeadlocksOperation;

export type LockOperation = LockWrite | LockRead;

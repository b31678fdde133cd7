/**
 * The event stream of a group. Applying a log entry yields one ordered list of these events. They are plain data and
 * not part of the replicated state.
 *
 * [E1] An event and its number depend only on the log and on the code that applies it, never on who subscribes. An
 *      event that nobody wants is not built, but it still uses up its position.
 * [E2] A script or transaction that is rolled back leaves no events.
 *
 * Three kinds are hints: `keys-read`, `lock-changed` and `cycle-possible`. A hint has no position of
 * its own and repeats that of the preceding event, so adding or dropping a hint renumbers nothing.
 */
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { GroupId, Millis, NodeId, LogIndex, WallMillis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { LockMode } from "./locks/lock-operation.ts";

/** The fields that identify an event and order it within its group. */
interface Numbered {
  readonly group: GroupId;
  /** The log index of the entry. */
  readonly index: LogIndex;
  /** Increases within the entry, starting at 1. Positions are not consecutive. */
  readonly position: number;
}

/** The ways a hold ends. `lost` means that the holder's session ended. */
export const HOLD_END_KINDS = ["released", "expired", "broken", "lost"] as const;

/** The events that lock channels publish and metrics count. */
export const LOCK_KINDS = ["acquired", "queued", "renewed", "revoked", ...HOLD_END_KINDS] as const;

/**
 * The ways a request ends without a grant. `rejected` covers a busy lock and any error; the other three end a wait.
 * `deadlock` marks the victim that was chosen to break a cycle.
 */
export const DENIAL_KINDS = ["rejected", "timed-out", "cancelled", "deadlock"] as const;

export type DenialKind = (typeof DENIAL_KINDS)[number];

export type LockEventKind = (typeof LOCK_KINDS)[number] | DenialKind;

/** A change of one hold, or of one request for a lock. Strings and numbers that do not apply are empty or 0. */
export interface LockEvent<Kind extends LockEventKind = LockEventKind> extends Numbered {
  readonly kind: Kind;
  /**
   * The version that LOCK.WATCH reports. Unlike the log index, it keeps increasing when the key moves to another
   * group.
   */
  readonly version: number;
  /** The leader's wall clock when it proposed the entry. Do not order events by it. */
  readonly wallMs: WallMillis;
  /** Also identifies the tenant, because each tenant has its own database. */
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  /** The fencing token of a hold. */
  readonly token: string;
  readonly mode: LockMode;
  /** The remaining lease of a hold, or the lease that a request asked for. Null for a lease that never expires. */
  readonly leaseMs: Millis | null;
  /** The session of the holder or requester. This field and the next two are set only by `LOCK.*` commands. */
  readonly session: string;
  /** The node that the holder or requester is connected to. */
  readonly node: NodeId;
  /** The boot counter of that node. */
  readonly boot: number;
  /** The holder or requester. */
  readonly client: ClientIdentity;
  /** The node that sent the operation behind this event. 0 for expiries, for ended waits and on a single node. */
  readonly senderNode: NodeId;
  /** The boot counter of the sending node. */
  readonly senderBoot: number;
  /**
   * The client that sent the operation behind this event, such as a break, a DEL or a flush. Empty for expiries, ended
   * sessions, timeouts and grants to waiters.
   */
  readonly senderClient: ClientIdentity;
  /** The reason given to `LOCK.BREAK` or `LOCK.REVOKE`, or the error that a denied request received. */
  readonly reason: string;
  /** The place of a `queued` request in the queue, starting at 1. */
  readonly queuePosition: number;
  /** The group time that the request spent in the queue. Null unless this event ends a wait. */
  readonly waitedMs: Millis | null;
}

/** A request that waited for a lock or a list element has its reply. */
export interface WaitEndedEvent extends Numbered {
  readonly kind: "wait-ended";
  readonly session: string;
  readonly node: NodeId;
  readonly boot: number;
  readonly request: number;
  /** The ticket of an asynchronous request; 0 if a client is blocked instead. */
  readonly ticket: number;
  /** A grant, an element, an error, or nil after a timeout. */
  readonly reply: Reply;
  /** True if the session is also attached to other nodes, so the client may have reconnected there. */
  readonly elsewhere: boolean;
  /** The group time at which the key of a popped element expires; 0 for never. */
  readonly endsMs: Millis;
}

/** The state that `LOCK.WATCH` reports for a lock may have changed. */
export interface LockChangedEvent extends Numbered {
  readonly kind: "lock-changed";
  readonly db: number;
  /** Null for all keys of the database. */
  readonly key: string | null;
}

/** A newly queued request may have closed a wait-for cycle within the group. */
export interface CyclePossibleEvent extends Numbered {
  readonly kind: "cycle-possible";
}

/** The `operation` of a key event that no client command caused, such as an expiry. */
export const NO_OPERATION = -1;

/** An access to keys, for client-side caching. */
interface KeyAccess extends Numbered {
  /**
   * The index, within the log entry, of the operation that caused the event. Pipelined reads are numbered after
   * the writes.
   */
  readonly operation: number;
}

/** A key has a new value or a new deadline, or was removed. */
export interface KeyChangedEvent extends KeyAccess {
  readonly kind: "key-changed";
  readonly db: number;
  readonly key: string;
}

/** A read-only command has read keys. */
export interface KeysReadEvent extends KeyAccess {
  readonly kind: "keys-read";
  /** The keys, qualified by tenant as in `namespace.ts`. */
  readonly names: readonly string[];
}

/** A database was flushed. It may have been empty already. */
export interface FlushedEvent extends KeyAccess {
  readonly kind: "flushed";
  readonly db: number;
}

/** The event kind for each class letter of Redis's `notify-keyspace-events`. */
export const NOTIFICATION_KINDS = {
  g: "notify-generic",
  $: "notify-string",
  l: "notify-list",
  s: "notify-set",
  h: "notify-hash",
  z: "notify-sorted-set",
  x: "notify-expired",
} as const;

export type NotificationClass = keyof typeof NOTIFICATION_KINDS;

export type NotificationKind = (typeof NOTIFICATION_KINDS)[NotificationClass];

/** A Redis keyspace notification. */
export interface NotificationEvent<
  Kind extends NotificationKind = NotificationKind,
> extends Numbered {
  readonly kind: Kind;
  /** The name of the event in Redis, such as `set` or `del`. */
  readonly name: string;
  readonly db: number;
  readonly key: string;
}

/** A script has published a message. */
export interface MessageEvent extends Numbered {
  readonly kind: "message";
  /** Qualified by tenant as in `namespace.ts`. */
  readonly channel: string;
  readonly message: string;
  readonly sharded: boolean;
}

/**
 * Cluster metadata has changed: a `document` (slot ownership or the cluster map) or a `record` (a user or
 * tenant).
 */
export interface MetadataEvent<
  Kind extends "document" | "record" = "document" | "record",
> extends Numbered {
  readonly kind: Kind;
  readonly name: string;
}

/**
 * Events up to and including `index` are missing, because a snapshot has replaced the state. A subscriber must assume
 * that anything has changed.
 */
export interface GapEvent extends Numbered {
  readonly kind: "gap";
}

export type GroupEvent =
  | { [Kind in LockEventKind]: LockEvent<Kind> }[LockEventKind]
  | { [Kind in NotificationKind]: NotificationEvent<Kind> }[NotificationKind]
  | WaitEndedEvent
  | LockChangedEvent
  | CyclePossibleEvent
  | KeyChangedEvent
  | KeysReadEvent
  | FlushedEvent
  | MessageEvent
  | MetadataEvent<"document">
  | MetadataEvent<"record">
  | GapEvent;

export type EventKind = GroupEvent["kind"];

/** The events of the given kinds. */
export type EventOf<Kind extends EventKind> = Extract<GroupEvent, { readonly kind: Kind }>;

const LOCK_EVENT_KINDS: readonly EventKind[] = [...LOCK_KINDS, ...DENIAL_KINDS];

/** The kinds that are published to Pub/Sub clients. */
export const PUBLISHED_KINDS: readonly EventKind[] = [
  ...Object.values(NOTIFICATION_KINDS),
  "message",
];

/** The kinds that a restarted node must not deliver again while it replays its log. */
export const ANNOUNCEMENT_KINDS: readonly EventKind[] = [...LOCK_EVENT_KINDS, ...PUBLISHED_KINDS];

export const EVENT_KINDS: readonly EventKind[] = [
  ...ANNOUNCEMENT_KINDS,
  "wait-ended",
  "lock-changed",
  "cycle-possible",
  "key-changed",
  "keys-read",
  "flushed",
  "document",
  "record",
  "gap",
];

/**
 * The number of subscriptions to each kind. A machine builds only the kinds that have one, plus the four that its
 * replica always needs: `wait-ended`, `message`, `document` and `record`.
 */
export interface EventDemand extends Record<EventKind, number> {
  /** The sum over all kinds of {@link LockEvent}. The hot path checks the sums first, to avoid a lookup by kind. */
  anyLock: number;
  /** The sum over all kinds of {@link NotificationEvent}. */
  anyNotification: number;
}

/** Adds `change` to the demand for each of `kinds`. */
export function addDemand(demand: EventDemand, kinds: readonly EventKind[], change: number): void {
  for (const kind of kinds) {
    demand[kind] += change;
    if (LOCK_EVENT_KINDS.includes(kind)) demand.anyLock += change;
    else if (kind.startsWith("notify-")) demand.anyNotification += change;
  }
}

/** Returns the demand of one subscription to `kinds`. */
export function demandFor(kinds: readonly EventKind[]): EventDemand {
  const names = [...EVENT_KINDS, "anyLock", "anyNotification"];
  const demand = Object.fromEntries(names.map((name) => [name, 0])) as Record<
    keyof EventDemand,
    number
  >;
  addDemand(demand, kinds, 1);
  return demand;
}

/**
 * The interface between the history outbox and the databases that store its events.
 *
 * Each group's events form a *stream* with consecutive sequence numbers. A sink keeps one *cursor* per stream: the
 * number of the last event that it has stored or counted as lost.
 */
import type { GroupId, Millis, WallMillis } from "./ids.ts";

/** The events that end a hold. `lost` means that the holder's session ended. */
export const HISTORY_END_KINDS = ["released", "expired", "broken", "lost"] as const;

/** The events that end a request without a grant. */
export const HISTORY_DENIAL_KINDS = ["rejected", "timed-out", "cancelled", "deadlock"] as const;

export const HISTORY_KINDS = [
  "granted",
  "queued",
  "renewed",
  "revoked",
  ...HISTORY_END_KINDS,
  ...HISTORY_DENIAL_KINDS,
  "admin",
] as const;

export type HistoryKind = (typeof HISTORY_KINDS)[number];

/** The values of `--history-owners`. With `names`, owners that may be values are stored as digests. */
export const OWNER_FORMS = ["names", "digest", "text"] as const;

export type OwnerForm = (typeof OWNER_FORMS)[number];

export interface HistoryClient {
  readonly address: string;
  readonly name: string;
  readonly user: string;
}

/**
 * Strings hold one byte per character, as clients sent them, and are empty where they do not apply. A hold is
 * identified by its tenant, database, key and token. It has one `granted` event and one event that ends it.
 */
export interface HistoryEvent {
  /** The position in the stream, starting at 1. */
  readonly sequence: number;
  readonly kind: HistoryKind;
  /** The leader's wall clock. It can go backwards after a failover. */
  readonly wallMs: WallMillis;
  /** Orders the events of a key, also across streams. Events with the same version are ordered by `sequence`. */
  readonly version: number;
  readonly tenant: string;
  /** Distinguishes a tenant from a deleted one with the same name. */
  readonly tenantId: string;
  /** The database number that clients see, so 0 for a tenant. Redlock votes form their locks in database 234. */
  readonly db: number;
  readonly key: string;
  /** The SHA-256 of a long key in hex. If it is set, `key` is only the beginning. */
  readonly keyDigest?: string;
  readonly owner: string;
  /** True if a `LOCK.*` command named the owner. Any other owner may be the value of an ordinary key. */
  readonly isOwnerName?: boolean;
  readonly token: string;
  readonly mode: string;
  /** The remaining or requested lease. Null if it never expires or does not apply. */
  readonly leaseMs: Millis | null;
  /** The time that the request spent in the queue. Null unless the event ends a wait. */
  readonly waitedMs: Millis | null;
  /** Links a `queued` event to the event that ends the wait. Unique for the key. Empty for other events. */
  readonly request: string;
  /** The reason for a break, revocation or denial, or the administrative action. Never contains a password. */
  readonly detail: string;
  /** The holder or requester. Sinks encode a repeated object only once per batch. */
  readonly client: HistoryClient | null;
  /** The client that broke or revoked the lock, or performed the administrative action. */
  readonly actor: HistoryClient | null;
  /**
   * Set on an `admin` event after which the ends of earlier holds may be missing: those of the event's tenant, or those
   * of the whole cluster. Such an event is always the first of its batch.
   */
  readonly untracked?: "tenant" | "cluster";
  /** Set on the `admin` event of group 0 that reports new settings. */
  readonly recording?: Recording;
  /**
   * Set on an `untracked` event that reports lost events that never had sequence numbers. A sink records it as a gap.
   */
  readonly loss?: UnnumberedLoss;
}

/** Lost events that never had sequence numbers. The gap ends at the time of the event that reports the loss. */
export interface UnnumberedLoss {
  /** The number of lost events. Absent if unknown; the loss then counts as one event. */
  readonly missing?: number;
  /** The time at which the gap starts. Absent if unknown. */
  readonly fromMs?: WallMillis;
  /** An abandoned group. The gap starts at its last stored event. */
  readonly group?: GroupId;
}

/** The recording settings that apply from a given time. */
export interface Recording {
  /** Glob patterns, of which a key must match one. Empty for all keys. */
  readonly keys: readonly string[];
  /** The time at which history was switched off, if it has been off until now. */
  readonly offSinceMs: WallMillis | null;
}

export interface HistoryBatch {
  /** The history ID of the cluster in which the events happened: its cluster ID, `@` and a random string. */
  readonly cluster: string;
  /** Unique among all streams of all clusters. It stays the same when the cluster is split. */
  readonly stream: string;
  /** The sequence number of the last stored event, as the sink last reported it to the exporter. */
  readonly after: number;
  /** At least one event, numbered consecutively. Any events between `after` and the first one are lost. */
  readonly events: readonly HistoryEvent[];
}

/** A sink's progress in one stream, according to the outbox. */
export interface StreamProgress {
  readonly stream: string;
  /** The sink receives the events after this sequence number. Earlier events are not a gap. */
  readonly start: number;
  /** The last sequence number that the sink is known to have stored. */
  readonly confirmed: number;
}

/**
 * A sink connects when it is first used, and again after a failure. Any method may reject with an error whose message
 * names the cause and contains no password. The caller then retries later, starting with `cursor`.
 *
 * Wherever a call fails, every event up to the cursor must be stored or lie within a recorded gap [H1].
 * `test/history/conformance.e2e.ts` checks this for each sink.
 */
export interface HistorySink {
  /**
   * Returns the sequence number that the sink has reached in a stream. It is below `progress.confirmed` if the database
   * has lost events, for example in a failover.
   */
  cursor(progress: StreamProgress): Promise<number>;
  /**
   * Durably stores a batch and records any gap before it, provided that the cursor is still `batch.after`. Returns the
   * cursor in either case, so two exporters of one stream never store an event twice.
   */
  store(batch: HistoryBatch): Promise<number>;
  /** Deletes events that are older than `keepMs`; null keeps them forever. Call it at startup and then hourly. */
  expire(cluster: string, keepMs: Millis | null): Promise<void>;
  close(): Promise<void>;
}

/** A {@link HistorySink} for code without promises. A string result is an error message. Callbacks run later. */
export interface HistoryPort {
  cursor(progress: StreamProgress, done: (result: number | string) => void): void;
  /** `secret` is the key for the digests of owners. It is not passed to the sink. */
  store(batch: HistoryBatch, secret: string, done: (result: number | string) => void): void;
  expire(cluster: string, keepMs: Millis | null, done: (error: string | null) => void): void;
}

/** The state of one sink, as recorded in a group's log. */
export interface SinkProgress extends Omit<StreamProgress, "stream"> {
  readonly name: string;
  /** The number of lost events. It may include some that the sink had stored but not confirmed. */
  readonly dropped: number;
  /** The time at which `dropped` last rose. Absent if that was below feature level 10. */
  readonly lostMs?: WallMillis;
}

/** Read access to the outbox of a local replica. */
export interface OutboxView {
  /** The version of the group's history settings; 0 if it has none. */
  readonly version: number;
  readonly stream: string;
  /** The number of the newest event. */
  readonly sequence: number;
  readonly sinks: readonly SinkProgress[];
  readonly bytes: number;
  /** Returns the oldest events above the sequence number `after`, or null if the outbox has none. */
  read(after: number, eventsMax: number): HistoryBatch | null;
}

/**
 * A completeness marker: a history database that has stored the stream up to `sequence` has all of the group's events
 * up to `untilMs`.
 */
export interface StreamMark {
  readonly stream: string;
  readonly sequence: number;
  /** Absent if `sequence` is the group's newest event. */
  readonly untilMs?: WallMillis;
}

/**
 * The history completeness markers of every group of a cluster. A group whose leader has not reported any has an empty
 * list.
 */
export type GroupMarks = ReadonlyMap<GroupId, readonly StreamMark[]>;

export interface HistoryStatus {
  readonly isOn: boolean;
  /** A problem with the nodes' options, or an empty string. */
  readonly problem: string;
  /** The size of the outboxes on this node. */
  readonly bytes: number;
  readonly sinks: readonly SinkStatus[];
}

/** The state of one sink, for the groups that a node hosts. */
export interface SinkStatus {
  readonly name: string;
  /** The events in the outboxes that the sink has not confirmed, and the age of the oldest one. */
  readonly pending: number;
  readonly lagMs: Millis;
  readonly dropped: number;
  /** The events that this node has stored since it started. */
  readonly exported: number;
  /** The sink's error message, or empty if it works. Null if the sink is configured only on other nodes. */
  readonly error: string | null;
}

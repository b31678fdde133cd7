/**
 * The query that LOCK.HISTORY sends to the history database, and its result.
 *
 * Queries contain byte strings. Results contain stored text (see `history/stored-text.ts`), and are sent to clients as
 * JSON, so their fields are a public interface.
 */
import type { HistoryClient, HistoryKind } from "./history-sink.ts";
import type { Millis, WallMillis } from "./ids.ts";

/** The default and maximum number of events per page, and of holds per answer. */
export const HISTORY_COUNT = { default: 100, max: 1_000 } as const;

/** The end of the year 9999. */
export const HISTORY_TIME_MAX = 253_402_300_799_999;

export interface StoredLock {
  readonly tenant: string;
  readonly db: number;
  readonly key: string;
  readonly owner: string;
  readonly mode: string;
  readonly client: HistoryClient | null;
}

export interface StoredEvent extends StoredLock {
  readonly timeMs: WallMillis;
  readonly kind: HistoryKind;
  readonly stream: number;
  readonly sequence: number;
  readonly version: number;
  readonly token: string | null;
  readonly leaseMs: Millis | null;
  readonly waitedMs: Millis | null;
  readonly request: string;
  readonly detail: string;
  readonly actor: HistoryClient | null;
}

export interface StoredHold extends StoredLock {
  readonly token: string;
  /** The time of the grant. Null if it was not recorded, so the hold may have begun after the queried period. */
  readonly acquiredMs: WallMillis | null;
  readonly endedMs: WallMillis | null;
  /** Set if the hold was downgraded by the end of the queried period. `mode` is then `shared`. */
  readonly downgradedMs?: WallMillis;
  /** `held`, `revoked`, the kind of the event that ended the hold, or `unknown` if its end may be among lost events. */
  readonly status: string;
}

/** A hold that exists in the cluster, whether or not it was recorded. */
export interface CurrentHold {
  /** A byte string. */
  readonly owner: string;
  readonly token: string;
  /** The hold began no later than this. Its age does not include the time in which its group had no leader. */
  readonly grantedByMs: WallMillis;
}

const DIGEST = /^((?:hmac|sha256):[0-9a-f]{12})[0-9a-f]{52}$/;

export function isDigest(owner: string): boolean {
  return DIGEST.test(owner);
}

/** Shortens an owner's digest for display. Names stay unchanged. */
export function briefOwner(owner: string): string {
  return owner.replace(DIGEST, "$1…");
}

/** True if the two holds cannot have existed at the same time. */
export function excludes(one: StoredHold, other: StoredHold | undefined): boolean {
  if (other === undefined || one.db !== other.db || one.owner === other.owner) return false;
  return one.mode === "exclusive" || other.mode === "exclusive";
}

export interface HistoryQuestion {
  /** A history ID or a cluster ID. Undefined for this cluster. */
  readonly cluster: string | undefined;
  /** An undefined filter matches everything. A query with a key also has a tenant and a database. */
  readonly tenant: string | undefined;
  readonly db: number | undefined;
  readonly key: string | undefined;
  readonly owner: string | undefined;
  /** Asks for the newest event of each lock whose name contains this text in any case, or matches it if it has a `*`. */
  readonly search?: string | undefined;
  /** Keeps only these kinds among the events that the other filters return. */
  readonly kinds?: readonly HistoryKind[] | undefined;
  /** The queried period, including both ends. Null for no limit. */
  readonly fromMs: WallMillis | null;
  readonly toMs: WallMillis | null;
  /** `state` asks for the holds and waiters at `toMs`. All but `events` need a key. */
  readonly wants: "events" | "events-and-holds" | "state";
  /** The oldest event of the previous page. */
  readonly before: Pick<StoredEvent, "timeMs" | "stream" | "sequence"> | undefined;
  readonly count: number;
  /** The user's own tenant, or an empty string. Queries in progress are limited per tenant. */
  readonly askedBy: string;
  /** True if a cluster split has given the queried tenant or default databases to another cluster. */
  readonly isForeign?: boolean;
  readonly mayReadAdmin: boolean;
  /** True if the user may read the key's history. `key` is null if it was too long to be stored in full. */
  readonly mayRead: (db: number, key: string | null) => boolean;
}

/** The reasons why an answer may be incomplete or ambiguous. */
export const HISTORY_WARNINGS = {
  gap: "Events were lost before they could be stored",
  "before-start": "The history does not reach back this far, so events are missing",
  "history-off": "Nothing was recorded while history was off",
  "keys-excluded": "Keys that this query asks about were not recorded, because of --history-keys",
  "not-exported": "Events after this time may not have reached the database yet",
  "other-cluster": "Since a split, another cluster has these locks and records their events",
  unverified:
    "Another cluster's groups cannot be asked, so events that they have not exported and holds without a recorded grant may be missing",
  "other-secret":
    "That cluster may digest values with a secret of its own, so query it directly, or give the owner's digest",
  "grant-missing": "The grant of a hold was not recorded, so it may have begun later",
  "end-missing": "The end of a hold may have been lost, so it may have ended earlier",
  clock: "A clock went backwards, so trust the order of events and tokens rather than their times",
  "holds-truncated": "There are too many holds, and the earliest are left out",
  "names-truncated":
    "More names may match, so search for the beginning of a name, or for more of it",
  "waiters-truncated": "Requests that were queued before this time are left out",
} as const;

export interface HistoryWarning {
  readonly code: keyof typeof HISTORY_WARNINGS;
  readonly message: string;
  /** The period that the warning concerns. An end is null if it is open or unknown. */
  readonly fromMs: WallMillis | null;
  readonly toMs: WallMillis | null;
}

export interface HistoryAnswer {
  readonly cluster: string;
  readonly fromMs: WallMillis | null;
  readonly toMs: WallMillis | null;
  /** Oldest first. The events of one lock are in the order in which they happened, whatever their times. */
  readonly events: readonly StoredEvent[];
  /** In order of token. */
  readonly holds: readonly StoredHold[];
  /** The `queued` events of the requests that were waiting. */
  readonly waiters: readonly StoredEvent[];
  /** The cursor for the next page, which has older events. Null on the last page. */
  readonly cursor: string | null;
  readonly warnings: readonly HistoryWarning[];
}

export type HistoryResult =
  /** A {@link HistoryAnswer} as the bytes of its JSON. */
  | { readonly kind: "answer"; readonly json: string }
  | { readonly kind: "off" | "no-postgres" | "unknown-cluster" | "busy" }
  /** Several clusters have had the cluster ID. `ids` are their history IDs as byte strings, oldest first. */
  | { readonly kind: "ambiguous-cluster"; readonly ids: readonly string[] }
  /** `cause` is a byte string. */
  | { readonly kind: "failed"; readonly cause: string };

export interface HistoryQueryPort {
  query(question: HistoryQuestion, done: (result: HistoryResult) => void): void;
  /** Returns the digests under which any sink may have stored an owner, starting with the current one. */
  digestsOf(owner: string): readonly string[];
}

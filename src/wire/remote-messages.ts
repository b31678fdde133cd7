/** The peer messages that let a node serve a group without a replica of it. Only clusters with placement send them. */
import type { GroupId, LogIndex } from "../base/ids.ts";
import type { EventKind, GroupEvent } from "../machine/events.ts";
import type { OwnershipFacts } from "../machine/moves/ownership.ts";
import type { QueryAnswer, QueryCall } from "./query-codec.ts";
import type { DatabaseCounts, SummaryFigures } from "./summary-fields.ts";

/** The state of a group, from its leader. */
export interface SummaryMessage {
  readonly kind: "summary";
  readonly group: GroupId;
  readonly figures: SummaryFigures;
  readonly ownership: OwnershipFacts;
  /**
   * The group's slots, see `KeySlots.text`. Null if the receiver should already have the slots of `ownership.version`.
   */
  readonly slots: string | null;
  /** The databases that are not empty. Null if they were sent less than a second ago. */
  readonly counts: readonly DatabaseCounts[] | null;
}

/** Shows the leader that the node is alive [G5]. */
export interface SummaryAckMessage {
  readonly kind: "summary-ack";
  readonly group: GroupId;
  readonly needsSlots: boolean;
}

/** Identifies a request. The reply repeats it. */
interface Exchange {
  readonly group: GroupId;
  /** The boot counter of the requesting node. */
  readonly boot: number;
  /** The request's number, which increases within one boot of the requesting node. */
  readonly id: number;
}

export interface QueryMessage extends Exchange {
  readonly kind: "query";
  readonly call: QueryCall;
}

export interface QueryReplyMessage extends Exchange {
  readonly kind: "query-reply";
  /** Null if the node has no replica of the group, or if the result is too large. */
  readonly answer: QueryAnswer | null;
}

/** Selects the events of some kinds. */
export interface FeedClause {
  readonly kinds: readonly EventKind[];
  /** The hashes of the wanted keys, channels, sessions or tickets. Null selects all events of these kinds. */
  readonly buckets: readonly number[] | null;
}

/**
 * Asks a node to buffer these kinds of events in all its groups, so that the sender can resume its event feed at that
 * node [F2].
 */
export interface FeedDemandMessage {
  readonly kind: "feed-demand";
  readonly kinds: readonly EventKind[];
}

/** Asks a host for the next events. The host delays its reply until it has something to report. */
export interface FeedPollMessage extends Exchange {
  readonly kind: "feed-poll";
  /** The last log index whose events the sender has. Null if it has none yet. */
  readonly after: LogIndex | null;
  readonly filterVersion: number;
  /** Null if the host should already have this version of the filter. */
  readonly filter: readonly FeedClause[] | null;
}

/** A forwarded write of the receiving node. */
export interface FeedOrigin {
  /** The index of the operation in its entry. */
  readonly index: number;
  readonly sequence: number;
}

/** The slot ownership of a group, as far as event listeners need it. */
export interface FeedOwnership extends Pick<OwnershipFacts, "version" | "versionBase"> {
  /** See `KeySlots.text`. */
  readonly slots: string;
}

/** The matching events of one log entry. */
export interface FeedEntry {
  readonly index: LogIndex;
  readonly events: readonly GroupEvent[];
  /** Empty unless the receiver has tracking clients. */
  readonly origins: readonly FeedOrigin[];
  /** Null unless the entry changed the group's slots. */
  readonly ownership: FeedOwnership | null;
}

export type FeedResult =
  /** The node has no replica of the group, or does not have the filter. */
  | { readonly outcome: "rejected" }
  /** The host has not buffered the requested entries. The feed continues after `through`. */
  | { readonly outcome: "gap"; readonly through: LogIndex; readonly ownership: FeedOwnership }
  | {
      readonly outcome: "events";
      readonly after: LogIndex;
      readonly through: LogIndex;
      readonly entries: readonly FeedEntry[];
      /** The wanted kinds that the host has buffered only after the log index `since`, which is later than `after`. */
      readonly missed: readonly { readonly kind: EventKind; readonly since: LogIndex }[];
    };

export interface FeedBatchMessage extends Exchange {
  readonly kind: "feed-batch";
  readonly filterVersion: number;
  readonly result: FeedResult;
}

export type RemoteMessage =
  | SummaryMessage
  | SummaryAckMessage
  | QueryMessage
  | QueryReplyMessage
  | FeedDemandMessage
  | FeedPollMessage
  | FeedBatchMessage;

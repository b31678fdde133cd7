/**
 * The Paxos messages between the members of a group. Any message may be lost, duplicated, delayed or
 * reordered.
 *
 *       candidate                 acceptor              leader                    acceptor
 *          │── probe ───────────────▶│                     │── accept ──────────────▶│  *disk*
 *          │◀────────── probe-ack ───│                     │◀──────────── accepted ──│
 *          │── prepare ─────────────▶│  *disk*             │── heartbeat ───────────▶│
 *          │◀──────────── promise ───│                     │◀──────── heartbeat-ack ─│
 *
 *       lagging node              any member            leader                    next leader
 *          │── learn ───────────────▶│                     │── handover ────────────▶│── prepare ▶ …
 *          │◀──────────── learned ───│
 *
 * An acceptor may reject a probe, prepare, accept or heartbeat with a nack. `*disk*` marks a record that must
 * be durable before the reply is sent.
 */
import type { Ballot, Millis, LogIndex } from "../base/ids.ts";
import type { AcceptedEntry } from "./records.ts";

/** A pre-vote: asks whether the acceptor would promise `ballot`. It changes no state, so it cannot depose a leader. */
export interface ProbeMessage {
  readonly kind: "probe";
  readonly ballot: Ballot;
}

/** The reply to a probe. */
export interface ProbeAckMessage {
  readonly kind: "probe-ack";
  readonly ballot: Ballot;
  readonly granted: boolean;
  /** The highest ballot that the sender has promised. */
  readonly promised: Ballot;
  /** The sender's commit index. */
  readonly chosen: LogIndex;
}

/** Phase 1a, for all log indexes starting at `from`. Sent again with a higher `from` to request the next page. */
export interface PrepareMessage {
  readonly kind: "prepare";
  readonly ballot: Ballot;
  readonly from: LogIndex;
  /**
   * The ballot whose leader transferred the leadership to this candidate, or 0. Acceptors may ignore a lease of that
   * ballot or a lower one.
   */
  readonly released: Ballot;
}

/** Phase 1b: the promise, with one page of accepted entries starting at `from`, in log order. */
export interface PromiseMessage {
  readonly kind: "promise";
  readonly ballot: Ballot;
  readonly from: LogIndex;
  readonly entries: readonly AcceptedEntry[];
  /** The log index at which the next page starts, or 0 on the last page. */
  readonly next: LogIndex;
}

/** Phase 2a. */
export interface AcceptMessage {
  readonly kind: "accept";
  readonly ballot: Ballot;
  readonly index: LogIndex;
  readonly value: Uint8Array;
  /** The leader's commit index. */
  readonly chosen: LogIndex;
}

/** Phase 2b. From a leader, it is a shared vote for all entries of its ballot up to `index`: see `shared-votes.ts`. */
export interface AcceptedMessage {
  readonly kind: "accepted";
  readonly ballot: Ballot;
  readonly index: LogIndex;
}

/** Asks the acceptor to confirm the leader and possibly to grant a lease. It also carries the commit index. */
export interface HeartbeatMessage {
  readonly kind: "heartbeat";
  readonly ballot: Ballot;
  /** Counts the heartbeats of a leader, from 1. */
  readonly round: number;
  /** The send time on the leader's monotonic clock. Only the leader interprets it. */
  readonly sentMs: Millis;
  readonly chosen: LogIndex;
  /** Set if the leader takes no leases. It is the same in all heartbeats of a ballot. */
  readonly noLease?: true;
}

/** Confirms that the acceptor knows no higher ballot, and grants the lease if the heartbeat asked for one. */
export interface HeartbeatAckMessage {
  readonly kind: "heartbeat-ack";
  readonly ballot: Ballot;
  readonly round: number;
  readonly sentMs: Millis;
  /** The sender's commit index, from which the leader calculates its lag. */
  readonly chosen: LogIndex;
}

/**
 * Why a request was rejected. `ballot`: the acceptor has promised a higher ballot. `lease`: it is bound to another
 * leader, or has just restarted. `cut`: the requested entries were truncated, so a snapshot is needed.
 */
export type NackReason = "ballot" | "lease" | "cut";

/** Rejects a prepare, accept or heartbeat of `ballot`. */
export interface NackMessage {
  readonly kind: "nack";
  readonly ballot: Ballot;
  readonly reason: NackReason;
  /** The highest ballot that the sender has promised or is bound to. */
  readonly promised: Ballot;
  /** The last log index that the sender has truncated. */
  readonly cut: LogIndex;
}

/** Requests the chosen entries starting at `from`. */
export interface LearnMessage {
  readonly kind: "learn";
  readonly from: LogIndex;
}

/** One page of chosen entries, starting at the requested log index. */
export interface LearnedMessage {
  readonly kind: "learned";
  readonly from: LogIndex;
  readonly entries: readonly AcceptedEntry[];
  /** The sender's commit index. */
  readonly chosen: LogIndex;
  /** The last log index that the sender has truncated. If it is at least `from`, the receiver needs a snapshot. */
  readonly cut: LogIndex;
}

/** Reports that the leader of `ballot` has stepped down, and asks the receiver to start an election immediately. */
export interface HandoverMessage {
  readonly kind: "handover";
  readonly ballot: Ballot;
}

export type PaxosMessage =
  | ProbeMessage
  | ProbeAckMessage
  | PrepareMessage
  | PromiseMessage
  | AcceptMessage
  | AcceptedMessage
  | HeartbeatMessage
  | HeartbeatAckMessage
  | NackMessage
  | LearnMessage
  | LearnedMessage
  | HandoverMessage;

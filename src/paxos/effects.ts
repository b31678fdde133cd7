/**
 * The effects that a Paxos group asks its caller to perform, in order.
 *
 * Each `send` effect names the disk write (the *mark*) that must be durable first, so the caller needs no
 * knowledge of Paxos to order writes and messages correctly.
 */
import type { Ballot, NodeId, LogIndex } from "../base/ids.ts";
import type { Member } from "./membership.ts";
import type { PaxosMessage } from "./messages.ts";
import type { PaxosRecord } from "./records.ts";

/** Make `records` durable in order, then call `stored(mark)`. Marks are consecutive. */
export interface PersistEffect {
  readonly kind: "persist";
  readonly mark: number;
  readonly records: readonly PaxosRecord[];
}

/** Send `message` once all records up to mark `after` are durable; 0 means immediately. The message may be lost. */
export interface SendEffect {
  readonly kind: "send";
  readonly to: NodeId;
  readonly message: PaxosMessage;
  readonly after: number;
}

/** Apply a chosen entry. Each entry is committed once, in log order. An empty value is a no-op. */
export interface CommitEffect {
  readonly kind: "commit";
  readonly index: LogIndex;
  readonly value: Uint8Array;
  /** For a membership change, the members for all later entries; `value` is then a no-op. Otherwise null. */
  readonly members: readonly Member[] | null;
}

/**
 * This node's role has changed. `leader` is the leader of `ballot`, or null if none is known. After a leader steps
 * down, any of its pending proposals may still be committed.
 */
export interface RoleEffect {
  readonly kind: "role";
  readonly role: Role;
  readonly ballot: Ballot;
  readonly leader: NodeId | null;
}

/**
 * Node `from` has truncated entries that this node lacks. Fetch a snapshot that covers log index `index`, then call
 * `installed`. The effect is repeated until then, and can be ignored while a fetch is in progress.
 */
export interface NeedSnapshotEffect {
  readonly kind: "needSnapshot";
  readonly from: NodeId;
  readonly index: LogIndex;
}

export type Role = "leader" | "candidate" | "follower";

export type Effect = PersistEffect | SendEffect | CommitEffect | RoleEffect | NeedSnapshotEffect;

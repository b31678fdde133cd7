/**
 * The state of a group in a form that is small enough for a heartbeat. It is a hint and may be stale: only the
 * group's log decides. The values change in place, so copy any that you want to compare later.
 */
import type { Ballot, Millis, NodeId, LogIndex } from "../base/ids.ts";
import type { KeySlots } from "../base/slots/key-slots.ts";
import type { OwnershipFacts } from "../machine/moves/ownership.ts";
import type { Member } from "../paxos/members.ts";

export interface GroupSummary {
  /** The last known leader, or 0. It may have failed: see {@link leaderless}. */
  readonly leader: NodeId;
  /** True if no working leader has been seen for longer than a failover takes. */
  readonly leaderless: boolean;
  /** The highest known ballot, or 0. */
  readonly ballot: Ballot;
  /** The duration of the leader's lease. */
  readonly leaseMs: Millis;
  readonly members: readonly Member[];
  /** The nodes that may write through the group [G3]. Empty without placement, where they are its members. */
  readonly clusterNodes: readonly NodeId[];
  /** True if so many disks have failed that no majority can store a write. */
  readonly refusesWrites: boolean;
  /** The feature level at which the group applies entries. */
  readonly level: number;
  readonly chosenIndex: LogIndex;
  /** The last entry that is completely applied. */
  readonly appliedIndex: LogIndex;
  /** True if the local replica's state also contains a part of the next entry. */
  readonly isMidEntry?: boolean;
  /** The group time of the last applied entry. */
  readonly nowMs: Millis;
  /** The version that LOCK.WATCH reports for the applied state. */
  readonly lockVersion: number;
  /** The hash slots that the group owns. */
  readonly slots: KeySlots;
  /** The state of slot moves. Its `version` is 0 until a slot first leaves or enters the group. */
  readonly ownership: OwnershipFacts;
  /** The size of all keys and values, as counted against the memory limit. */
  readonly stateBytes: number;
  /** The limit on {@link stateBytes} that the leader set in the last applied entry. */
  readonly entryBytesMax: number;
  /** The number of requests that are queued for a lock. */
  readonly waiterCount: number;
  /** The number of the latest deadlock check that reached the group: see `LockLookOperation`. */
  readonly deadlockLook: number;
  /** Counters for INFO. Each replica counts from its own start, so they differ between nodes. */
  readonly expiredKeys: number;
  readonly keyspaceHits: number;
  readonly keyspaceMisses: number;
  counts(db: number): GroupCounts;
}

/**
 * The state of a group as of the last entry whose events were delivered on this node. An event listener must use this
 * instead of the summary: without a local replica, the summary may be ahead of the events or behind them.
 */
export type DeliveredState = Pick<GroupSummary, "lockVersion" | "slots" | "isMidEntry"> & {
  readonly ownership: Pick<OwnershipFacts, "version">;
};

/** Returns the last entry that has had any effect on the state. */
export function startedIndex({ appliedIndex, isMidEntry }: GroupSummary): LogIndex {
  return isMidEntry === true ? appliedIndex + 1 : appliedIndex;
}

/** Returns the lock version of the last entry that has had any effect on the state. */
export function startedVersion({ lockVersion, isMidEntry }: DeliveredState): number {
  return isMidEntry === true ? lockVersion + 1 : lockVersion;
}

/** The contents of one database in one group. */
export interface GroupCounts {
  readonly keys: number;
  /** The number of keys that have a TTL. */
  readonly withDeadline: number;
  /** The mean remaining TTL of those keys. */
  readonly averageTtlMs: Millis;
  readonly bytes: number;
  /** The number of requests that are queued for a lock or blocked on a list or sorted set. */
  readonly waiters: number;
}

/** The part of a group's interface that needs a replica on this node: mainly the duties of a leader. */
import type { OutboxView } from "../base/history-sink.ts";
import type { GroupId, Millis, NodeId, LogIndex, WallMillis } from "../base/ids.ts";
import type { SnapshotView } from "../base/ports.ts";
import type { QuotaAmounts } from "../machine/keyspace/tenant-bounds.ts";
import type { PlaceViews } from "../machine/locks/lock-views.ts";
import type { Operation } from "../machine/operation.ts";
import type { Role } from "../paxos/effects.ts";
import type { MemberChange } from "../paxos/members.ts";
import type { LockSummary } from "../machine/locks/lock-summary.ts";
import type { LockName } from "../statistics/contended-locks.ts";
import type { GroupSummary } from "./summary.ts";
import type { GroupQueries } from "./queries.ts";
import type { Agreement } from "./agreement.ts";
import type { TenantMigration } from "../machine/migration/state.ts";

export interface HostedGroup {
  readonly id: GroupId;
  readonly summary: GroupSummary;
  /** Runs queries synchronously. Use `Group.query` instead if the answer is also needed without a local replica. */
  readonly queries: GroupQueries;
  readonly progress: LogProgress;
  readonly agreement: Agreement;
  /** The highest fencing token that the applied entries have issued. */
  readonly lastToken: number;
  /** An upper limit on the stamps in the receipts and horizons. */
  readonly highestStampMs: WallMillis;
  /** The history events that await export. A snapshot replaces this object, so do not keep it. */
  readonly outbox: OutboxView;
  /** The queue positions of polling clients. A snapshot replaces this object, so do not keep it. */
  readonly places: PlaceViews;
  /** See `holdsKey`. */
  holds(db: number, key: string, owners: readonly string[]): boolean;
  /** Estimates the time until `extensionDueMs`. */
  msUntilExtension(db: number, key: string, owners: readonly string[]): Millis | null;
  /** See `leaseExtension`. The key must exist. */
  leaseExtension(db: number, key: string, mostMs: Millis): Operation | null;
  /** See `leasesKeptBy`. A script must have its body. */
  leasesKeptBy(operation: Operation): ReadonlyMap<string, Millis>;
  /** True if this node has won the election. It may still be applying the entries that it recovered. */
  readonly isLeader: boolean;
  /** True if this node is the leader and has applied the entries that it recovered. */
  readonly leads: boolean;
  /** True if this node is the only member, so no other node can become leader. */
  readonly alone: boolean;
  /** True if the latest membership change is in a checkpoint on this node's disk. */
  readonly membersAreDurable: boolean;
  /**
   * Every membership change up to this log index is in a checkpoint on this node's disk. Peers also truncate their logs
   * by it, so it falls back to the durable checkpoint's index while a checkpoint is slow.
   */
  readonly membersDurableThrough: LogIndex;
  /**
   * True if a majority of the voters has checkpointed the latest membership change. Until then, voters that restart or
   * lag may use an earlier membership, and need the vote of a demoted node [G1].
   */
  readonly membersAreSettled: boolean;
  /** The time since the last applied entry was proposed, or null unless a majority has recently confirmed this leader. */
  readonly ageMs: Millis | null;
  /** While a follower applies an entry from which it may answer early, an upper limit for its age. Otherwise null. */
  readonly earlyAgeMs: Millis | null;
  /** Counts the replies and grants that this node has delivered before the leader's arrived. */
  readonly early: { count: number };
  /** Followers may have answered writes from this time on that this leader has not applied. Null if there are none. */
  readonly behindSinceMs: WallMillis | null;
  /** The size of the group's log on disk. */
  readonly logBytes: number;
  /** The progress of a restore of the whole cluster in this group. */
  readonly restoreStage: "none" | "awaiting" | "loading" | "finished";
  /** True if the group has served writes without a restore, and so accepts none. */
  readonly isInService: boolean;
  /** The time until all write freezes have ended [R1], or 0. A follower counts from its last entry. */
  readonly freezeMs: Millis;
  /** The current group time. A follower returns that of its last entry. */
  readonly groupNowMs: Millis;
  /** The tenants' migrations as this group has applied them, by name. */
  readonly migrations: ReadonlyMap<string, TenantMigration>;
  /**
   * By node, a count that changes whenever a slot move brings one of its connected sessions. Null while slots may be
   * about to arrive.
   */
  readonly sessionArrivals: ReadonlyMap<NodeId, number> | null;
  lockSummary(name: LockName): LockSummary;
  /** Returns some of the locks for which a request has waited for a second. Successive calls cover all of them. */
  someQueuedLocks(): readonly LockName[];
  /** Starts a leadership transfer. Returns false if `to` cannot take over now. */
  handOver(to: NodeId): boolean;
  /** Completes the current leadership transfer, if any, without waiting for the pending proposals. */
  hurryHandover(): void;
  /** Sets whether the leader sends proposals to only a majority at first. */
  useFastestMajority(isOn: boolean): void;
  /** Starts a membership change. Returns null, or the reason why the change was rejected. */
  changeMembers(change: MemberChange): string | null;
  /** Notifies a former member of its removal again. Does nothing unless this node is the leader. */
  notifyRemoved(node: NodeId): void;
  /** Proposes an empty entry unless one is in flight, even if this node's disk has failed. */
  openEntry(): void;
  /** Returns the encoded data of the slots that are being moved out of the group; see `OwnershipFacts.outgoing`. */
  outgoingPacket(): string;
  /** Returns a tenant's usage in the other groups, as this group's log has recorded it. */
  usageElsewhere(db: number): QuotaAmounts;
  /** Writes a checkpoint soon, unless the last one has every applied entry. */
  requestCheckpoint(): void;
  /** Returns null unless a durable checkpoint includes log index `index`. See `Storage.openSnapshot`. */
  openSnapshot(index: LogIndex): SnapshotView | null;
  /** Adds up to `limit` rows to the index by hash slot that moves need. Returns the number of rows added. */
  indexSlots(limit: number): number;
}

/** A read-only view of the replica's consensus state. */
export interface LogProgress {
  readonly role: Role;
  /** The log index of the next proposal. */
  readonly nextIndex: LogIndex;
  /** The number of entries that this node knows to be committed, but does not have. */
  readonly missingEntries: number;
  /** One lease period after a majority last confirmed this node as leader, in monotonic time. */
  readonly confirmedUntil: Millis;
  /** True while this leader transfers leadership or changes the membership. It cannot start either until then. */
  readonly isReconfiguring: boolean;
  /** Returns the commit index of a member. Only the leader knows it for other nodes. */
  chosenAt(node: NodeId): LogIndex;
  /** On the leader, the age of the newest heartbeat that the member has acknowledged. */
  delayMsOf(member: NodeId): Millis;
}

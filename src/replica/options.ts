/**
 * Every part and time of a replica is an option, with its default here.
 *
 * Times that a request or a policy waits are checked once a tick, so they are exact to a tick.
 */
import type { ClientPorts } from "../commands/paxos-status.ts";
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import { STORAGE_PATIENCE_MS, STORAGE_RETRY_MS } from "../base/limits.ts";
import type { Clock, Scheduler, Storage, Transport } from "../base/ports.ts";
import type { Reply } from "../base/reply.ts";
import type { Machine } from "../machine/machine.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import type { Member } from "../paxos/members.ts";

/** A group as it was found on the disk. */
export interface RecoveredGroup {
  readonly id: GroupId;
  readonly paxos: PaxosGroup;
  readonly machine: Machine;
}

export const DEFAULT_TIMINGS = {
  /** The tick of all groups, of deadlines and of policies. */
  tickMs: 50,
  /** How long a request may take before its client is told that it was not decided. */
  requestTimeoutMs: 5_000,
  /** A forwarded operation without any answer goes again after this. */
  forwardRetryMs: 2_000,
  /** How long a failed disk write waits before it is tried again. */
  storageRetryMs: STORAGE_RETRY_MS,
  /** How long a write waits for a failing disk before its client is told that nobody knows. */
  storagePatienceMs: STORAGE_PATIENCE_MS,
  /** A commit that takes longer is a sick disk: others should lead. */
  diskPatienceMs: 2_000,
  /** How often leadership and membership are looked at. */
  policyMs: 200,
  /** How long a node must be connected and caught up before a group is given back to it. */
  steadyMs: 5_000,
  /** The least time between two groups that are given back. */
  handbackIntervalMs: 500,
  /** How long a stopping node tries to hand its groups over. */
  stopHandoverMs: 3_000,
  /** A snapshot transfer without progress is given up after this. */
  snapshotPatienceMs: 5_000,
  /** How long the session of a closed connection lives on. */
  sessionGraceMs: 1_000,
  /** Silence of a node after which the sessions of its clients end. */
  sessionTimeoutMs: 5_000,
  /** How long a PAXOS command waits for the nodes it needs. */
  adminTimeoutMs: 5_000,
} as const;

export type ReplicaTimings = { readonly [Name in keyof typeof DEFAULT_TIMINGS]?: Millis };

/** Takes a message for the subscribers of this node. */
export type OnPublished = (channel: string, message: string, sharded: boolean) => void;

export interface ReplicaOptions {
  readonly self: NodeId;
  /** Counts the starts of the data folder. */
  readonly boot: number;
  /** For PAXOS.STATUS. */
  readonly cluster?: string;
  readonly version?: string;
  readonly clients?: ClientPorts;
  readonly storage: Storage;
  /** Null for a node on its own. */
  readonly transport: Transport | null;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timings?: ReplicaTimings;
  /** Bytes that all keys and values may take on this node. Default `NODE_STATE_BYTES_MAX`. */
  readonly stateBytesMax?: number;
  /** Bytes of entries after which a group is checkpointed. Default `CHECKPOINT_LOG_BYTES`. */
  readonly checkpointBytes?: number;
  /** Entries kept behind a checkpoint for nodes that were away. Default `CATCH_UP_SLOTS_MAX`. */
  readonly keptSlots?: number;
  /** An empty state for a group, for a snapshot to be put into. */
  readonly newMachine: (group: GroupId) => Machine;
  /** The replica of a group that is founded while this node runs, before its first entry. */
  readonly newGroup: (group: GroupId, members: readonly Member[]) => RecoveredGroup;
  /** False refuses requests with keys of several groups, instead of bringing those together. Default true. */
  readonly ties?: boolean;
  /** True when requests may have a trace, which is told how far they have come. Default false. */
  readonly traces?: boolean;
  /** A new session's id: 128 random bits as 32 hexadecimal digits. */
  readonly newSessionId: () => string;
  /** Called after answers were given, so that connections can be written once. */
  readonly onAnswered: () => void;
  /** Told when the disk begins to fail (`reason`) and when it works again (null). */
  readonly onStorage: (reason: Error | null) => void;
  /** For PAXOS.STATUS: the node runs with `--rescue-default-user`. @default false */
  readonly rescuesDefaultUser?: boolean;
  /** Told what a person who follows the log should know. */
  readonly onEvent?: (event: ReplicaEvent) => void;
  /** Told what a client of another node has published, and what scripts have, for this node's subscribers. */
  readonly onPublished?: OnPublished;
  /** Answers what another node, or this one, asks of this node's subscribers for PUBSUB. */
  readonly onSubscriptionsAsked?: (question: readonly string[]) => Reply;
  /** The tenants' demand on this node, which it reports to the other nodes. */
  readonly tenantDemand?: () => string;
  /** True when a script is Lua: one that is not will never be known. */
  readonly compiles: (sha: string, body: string) => boolean;
}

/** Events in a cluster that its operators want to see. */
export type ReplicaEvent =
  /** A group has a new leader, or none (0). */
  | { readonly kind: "leader"; readonly group: GroupId; readonly leader: NodeId }
  /** A change of membership is in force; `members` reads `1 2 3 (4 learns)`. */
  | { readonly kind: "members"; readonly group: GroupId; readonly members: string }
  /** A body that a node has sent is not what nodes say to one another. */
  | { readonly kind: "bad-body"; readonly from: NodeId; readonly reason: string }
  /** A Redlock client asks several nodes of this cluster for one lock, and will never get a majority. */
  | { readonly kind: "redlock" }
  /** A snapshot of a group that a node has asked for was given up: the disk of this one does not read it. */
  | {
      readonly kind: "unread-snapshot";
      readonly group: GroupId;
      readonly to: NodeId;
      readonly reason: string;
    }
  /** A snapshot of a group is being fetched, is installed, or was given up. */
  | {
      readonly kind: "snapshot";
      readonly group: GroupId;
      readonly from: NodeId;
      readonly state: "begun" | "installed" | "given up";
      readonly detail: string;
    };

/** Told how a start or a stop ended: null when all is well, else why it was given up. */
export type Ended = (failure: Error | null) => void;

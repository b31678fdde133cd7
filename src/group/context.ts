/** The parts of a node's replica share its id, its clock, its ticks, and its ways to other nodes. */
import type { GroupId, NodeId } from "../base/ids.ts";
import type { Clock, Storage } from "../base/ports.ts";
import type { Operation } from "../machine/operation.ts";
import type { ReplySink } from "./request.ts";
import type { Member } from "../paxos/members.ts";
import type { InFlightLimit } from "./in-flight-limit.ts";
import type { ReplicaEvent, ReplicaTimings } from "../replica/options.ts";
import type { Outbound } from "./outbound.ts";
import type { PeerReports } from "./peer-reports.ts";
import type { Subscriptions } from "./subscriptions.ts";

/**
 * This node's place in its cluster, as far as it knows: a `joining` node hears a leader that counts it as a
 * member, and has yet to learn of that itself; a `stranger` hears no leader, and waits to be added or was removed.
 */
export type Standing = "member" | "joining" | "stranger";

export interface ReplicaContext {
  readonly self: NodeId;
  readonly boot: number;
  readonly clock: Clock;
  readonly storage: Storage;
  readonly timings: Required<ReplicaTimings>;
  /** Ticks since the start: the time of everything that waits. */
  readonly tick: number;
  /** Ticks after which a request is given up. */
  readonly requestTicks: number;
  /** The nodes of the cluster: the members of group 0. */
  readonly members: readonly Member[];
  /** Asked anew each time: it changes with what is applied and heard. */
  readonly standing: Standing;
  /** Why the disk of this node takes no writes; empty while it does. */
  readonly diskFailure: string;
  readonly reports: PeerReports;
  /** Bytes of entries after which a group is checkpointed, and entries kept behind a checkpoint. */
  readonly checkpointBytes: number;
  readonly keptSlots: number;
  readonly events: Subscriptions;
  readonly outbound: Outbound;
  readonly load: InFlightLimit;
  /** True when requests may have a trace. */
  readonly traces: boolean;
  readonly onEvent: (event: ReplicaEvent) => void;
  /** The next number of an entry that this start proposes. */
  nextProposal(): number;
  /** Bytes that the keys and values of a group may take on the node with the least memory. */
  groupStateBytesMax(group: GroupId): number;
  /** Another membership of `group` is in force. */
  membersChanged(group: GroupId): void;
  /** Checkpoints `group` soon, though little may have changed. */
  wantCheckpoint(group: GroupId): void;
  write(group: GroupId, operation: Operation, sink: ReplySink): void;
  read(group: GroupId, operation: Operation, sink: ReplySink): void;
  readBehindWrites(group: GroupId, operation: Operation, sink: ReplySink): void;
  /** Runs a turn soon, in which `group` has something to do. */
  wake(group?: GroupId): void;
}

/** The identity, clock and peer connections of a node, which its replica and its router share. */
import type { GroupId, NodeId } from "../base/ids.ts";
import type { Clock, Scheduler } from "../base/ports.ts";
import type { Member } from "../paxos/members.ts";
import type { LockCollector } from "../statistics/collector.ts";
import type { InFlightLimit } from "./in-flight-limit.ts";
import type { NodeEvent } from "./node-event.ts";
import type { Outbound } from "./outbound.ts";
import type { PeerReports } from "./peer-reports.ts";
import type { Subscriptions } from "./subscriptions.ts";
import type { Timings } from "./timings.ts";

/**
 * Whether this node belongs to the cluster. A `joining` node receives heartbeats from a leader but has not yet applied
 * the entry that added it. A `stranger` receives none: it is waiting to be added, or it has been removed.
 */
export type MembershipState = "member" | "joining" | "stranger";

export interface PeerContext {
  readonly self: NodeId;
  /** The number of times that the node has started with its data directory. */
  readonly boot: number;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timings: Timings;
  /** The number of ticks since the node started. Timeouts are measured in ticks. */
  readonly tick: number;
  /** The request timeout in ticks. */
  readonly requestTicks: number;
  /** The nodes of the cluster, which are the members of group 0. */
  readonly members: readonly Member[];
  readonly membership: MembershipState;
  readonly isStopping: boolean;
  /** The reason why this node's disk is unhealthy, or an empty string. */
  readonly diskFailure: string;
  readonly events: Subscriptions;
  readonly reports: PeerReports;
  readonly outbound: Outbound;
  /** Counts the operations that this node has accepted as a leader and not yet applied. */
  readonly load: InFlightLimit;
  /** Null if lock statistics are off. */
  readonly lockCollector: LockCollector | null;
  /** True if tracing is enabled. */
  readonly traces: boolean;
  readonly onEvent: (event: NodeEvent) => void;
  /** Schedules the next round of work, which sends queued peer messages and also processes `group` if it is given. */
  wake(group?: GroupId): void;
}

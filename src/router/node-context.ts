/** The view of a node that `router/` and `cluster/` have. `NodeCore` implements it. */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import type { Hashes } from "../base/ports.ts";
import type { CertificateStatus } from "../base/tls-settings.ts";
import type { AgentSummary, ListedAgent } from "../admin/agents.ts";
import type { Degradation } from "../admin/health.ts";
import type { ClientPorts, NodeStatus } from "../admin/status.ts";
import type { ServiceState } from "../group/client-report.ts";
import type { Catalog } from "../group/catalog.ts";
import type { PeerContext } from "../group/context.ts";
import type { Group } from "../group/group.ts";
import type { TenantMeter } from "../group/tenant-meter.ts";
import type { HostedGroup } from "../group/hosted-group.ts";
import type { GroupsSink } from "../group/request.ts";
import type { Operation } from "../machine/operation.ts";
import type { RoutedSink, SendMethod } from "./lane.ts";
import type { Reply } from "../base/reply.ts";
import type { Routes } from "./routes.ts";

export interface RouterOptions {
  /** If false, a request with keys in several groups is rejected instead of moving them into one. @default true */
  readonly ties?: boolean;
  /** The requests per second that one node should serve, for the balancer. @default DEFAULT_NODE_CAPACITY */
  readonly nodeCapacity?: number;
  readonly hashes: Hashes;
  /** Returns 128 random bits as 32 hexadecimal digits. */
  readonly newSessionId: () => string;
  /** Checks whether a script is valid Lua. An invalid script is never cached. */
  readonly compiles: (sha: string, body: string) => boolean;
  /** @default UNMETERED */
  readonly tenantMeter?: TenantMeter;
  /** The node's failure domain. @default "" */
  readonly zone?: string;
  /**
   * Turns placement on with this replica count, once all nodes have the same value. @default 0,
   * which leaves placement unchanged
   */
  readonly replicas?: number;
  /** If false, a group returns to its preferred leader after PAXOS.HANDOVER, which simulations use. @default true */
  readonly keepsHandovers?: boolean;
  /** Lists the client connections that a split may put on the wrong side. */
  readonly dataConnections?: () => readonly {
    readonly db: number;
    readonly address: string;
    readonly user: string;
    readonly name: string;
  }[];
  /** Set by `--bootstrap restore`, unless the node joins a running cluster. */
  readonly awaitsRestore?: boolean;
  /** True if no earlier start of this node has taken part in a cluster. @default true only at the first boot */
  readonly startedEmpty?: boolean;
  /** The random ID of the data directory. A standalone node has no transport that knows it. */
  readonly directoryId?: string;
  /** PAXOS.STATUS reports this and the following options. */
  readonly cluster?: string;
  readonly version?: string;
  readonly clients?: ClientPorts;
  readonly rescuesDefaultUser?: boolean;
  readonly hasLeftoverBootstrap?: boolean;
  /** Returns the current values of the options that should be equal on all nodes. */
  readonly sharedOptions?: () => ReadonlyMap<string, string>;
  /** Returns the places where the data directory is damaged, or an empty string. */
  readonly diskDamage?: () => string;
  /** Returns true while the node has `maxclients` connections. */
  readonly clientsFull?: () => boolean;
  /** Returns true while the node serves no clients, because only its peers have a password. */
  readonly lacksPassword?: () => boolean;
  /** Returns null until the node serves clients. */
  readonly agents?: () => {
    readonly counts: { readonly links: number };
    summary(): AgentSummary;
    list(): ListedAgent[];
  } | null;
  /** Returns the total time in which the event loop has not been idle. */
  readonly busyMs?: () => Millis;
  readonly certificates?: () => readonly CertificateStatus[];
}

/** The number of client commands that each node has received. `atMs` is that node's own time. */
export type CommandTotals = ReadonlyMap<
  NodeId,
  { readonly boot: number; readonly atMs: Millis; readonly commands: number }
>;

export interface NodeContext extends PeerContext {
  readonly options: RouterOptions;
  /** All groups of the cluster, ordered by id. A split leaves gaps, so use `findGroup` to look one up. */
  readonly groups: readonly Group[];
  /** The groups that have a replica on this node, ordered by id. */
  readonly hosted: readonly HostedGroup[];
  readonly catalog: Catalog;
  readonly routes: Routes;
  /** See `StampClock`. */
  readonly stamps: { nowMs(): Millis };
  /** See `NodeHealth`. */
  readonly health: { readonly degradation: Degradation | null; readonly repeatedOutages: number };
  /** See `ActivityMeter`. */
  readonly activity: { ofMembers(): CommandTotals };
  /** See `LockStatisticsSurvey`. */
  readonly lockStatistics: { report(databases: string): Reply };
  /** See `ClientService`. */
  readonly clients: { readonly state: ServiceState; prepareRemoval(node: NodeId): boolean };
  /** Sends an operation to the group that owns its keys, even if they are being moved: see `Router`. */
  readonly router: {
    send(group: GroupId, operation: Operation, method: SendMethod, sink: RoutedSink): void;
  };
  /** Sends an operation to all groups: see `EveryGroup`. */
  readonly everyGroup: { send(operation: Operation, sink: GroupsSink): void };
  /** The lowest memory limit of this node and of the members that have reported theirs. */
  readonly stateBytesMax: number;
  /** The group must exist. A group that a split has given to another cluster rejects all requests. */
  group(id: GroupId): Group;
  /** See `Scripts.body`. */
  readonly scripts: { body(sha: string): string | null };
  status(): NodeStatus;
}

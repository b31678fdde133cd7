/**
 * The reply to PAXOS.STATUS, which is one node's view of the cluster.
 *
 * Only a group's leader knows the lease and the followers' lag, so `paxlock status` queries every node.
 * Users' scripts depend on the fields: add new ones freely, but never rename one or change its meaning.
 */
import type { Reply } from "../base/reply.ts";
import type { CertificateStatus } from "../base/tls-settings.ts";
import { CERTIFICATE_OPTIONS, CERTIFICATE_STATES } from "../base/tls-settings.ts";
import { AGENT_SUMMARY } from "./agents.ts";
import { DEGRADATION } from "./health.ts";
import type { Codec, ValueOf } from "./record.ts";
import {
  choice,
  dictionary,
  flag,
  inline,
  integer,
  list,
  marker,
  millis,
  named,
  optional,
  record,
  required,
  text,
} from "./record.ts";

export type NodeStatus = ValueOf<typeof STATUS>;
export type MemberNode = ValueOf<typeof MEMBER_NODE>;
export type GroupStatus = ValueOf<typeof GROUP>;
export type GroupMember = ValueOf<typeof GROUP_MEMBER>;
export type DivergenceStatus = ValueOf<typeof DIVERGENCE>;
export type RestoreStatus = ValueOf<typeof RESTORE>;
export type HistoryHealth = ValueOf<typeof HISTORY>;
export type HistoryLoss = ValueOf<typeof HISTORY_LOSS>;
export type Saturation = ValueOf<typeof SATURATION>;
export type SlowScript = ValueOf<typeof SLOW_SCRIPT>;
export type SinkError = ValueOf<typeof SINK_ERROR>;

/** Details about a member that cannot be reached. Only the node that runs the balancer knows about its replacement. */
export type Outage = Pick<MemberNode, "downMs" | "replaceInMs" | "notReplaced">;

export interface ClientPorts {
  /** Empty if clients use the host of the node's peer address. */
  readonly host: string;
  /** By kind of listener. */
  readonly ports: ReadonlyMap<string, number>;
}

/** The host and the ports share one map. */
const CLIENT_PORTS: Codec<ClientPorts> = {
  encode: ({ host, ports }) => ({ kind: "map", entries: [["host", host], ...ports] }),
  decode: (reply) => ({
    host: dictionary(text).decode(reply)?.get("host") ?? "",
    ports: dictionary(integer).decode(reply) ?? new Map(),
  }),
};

const MEMBER_NODE = record({
  node: required(integer),
  /** The peer address, as `host:port`. Empty for a standalone node. */
  address: text,
  /** True if the reporting node has a link to the member, or is the member. */
  connected: flag,
  /** True if the member votes in group 0. With placement, most nodes are permanent learners there. */
  voter: flag,
  /** The highest feature level that the member supports; 0 without a link. */
  featureLevel: integer,
  zone: optional(text),
  /** Why there is no link. Absent while there is one. */
  problem: inline({ rejected: required(flag), code: named("rejection-code", text), reason: text }),
  /** How long there has been no link. It is at most the uptime of the reporting node. */
  downMs: optional(integer),
  /** The time until the balancer starts to move the member's replicas to other nodes. */
  replaceInMs: optional(integer),
  /** The reason why the balancer will not move the member's replicas. */
  notReplaced: optional(text),
});

const GROUP_MEMBER = record({
  node: required(integer),
  /** False for a learner, which receives the log but does not count towards a majority. */
  voter: flag,
  /** The member's chosen log index as the reporting node last heard it, or -1 if it is unknown. */
  chosenIndex: named("chosen", { ...integer, fallback: -1 }),
  /** The highest log index at which the member had the reporting node's fingerprint. Absent if there is none. */
  agreedIndex: named("agreed", optional(integer)),
});

/** See `group/agreement.ts`. */
const DIVERGENCE = record({
  isEnforced: named("enforced", flag),
  isQuarantined: named("quarantined", flag),
  mismatches: list(record({ node: integer, index: integer, isOutvoted: named("outvoted", flag) })),
});

const GROUP = record({
  group: required(integer),
  role: choice(["leader", "follower", "probing", "candidate"]),
  /** 0 if no leader is known. */
  leader: integer,
  /** `round.node`, or `-` if there is no ballot. */
  ballot: text,
  /** The node knows that all log entries up to this index are chosen. */
  chosenIndex: named("chosen", integer),
  appliedIndex: named("applied", integer),
  /** The time left until `LogProgress.confirmedUntil`, with or without a lease; 0 unless this node is the leader. */
  leaseMs: millis,
  logBytes: integer,
  /** True if writes are rejected because too few members have a working disk. */
  refusesWrites: flag,
  /** By ascending node id. */
  members: required(list(GROUP_MEMBER)),
  /** The feature level in use, as far as the node has applied the log. */
  featureLevel: integer,
  /** The nodes that should vote in the group, according to the cluster map. */
  hosts: optional(list(integer)),
  /** False if the node has no replica. It then reports the role `follower` and the log indexes of the leader. */
  hosted: optional(flag),
  /** Set by a leader that keeps the group only because of PAXOS.HANDOVER. */
  handedOver: marker,
  /** Absent unless the node's replica differs from another member's. */
  divergence: optional(DIVERGENCE),
  /** Set by a leader that a majority has recently confirmed, once history has been switched on. */
  historyMarks: optional(
    list(record({ stream: text, sequence: required(integer), untilMs: optional(integer) })),
  ),
});

/** The states in which a cluster rejects commands on keys because of a restore or abandon. */
export const RESTORE_STATES = ["awaiting", "loading", "held"] as const;

const RESTORE = inline({
  /** `awaiting` means that the node runs with `--bootstrap restore`, and no restore has begun. */
  state: named("recovery", choice(RESTORE_STATES)),
  /** The longest remaining freeze of the node's groups. A follower may report up to five seconds too much. */
  holdMs: integer,
});

const CERTIFICATE: Codec<CertificateStatus> = record({
  kind: choice(Object.keys(CERTIFICATE_OPTIONS) as CertificateStatus["kind"][]),
  subject: text,
  validFromMs: integer,
  validToMs: integer,
  remainingMs: integer,
  state: choice(CERTIFICATE_STATES),
});

const SINK_ERROR = record({ sink: text, error: text });

const HISTORY_LOSS = record({
  /** The group that keeps the count. All of its replicas report it. */
  source: text,
  sink: text,
  events: integer,
  /** The time since the count last rose. */
  ageMs: integer,
});

const HISTORY = record({
  /** The reason why events are not recorded or not exported, or an empty string. */
  failure: text,
  /** The node's `--history-owners`. Empty if it names no sink. */
  owners: text,
  losses: list(HISTORY_LOSS),
});

const SATURATION = record({
  /** The utilisation of the node's event loop. */
  busyPercent: integer,
  /** The node's share of the client commands of all nodes. */
  commandsPercent: integer,
});

const SLOW_SCRIPT = record({
  tookMs: integer,
  /** The election timeout that would be long enough. */
  neededMs: integer,
});

/** Follows the name of a node that reports `leftoverBootstrap`. */
export const LEFTOVER_BOOTSTRAP =
  "still runs with --bootstrap yes, so a start without its data could grant held locks again; remove the option and restart the node";

const STATUS = record({
  /** The reporting node. */
  node: required(integer),
  cluster: text,
  version: text,
  clients: CLIENT_PORTS,
  uptimeMs: millis,
  /** The reason why the node's disk rejects writes, or an empty string. */
  diskFailure: text,
  /** The current members of group 0, by ascending id. */
  nodes: required(list(MEMBER_NODE)),
  /** By ascending group id. */
  groups: required(list(GROUP)),
  /** True if the node runs with `--rescue-default-user`. */
  rescuesDefaultUser: named("rescue-default-user", flag),
  /** The replica count. Absent while placement is off, like `zone`, `hosts` and `hosted`. */
  replicas: optional(integer),
  /** Absent unless a restore or abandon keeps some keys from being served. */
  recovery: RESTORE,
  /** Absent until PAXOS.PREFER has first been used. */
  preference: named(
    "preferred-leaders",
    optional(record({ version: integer, nodes: list(integer), zones: list(text) })),
  ),
  /** The wall time of the last completed backup. Absent if there has been none. */
  lastBackupMs: optional(integer),
  /** The feature level that PAXOS.UPGRADE HOLD keeps. Absent without such a hold. */
  heldLevel: optional(integer),
  /** The highest node ID that has been used or reserved. Absent while many IDs remain. */
  highestNodeId: optional(integer),
  /** Set in a cluster that a split has created. */
  isSplitOff: named("split-off", marker),
  /** Set while other nodes must not count on this node's votes, see `cluster/members/stop-permit.ts`. */
  isStopping: named("stopping", marker),
  /** Absent unless the node is much slower than a majority of the cluster. */
  degraded: optional(DEGRADATION),
  /** How often the node has recently lost contact with all peers. Absent unless that has happened repeatedly. */
  outages: optional(integer),
  /** Set while the node has `maxclients` connections. */
  clientsFull: optional(flag),
  /** Set while the node serves no clients, because only its peers have a password. */
  lacksPassword: optional(flag),
  /** Set if the node has started with `--bootstrap yes` although it had data. */
  leftoverBootstrap: optional(flag),
  /** Absent while all counts are 0. */
  agents: optional(AGENT_SUMMARY),
  /** The places where the data directory is damaged. Absent if none is known. */
  diskDamage: optional(text),
  /** Absent if the node does not use TLS. */
  certificates: optional(list(CERTIFICATE)),
  /** The history sinks whose last use by this node failed. Absent if there are none. */
  sinkErrors: optional(list(SINK_ERROR)),
  /** Absent while history is off. */
  history: optional(HISTORY),
  /** Absent unless the node is saturated and receives nearly all client commands. */
  saturation: optional(SATURATION),
  /** Absent unless a script or transaction of the last hour took long enough to risk an election. */
  slowScript: optional(SLOW_SCRIPT),
  /** The master that the node's Sentinel port names, or 0. Absent without that port. */
  sentinelMaster: optional(integer),
  /** The options that should be equal on all nodes. */
  options: list(record({ name: text, value: text })),
});

export function statusReply(status: NodeStatus): Reply {
  return STATUS.encode(status);
}

/** Returns null if the reply is not a status. */
export function readStatus(reply: unknown): NodeStatus | null {
  return STATUS.decode(reply) ?? null;
}

/**
 * Encodes and parses the reply to PAXOS.STATUS, which is one node's view of the cluster.
 *
 * Only a group's leader knows the lease and the followers' lag, so `paxlock status` queries every node.
 * Users' scripts depend on the fields: add new ones freely, but never rename one or change its meaning.
 */
import type { StreamMark } from "../../base/history-sink.ts";
import type { GroupId, Millis, NodeId, LogIndex } from "../../base/ids.ts";
import type { LinkProblem } from "../../base/ports.ts";
import type { MapReply, Reply } from "../../base/reply.ts";
import type { CertificateStatus } from "../../base/tls-settings.ts";
import { CERTIFICATE_OPTIONS, CERTIFICATE_STATES } from "../../base/tls-settings.ts";
import type { LeaderPreference } from "../../machine/cluster-map.ts";
import type { HistoryHealth, HistoryLoss } from "./history-health.ts";
import type { RestoreStatus } from "./restore-status.ts";
import { RESTORE_STATES } from "./restore-status.ts";

/** The cluster as one node sees it. */
export interface NodeStatus {
  /** The node that says so. */
  readonly node: NodeId;
  readonly cluster: string;
  readonly version: string;
  /** Where clients reach the node. */
  readonly clients: ClientPorts;
  /** How long the node has been running. */
  readonly uptimeMs: Millis;
  /** Why the disk of the node takes no writes; empty while it does. */
  readonly diskFailure: string;
  /** True when the node runs with `--rescue-default-user`. */
  readonly rescuesDefaultUser: boolean;
  /** Members by ascending id, as group 0 has them in force. */
  readonly nodes: readonly MemberNode[];
  /** By ascending group id. */
  readonly groups: readonly GroupStatus[];
  /** The replica count. Absent while placement is off, like `zone`, `hosts` and `hosted`. */
  readonly replicas?: number;
  /** Absent until PAXOS.PREFER has first been used. */
  readonly preference?: LeaderPreference;
  /** The wall time of the last completed backup. Absent if there has been none. */
  readonly lastBackupMs?: number;
  /** Set in a cluster that a split has created. */
  readonly isSplitOff?: boolean;
  /** Absent unless a restore or abandon keeps some keys from being served. */
  readonly recovery?: RestoreStatus;
  /** Absent if the node does not use TLS. */
  readonly certificates?: readonly CertificateStatus[];
  /** The history sinks whose last use by this node failed. Absent if there are none. */
  readonly sinkErrors?: readonly SinkError[];
  /** Absent while history is off, and in replies of versions before 0.7.0. */
  readonly history?: HistoryHealth;
  /** Set while other nodes must not count on this node's votes, see `cluster/members/stop-permit.ts`. */
  readonly isStopping?: boolean;
}

export interface SinkError {
  readonly sink: string;
  readonly error: string;
}

/** The ports of a node for clients, by kind. */
export interface ClientPorts {
  /** Empty: where its peers reach it. */
  readonly host: string;
  readonly ports: ReadonlyMap<string, number>;
}

/** Details about a member that cannot be reached. Only the node that runs the balancer knows about its replacement. */
export interface Outage {
  /** How long there has been no link. It is at most the uptime of the reporting node. */
  readonly downMs?: Millis;
  /** The time until the balancer starts to move the member's replicas to other nodes. */
  readonly replaceInMs?: Millis;
  /** The reason why the balancer will not do so. */
  readonly notReplaced?: string;
}

/** A member of the cluster as one node sees it. */
export interface MemberNode extends Outage {
  readonly node: NodeId;
  /** Where its peers reach it, `host:port`; empty for a node alone. */
  readonly address: string;
  /** True when the node that says so has a link to it; true of itself. */
  readonly connected: boolean;
  /** Why there is no link. Absent while there is one, and in replies of versions before 0.5.0. */
  readonly problem?: LinkProblem;
  /** True if it votes in group 0. With placement, most nodes are permanent learners there. */
  readonly voter: boolean;
  readonly zone?: string;
  /** The highest feature level that the member supports; 0 without a link, and in replies of version 0.1.0. */
  readonly featureLevel: number;
  /** The lower level at which the member holds the cluster until an upgrade is confirmed. */
  readonly pinnedLevel?: number;
}

/** One group as one node sees it. */
export interface GroupStatus {
  readonly group: GroupId;
  readonly role: "leader" | "follower" | "probing" | "candidate";
  /** 0 when none is known. */
  readonly leader: NodeId;
  /** `round.node`, `-` for none. */
  readonly ballot: string;
  /** Every log entry up to here is chosen, as far as the node knows. */
  readonly chosenIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** The time left until `LogProgress.confirmedUntil`, with or without a lease; 0 unless this node is the leader. */
  readonly leaseMs: Millis;
  readonly logBytes: number;
  /** True when writes are refused, because too few disks of the members take them. */
  readonly refusesWrites: boolean;
  /** The feature level in use, as far as the node has applied the log; 0 in replies of version 0.1.0. */
  readonly featureLevel: number;
  /** By ascending node id. */
  readonly members: readonly GroupMember[];
  /** The nodes that should vote in the group, according to the cluster map. */
  readonly hosts?: readonly NodeId[];
  /** False if the node has no replica. It then reports the role `follower` and the log indexes of the leader. */
  readonly hosted?: boolean;
  /** Set by a leader that keeps the group only because of PAXOS.HANDOVER. */
  readonly handedOver?: boolean;
  /** Set by a leader that a majority has recently confirmed, once history has been switched on. Older releases omit it. */
  readonly historyMarks?: readonly StreamMark[];
}

/** A member of one group. */
export interface GroupMember {
  readonly node: NodeId;
  /** False for a learner: it gets everything and decides nothing. */
  readonly voter: boolean;
  /**
   * How far the member knows the log to be chosen, as the leader last heard; of the node that says so
   * its own. -1 where that is not known.
   */
  readonly chosenIndex: LogIndex;
}

/** The status as a reply: maps with words for keys, which RESP2 shows as flat lists. */
export function statusReply(status: NodeStatus): Reply {
  return map([
    ["node", status.node],
    ["cluster", status.cluster],
    ["version", status.version],
    ["clients", map([["host", status.clients.host], ...status.clients.ports])],
    ["uptime-ms", Math.floor(status.uptimeMs)],
    ["disk-failure", status.diskFailure],
    ["nodes", status.nodes.map(nodeReply)],
    ["groups", status.groups.map(groupReply)],
    ["rescue-default-user", status.rescuesDefaultUser ? 1 : 0],
    ...optional("replicas", status.replicas),
    ...optional("recovery", status.recovery?.state),
    ...optional("hold-ms", status.recovery?.holdMs),
    ...optional("preferred-leaders", status.preference && map(Object.entries(status.preference))),
    ...optional("last-backup-ms", status.lastBackupMs),
    ...optional("split-off", status.isSplitOff === true ? 1 : undefined),
    ...optional("stopping", status.isStopping === true ? 1 : undefined),
    ...optional("certificates", status.certificates?.map(certificateReply)),
    ...optional(
      "sink-errors",
      status.sinkErrors?.map((one) => map(Object.entries(one))),
    ),
    ...optional("history", status.history && historyReply(status.history)),
  ]);
}

function historyReply({ failure, owners, losses }: HistoryHealth): Reply {
  const lossReply = ({ ageMs, ...loss }: HistoryLoss): Reply =>
    map([...Object.entries(loss), ["age-ms", ageMs]]);
  return map([
    ["failure", failure],
    ["owners", owners],
    ["losses", losses.map(lossReply)],
  ]);
}

function certificateReply(certificate: CertificateStatus): Reply {
  return map([
    ["kind", certificate.kind],
    ["subject", certificate.subject],
    ["valid-from-ms", certificate.validFromMs],
    ["valid-to-ms", certificate.validToMs],
    ["remaining-ms", certificate.remainingMs],
    ["state", certificate.state],
  ]);
}

function nodeReply(member: MemberNode): Reply {
  const { node, address, connected, voter, featureLevel, pinnedLevel, zone, problem } = member;
  return map([
    ["node", node],
    ["address", address],
    ["connected", connected ? 1 : 0],
    ["voter", voter ? 1 : 0],
    ["feature-level", featureLevel],
    ...optional("zone", zone),
    ...optional("held-level", pinnedLevel),
    ...optional("rejected", problem && Number(problem.rejected)),
    ...optional("rejection-code", problem?.code),
    ...optional("reason", problem?.reason),
    ...optional("down-ms", member.downMs),
    ...optional("replace-in-ms", member.replaceInMs),
    ...optional("not-replaced", member.notReplaced),
  ]);
}

function groupReply(group: GroupStatus): Reply {
  return map([
    ["group", group.group],
    ["role", group.role],
    ["leader", group.leader],
    ["ballot", group.ballot],
    ["chosen", group.chosenIndex],
    ["applied", group.appliedIndex],
    ["lease-ms", Math.max(0, Math.floor(group.leaseMs))],
    ["log-bytes", group.logBytes],
    ["refuses-writes", group.refusesWrites ? 1 : 0],
    [
      "members",
      group.members.map(({ node, voter, chosenIndex }) =>
        map([
          ["node", node],
          ["voter", voter ? 1 : 0],
          ["chosen", chosenIndex],
        ]),
      ),
    ],
    ["feature-level", group.featureLevel],
    ...optional("hosts", group.hosts),
    ...optional("hosted", group.hosted === undefined ? undefined : Number(group.hosted)),
    ...optional("handed-over", group.handedOver === true ? 1 : undefined),
    ...optional("history-marks", group.historyMarks?.map(markReply)),
  ]);
}

function markReply({ stream, sequence, untilMs }: StreamMark): Reply {
  return map([["stream", stream], ["sequence", sequence], ...optional("until-ms", untilMs)]);
}

function optional(name: string, value: Reply | undefined): (readonly [string, Reply])[] {
  return value === undefined ? [] : [[name, value]];
}

function map(entries: readonly (readonly [string, Reply])[]): MapReply {
  return { kind: "map", entries };
}

/**
 * The status that a reply holds, as a RESP2 client gets it (maps as flat lists) or as
 * {@link statusReply} made it; null for anything else. Fields that are not known are passed over.
 */
export function readStatus(reply: unknown): NodeStatus | null {
  const fields = fieldsOf(reply);
  if (fields === null) return null;
  const nodes = itemsOf(fields.get("nodes"), readNode);
  const groups = itemsOf(fields.get("groups"), readGroup);
  const preference = fieldsOf(fields.get("preferred-leaders"));
  const certificates = itemsOf(fields.get("certificates"), readCertificate);
  const sinkErrors = itemsOf(fields.get("sink-errors"), readSinkError);
  const history = fieldsOf(fields.get("history"));
  const state = RESTORE_STATES.find((known) => known === fields.get("recovery"));
  const node = fields.get("node");
  if (nodes === null || groups === null || !isCount(node)) return null;
  return {
    node,
    cluster: text(fields.get("cluster")),
    version: text(fields.get("version")),
    clients: readClients(fields.get("clients")),
    uptimeMs: count(fields.get("uptime-ms")),
    diskFailure: text(fields.get("disk-failure")),
    rescuesDefaultUser: fields.get("rescue-default-user") === 1,
    nodes,
    groups,
    ...(fields.has("replicas") ? { replicas: count(fields.get("replicas")) } : {}),
    ...(fields.has("last-backup-ms") ? { lastBackupMs: count(fields.get("last-backup-ms")) } : {}),
    ...(state === undefined ? {} : { recovery: { state, holdMs: count(fields.get("hold-ms")) } }),
    ...(certificates === null ? {} : { certificates }),
    ...(sinkErrors === null ? {} : { sinkErrors }),
    ...(history === null ? {} : { history: readHistory(history) }),
    ...(fields.get("split-off") === 1 ? { isSplitOff: true } : {}),
    ...(fields.get("stopping") === 1 ? { isStopping: true } : {}),
    ...(preference === null ? {} : { preference: readPreference(preference) }),
  };
}

function readHistory(fields: ReadonlyMap<unknown, unknown>): HistoryHealth {
  const losses = itemsOf(fields.get("losses"), readLoss) ?? [];
  return { failure: text(fields.get("failure")), owners: text(fields.get("owners")), losses };
}

function readLoss(reply: unknown): HistoryLoss | null {
  const fields = fieldsOf(reply);
  if (fields === null) return null;
  return {
    sink: text(fields.get("sink")),
    source: text(fields.get("source")),
    events: count(fields.get("events")),
    ageMs: count(fields.get("age-ms")),
  };
}

function readSinkError(reply: unknown): SinkError | null {
  const fields = fieldsOf(reply);
  return fields && { sink: text(fields.get("sink")), error: text(fields.get("error")) };
}

function readPreference(fields: ReadonlyMap<unknown, unknown>): LeaderPreference {
  return {
    version: count(fields.get("version")),
    nodes: itemsOf(fields.get("nodes"), count) ?? [],
    zones: itemsOf(fields.get("zones"), text) ?? [],
  };
}

function readCertificate(reply: unknown): CertificateStatus | null {
  const fields = fieldsOf(reply);
  const kind = text(fields?.get("kind"));
  const state = CERTIFICATE_STATES.find((known) => known === fields?.get("state"));
  if (fields === null || state === undefined || !Object.hasOwn(CERTIFICATE_OPTIONS, kind))
    return null;
  return {
    kind: kind as CertificateStatus["kind"],
    subject: text(fields.get("subject")),
    validFromMs: count(fields.get("valid-from-ms")),
    validToMs: count(fields.get("valid-to-ms")),
    remainingMs: count(fields.get("remaining-ms")),
    state,
  };
}

/** Older releases do not tell. */
function readClients(reply: unknown): ClientPorts {
  const fields = fieldsOf(reply);
  const ports = new Map<string, number>();
  for (const [kind, port] of fields ?? []) {
    if (typeof kind === "string" && isCount(port)) ports.set(kind, port);
  }
  return { host: text(fields?.get("host")), ports };
}

function readNode(reply: unknown): MemberNode | null {
  const fields = fieldsOf(reply);
  const node = fields?.get("node");
  if (fields === null || !isCount(node)) return null;
  const problem = {
    rejected: fields.get("rejected") === 1,
    code: text(fields.get("rejection-code")),
    reason: text(fields.get("reason")),
  };
  return {
    node,
    address: text(fields.get("address")),
    connected: fields.get("connected") === 1,
    voter: fields.get("voter") === 1,
    featureLevel: count(fields.get("feature-level")),
    ...(fields.has("zone") ? { zone: text(fields.get("zone")) } : {}),
    ...(fields.has("held-level") ? { pinnedLevel: count(fields.get("held-level")) } : {}),
    ...(fields.has("rejected") ? { problem } : {}),
    ...(fields.has("down-ms") ? { downMs: count(fields.get("down-ms")) } : {}),
    ...(fields.has("replace-in-ms") ? { replaceInMs: count(fields.get("replace-in-ms")) } : {}),
    ...(fields.has("not-replaced") ? { notReplaced: text(fields.get("not-replaced")) } : {}),
  };
}

const ROLES: readonly GroupStatus["role"][] = ["leader", "follower", "probing", "candidate"];

function readGroup(reply: unknown): GroupStatus | null {
  const fields = fieldsOf(reply);
  if (fields === null) return null;
  const group = fields.get("group");
  const role = ROLES.find((known) => known === fields.get("role"));
  const members = itemsOf(fields.get("members"), readMember);
  const hosts = itemsOf(fields.get("hosts"), (host) => (isCount(host) ? host : null));
  const historyMarks = itemsOf(fields.get("history-marks"), readMark);
  if (!isCount(group) || role === undefined || members === null) return null;
  return {
    group,
    role,
    leader: count(fields.get("leader")),
    ballot: text(fields.get("ballot")),
    chosenIndex: count(fields.get("chosen")),
    appliedIndex: count(fields.get("applied")),
    leaseMs: count(fields.get("lease-ms")),
    logBytes: count(fields.get("log-bytes")),
    refusesWrites: fields.get("refuses-writes") === 1,
    featureLevel: count(fields.get("feature-level")),
    members,
    ...(hosts === null ? {} : { hosts, hosted: fields.get("hosted") === 1 }),
    ...(fields.get("handed-over") === 1 ? { handedOver: true } : {}),
    ...(historyMarks === null ? {} : { historyMarks }),
  };
}

function readMark(reply: unknown): StreamMark | null {
  const fields = fieldsOf(reply);
  const sequence = fields?.get("sequence");
  if (fields === null || !isCount(sequence)) return null;
  const until = fields.has("until-ms") ? { untilMs: count(fields.get("until-ms")) } : {};
  return { stream: text(fields.get("stream")), sequence, ...until };
}

function readMember(reply: unknown): GroupMember | null {
  const fields = fieldsOf(reply);
  const node = fields?.get("node");
  if (fields === null || !isCount(node)) return null;
  const chosen = fields.get("chosen");
  return { node, voter: fields.get("voter") === 1, chosenIndex: isCount(chosen) ? chosen : -1 };
}

/** The fields of a map, or of a flat list of names and values; null for anything else. */
function fieldsOf(reply: unknown): ReadonlyMap<unknown, unknown> | null {
  if (Array.isArray(reply)) {
    const fields = new Map<unknown, unknown>();
    for (let index = 0; index + 1 < reply.length; index += 2) {
      fields.set(reply[index], reply[index + 1]);
    }
    return fields;
  }
  if (typeof reply !== "object" || reply === null || !("entries" in reply)) return null;
  return Array.isArray(reply.entries)
    ? new Map(reply.entries as readonly (readonly [unknown, unknown])[])
    : null;
}

/** All items as `read` gives them, or null when one is none. */
function itemsOf<Item>(list: unknown, read: (item: unknown) => Item | null): Item[] | null {
  if (!Array.isArray(list)) return null;
  const items: Item[] = [];
  for (const each of list) {
    const item = read(each);
    if (item === null) return null;
    items.push(item);
  }
  return items;
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

function count(value: unknown): number {
  return isCount(value) ? value : 0;
}

function text(value: unknown): string {
  return typeof value === "string" ? value : "";
}

/**
 * Combines the status reports of all nodes into one view of the cluster.
 *
 * No single node has the full picture: only a group's leader knows the lease and the followers' lag, and only
 * a node itself knows how much it has applied.
 */
import type { GroupId, NodeId } from "../../base/ids.ts";
import { NODE_ID_MAX } from "../../base/limits.ts";
import { CERTIFICATE_OPTIONS, type CertificateStatus } from "../../base/tls-settings.ts";
import type {
  GroupStatus,
  NodeStatus,
  Outage,
  RestoreStatus,
  SinkError,
} from "../../admin/status.ts";
import { LEFTOVER_BOOTSTRAP } from "../../admin/status.ts";
import { LACKS_PASSWORD } from "../access/protection.ts";
import { agentWarnings } from "./fleet.ts";
import { optionWarnings } from "./option-differences.ts";
import { restoreWarnings } from "./restore-status.ts";
import { isBehind, lostGroupProblems, toleranceOf, type Tolerance } from "./tolerance.ts";
import { divergenceProblems, excludedNodes, findingsOf } from "../../admin/divergence.ts";
import { describeDegradation, describeOutages } from "../../admin/health.ts";

export interface ViewNode extends Outage {
  readonly node: NodeId;
  /** The peer address. Empty for a standalone node. */
  readonly address: string;
  readonly state: "up" | "down";
  /** For a node that is down: true if it was reached but the handshake failed. Absent if no node reports a cause. */
  readonly rejected?: boolean;
  /** Why the node is down or rejected. */
  readonly reason?: string;
  readonly voter: boolean;
  /** Null if the node did not reply. */
  readonly version: string | null;
  /** The highest feature level that the node supports, or null if no node reports it. */
  readonly featureLevel: number | null;
  /** The reason why the node's disk rejects writes. Empty if the disk works, and null if the node did not reply. */
  readonly diskFailure: string | null;
  readonly leads: readonly GroupId[];
  /** Absent while placement is off. */
  readonly zone?: string;
  /** Absent if the node does not use TLS or did not reply. */
  readonly certificates?: readonly CertificateStatus[];
  /** Absent unless a history sink is failing on this node. */
  readonly sinkErrors?: readonly SinkError[];
  /** Absent if the node has served no agent. */
  readonly agents?: NonNullable<NodeStatus["agents"]>;
  /** Absent unless a restore or abandon keeps the node from serving some keys. */
  readonly recovery?: RestoreStatus;
  /** Set if the node is stopping, or if `paxlock status --before-stop` has permitted it to stop. */
  readonly stopping?: boolean;
}

export interface ViewMember {
  readonly node: NodeId;
  readonly voter: boolean;
  /** The member's chosen log index, or null if no node reports it. The name is part of the released JSON output. */
  readonly chosenSlot: number | null;
  /** Log entries behind the leader, or null if no node reports it. */
  readonly behind: number | null;
  /** Set if the member has diverged, and no longer takes part in the group. */
  readonly diverged?: boolean;
}

export interface ViewGroup {
  readonly group: GroupId;
  /** 0 if no leader is known. */
  readonly leader: NodeId;
  readonly ballot: string;
  /** This and `appliedSlot` are log indexes. Their names are part of the released JSON output. */
  readonly chosenSlot: number;
  readonly appliedSlot: number;
  /** The remaining time of the leader's lease, or null if the leader did not reply. */
  readonly leaseMs: number | null;
  /** True if writes are rejected because too few members have a working disk. */
  readonly refusesWrites: boolean;
  readonly members: readonly ViewMember[];
  /** The nodes that should vote in the group. Absent while placement is off. */
  readonly hosts?: readonly NodeId[];
  /** Set if the leader keeps the group only because of PAXOS.HANDOVER. */
  readonly handedOver?: boolean;
}

/**
 * The warning for a split-off cluster without a backup. The original cluster's backup job keeps succeeding, so nothing
 * else shows that it no longer covers the tenants that left.
 */
const NO_BACKUP_SINCE_SPLIT =
  "a split has created this cluster, and it has no backup of its own; run paxlock backup";

export interface ClusterView {
  readonly cluster: string;
  /** The node that was asked first. */
  readonly asked: NodeId;
  readonly nodes: readonly ViewNode[];
  readonly groups: readonly ViewGroup[];
  readonly tolerance: Tolerance;
  /** The feature level that all groups use; null if no node reports one. */
  readonly featureLevel: number | null;
  /** Present while an upgrade is held back. All nodes support `supportedLevel`. */
  readonly upgrade?: { readonly supportedLevel: number };
  /** The feature level that PAXOS.UPGRADE HOLD keeps. Absent without such a hold. */
  readonly heldLevel?: number;
  /** Absent if all nodes are equally preferred. `nodes` includes the nodes of the zones. */
  readonly preferredLeaders?: {
    readonly nodes: readonly NodeId[];
    readonly zones: readonly string[];
  };
  /** The master that the Sentinel ports name, or 0 if none does. Absent if no node has a Sentinel port. */
  readonly sentinelMaster?: NodeId;
  /** The wall time of the last completed backup. Absent if there has been none. */
  readonly lastBackupMs?: number;
  /** True when nodes differ in version or feature level. That is normal during a rolling upgrade. */
  readonly mixed: boolean;
  /** One sentence for each membership change that has not finished in every group. */
  readonly changes: readonly string[];
  /** One sentence for each risky setting. The cluster serves normally, so these are not problems. */
  readonly warnings: readonly string[];
  /** One sentence for each problem; empty when all is well. */
  readonly problems: readonly string[];
}

/**
 * Combines the status reports of the nodes. The report of the node that was asked first determines the members. A
 * member without a report did not reply.
 */
export function viewCluster(asked: NodeStatus, others: readonly NodeStatus[]): ClusterView {
  const statuses = [asked, ...others.filter(({ node }) => node !== asked.node)];
  const groups = asked.groups.map(({ group, hosts }) => ({
    ...viewGroup(group, statuses),
    ...(hosts === undefined ? {} : { hosts }),
  }));
  const nodes = asked.nodes.map(({ node, address, voter, zone }): ViewNode => {
    const status = statuses.find((each) => each.node === node);
    return {
      node,
      address,
      voter,
      state: status === undefined ? "down" : "up",
      ...(status === undefined
        ? { ...causeOfOutage(node, statuses), ...outageOf(node, statuses) }
        : {}),
      version: status?.version ?? null,
      featureLevel: highestLevel(
        statuses.map((each) => each.nodes.find((one) => one.node === node)),
      ),
      diskFailure: status?.diskFailure ?? null,
      leads: groups.filter(({ leader }) => leader === node).map(({ group }) => group),
      ...(zone === undefined ? {} : { zone }),
      ...(status?.certificates === undefined ? {} : { certificates: status.certificates }),
      ...(status?.sinkErrors === undefined ? {} : { sinkErrors: status.sinkErrors }),
      ...(status?.agents === undefined ? {} : { agents: status.agents }),
      ...(status?.recovery === undefined ? {} : { recovery: status.recovery }),
      ...(status?.isStopping === true ? { stopping: true } : {}),
    };
  });
  const heldLevel = heldLevelOf(statuses);
  const upgrade = pendingUpgrade(nodes, heldLevel);
  const lastBackupMs = Math.max(...statuses.map((status) => status.lastBackupMs ?? 0));
  return {
    cluster: asked.cluster,
    asked: asked.node,
    nodes,
    groups,
    tolerance: toleranceOf(nodes, groups),
    featureLevel: levelInUse(statuses, groups),
    ...(upgrade === null ? {} : { upgrade }),
    ...(heldLevel === undefined ? {} : { heldLevel }),
    ...preferredLeaders(statuses),
    ...sentinelMaster(statuses),
    ...(lastBackupMs === 0 ? {} : { lastBackupMs }),
    mixed:
      differ(nodes.map((each) => each.version)) || differ(nodes.map((each) => each.featureLevel)),
    changes: memberChanges(asked.nodes, groups),
    warnings: [
      ...statuses
        .filter(({ rescuesDefaultUser }) => rescuesDefaultUser)
        .map(
          ({ node }) =>
            `node ${node} runs with --rescue-default-user, so the default user has all permissions there; restart it without the option`,
        ),
      ...statuses
        .filter(({ leftoverBootstrap }) => leftoverBootstrap)
        .map(({ node }) => `node ${node} ${LEFTOVER_BOOTSTRAP}`),
      ...statuses.flatMap(({ node, outages }) =>
        outages === undefined ? [] : describeOutages(node, outages),
      ),
      ...statuses
        .filter(({ clientsFull }) => clientsFull)
        .map(
          ({ node }) =>
            `node ${node} has reached maxclients; look for leaked connections, or raise --maxclients and the open-file limit`,
        ),
      ...statuses.flatMap(saturationWarnings),
      ...statuses.flatMap(slowScriptWarnings),
      ...agentWarnings(nodes),
      ...optionWarnings(statuses),
      ...certificateWarnings(nodes),
      ...nodeIdWarnings(statuses),
      ...(asked.isSplitOff === true && lastBackupMs === 0 ? [NO_BACKUP_SINCE_SPLIT] : []),
      ...restoreWarnings(statuses),
      ...(upgrade === null ? [] : [upgradeWarning(upgrade, nodes, statuses)]),
      ...(upgrade === null && heldLevel !== undefined ? [UNUSED_HOLD] : []),
      ...nodes
        .filter(({ stopping }) => stopping)
        .map(({ node }) => `node ${node} is about to stop`),
    ],
    problems: [
      ...divergenceProblems(findingsOf(statuses)),
      ...nodeProblems(nodes),
      ...statuses
        .filter(({ lacksPassword }) => lacksPassword)
        .map(({ node }) => `node ${node} ${LACKS_PASSWORD}`),
      ...diskProblems(nodes, groups),
      ...statuses.flatMap(degradationProblems),
      ...statuses.flatMap(damageProblems),
      ...groupProblems(groups, nodes),
      ...behindProblems(nodes, groups),
      ...lostGroupProblems(nodes, groups),
    ],
  };
}

function saturationWarnings({ node, saturation, agents }: NodeStatus): string[] {
  if (saturation === undefined) return [];
  const throughAgents =
    (agents?.agents ?? 0) === 0
      ? ""
      : "; an agent uses one node at a time, so give a busy application several agents, each with all addresses";
  return [
    `node ${node} is saturated (${saturation.busyPercent}% busy) and receives ${saturation.commandsPercent}% of all client commands, ` +
      "so more nodes would not help; route clients by hash slot (--cluster-port) or spread them with a load balancer, " +
      `and look for a hot key if they already route by slot${throughAgents}`,
  ];
}

function slowScriptWarnings({ node, slowScript }: NodeStatus): string[] {
  if (slowScript === undefined) return [];
  return [
    `a script or transaction took ${slowScript.tookMs} ms on node ${node} in the last hour, which can cause an election; ` +
      `shorten it (see SLOWLOG), or raise --election-timeout to at least ${slowScript.neededMs}ms`,
  ];
}

function nodeIdWarnings(statuses: readonly NodeStatus[]): string[] {
  const highest = Math.max(...statuses.map(({ highestNodeId }) => highestNodeId ?? 0));
  if (highest === 0) return [];
  return [
    `the node IDs have reached ${highest} of ${NODE_ID_MAX}, and every new or replaced node needs an unused ID; ` +
      "choose lower IDs that were never used, or plan to restore a backup into a new cluster",
  ];
}

type PendingUpgrade = NonNullable<ClusterView["upgrade"]>;

const UNUSED_HOLD = "the feature level is held for an upgrade; PAXOS.UPGRADE CONFIRM ends the hold";

/** The node that has applied the most of group 0 decides. */
function heldLevelOf(statuses: readonly NodeStatus[]): number | undefined {
  const applied = ({ groups }: NodeStatus): number => groups[0]?.appliedIndex ?? 0;
  return statuses.toSorted((a, b) => applied(b) - applied(a))[0]?.heldLevel;
}

function pendingUpgrade(nodes: readonly ViewNode[], heldLevel = Infinity): PendingUpgrade | null {
  if (!nodes.some(({ featureLevel }) => (featureLevel ?? 0) > heldLevel)) return null;
  return { supportedLevel: Math.min(...nodes.map(({ featureLevel }) => featureLevel ?? Infinity)) };
}

function upgradeWarning(
  { supportedLevel }: PendingUpgrade,
  nodes: readonly ViewNode[],
  statuses: readonly NodeStatus[],
): string {
  const isReady = nodes.every(({ featureLevel }) => featureLevel === supportedLevel);
  const when = isReady ? "" : " once all nodes run the new release";
  // One group at a higher feature level is enough for an older release to refuse the data directory.
  const levels = statuses.flatMap(({ groups }) => groups.map(({ featureLevel }) => featureLevel));
  const level = Math.max(...levels);
  const newest = Math.max(...nodes.map(({ featureLevel }) => featureLevel ?? 0));
  const rollback =
    level < newest
      ? `, or roll back to a release with feature level ${level}`
      : "; a rollback is not possible";
  return `an upgrade awaits confirmation (held by PAXOS.UPGRADE HOLD); run PAXOS.UPGRADE CONFIRM${when}${rollback}`;
}

/** Returns the newest leader preference that any node reports, because a follower's copy may be outdated. */
function preferredLeaders(statuses: readonly NodeStatus[]): Pick<ClusterView, "preferredLeaders"> {
  const known = statuses.flatMap(({ preference }) => preference ?? []);
  const { nodes = [], zones = [] } = known.sort((a, b) => b.version - a.version)[0] ?? {};
  return nodes.length + zones.length === 0 ? {} : { preferredLeaders: { nodes, zones } };
}

/** The ports differ only briefly, so the first one that names a master decides. */
function sentinelMaster(statuses: readonly NodeStatus[]): Pick<ClusterView, "sentinelMaster"> {
  const named = statuses.flatMap((status) => status.sentinelMaster ?? []);
  return named.length === 0 ? {} : { sentinelMaster: named.find((node) => node !== 0) ?? 0 };
}

/**
 * Warns about expiring and expired certificates. Expiry alone is not an outage: open connections stay open, and a CA
 * file may list an unused authority.
 */
function certificateWarnings(nodes: readonly ViewNode[]): string[] {
  return nodes.flatMap(({ node, certificates = [] }) =>
    certificates
      .filter(({ state }) => state !== "valid")
      .map(({ kind, subject, state, remainingMs }) => {
        const hours = Math.ceil(remainingMs / 3_600_000);
        const left = hours > 48 ? `${Math.ceil(hours / 24)} days` : `${hours} h`;
        const when = state === "expired" ? "has expired" : `expires within ${left}`;
        const remedy = kind.endsWith("-ca")
          ? "renew it, or remove it from the file once no certificate in use depends on it"
          : "renew the file";
        return `node ${node}: the certificate "${subject}" in --${CERTIFICATE_OPTIONS[kind]} ${when}; ${remedy}`;
      }),
  );
}

/**
 * Returns why a node is down, according to its peers. A rejected handshake takes precedence over other causes, because
 * the node may have contacted only some of its peers.
 */
function causeOfOutage(
  node: NodeId,
  statuses: readonly NodeStatus[],
): Pick<ViewNode, "rejected" | "reason"> {
  const problems = statuses.flatMap(
    ({ nodes }) => nodes.find((each) => each.node === node)?.problem ?? [],
  );
  const problem = problems.find(({ rejected }) => rejected) ?? problems[0];
  return problem === undefined ? {} : { rejected: problem.rejected, reason: problem.reason };
}

/** Describes a node's outage. Uses the longest reported downtime, because a restarted peer counts from its own start. */
function outageOf(node: NodeId, statuses: readonly NodeStatus[]): Outage {
  const reports = statuses.flatMap(({ nodes }) => nodes.filter((each) => each.node === node));
  const times = reports.flatMap(({ downMs }) => downMs ?? []);
  const [replaceInMs] = reports.flatMap((report) => report.replaceInMs ?? []);
  const [notReplaced] = reports.flatMap((report) => report.notReplaced ?? []);
  return {
    ...(times.length === 0 ? {} : { downMs: Math.max(...times) }),
    ...(replaceInMs === undefined ? {} : { replaceInMs }),
    ...(notReplaced === undefined ? {} : { notReplaced }),
  };
}

/** Returns the highest reported feature level, or null if none is reported. */
function highestLevel(
  reports: readonly ({ readonly featureLevel: number } | undefined)[],
): number | null {
  const level = Math.max(...reports.map((report) => report?.featureLevel ?? 0));
  return level > 0 ? level : null;
}

/** Returns the lowest feature level of any group. Levels never fall, so each group's highest reported level is current. */
function levelInUse(statuses: readonly NodeStatus[], groups: readonly ViewGroup[]): number | null {
  const levels = groups
    .map(({ group }) =>
      highestLevel(statuses.map((each) => each.groups.find((one) => one.group === group))),
    )
    .filter((level) => level !== null);
  return levels.length === 0 ? null : Math.min(...levels);
}

function differ(values: readonly unknown[]): boolean {
  return new Set(values.filter((value) => value !== null)).size > 1;
}

interface Said {
  readonly node: NodeId;
  readonly status: GroupStatus;
}

function viewGroup(group: GroupId, statuses: readonly NodeStatus[]): ViewGroup {
  const said = statuses.flatMap(({ node, groups }): Said[] => {
    const status = groups.find((each) => each.group === group);
    return status === undefined ? [] : [{ node, status }];
  });
  const newest = said.reduce((best, each) =>
    rank(each) > rank(best) || (rank(each) === rank(best) && leads(each) && !leads(best))
      ? each
      : best,
  );
  const { status } = newest;
  const excluded = excludedNodes(
    findingsOf(said.map((each) => ({ ...each, groups: [each.status] }))),
  );
  const known = leads(newest) ? newest.node : status.leader;
  // A node does not count as the leader if its own report says otherwise, even if other nodes name it.
  const denied = said.some((each) => each.node === known && !leads(each));
  return {
    group,
    leader: denied ? 0 : known,
    ballot: status.ballot,
    chosenSlot: status.chosenIndex,
    appliedSlot: status.appliedIndex,
    leaseMs: leads(newest) ? status.leaseMs : null,
    refusesWrites: status.refusesWrites,
    ...(status.handedOver === true ? { handedOver: true } : {}),
    members: status.members.map(({ node, voter, chosenIndex }) => {
      const own =
        said.find((each) => each.node === node && each.status.hosted !== false)?.status
          .chosenIndex ?? -1;
      const reached = Math.max(own, chosenIndex);
      return {
        node,
        voter,
        chosenSlot: reached < 0 ? null : reached,
        behind: reached < 0 ? null : Math.max(0, status.chosenIndex - reached),
        ...(excluded.includes(node) ? { diverged: true } : {}),
      };
    }),
  };
}

function leads({ status }: Said): boolean {
  return status.role === "leader";
}

/** Returns a sort key that orders ballots by round, and then by node. */
function rank({ status }: Said): number {
  const [round = "0", node = "0"] = status.ballot === "-" ? [] : status.ballot.split(".");
  return Number(round) * 256 + Number(node);
}

function nodeProblems(nodes: readonly ViewNode[]): string[] {
  return nodes
    .filter(({ state }) => state === "down")
    .map(({ node, address, rejected, reason }) => {
      const name = `node ${node}${address === "" ? "" : ` (${address})`}`;
      return rejected === true ? `${name} is rejected: ${reason}` : `${name} is down or cut off`;
    });
}

/** A disk that rejects writes is reported with its error instead. */
function degradationProblems({ node, degraded, diskFailure }: NodeStatus): string[] {
  return degraded === undefined || diskFailure !== "" ? [] : [describeDegradation(node, degraded)];
}

function damageProblems({ node, diskDamage }: NodeStatus): string[] {
  if (diskDamage === undefined) return [];
  return [
    `the data directory of node ${node} is damaged (${diskDamage}); keep the node running while it repairs the files, and replace it if this persists`,
  ];
}

function diskProblems(nodes: readonly ViewNode[], groups: readonly ViewGroup[]): string[] {
  const refusing = groups.filter(({ refusesWrites }) => refusesWrites).map(({ group }) => group);
  return [
    ...nodes.flatMap(({ node, diskFailure }) =>
      diskFailure === null || diskFailure === ""
        ? []
        : [`the disk of node ${node} does not accept writes (${diskFailure})`],
    ),
    ...(refusing.length === 0
      ? []
      : [`${groupList(refusing)} too few working disks: writes are rejected`]),
  ];
}

function groupProblems(groups: readonly ViewGroup[], nodes: readonly ViewNode[]): string[] {
  const leaderless = groups.filter(({ leader }) => leader === 0).map(({ group }) => group);
  const unheard = groups.filter(({ leader }) => {
    return leader !== 0 && nodes.find(({ node }) => node === leader)?.state !== "up";
  });
  // Find the leaders that no majority has confirmed. A group with one voter needs no confirmation.
  const without = groups.filter(({ leaseMs, members }) => {
    return leaseMs === 0 && members.filter(({ voter }) => voter).length > 1;
  });
  return [
    ...(leaderless.length === 0 ? [] : [`${groupList(leaderless)} no leader`]),
    ...unheard.map(
      ({ group, leader }) => `group ${group} is led by node ${leader}, which does not reply`,
    ),
    ...without.map(
      ({ group, leader }) =>
        `group ${group}: node ${leader} is the leader, but cannot reach a majority`,
    ),
  ];
}

/**
 * Reports the voters that are up but lack part of the log. If another node stopped now, their groups would have to wait
 * for them to catch up.
 */
function behindProblems(nodes: readonly ViewNode[], groups: readonly ViewGroup[]): string[] {
  return nodes
    .filter(({ state }) => state === "up")
    .flatMap(({ node }) => {
      const behind = groups.flatMap(({ members }) =>
        members.filter(
          (each) => each.node === node && each.voter && !each.diverged && isBehind(each),
        ),
      );
      if (behind.length === 0) return [];
      const most = Math.max(...behind.map((each) => each.behind ?? 0));
      return [
        `node ${node} is still catching up in ${behind.length} ` +
          `${behind.length === 1 ? "group" : "groups"}, by up to ${most} log entries`,
      ];
    });
}

/** Describes the unfinished membership changes. Group 0 changes first, and the other groups follow step by step. */
function memberChanges(nodes: NodeStatus["nodes"], groups: readonly ViewGroup[]): string[] {
  const ids = new Set(nodes.map(({ node }) => node));
  for (const { members } of groups) for (const { node } of members) ids.add(node);
  return [...ids]
    .sort((one, other) => one - other)
    .flatMap((id) => {
      const stays = nodes.some(({ node }) => node === id);
      return CHANGES.flatMap((does) => {
        const affected = groups.filter((group) => changeOf(id, group, stays) === does);
        return change(
          id,
          does,
          affected.map(({ group }) => group),
        );
      });
    });
}

const CHANGES = [
  "is waiting to join",
  "is catching up in",
  "is leaving",
  "is giving up its vote in",
] as const;

/** Compares a node's role in a group with the role that it should have. `stays` is true for a member of the cluster. */
function changeOf(
  id: NodeId,
  { group, members, hosts }: ViewGroup,
  stays: boolean,
): (typeof CHANGES)[number] | null {
  const member = members.find(({ node }) => node === id);
  if (stays && (hosts?.includes(id) ?? true)) {
    if (member === undefined) return "is waiting to join";
    return member.voter ? null : "is catching up in";
  }
  if (member === undefined) return null;
  // Every node keeps a replica of group 0.
  if (stays && group === 0) return member.voter ? "is giving up its vote in" : null;
  return "is leaving";
}

function change(node: NodeId, does: string, groups: readonly GroupId[]): string[] {
  if (groups.length === 0) return [];
  return [`node ${node} ${does} ${groups.length === 1 ? "group" : "groups"} ${groups.join(", ")}`];
}

function groupList(groups: readonly GroupId[]): string {
  return groups.length === 1 ? `group ${groups[0]} has` : `groups ${groups.join(", ")} have`;
}

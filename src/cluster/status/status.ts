/** Builds the reply to PAXOS.STATUS from this node's view of the cluster. */
import type { HistoryStatus } from "../../base/history-sink.ts";
import type { GroupId, NodeId } from "../../base/ids.ts";
import { NODE_ID_WARNING } from "../../base/limits.ts";
import type {
  GroupStatus,
  HistoryHealth,
  MemberNode,
  NodeStatus,
  Outage,
  SlowScript,
} from "../../admin/status.ts";
import { hostsOf, zoneOf } from "../../machine/cluster/placement.ts";
import { describeBallot } from "../../paxos/ballot.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { Group } from "../../group/group.ts";
import type { Balancer } from "../balance/balancer.ts";
import { marksOf } from "../history/marks.ts";
import type { Outages } from "./outages.ts";
import { restoreStatus } from "./restore-status.ts";
import type { SaturationWatch } from "./saturation.ts";

/** A split changes the id of the leaving nodes while they run. */
export function clusterIdOf({ routes, options }: NodeContext): string {
  return routes.map.origin?.cluster ?? options.cluster ?? "";
}

type StatusContext = NodeContext & {
  readonly outages: Outages;
  readonly balancer: Balancer;
  readonly saturation: SaturationWatch;
  readonly slowScript: SlowScript | null;
  readonly master: { readonly node: NodeId };
};

export function nodeStatus(
  context: StatusContext,
  startedAtMs: number,
  handedOver: readonly GroupId[],
  exporter: { status(): HistoryStatus; health(): HistoryHealth | null },
): NodeStatus {
  const { self, members, groups, outbound, clock, options } = context;
  const { map } = context.routes;
  const { version = "", clients = { host: "", ports: new Map() } } = options;
  const nodes = members.map(({ id, address, voter }): MemberNode => ({
    node: id,
    address,
    connected: id === self || outbound.isConnected(id),
    ...linkProblem(context, id),
    ...outageOf(context, id),
    voter,
    featureLevel: releaseLevelOf(context, id),
    ...(map.placement === undefined ? {} : { zone: zoneOf(map, id) }),
  }));
  const { reservedNodeId, roster } = context.catalog;
  const highestNodeId = Math.max(
    reservedNodeId,
    ...roster.directories.keys(),
    ...members.map(({ id }) => id),
  );
  const certificates = options.certificates?.() ?? [];
  const diskDamage = ascii(options.diskDamage?.() ?? "");
  const { degradation, repeatedOutages } = context.health;
  const saturation = context.saturation.current;
  const slowScript = members.length > 1 ? context.slowScript : null;
  const agents = options.agents?.()?.summary();
  const restore = restoreStatus(context);
  const [{ sinks }, history] = [exporter.status(), exporter.health()];
  const sinkErrors = sinks.flatMap(({ name, error }) =>
    error === null || error === "" ? [] : [{ sink: ascii(name), error: ascii(error) }],
  );
  return {
    node: self,
    cluster: clusterIdOf(context),
    version,
    clients,
    uptimeMs: clock.monotonicMs() - startedAtMs,
    diskFailure: context.diskFailure,
    ...(degradation === null ? {} : { degraded: degradation }),
    ...(repeatedOutages === 0 ? {} : { outages: repeatedOutages }),
    ...(diskDamage === "" ? {} : { diskDamage }),
    ...(options.lacksPassword?.() === true ? { lacksPassword: true } : {}),
    ...(options.clientsFull?.() === true ? { clientsFull: true } : {}),
    ...(agents === undefined || Object.values(agents).every((value) => value === 0)
      ? {}
      : { agents }),
    ...(saturation === null ? {} : { saturation }),
    ...(slowScript === null ? {} : { slowScript }),
    ...(options.hasLeftoverBootstrap === true ? { leftoverBootstrap: true } : {}),
    rescuesDefaultUser: options.rescuesDefaultUser ?? false,
    ...(certificates.length === 0 ? {} : { certificates }),
    ...(context.catalog.lastBackupMs === 0 ? {} : { lastBackupMs: context.catalog.lastBackupMs }),
    ...(context.catalog.heldLevel === 0 ? {} : { heldLevel: context.catalog.heldLevel }),
    ...(highestNodeId < NODE_ID_WARNING ? {} : { highestNodeId }),
    ...(map.origin === undefined ? {} : { isSplitOff: true }),
    ...(restore === null ? {} : { recovery: restore }),
    ...(sinkErrors.length === 0 ? {} : { sinkErrors }),
    ...(history === null ? {} : { history }),
    ...(clients.ports.has("sentinel") ? { sentinelMaster: context.master.node } : {}),
    options: [...(options.sharedOptions?.() ?? [])].map(([name, value]) => ({ name, value })),
    nodes,
    groups: groups.map((group) => ({
      ...groupStatus(context, group),
      ...(handedOver.includes(group.id) ? { handedOver: true } : {}),
    })),
    ...(map.leaders === undefined ? {} : { preference: map.leaders }),
    ...(map.placement === undefined ? {} : { replicas: map.placement.replicas }),
  };
}

function outageOf({ outages, balancer }: StatusContext, node: NodeId): Outage {
  const downMs = outages.downMs(node);
  return downMs === null ? {} : { downMs, ...balancer.outlook(node) };
}

function linkProblem({ outbound }: NodeContext, node: NodeId): Pick<MemberNode, "problem"> {
  const problem = outbound.problemOf(node);
  return problem === null ? {} : { problem };
}

function releaseLevelOf({ self, catalog, outbound }: NodeContext, node: NodeId): number {
  if (node === self) return catalog.releaseLevel;
  return outbound.isConnected(node) ? outbound.releaseLevelOf(node) : 0;
}

function groupStatus({ self, clock, routes: { map } }: NodeContext, group: Group): GroupStatus {
  const { summary, hosted } = group;
  const role = hosted?.progress.role ?? "follower";
  const leaseMs = (hosted?.progress.confirmedUntil ?? -Infinity) - clock.monotonicMs();
  const historyMarks = hosted === null ? [] : marksOf(hosted);
  return {
    group: group.id,
    role,
    leader: summary.leaderless ? 0 : summary.leader,
    ballot: summary.ballot === 0 ? "-" : describeBallot(summary.ballot),
    chosenIndex: summary.chosenIndex,
    appliedIndex: summary.appliedIndex,
    // A single-node cluster has an infinite lease, which is reported as 0.
    leaseMs: Number.isFinite(leaseMs) ? leaseMs : 0,
    logBytes: hosted?.logBytes ?? 0,
    refusesWrites: summary.refusesWrites,
    featureLevel: summary.level,
    members: summary.members.map(({ id, voter }) => ({
      node: id,
      voter,
      chosenIndex:
        hosted !== null && (id === self || role === "leader") ? hosted.progress.chosenAt(id) : -1,
      ...(hosted?.agreement.agreedIndex(id)
        ? { agreedIndex: hosted.agreement.agreedIndex(id) }
        : {}),
    })),
    ...divergenceOf(group),
    ...(map.placement === undefined
      ? {}
      : { hosts: hostsOf(map, group.id), hosted: hosted !== null }),
    ...(historyMarks.length === 0 ? {} : { historyMarks }),
  };
}

function divergenceOf({ hosted }: Group): Pick<GroupStatus, "divergence"> {
  if (hosted === null) return {};
  const { isEnforced, isQuarantined, mismatches } = hosted.agreement;
  const divergence = { isEnforced, isQuarantined, mismatches };
  return isQuarantined || mismatches.length > 0 ? { divergence } : {};
}

/** Replies carry bytes, and the text of a database's error can be in any language. */
function ascii(text: string): string {
  return text.replace(/[^ -~]+/g, " ");
}

/** Plans the replacement of one replica: on a lost node, on a node that is being removed, or in a crowded zone. */
import { formatDuration } from "../../base/format-duration.ts";
import type { GroupId, NodeId } from "../../base/ids.ts";
import type { Outage } from "../../admin/status.ts";
import type { ClusterMap } from "../../machine/cluster/cluster-map.ts";
import { hostsOf, isBalancing, isDraining, zoneOf } from "../../machine/cluster/placement.ts";
import { isLeaving } from "../../machine/split/sides.ts";
import type { ClusterState, GroupState, Step, Warnings } from "./cluster-state.ts";
import { best, bytesAt, totalAt, usableNodes } from "./cluster-state.ts";

/** Counts the pairs of nodes that share a zone. A node without a zone shares none. */
export function zoneConflicts(map: ClusterMap, nodes: readonly NodeId[]): number {
  const zones = nodes.map((node) => zoneOf(map, node)).filter((zone) => zone !== "");
  return zones.flatMap((zone, index) => zones.slice(0, index).filter((other) => other === zone))
    .length;
}

/**
 * Plans the replacement of one replica on a lost node. A failure of half the nodes, or of the only nodes in a zone, is
 * more likely a network fault than a loss. Moving their replicas would crowd the remaining nodes or zones, so that is
 * left to the operator.
 */
export function replaceLost(state: ClusterState, warnings: Warnings): Step | null {
  const { map, nodes, timings } = state;
  const faulty = nodes.filter(({ fault }) => fault !== "");
  for (const { id: node, fault, faultMs } of faulty) {
    if (faultMs < timings.replaceAfterMs || isDraining(map, node)) continue;
    for (const group of groupsAt(state, node)) {
      const found = substitute(state, group, node);
      const hosts = hostsOf(map, group.id);
      const stays = (why: string): void => {
        warnings.add(`node ${node} is not replaced in group ${group.id}: ${why}`);
      };
      if (2 * faulty.length >= nodes.length) {
        stays("half of the nodes or more have failed; PAXOS.REMOVENODE replaces it anyway");
      } else if (typeof found === "string") {
        stays(found);
      } else if (zoneConflicts(map, swapped(hosts, node, found)) > zoneConflicts(map, hosts)) {
        stays(
          `two replicas would share a zone; add a node in zone ${zoneOf(map, node) || "of its own"}, or use PAXOS.REMOVENODE`,
        );
      } else {
        const reason = `node ${node} ${fault}, and has been for ${formatDuration(faultMs, "coarse")}`;
        return replacement(map, group.id, { from: node, to: found }, reason);
      }
    }
  }
  return null;
}

/** Predicts what {@link replaceLost} will do about a faulty node if nothing else changes. */
export function replacementOutlook(state: ClusterState, node: NodeId): Outage {
  if (isDraining(state.map, node)) return { notReplaced: "the node is being removed" };
  if (!isBalancing(state.map))
    return { notReplaced: "balancing is off, so the node is not replaced" };
  const { replaceAfterMs } = state.timings;
  const nodes = state.nodes.map((one) => ({
    ...one,
    faultMs: one.id === node ? replaceAfterMs : -1,
  }));
  const warnings: Warnings = new Set();
  if (replaceLost({ ...state, nodes }, warnings) === null) {
    const [notReplaced = "the node has no replicas that need replacing"] = warnings;
    return { notReplaced };
  }
  const faultMs = state.nodes.find(({ id }) => id === node)?.faultMs ?? 0;
  return { replaceInMs: Math.max(0, Math.round(replaceAfterMs - faultMs)) };
}

/**
 * Plans to move one replica off a draining or removed node. A removed node can still be listed as a host if its removal
 * began just before placement was turned on.
 */
export function drain(state: ClusterState, warnings: Warnings): Step | null {
  const { map, groups, nodes } = state;
  const hosts = groups.flatMap(({ id }) => hostsOf(map, id));
  const removed = hosts.filter((host) => !nodes.some(({ id }) => id === host));
  for (const node of new Set([...(map.placement?.draining ?? []), ...removed])) {
    for (const group of groupsAt(state, node)) {
      const found = substitute(state, group, node);
      if (typeof found === "number") {
        return replacement(
          map,
          group.id,
          { from: node, to: found },
          `node ${node} is being removed`,
        );
      }
      warnings.add(`node ${node} cannot leave group ${group.id}: ${found}`);
    }
  }
  return null;
}

export function repairZones(state: ClusterState): Step | null {
  const { map, groups } = state;
  for (const group of groups) {
    const hosts = hostsOf(map, group.id);
    const conflicts = zoneConflicts(map, hosts);
    if (conflicts === 0 || !hasItsHosts(map, group)) continue;
    for (const from of hosts.toReversed()) {
      const to = substitute(state, group, from);
      if (typeof to === "string" || zoneConflicts(map, swapped(hosts, from, to)) >= conflicts)
        continue;
      const reason = `group ${group.id} has several replicas in zone ${zoneOf(map, from)}`;
      return replacement(map, group.id, { from, to }, reason);
    }
  }
  return null;
}

/** True if the group has finished following the map. Group 0 keeps all other nodes as learners. */
export function hasItsHosts(map: ClusterMap, { id, members }: GroupState): boolean {
  const hosts = hostsOf(map, id);
  const voters = members.filter(({ voter }) => voter);
  if (id !== 0 && voters.length !== members.length) return false;
  return voters.length === hosts.length && voters.every((voter) => hosts.includes(voter.id));
}

export function groupsAt({ map, groups }: ClusterState, node: NodeId): GroupState[] {
  return groups.filter(({ id }) => hostsOf(map, id).includes(node));
}

export function hasRoom(state: ClusterState, node: NodeId, { id, bytes }: GroupState): boolean {
  if (id === 0 || hostsOf(state.map, id).includes(node)) return true;
  return bytesAt(state, node) + bytes <= state.bytesMax;
}

/** Returns the node that should take over a replica from `leaving`, or the reason why none can. */
export function substitute(
  state: ClusterState,
  group: GroupState,
  leaving: NodeId,
): NodeId | string {
  if (!group.hasLeader) return "the group has no leader";
  const { map } = state;
  const hosts = hostsOf(map, group.id);
  const others = usableNodes(state).filter(
    (node) => !hosts.includes(node) && isLeaving(map, node) === isLeaving(map, leaving),
  );
  if (others.length === 0) return "no other healthy node is available; add a node";
  const found = best(
    others.filter((node) => hasRoom(state, node, group)),
    (node) => [
      zoneConflicts(map, swapped(hosts, leaving, node)),
      totalAt(state, node, ({ slots }) => slots.size),
    ],
  );
  return found ?? "no other node has enough free memory; add a node";
}

function swapped(hosts: readonly NodeId[], from: NodeId, to: NodeId): NodeId[] {
  return hosts.map((node) => (node === from ? to : node));
}

function replacement(
  map: ClusterMap,
  group: GroupId,
  { from, to }: { readonly from: NodeId; readonly to: NodeId },
  reason: string,
): Step {
  const what = group === 0 ? "the vote in group 0" : `a replica of group ${group}`;
  return {
    edit: { kind: "hosts", group, hosts: swapped(hostsOf(map, group), from, to) },
    action: `move ${what} from node ${from} to node ${to}`,
    reason,
  };
}

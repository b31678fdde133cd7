/**
 * Plans which sets of nodes should host a group, and which share of the load each group should carry.
 *
 *     6 nodes    123 456               half each
 *     4 nodes    123 124 134 234       a quarter each, so each node carries three quarters
 *
 * Sets are added one at a time, always on the least loaded nodes, until the nodes are even. A node count that is a
 * multiple of the replica count therefore gives disjoint sets. The layout does not depend on the measured load, and it
 * prefers the hosts of existing groups, so it changes only when the nodes change.
 */
import type { GroupId, NodeId } from "../../base/ids.ts";
import { hostsOf, zoneOf } from "../../machine/cluster/placement.ts";
import type { ClusterState, GroupState, Step } from "./cluster-state.ts";
import { best, nodesText, replicaCount, sum, usableNodes } from "./cluster-state.ts";
import { hasRoom, zoneConflicts } from "./repairs.ts";

/** No further set is added once the busiest node is this close to the mean. */
const EVEN_ENOUGH = 1.1;

/** Differences below this fraction of a node's mean load are rounding errors. */
const TOLERANCE = 0.01;

const SHIFTS_MAX = 1_000;

export interface HostSet {
  /** In ascending order. */
  readonly hosts: readonly NodeId[];
  /** The shares of all sets add up to 1. */
  share: number;
}

export function planLayout(state: ClusterState): readonly HostSet[] {
  const { map } = state;
  const nodes = usableNodes(state);
  const mean = replicaCount(state) / nodes.length;
  const existing = dataGroups(state)
    .map(({ id }) => hostsOf(map, id))
    .filter((hosts) => hosts.every((node) => nodes.includes(node)));
  const sets: HostSet[] = [];
  const loads = new Map(nodes.map((node) => [node, 0]));
  const loadOf = (hosts: readonly NodeId[]): number => loadAt(loads, hosts);
  while (sets.length < nodes.length) {
    const idlest = idlestNodes(state, nodes, (node) =>
      Math.round(loadOf([node]) / mean / TOLERANCE),
    );
    const limit = loadOf(idlest) + TOLERANCE * mean;
    if (sets.some(({ hosts }) => loadOf(hosts) <= limit + 3 * TOLERANCE * mean)) break;
    const conflicts = zoneConflicts(map, idlest);
    const hosts =
      existing.find((own) => loadOf(own) <= limit && zoneConflicts(map, own) <= conflicts) ??
      idlest;
    sets.push({ hosts, share: 0 });
    if (sets.length === 1) shift(loads, sets[0] as HostSet, 1);
    evenOut(sets, loads, (TOLERANCE * mean) / 10);
    if ([...loads.values()].every((load) => load > 0 && load <= EVEN_ENOUGH * mean)) break;
  }
  return sets;
}

/** Returns the share of each group that has a set of the layout. All other groups should own no slots. */
export function sharesOf(state: ClusterState, layout: readonly HostSet[]): Map<GroupId, number> {
  return new Map(
    layout.flatMap(({ hosts, share }) => {
      const group = groupOn(state, hosts);
      return group === undefined ? [] : [[group.id, share] as const];
    }),
  );
}

/** Gives the first set without a group its group. A group that the layout does not need is reused if possible. */
export function fillLayout(state: ClusterState, layout: readonly HostSet[]): Step | null {
  const { map, nodes } = state;
  const hosts = layout.find((set) => groupOn(state, set.hosts) === undefined)?.hosts;
  if (hosts === undefined) return null;
  const shares = sharesOf(state, layout);
  const busy = dataGroups(state).filter(({ id }) => shares.has(id));
  const idle = hosts.filter((node) => !busy.some(({ id }) => hostsOf(map, id).includes(node)));
  const reason =
    idle.length > 0
      ? `${nodesText(idle)} would otherwise be idle`
      : `the existing groups cannot spread the load evenly over ${usableNodes(state).length} nodes`;
  const spare = best(
    dataGroups(state).filter(
      (group) => !shares.has(group.id) && hosts.every((node) => hasRoom(state, node, group)),
    ),
    ({ id, slots }) => [
      Number(slots.size === 0),
      hostsOf(map, id).filter((node) => !hosts.includes(node)).length,
    ],
  );
  if (spare !== undefined) {
    const edit = { kind: "hosts", group: spare.id, hosts } as const;
    return { edit, action: `move group ${spare.id} to ${nodesText(hosts)}`, reason };
  }
  const members = nodes.filter(({ id }) => hosts.includes(id));
  return {
    edit: { kind: "open", hosts: members.map(({ id, address }) => ({ id, address })) },
    action: `open group ${map.openGroups} on ${nodesText(hosts)}`,
    reason,
  };
}

/** Returns the groups that may receive slots. Group 0 is not among them, because every node applies its log. */
function dataGroups({ map, groups }: ClusterState): GroupState[] {
  return groups.filter(({ id, hasLeader }) => id !== 0 && id < map.openGroups && hasLeader);
}

function groupOn(state: ClusterState, hosts: readonly NodeId[]): GroupState | undefined {
  const same = dataGroups(state).filter(({ id }) => hostsOf(state.map, id).join() === hosts.join());
  return best(same, ({ slots }) => [-slots.size]);
}

/** Picks the least loaded nodes from as many zones as possible. Large zones go first, so that none is left over. */
function idlestNodes(
  state: ClusterState,
  nodes: readonly NodeId[],
  loadOf: (node: NodeId) => number,
): NodeId[] {
  const zones = new Map(nodes.map((node) => [node, zoneOf(state.map, node) || node]));
  const picked: NodeId[] = [];
  while (picked.length < replicaCount(state)) {
    const others = nodes.filter((node) => !picked.includes(node));
    const next = best(others, (node) => {
      const sharesZone = (other: NodeId): boolean => zones.get(other) === zones.get(node);
      const alike = others.filter((other) => sharesZone(other) && loadOf(other) === loadOf(node));
      return [picked.filter(sharesZone).length, loadOf(node), -alike.length];
    });
    picked.push(next as NodeId);
  }
  return picked.sort((a, b) => a - b);
}

/** Minimises the sum of the squared node loads, by shifting load from the busiest set to the idlest. */
function evenOut(sets: readonly HostSet[], loads: Map<NodeId, number>, tolerance: number): void {
  for (let count = 0; count < SHIFTS_MAX; count += 1) {
    const loaded = sets.filter(({ share }) => share > 0);
    const from = best(loaded, ({ hosts }) => [-loadAt(loads, hosts)]) as HostSet;
    const to = best(sets, ({ hosts }) => [loadAt(loads, hosts)]) as HostSet;
    const difference = loadAt(loads, from.hosts) - loadAt(loads, to.hosts);
    if (difference <= tolerance) return;
    const differing = from.hosts.filter((node) => !to.hosts.includes(node)).length;
    const amount = Math.min(from.share, difference / (2 * differing));
    shift(loads, from, -amount);
    shift(loads, to, amount);
  }
}

function shift(loads: Map<NodeId, number>, set: HostSet, amount: number): void {
  set.share += amount;
  for (const node of set.hosts) loads.set(node, (loads.get(node) ?? 0) + amount);
}

function loadAt(loads: ReadonlyMap<NodeId, number>, hosts: readonly NodeId[]): number {
  return sum(hosts.map((node) => loads.get(node) ?? 0));
}

/** Assigns preferred leaders in a cluster with placement, where the groups have different hosts. */
import type { GroupId, NodeId } from "../../base/ids.ts";
import type { ClusterMap } from "../../machine/cluster/cluster-map.ts";
import { isPreferred } from "../../machine/cluster/leader-preference.ts";
import { hostsOf } from "../../machine/cluster/placement.ts";

/**
 * Returns a different host for each busy group where possible, and otherwise keeps the counts even. All nodes get the same
 * result from the same map. The caller leaves out idle groups, because leading them costs nothing. A group that has
 * preferred hosts gets one of them.
 */
export function spreadLeaders(map: ClusterMap, busy: readonly GroupId[]): Map<GroupId, NodeId> {
  const leaders = new Map<GroupId, NodeId>();
  const ledBy = (node: NodeId): GroupId[] => busy.filter((group) => leaders.get(group) === node);
  // Bipartite matching: a group may displace another one that can be led elsewhere.
  const assign = (group: GroupId, limit: number, tried: Set<NodeId>): boolean => {
    const preferred = hostsOf(map, group).filter((node) => isPreferred(map, group, node));
    const hosts = preferred.length > 0 ? preferred : hostsOf(map, group);
    const first = group % Math.max(1, hosts.length);
    const candidates = [...hosts.slice(first), ...hosts.slice(0, first)];
    const found =
      candidates.find((node) => !tried.has(node) && ledBy(node).length < limit) ??
      candidates.find((node) => {
        if (tried.has(node)) return false;
        tried.add(node);
        return ledBy(node).some((other) => assign(other, limit, tried));
      });
    if (found !== undefined) leaders.set(group, found);
    return found !== undefined;
  };
  for (let limit = 1; limit <= busy.length && leaders.size < busy.length; limit += 1) {
    for (const group of busy) if (!leaders.has(group)) assign(group, limit, new Set());
  }
  return leaders;
}

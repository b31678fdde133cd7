/** The section of the cluster map that says which nodes should lead, see `cluster/leaders/leadership-policy.ts`. */
import type { GroupId, NodeId } from "../../base/ids.ts";
import type { ClusterMap, LeaderPreference } from "./cluster-map.ts";
import { hostsOf, isDraining } from "./placement.ts";

export interface PreferenceChange extends Omit<LeaderPreference, "version"> {
  /** The change is rejected unless this is the current version of the preference. Null skips the check. */
  readonly expected: number | null;
}

const NONE: LeaderPreference = { version: 0, nodes: [], zones: [] };

export function preferenceOf({ leaders }: ClusterMap): LeaderPreference {
  return leaders ?? NONE;
}

/** True if a node is preferred as a group's leader. With placement, it must also be meant to stay in the group. */
export function isPreferred(map: ClusterMap, group: GroupId, node: NodeId): boolean {
  if (!preferenceOf(map).nodes.includes(node)) return false;
  if (map.placement === undefined) return true;
  return hostsOf(map, group).includes(node) && !isDraining(map, node);
}

/** Returns the changed map, or the reason why the change is rejected. */
export function changedPreference(map: ClusterMap, change: PreferenceChange): ClusterMap | string {
  const { version } = preferenceOf(map);
  if ((change.expected ?? version) !== version) return "the leader preference has changed";
  const nodes = [...new Set(change.nodes)].sort((a, b) => a - b);
  const leaders = { version: version + 1, nodes, zones: [...new Set(change.zones)] };
  return { ...map, version: map.version + 1, leaders };
}

/**
 * A group's replicated copy of the cluster's node list.
 *
 * [G3] Reply windows, the Redlock vote fence, feature levels and failure detection follow the nodes of the cluster, not
 * the members of the group.
 *
 * Without placement, a group's members are the nodes of the cluster, so its membership changes open and close reply
 * windows and fence Redlock votes. With placement, nodes write through groups that they do not host. Each leader then
 * logs the node list, and from the first such entry on, that list replaces the membership for both purposes.
 */
import type { NodeId, LogIndex } from "../../base/ids.ts";
import type { Documents } from "../checkpoint/documents.ts";
import { FEATURES } from "../feature-level.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { fenceVotes } from "../keyspace/redlock-votes.ts";
import type { ReplyWindows } from "../replies/reply-window.ts";

export interface ClusterNodes {
  /** The log index of group 0 at which the cluster had these nodes. */
  readonly asOf: LogIndex;
  /** In ascending order. Empty until the group has logged a list. */
  readonly nodes: readonly NodeId[];
}

const NONE: ClusterNodes = { asOf: 0, nodes: [] };

/**
 * Returns the group's copy of the cluster's node list. Its stored form is `asOf` followed by the node ids, separated by
 * spaces.
 */
export function clusterNodesOf(documents: Documents): ClusterNodes {
  const text = documents.get("cluster-nodes");
  if (text === "") return NONE;
  const [asOf = 0, ...nodes] = text.split(" ").map(Number);
  return { asOf, nodes };
}

/**
 * Stores a node list, and returns 1, or 0 if the group knows of a later change. A leader whose replica of group 0 lags can
 * therefore neither readmit a removed node nor close the window of a new one, which would allow a duplicate to run.
 */
export function setClusterNodes(
  keyspace: Keyspace,
  windows: ReplyWindows,
  { asOf, nodes }: ClusterNodes,
): number {
  const before = clusterNodesOf(keyspace.documents);
  if (asOf <= before.asOf) return 0;
  // A removal can precede the first list in the log without its leader having applied it.
  const followsMembers = keyspace.events.group === 0 && before.nodes.length === 0;
  const isOutdated = followsMembers && nodes.some((id) => windows.isRetired(id));
  if (isOutdated && keyspace.level >= FEATURES.firstNodeList) return 0;
  keyspace.documents.set("cluster-nodes", [asOf, ...nodes].join(" "));
  if (nodes.join() === before.nodes.join()) return 1;
  for (const id of new Set([...before.nodes, ...windows.openNodes()])) {
    if (!nodes.includes(id)) windows.retire(id);
  }
  for (const id of nodes) windows.admit(id);
  // Restrict Redlock votes after the first node list too, because the group may have missed a membership change.
  // Placement needs at least three nodes, so the cluster was not a single node before it.
  fenceVotes(keyspace, before.nodes.length || nodes.length, nodes.length);
  return 1;
}

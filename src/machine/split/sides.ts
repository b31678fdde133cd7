/** Reads from the cluster map which nodes, groups and slots are on each side of a split, see `cluster/split/README.md`. */
import type { GroupId, NodeId } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { ClusterMap, ForeignPart } from "../cluster/cluster-map.ts";
import { foundedGroups, isAbandoned } from "../cluster/cluster-map.ts";

const NO_PARTS: readonly ForeignPart[] = [];

export function foreignParts({ foreign }: ClusterMap): readonly ForeignPart[] {
  return foreign ?? NO_PARTS;
}

export function slotsOfNamespaces(namespaces: readonly number[]): KeySlots {
  return namespaces.reduce((all, one) => all.union(KeySlots.ofNamespace(one)), KeySlots.NONE);
}

export function foreignNamespaces(map: ClusterMap): readonly number[] {
  return foreignParts(map).flatMap(({ namespaces }) => namespaces);
}

/** Returns the slots that the groups of this cluster own between them. */
export function ownSlots(map: ClusterMap): KeySlots {
  if (map.foreign === undefined) return KeySlots.ALL;
  return KeySlots.ALL.without(slotsOfNamespaces(foreignNamespaces(map)));
}

export function isForeignGroup(map: ClusterMap, group: GroupId): boolean {
  return foreignParts(map).some(({ groups }) => groups.includes(group));
}

/** True for a group that this cluster will never use again. */
export function isRetiredGroup(map: ClusterMap, group: GroupId): boolean {
  return isForeignGroup(map, group) || isAbandoned(map, group);
}

/** Returns the groups that have been created, belong to this cluster and have not been abandoned. */
export function ownGroups(map: ClusterMap): GroupId[] {
  const all = Array.from({ length: foundedGroups(map) }, (_, group) => group);
  return all.filter((group) => !isRetiredGroup(map, group));
}

/** Returns the cluster that a split has given a node to, if it is not this one. */
export function partOfNode(map: ClusterMap, node: NodeId): ForeignPart | undefined {
  return foreignParts(map).find(({ nodes }) => nodes.includes(node));
}

/** True for a node that the split in progress takes to the new cluster. */
export function isLeaving({ split }: ClusterMap, node: NodeId): boolean {
  return split?.nodes.includes(node) ?? false;
}

/**
 * Returns the groups to which a group must send no slots. They include group 0, because each cluster has a group of its
 * own with that id.
 */
export function closedTo(map: ClusterMap, group: GroupId): readonly GroupId[] {
  const { split } = map;
  const closed = foreignParts(map).flatMap(({ groups }) => groups);
  if (split?.stage === "sealed") {
    const leaves = (id: GroupId): boolean => split.groups.includes(id);
    closed.push(...ownGroups(map).filter((id) => id !== 0 && leaves(id) !== leaves(group)));
  }
  return closed.length === 0 ? [] : [0, ...closed];
}

/**
 * Rejects the changes to the cluster map, the tenants and the users that would interfere with a split.
 *
 * [X1] Every tenant belongs to exactly one cluster. The other cluster rejects it, reports the right addresses, and never
 * recreates it empty. The databases without a tenant count as a tenant that always stays.
 */
import type { GroupId, NodeId } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { ClusterMap, MapChange } from "../cluster/cluster-map.ts";
import { isAbandoned } from "../cluster/cluster-map.ts";
import { wrongCluster } from "../error-replies.ts";
import type { PlacementEdit } from "../cluster/placement.ts";
import {
  foreignNamespaces,
  foreignParts,
  isForeignGroup,
  isLeaving,
  isRetiredGroup,
  ownSlots,
} from "./sides.ts";

export const SPLIT_IN_PROGRESS =
  "a split is in progress; complete it with paxlock split, or end it with paxlock split --cancel";

/** Returns the reason why an operator's change is rejected, or null. */
export function mapChangeError(map: ClusterMap, change: MapChange): string | null {
  if (change.kind !== "groups" && change.kind !== "move") return null;
  if (map.split !== undefined) return SPLIT_IN_PROGRESS;
  const { to } = (change.kind === "move" ? change : change.spread) ?? {};
  const abandoned = map.abandoned?.find(
    ({ group }) => to !== undefined && ("group" in to ? group === to.group : group < to.spread),
  );
  if (abandoned !== undefined) return destinationError(map, abandoned.group);
  if (map.foreign === undefined) return null;
  if (change.kind === "move") {
    if (new KeySlots(change.slots).intersection(ownSlots(map)).size === 0) {
      return "these hash slots belong to another cluster";
    }
    return "group" in change.to ? destinationError(map, change.to.group) : null;
  }
  if (change.count >= map.openGroups && change.spread === null) return null;
  return "after a split, PAXOS.GROUPS can only add groups; the balancer merges and spreads them";
}

/**
 * Returns the change without the slots that a split has given to another cluster. A range of hash slots covers all
 * tenants, so the move would otherwise wait for those slots for ever.
 */
export function withoutForeign(map: ClusterMap, change: MapChange): MapChange {
  if (change.kind !== "move" || map.foreign === undefined) return change;
  const own = (slots: string): string => new KeySlots(slots).intersection(ownSlots(map)).text;
  return { ...change, slots: own(change.slots), counted: own(change.counted) };
}

/** Returns the reason why a group is closed to moves, or null. */
export function destinationError(map: ClusterMap, group: GroupId): string | null {
  if (isAbandoned(map, group)) return `group ${group} was abandoned and takes no hash slots`;
  if (group === 0 && map.foreign !== undefined) return "after a split, group 0 takes no hash slots";
  return isForeignGroup(map, group) ? `group ${group} belongs to another cluster` : null;
}

/** Returns the reason why a change of placement is rejected, or null. The balancer prepares a split with such changes. */
export function placementError(map: ClusterMap, edit: PlacementEdit): string | null {
  const { split } = map;
  if (edit.kind === "hosts" && isRetiredGroup(map, edit.group)) {
    return destinationError(map, edit.group);
  }
  if (edit.kind === "move" && "group" in edit.to && isAbandoned(map, edit.to.group)) {
    return destinationError(map, edit.to.group);
  }
  if (split === undefined) return null;
  if (edit.kind === "replicas" || edit.kind === "drain") return SPLIT_IN_PROGRESS;
  if (split.stage === "moving") return null;
  if (edit.kind === "hosts") {
    const leaves = split.groups.includes(edit.group);
    const isOnItsSide = (node: NodeId): boolean => isLeaving(map, node) === leaves;
    return edit.hosts.every(isOnItsSide) ? null : SPLIT_IN_PROGRESS;
  }
  return edit.kind === "open" || edit.kind === "move" ? SPLIT_IN_PROGRESS : null;
}

/** Returns the error for a tenant or user that another cluster has, or null. */
export function foreignNameError(
  map: ClusterMap,
  kind: "tenant" | "user",
  name: string,
): ErrorReply | null {
  const list = kind === "tenant" ? "tenants" : "users";
  const part = foreignParts(map).find((one) => one[list].includes(name));
  return part === undefined ? null : wrongCluster(`${kind} ${name}`, part);
}

/** Returns the namespaces that a new tenant must not get. */
export function reservedNamespaces(map: ClusterMap): readonly number[] {
  return [...foreignNamespaces(map), ...(map.split?.namespaces ?? [])];
}

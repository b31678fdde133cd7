/** The input and the output of the balancer's planning functions. All of it is plain data. */
import type { GroupId, Millis, NodeId, WallMillis } from "../../base/ids.ts";
import type { KeySlots } from "../../base/slots/key-slots.ts";
import type { LoadReport } from "../../group/load-report.ts";
import type { Timings } from "../../group/timings.ts";
import type { ActionNote, ClusterMap } from "../../machine/cluster/cluster-map.ts";
import type { PlacementEdit } from "../../machine/cluster/placement.ts";
import { hostsOf, isDraining } from "../../machine/cluster/placement.ts";
import { ownSlots, slotsOfNamespaces } from "../../machine/split/sides.ts";
import type { SplitEdit } from "../../machine/split/steps.ts";

export interface NodeState {
  readonly id: NodeId;
  readonly address: string;
  /** Why the node cannot host replicas now, as in `is unreachable`. Empty for a healthy node. */
  readonly fault: string;
  /** How long the node has had a fault without interruption. */
  readonly faultMs: Millis;
}

export interface GroupState {
  readonly id: GroupId;
  /** If false, the other fields may be stale. */
  readonly hasLeader: boolean;
  readonly members: readonly { readonly id: NodeId; readonly voter: boolean }[];
  readonly slots: KeySlots;
  readonly bytes: number;
  /** Null if the leader has not replied. It covers no time before the end of the latest move. */
  readonly load: LoadReport | null;
}

export interface ClusterState {
  /** Placement must be on. */
  readonly map: ClusterMap;
  readonly nodes: readonly NodeState[];
  /** Ordered by id. */
  readonly groups: readonly GroupState[];
  /** The name of each tenant, by namespace. */
  readonly tenants: ReadonlyMap<number, string>;
  readonly wallMs: WallMillis;
  /** How long the usable nodes and their zones have been the same. */
  readonly stableMs: Millis;
  /** The memory limit of a node, in bytes. */
  readonly bytesMax: number;
  /** The requests per second that the groups of one node should serve. */
  readonly nodeCapacity: number;
  readonly timings: Pick<Timings, "balanceMs" | "replaceAfterMs">;
}

export interface Step extends ActionNote {
  readonly edit: PlacementEdit | SplitEdit;
}

/** Collects the problems that the balancer cannot solve, in words for an operator. */
export type Warnings = Set<string>;

export function replicaCount({ map }: ClusterState): number {
  return map.placement?.replicas ?? 0;
}

/** Returns the nodes that can take new replicas. */
export function usableNodes({ map, nodes }: Pick<ClusterState, "map" | "nodes">): NodeId[] {
  return nodes.filter(({ id, fault }) => fault === "" && !isDraining(map, id)).map(({ id }) => id);
}

/** Returns the slots of the default namespace and of all tenants, as far as this cluster has them. */
export function slotsInUse({ map, tenants }: ClusterState): KeySlots {
  return slotsOfNamespaces([0, ...tenants.keys()]).intersection(ownSlots(map));
}

/** Adds up a measure over the groups that a node should host. */
export function totalAt(
  { map, groups }: ClusterState,
  node: NodeId,
  measure: (group: GroupState) => number,
): number {
  return sum(groups.filter(({ id }) => id === 0 || hostsOf(map, id).includes(node)).map(measure));
}

export function bytesAt(state: ClusterState, node: NodeId): number {
  return totalAt(state, node, ({ bytes }) => bytes);
}

/** Returns a group's requests per second, or 0 if they are unknown. */
export function rateOf({ load }: GroupState): number {
  if (load === null || load.measuredMs === 0) return 0;
  return (sum(load.requests.values()) * 1_000) / load.measuredMs;
}

export function sum(values: Iterable<number>): number {
  let total = 0;
  for (const value of values) total += value;
  return total;
}

/** Returns the item with the lowest ranks, compared in order. The first item wins a tie. */
export function best<Item>(
  items: readonly Item[],
  ranks: (item: Item) => readonly number[],
): Item | undefined {
  let found: { readonly item: Item; readonly ranks: readonly number[] } | undefined;
  for (const item of items) {
    const own = ranks(item);
    const other = found?.ranks ?? [];
    const at = own.findIndex((rank, index) => rank !== other[index]);
    if (found === undefined || (own[at] ?? 0) < (other[at] ?? 0)) found = { item, ranks: own };
  }
  return found?.item;
}

/** Formats a list, as in `node 4` or `nodes 4, 5, 6`. */
export function nodesText(nodes: readonly NodeId[]): string {
  return `${nodes.length === 1 ? "node" : "nodes"} ${nodes.join(", ")}`;
}

/**
 * Formats the number of distinct hash slots. Unlike `slots.size`, it counts a slot once, however many tenants use it.
 */
export function hashSlotsText(slots: KeySlots): string {
  const { size } = [...new Set(slots.namespaces)].reduce((all, one) => all.union(one));
  return `${size} hash ${size === 1 ? "slot" : "slots"}`;
}

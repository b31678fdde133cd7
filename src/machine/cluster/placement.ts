/**
 * The placement section of the cluster map: which nodes should host each group.
 *
 * The map only states the goal. The leader of each group changes its members step by step until they match, see
 * `cluster/members/membership-policy.ts`. Replacing a lost node, draining a node and repairing zones therefore only edit the map.
 */
import type { GroupId, NodeId, WallMillis } from "../../base/ids.ts";
import { GROUPS_MAX, PLACEMENT_ACTIONS_KEPT_MAX } from "../../base/limits.ts";
import { REPLICA_COUNTS } from "../../base/replica-counts.ts";
import type { Action, ActionNote, ClusterMap, MoveRequest, Placement } from "./cluster-map.ts";
import { foundedGroups, foundersOf, isAbandoned } from "./cluster-map.ts";
import { isRetiredGroup } from "../split/sides.ts";

export type PlacementEdit =
  /** Turns placement on, or changes the replica count. `hosts` has one list for every group. */
  | { readonly kind: "replicas"; readonly count: number; readonly hosts: Placement["hosts"] }
  | { readonly kind: "hosts"; readonly group: GroupId; readonly hosts: readonly NodeId[] }
  /** Opens the group whose id is `openGroups`. It is created, unless it exists and is closed. */
  | {
      readonly kind: "open";
      readonly hosts: readonly { readonly id: NodeId; readonly address: string }[];
    }
  | { readonly kind: "drain"; readonly node: NodeId; readonly draining: boolean }
  | { readonly kind: "balancing"; readonly on: boolean }
  /** An empty string removes the node's zone. */
  | { readonly kind: "zone"; readonly node: NodeId; readonly zone: string }
  /** Starts a move, like the map change of the same name. */
  | ({ readonly kind: "move" } & MoveRequest)
  /** Changes no placement; it just adds the change's `note` to the recent actions. */
  | { readonly kind: "note" };

export interface PlacementChange {
  /** The change is rejected unless this is the current {@link placementVersion}. Null skips the check. */
  readonly expected: number | null;
  readonly edit: PlacementEdit;
  /** Added to the recent actions if the change succeeds. */
  readonly note: ActionNote | null;
}

/** Returns 0 while placement is off. */
export function placementVersion({ placement }: ClusterMap): number {
  return placement?.version ?? 0;
}

/**
 * Returns the nodes that should host a group, in ascending order, or an empty list while placement is off. For group 0,
 * which every node replicates, these are the voters.
 */
export function hostsOf(map: ClusterMap, group: GroupId): readonly NodeId[] {
  if (map.placement === undefined) return [];
  return map.placement.hosts[group] ?? foundersOf(map, group).map(({ id }) => id);
}

/** Returns an empty string for a node without a zone. */
export function zoneOf({ placement }: ClusterMap, id: NodeId): string {
  return placement?.zones.find(({ node }) => node === id)?.zone ?? "";
}

export function isDraining({ placement }: ClusterMap, node: NodeId): boolean {
  return placement?.draining.includes(node) ?? false;
}

export function isBalancing({ placement }: ClusterMap): boolean {
  return placement?.balancing ?? false;
}

export function recentActions({ placement }: ClusterMap): readonly Action[] {
  return placement?.actions ?? [];
}

const INITIAL: Placement = {
  ...{ version: 0, replicas: 0, hosts: [], zones: [] },
  ...{ draining: [], balancing: true, actions: [] },
};

/**
 * Returns the map after a change, or the reason why the change is rejected. For a `move` edit, the caller passes the map
 * with the move already started.
 */
export function changedPlacement(
  map: ClusterMap,
  { expected, edit, note }: PlacementChange,
  wallMs: WallMillis,
): ClusterMap | string {
  if (map.placement === undefined && edit.kind !== "replicas") {
    return "placement is off; PAXOS.REPLICAS turns it on";
  }
  if (expected !== null && expected !== placementVersion(map)) {
    return "the placement was changed at the same time; check PAXOS.STATUS, then retry";
  }
  const next = edited({ ...map, placement: map.placement ?? INITIAL }, edit);
  if (typeof next === "string") return next;
  const actions = [...next.placement.actions];
  if (note !== null) {
    const move = edit.kind === "move" ? map.lastMove : 0;
    actions.push({ wallMs, action: note.action, reason: note.reason, move });
  }
  const placement = {
    ...next.placement,
    version: placementVersion(map) + 1,
    actions: actions.slice(-PLACEMENT_ACTIONS_KEPT_MAX),
  };
  return { ...next, version: map.version + 1, placement };
}

type PlacedMap = ClusterMap & { readonly placement: Placement };

function edited(map: PlacedMap, edit: PlacementEdit): PlacedMap | string {
  const { placement } = map;
  switch (edit.kind) {
    case "replicas":
      return withReplicas(map, edit.count, edit.hosts);
    case "hosts":
      return withHosts(map, edit.group, edit.hosts);
    case "open":
      return withOpenGroup(map, edit);
    case "drain": {
      const others = placement.draining.filter((node) => node !== edit.node);
      const draining = edit.draining ? ascending([...others, edit.node]) : others;
      return { ...map, placement: { ...placement, draining } };
    }
    case "balancing":
      return { ...map, placement: { ...placement, balancing: edit.on } };
    case "zone": {
      const zones = placement.zones.filter(({ node }) => node !== edit.node);
      if (edit.zone !== "") zones.push({ node: edit.node, zone: edit.zone });
      return { ...map, placement: { ...placement, zones } };
    }
    case "move":
    case "note":
      return map;
  }
}

function withReplicas(
  map: PlacedMap,
  replicas: number,
  lists: Placement["hosts"],
): PlacedMap | string {
  if (!REPLICA_COUNTS.includes(replicas)) return "the replica count must be 3 or 5";
  if (lists.length !== foundedGroups(map)) return "a group was created at the same time; retry";
  for (const [group, hosts] of lists.entries()) {
    const error = countError(hosts, isRetiredGroup(map, group) ? 0 : replicas);
    if (error !== null) return error;
  }
  return { ...map, placement: { ...map.placement, replicas, hosts: lists.map(ascending) } };
}

function withHosts(map: PlacedMap, group: GroupId, nodes: readonly NodeId[]): PlacedMap | string {
  if (group >= foundedGroups(map)) return `there is no group ${group}`;
  const before = hostsOf(map, group);
  const added = nodes.filter((node) => !before.includes(node));
  const error = countError(nodes, map.placement.replicas) ?? drainError(map, added);
  if (error !== null) return error;
  const hosts = Array.from({ length: foundedGroups(map) }, (_, id) =>
    id === group ? ascending(nodes) : hostsOf(map, id),
  );
  return { ...map, placement: { ...map.placement, hosts } };
}

function withOpenGroup(
  map: PlacedMap,
  { hosts }: Extract<PlacementEdit, { kind: "open" }>,
): PlacedMap | string {
  let group = map.openGroups;
  while (isAbandoned(map, group)) group += 1;
  const nodes = hosts.map(({ id }) => id);
  if (group >= GROUPS_MAX) return `a cluster has at most ${GROUPS_MAX} groups`;
  if (group > foundedGroups(map)) return "other groups are being created; retry";
  const error = drainError(map, nodes);
  if (error !== null) return error;
  const members = hosts.map(({ id, address }) => ({ id, address, voter: true }));
  const created = group === foundedGroups(map) ? [{ groups: group + 1, members }] : [];
  const foundings = [...map.foundings, ...created];
  return withHosts({ ...map, openGroups: group + 1, foundings }, group, nodes);
}

function countError(hosts: readonly NodeId[], replicas: number): string | null {
  const isValid = hosts.length === replicas && new Set(hosts).size === replicas;
  return isValid ? null : `a group needs ${replicas} different hosts`;
}

function drainError(map: ClusterMap, nodes: readonly NodeId[]): string | null {
  const node = nodes.find((id) => isDraining(map, id));
  return node === undefined ? null : `node ${node} is being drained and takes no new replicas`;
}

function ascending(nodes: readonly NodeId[]): readonly NodeId[] {
  return [...nodes].sort((a, b) => a - b);
}

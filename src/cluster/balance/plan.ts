/**
 * Decides the balancer's next action. This is a pure function of the cluster's state, so a new leader of group 0
 * continues where the previous one stopped. The first rule that applies wins:
 *
 * 1. Replace a replica on a lost node.
 * 2. Drain a node that is being removed. This and a split (`split-plan.ts`), which replaces the rules below, also
 *    apply while balancing is off.
 * 3. Spread a group's replicas over more zones.
 * 4. Open a group on idle nodes, or move an unneeded group there.
 * 5. Empty group 0 and the groups that the cluster no longer needs.
 * 6. Move slots from overloaded nodes, or to underused nodes.
 */
import type { BalanceState } from "../../admin/replies.ts";
import { foundedGroups, openMoves } from "../../machine/cluster/cluster-map.ts";
import { hostsOf, isBalancing } from "../../machine/cluster/placement.ts";
import { ownGroups, ownSlots } from "../../machine/split/sides.ts";
import type { ClusterState, GroupState, Step, Warnings } from "./cluster-state.ts";
import { nodesText, replicaCount, sum, usableNodes } from "./cluster-state.ts";
import { fillLayout, planLayout, sharesOf } from "./layout.ts";
import { drain, hasItsHosts, repairZones, replaceLost } from "./repairs.ts";
import { moveSlots } from "./slot-moves.ts";
import { planSplit } from "./split-plan.ts";

export interface Plan {
  readonly step: Step | null;
  readonly state: BalanceState;
  /** The balancer's current action, or its reason for waiting. Empty if it is off or idle. */
  readonly detail: string;
  readonly warnings: readonly string[];
}

export function planNext(state: ClusterState): Plan {
  const warnings: Warnings = new Set(standingWarnings(state));
  const next = nextStep(state, warnings) ?? awaitedNode(state);
  const plan = { step: null, detail: "", warnings: [...warnings] };
  if (next === null) return { ...plan, state: isBalancing(state.map) ? "balanced" : "off" };
  if (typeof next === "string") return { ...plan, state: "working", detail: next };
  return { ...plan, state: "working", step: next, detail: `${next.action}: ${next.reason}` };
}

/** Returns a step, the reason for waiting, or null if there is nothing to do. */
function nextStep(state: ClusterState, warnings: Warnings): Step | string | null {
  const { map, groups, stableMs, timings } = state;
  if (groups.length < ownGroups(map).length || map.openGroups > foundedGroups(map))
    return "a group is being created";
  const isOn = isBalancing(map);
  const repair = (isOn ? replaceLost(state, warnings) : null) ?? drain(state, warnings);
  if (repair !== null) return repair;
  const draining = map.placement?.draining ?? [];
  if (draining.length > 0) return `draining ${nodesText(draining)}`;
  if (map.split !== undefined) return planSplit(state, map.split);
  if (!isOn) return null;
  // Nodes are usually added or removed several at a time, and each count has its own layout.
  if (stableMs < timings.balanceMs) return "the set of healthy nodes has just changed";
  const obstacle = obstacleOf(state);
  if (obstacle !== null) return obstacle;
  const zoneRepair = repairZones(state);
  if (zoneRepair !== null) return zoneRepair;
  const spareNodes = usableNodes(state).length - replicaCount(state);
  // A cluster that has never had more nodes than replicas keeps the groups that its operator chose.
  if (spareNodes < 0 || (spareNodes === 0 && (groups[0] as GroupState).slots.size > 0)) return null;
  const layout = planLayout(state);
  const shares = sharesOf(state, layout);
  const filling = fillLayout(state, layout);
  if (filling !== null) return filling;
  const moving = groups.find((group) => shares.has(group.id) && !hasItsHosts(map, group));
  if (moving !== undefined) return replicasText(state, moving);
  return moveSlots(state, shares, warnings);
}

/**
 * Describes a faulty node that may still return or start, or returns null. The cluster does not count as balanced
 * meanwhile.
 */
function awaitedNode({ map, nodes, timings }: ClusterState): string | null {
  const node = nodes.find(({ fault, faultMs }) => fault !== "" && faultMs < timings.replaceAfterMs);
  return node === undefined || !isBalancing(map) ? null : `node ${node.id} ${node.fault}`;
}

/** Returns the reason why the groups cannot be rearranged now, or null. */
function obstacleOf(state: ClusterState): string | null {
  const { map, groups, nodes } = state;
  const [move] = openMoves(map);
  if (move !== undefined) return `move ${move.id} is in progress`;
  const usable = usableNodes(state);
  for (const group of groups) {
    const hosts = hostsOf(map, group.id);
    const isEmpty = group.slots.size === 0;
    // An empty group on failed nodes may never recover, and the cluster does not need it.
    if (isEmpty && !hosts.every((node) => usable.includes(node))) continue;
    if (!group.hasLeader) return `waiting for a leader of group ${group.id}`;
    if (isEmpty) continue;
    const faulty = nodes.find(({ id, fault }) => fault !== "" && hosts.includes(id));
    if (faulty !== undefined) return `node ${faulty.id} ${faulty.fault}`;
    if (!hasItsHosts(map, group)) return replicasText(state, group);
    if (group.id >= map.openGroups) return `group ${group.id} is being emptied`;
  }
  const owned = sum(groups.map(({ slots }) => slots.size));
  return owned === ownSlots(map).size ? null : "hash slots are in transit";
}

function replicasText({ map }: ClusterState, { id }: GroupState): string {
  return `group ${id} is being copied to ${nodesText(hostsOf(map, id))}`;
}

function standingWarnings(state: ClusterState): string[] {
  const { nodes, groups, tenants } = state;
  const faults = nodes
    .filter(({ fault }) => fault !== "")
    .map(({ id, fault }) => `node ${id} ${fault}, so it receives no replicas or hash slots`);
  if (nodes.length <= replicaCount(state)) return [];
  const tangled = groups.flatMap(({ id, load }) =>
    (load?.tangled ?? []).map((namespace) => {
      const tenant = tenants.get(namespace);
      return (
        `requests${tenant === undefined ? "" : ` of tenant ${tenant}`} keep combining unrelated keys, ` +
        `which must therefore stay in one group (now group ${id}); give keys that are used together a ` +
        "common hash tag, as in {order:7}:stock"
      );
    }),
  );
  return [...faults, ...tangled];
}

/** Computes `paxlock_desired_nodes`. The unit of growth is a _set_: as many nodes as a group has replicas. */
import { MEMBERS_MAX } from "../../base/limits.ts";
import { isBalancing } from "../../machine/cluster/placement.ts";
import type { DominantNode } from "../status/command-rates.ts";
import type { ClusterState, GroupState } from "./cluster-state.ts";
import { rateOf, replicaCount, sum } from "./cluster-state.ts";
import { indivisibleParts } from "./pick-slots.ts";
import { MEMORY_HIGH } from "./slot-moves.ts";

/** Moving less than this fraction of a node's capacity away from a hot slot is not worth another set. */
const RELIEF_MIN = 0.1;

export interface DesiredNodes {
  readonly count: number;
  /** The reasons why further nodes would not help, although the load exceeds the capacity. */
  readonly warnings: readonly string[];
}

/**
 * Returns the number of nodes that would keep each node within its capacity and below 70% of its memory limit, as far
 * as added nodes can do so. It is a multiple of the replica count, because disjoint groups are the most efficient. Null
 * while a group's load is unknown.
 */
export function desiredNodes(
  state: ClusterState,
  dominant: DominantNode | null,
): DesiredNodes | null {
  const { map, nodes, groups, timings } = state;
  const isMeasured = ({ slots, load }: GroupState): boolean =>
    slots.size === 0 || (load?.measuredMs ?? 0) >= timings.balanceMs;
  if (!groups.every(isMeasured)) return null;
  const replicas = replicaCount(state);
  const present = Math.max(1, Math.floor(nodes.length / replicas));
  const reasons: string[] = [];
  let sets = setsFor(state, "requests", reasons);
  // The operator can remove these two obstacles at any time, so they stop growth but do not shrink the cluster.
  if (dominant !== null && sets > present) {
    sets = present;
    reasons.push(
      `node ${dominant.node} receives ${dominant.commandsPercent}% of all client commands; route clients by hash slot, or spread them with a load balancer`,
    );
  }
  sets = Math.max(1, sets, setsFor(state, "stored", reasons));
  if (!isBalancing(map) && sets > present) {
    sets = present;
    reasons.push("the balancer is off; run PAXOS.BALANCE ON");
  }
  return {
    count: replicas * Math.min(sets, Math.floor(MEMBERS_MAX / replicas)),
    warnings: reasons.map((reason) => `more nodes cannot relieve the load, because ${reason}`),
  };
}

/** Returns the sets that the requests or the stored bytes can use. An indivisible part uses at most one. */
function setsFor(state: ClusterState, basis: "requests" | "stored", reasons: string[]): number {
  const [capacity, limit] =
    basis === "requests"
      ? [state.nodeCapacity, "--node-capacity"]
      : [MEMORY_HIGH * state.bytesMax, "70% of the memory limit"];
  let [oversized, rest] = [0, 0];
  for (const group of state.groups) {
    const { slots, load, bytes } = group;
    const sets = (basis === "requests" ? rateOf(group) : bytes) / capacity;
    rest += sets;
    if (load === null || sets <= 1) continue;
    const sampled = sum(load[basis].values());
    for (const { name, weight } of indivisibleParts(slots, load[basis], load)) {
      if (sets * weight <= sampled) continue;
      oversized += 1;
      rest -= (sets * weight) / sampled;
      reasons.push(`${limit} is exceeded by ${name}, which cannot be divided`);
    }
  }
  return oversized > 0 && rest < RELIEF_MIN ? oversized : oversized + Math.ceil(rest);
}

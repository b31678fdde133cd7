/**
 * Plans the preparation of a split, which replaces the balancer's usual goal. The first rule that applies wins:
 *
 * 1. Put the replicas of each group on one side. Group 0 stays, and any other group goes where most of its hosts are.
 * 2. Open a group on a side that has none.
 * 3. Move the slots that are on the wrong side or in group 0.
 * 4. Seal the groups. If a packet that left before the seal misplaces slots, lift the seal and return to rule 3.
 */
import type { NodeId } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { Split } from "../../machine/cluster/cluster-map.ts";
import { openMoves } from "../../machine/cluster/cluster-map.ts";
import { hostsOf, isDraining, zoneOf } from "../../machine/cluster/placement.ts";
import { isLeaving, ownSlots, slotsOfNamespaces } from "../../machine/split/sides.ts";
import { chooseHosts } from "../placement/choose-hosts.ts";
import type { ClusterState, GroupState, Step } from "./cluster-state.ts";
import {
  best,
  hashSlotsText,
  nodesText,
  replicaCount,
  slotsInUse,
  usableNodes,
} from "./cluster-state.ts";
import { hasItsHosts, hasRoom } from "./repairs.ts";

/** The result of {@link planSplit} when nothing is left to prepare. */
export const SPLIT_IS_READY = "the split is prepared; paxlock split completes it";

const SUBJECT = "slots on the wrong side of the split";

/** A move that has failed is retried after this many balancing intervals. */
const RETRY_INTERVALS = 3;

const REASON = "the cluster is being split";

const sideName = (leaves: boolean): string => (leaves ? "leaving" : "staying");

/** Returns a step, or the reason for waiting. */
export function planSplit(state: ClusterState, split: Split): Step | string {
  const { map, groups, nodes } = state;
  if (split.stage === "committed") {
    const waiting = nodes.map(({ id }) => id).filter((id) => isLeaving(map, id));
    if (waiting.length === 0) return "the split is being completed";
    return `waiting for ${nodesText(waiting)} to switch to the new cluster`;
  }
  const leaderless = groups.find(({ hasLeader }) => !hasLeader);
  if (leaderless !== undefined) {
    return `group ${leaderless.id} has no leader; start a majority of ${nodesText(hostsOf(map, leaderless.id))}`;
  }
  const change = separateReplicas(state) ?? openGroup(state, true) ?? openGroup(state, false);
  if (change !== null) return change;
  const copying = groups.find((group) => !hasItsHosts(map, group));
  if (copying !== undefined) {
    return `group ${copying.id} is being copied to ${nodesText(hostsOf(map, copying.id))}`;
  }
  const waiting = awaitedMove(state);
  if (waiting !== null) return waiting;
  const move = moveMisplaced(state, split, true) ?? moveMisplaced(state, split, false);
  if (split.stage === "sealed") {
    if (move === null) return SPLIT_IS_READY;
    const reason = "hash slots are still on the wrong side";
    return { edit: { kind: "split-unseal" }, action: "lift the seal", reason };
  }
  const leaving = groups.filter((group) => groupLeaves(state, group)).map(({ id }) => id);
  const edit = { kind: "split-seal", groups: leaving } as const;
  return move ?? { edit, action: "seal the groups", reason: "each side has its own hash slots" };
}

function groupLeaves({ map }: ClusterState, { id }: GroupState): boolean {
  const hosts = hostsOf(map, id);
  return id !== 0 && 2 * hosts.filter((node) => isLeaving(map, node)).length > hosts.length;
}

function separateReplicas(state: ClusterState): Step | string | null {
  for (const group of state.groups) {
    const leaves = groupLeaves(state, group);
    const current = hostsOf(state.map, group.id);
    if (current.every((node) => isLeaving(state.map, node) === leaves)) continue;
    const hosts = hostsOnSide(state, leaves, group);
    if (typeof hosts === "string") return hosts;
    const what = group.id === 0 ? "the votes in group 0" : `group ${group.id}`;
    const edit = { kind: "hosts", group: group.id, hosts } as const;
    return { edit, action: `move ${what} to ${nodesText(hosts)}`, reason: REASON };
  }
  return null;
}

/** Returns the hosts for an existing or a new group, or the reason why there are too few. */
function hostsOnSide(
  state: ClusterState,
  leaves: boolean,
  group: GroupState | null,
): readonly NodeId[] | string {
  const { map, groups } = state;
  const current = group === null ? [] : hostsOf(map, group.id);
  const usable = usableNodes(state).filter((id) => group === null || hasRoom(state, id, group));
  const candidates = [...new Set([...current, ...usable])]
    .filter((id) => isLeaving(map, id) === leaves && !isDraining(map, id))
    .map((id) => ({ id, zone: zoneOf(map, id) }));
  const count = replicaCount(state);
  if (candidates.length < count) {
    return `the ${sideName(leaves)} side needs ${count} healthy nodes with free memory, but has ${candidates.length}`;
  }
  const others = Array.from(groups, ({ id }) => hostsOf(map, id));
  return chooseHosts(candidates, count, { others, current });
}

function openGroups(state: ClusterState, leaves: boolean): GroupState[] {
  const open = state.groups.filter(({ id }) => id !== 0 && id < state.map.openGroups);
  return open.filter((group) => groupLeaves(state, group) === leaves);
}

function openGroup(state: ClusterState, leaves: boolean): Step | string | null {
  if (openGroups(state, leaves).length > 0) return null;
  const hosts = hostsOnSide(state, leaves, null);
  if (typeof hosts === "string") return hosts;
  const members = state.nodes.filter(({ id }) => hosts.includes(id));
  return {
    edit: { kind: "open", hosts: members.map(({ id, address }) => ({ id, address })) },
    action: `open group ${state.map.openGroups} on ${nodesText(hosts)}`,
    reason: `the ${sideName(leaves)} side of the split has no group`,
  };
}

function awaitedMove({ map, groups, wallMs, timings }: ClusterState): string | null {
  const [open] = openMoves(map);
  if (open !== undefined) {
    const counted = new KeySlots(open.counted);
    const percent = Math.floor((100 * open.arrived) / Math.max(1, counted.size));
    return `move ${open.id} has moved ${percent}% of ${hashSlotsText(counted)}`;
  }
  const closing = groups.find(({ id, slots }) => id >= map.openGroups && slots.size > 0);
  if (closing !== undefined) return `group ${closing.id} is being emptied`;
  const last = map.moves.at(-1);
  if (last?.state !== "failed" || last.subject !== SUBJECT) return null;
  const isRecent = Math.abs(wallMs - last.endedMs) < RETRY_INTERVALS * timings.balanceMs;
  return isRecent ? `move ${last.id} has failed and will be retried: ${last.reason}` : null;
}

/** Moves the slots that belong on one side out of the first group that should not have them. */
function moveMisplaced(state: ClusterState, split: Split, leaves: boolean): Step | null {
  const leaving = slotsOfNamespaces(split.namespaces);
  const wanted = leaves ? leaving : ownSlots(state.map).without(leaving);
  const sources = state.groups.filter(
    (group) => group.id === 0 || groupLeaves(state, group) !== leaves,
  );
  for (const from of sources) {
    const slots = from.slots.intersection(wanted);
    if (slots.size === 0) continue;
    const { id: group } = best(openGroups(state, leaves), ({ bytes }) => [bytes]) as GroupState;
    const counted = slots.intersection(slotsInUse(state));
    return {
      edit: {
        ...{ kind: "move", subject: SUBJECT, to: { group } },
        ...{ slots: slots.text, counted: counted.text },
      },
      action: `move ${hashSlotsText(counted)} from group ${from.id} to group ${group}`,
      reason: `they belong on the ${sideName(leaves)} side of the split`,
    };
  }
  return null;
}

/** Compares a healed cluster with the layout that its cluster map asks for, and waits for the balancer to finish. */
import type { GroupId } from "../../../src/base/ids.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { GroupSummary } from "../../../src/group/summary.ts";
import { hostsOf } from "../../../src/machine/cluster/placement.ts";
import type { SimNode } from "../sim-node.ts";

/** Describes the first difference, or returns null. `nodes` are all nodes that have not left the cluster. */
export function layoutDifference(nodes: readonly SimNode[]): string | null {
  for (const node of nodes) {
    const difference = node.core === null ? "is down" : nodeDifference(node, node.core, nodes);
    if (difference !== null) return `node ${node.id} ${difference}`;
  }
  const status = nodes
    .map(({ core }) => core?.balancer.status() ?? null)
    .find((one) => one !== null);
  if (status === undefined) return "the balancer has no plan";
  // Waiting for the cooldown of moved slots would make a run several times as long.
  const isWorking = status.state === "working" && !status.detail.includes("moved recently");
  return isWorking ? `the balancer is working: ${status.detail}` : null;
}

function nodeDifference(node: SimNode, core: NodeCore, nodes: readonly SimNode[]): string | null {
  const { placement } = core.routes.map;
  if (placement === undefined) return "has no placement";
  if (placement.draining.length > 0) return `sees node ${placement.draining.join()} draining`;
  const stranger = nodes.find(({ id }) => id !== node.id && !core.outbound.isConnected(id));
  if (stranger !== undefined) return `is not connected to node ${stranger.id}`;
  for (const { id } of core.groups) {
    const difference = memberDifference(core, id, nodes) ?? replicaDifference(node, core, id);
    if (difference !== null) return `${difference} in group ${id}`;
  }
  return null;
}

function memberDifference(core: NodeCore, id: GroupId, nodes: readonly SimNode[]): string | null {
  const all = nodes.map((node) => node.id);
  const hosts = hostsOf(core.routes.map, id);
  const { summary } = core.group(id);
  if (hosts.some((host) => !all.includes(host))) return `wants the hosts ${hosts.join()}`;
  const wanted = (id === 0 ? all : hosts).map((one) => `${one}${hosts.includes(one) ? "" : "?"}`);
  const actual = summary.members.map((one) => `${one.id}${one.voter ? "" : "?"}`);
  if (actual.join() !== wanted.join()) return `sees ${actual.join()}, not ${wanted.join()},`;
  if (summary.clusterNodes.join() !== all.join()) {
    return `sees the cluster nodes ${summary.clusterNodes.join()}`;
  }
  const leader = nodes.find((node) => node.core?.replica.find(id)?.leads === true)?.core;
  if (leader === undefined || leader === null) return "has no leader";
  const [own, leaders] = [factsOf(summary), factsOf(leader.group(id).summary)];
  return own === leaders ? null : `has the summary ${own}, and the leader ${leaders},`;
}

/** The fields of a summary that are equal on all nodes once they have caught up. */
function factsOf(summary: GroupSummary): string {
  const { leader, leaderless, appliedIndex, lockVersion, stateBytes, waiterCount } = summary;
  const { slots, ownership } = summary;
  return JSON.stringify({
    ...{ leader, leaderless, appliedIndex, lockVersion, stateBytes, waiterCount },
    ...{ slots: slots.text, version: ownership.version },
  });
}

function replicaDifference({ id, disk }: SimNode, core: NodeCore, group: GroupId): string | null {
  const isHost = group === 0 || hostsOf(core.routes.map, group).includes(id);
  const hasReplica = core.replica.find(group) !== undefined;
  if (hasReplica !== isHost) return isHost ? "has no replica" : "still has a replica";
  if ((core.group(group).hosted !== null) !== isHost) return "sends requests the wrong way";
  if (isHost) return null;
  if (disk.state(group) !== undefined) return "still has a checkpoint";
  return disk.logBytes(group) === 0 ? null : "still has log records";
}

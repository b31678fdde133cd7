/**
 * The parts of a split that need no operator: each leader logs the seal that the cluster map asks for, and after the
 * point of no return the leader of group 0 removes the leaving nodes.
 *
 * [X4] Group 0 keeps the seed and the leaving nodes until a majority of the new cluster's voters have stored the seed.
 * The other leaving nodes get it from those voters as a snapshot.
 */
import type { GroupId, NodeId } from "../../base/ids.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import type { Split } from "../../machine/cluster/cluster-map.ts";
import type { Operation } from "../../machine/operation.ts";
import { placementVersion } from "../../machine/cluster/placement.ts";
import { sealOperation } from "../../machine/split/seal.ts";
import { partOfNode } from "../../machine/split/sides.ts";
import { splitOperation } from "../../machine/split/steps.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { nodesText } from "../balance/cluster-state.ts";
import { WriteGuard } from "../write-guard.ts";

export class SplitPolicy {
  readonly #context: NodeContext;
  readonly #guard = new WriteGuard();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Call this periodically on every node. */
  run(): void {
    const { hosted, routes } = this.#context;
    const { map } = routes;
    if (map.sealVersion === undefined) return;
    for (const group of hosted) {
      if (!group.leads) continue;
      const sealVersion = group.summary.ownership.seal?.version ?? 0;
      if (sealVersion < map.sealVersion) this.#write(group.id, sealOperation(map, group.id));
      else if (group.id === 0 && map.split?.stage === "committed") this.#release(group, map.split);
    }
  }

  /**
   * Removes the leaving nodes from group 0, and then finishes the split. A leaving node that is no longer a member has
   * either switched, or been removed by an operator.
   */
  #release(group: HostedGroup, { nodes, voters }: Split): void {
    const { members, outbound, reports, routes } = this.#context;
    const waiting = nodes.filter((node) => members.some(({ id }) => id === node));
    if (waiting.length === 0) {
      const note = { action: "complete the split", reason: "the leaving nodes have left" };
      this.#write(0, splitOperation({ kind: "split-finish" }, placementVersion(routes.map), note));
      return;
    }
    const hasMajority = 2 * voters.filter((node) => waiting.includes(node)).length < voters.length;
    const isAbsent = (node: NodeId): boolean =>
      !outbound.isConnected(node) || reports.diskFailureOf(node) !== "";
    const id = waiting.find((node) => outbound.hasSeceded(node) || (hasMajority && isAbsent(node)));
    if (id !== undefined) removeLeavingNode(this.#context, group, id);
  }

  #write(group: GroupId, operation: Operation): void {
    this.#guard.writeIfIdle(this.#context.group(group), operation);
  }
}

/** Tries to remove a leaving node from group 0. The node has no other replicas on this side. */
export function removeLeavingNode(context: NodeContext, first: HostedGroup, id: NodeId): void {
  if (first.changeMembers({ kind: "remove", id }) === null) context.wake(0);
}

/**
 * Returns the reason why an operator must not remove a leaving node, or null. Once a majority of the new cluster's voters
 * has been removed, the split finishes and deletes the seed, which may be the only copy [X4].
 */
export function seedLossError(
  { members, outbound }: NodeContext,
  { voters, tenants }: Split,
  node: NodeId,
): string | null {
  if (!voters.includes(node) || voters.some((voter) => outbound.hasSeceded(voter))) return null;
  const remaining = members.filter(({ id }) => id !== node && voters.includes(id));
  if (2 * remaining.length > voters.length) return null;
  return (
    `none of ${nodesText(voters)} is known to have switched to the new cluster, so removing node ${node} could lose ` +
    `${tenants.length === 1 ? "tenant" : "tenants"} ${tenants.join(", ")} for good; start the leaving nodes, or if they ` +
    `will never return, run PAXOS.SPLIT ABANDON ${node}`
  );
}

/** Returns the reason why PAXOS.SPLIT ABANDON must not give up a leaving node, or null. A running node switches by itself. */
export function runningNodeError(
  { members, outbound, routes }: NodeContext,
  node: NodeId,
): string | null {
  const isWaitedFor =
    partOfNode(routes.map, node) !== undefined && members.some(({ id }) => id === node);
  if (!isWaitedFor || !outbound.isConnected(node)) return null;
  return `node ${node} is running, and can still switch to the new cluster; to give it up, stop it first`;
}

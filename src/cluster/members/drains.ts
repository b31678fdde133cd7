/**
 * Removes nodes from a cluster with placement. Runs on the leader of group 0.
 *
 *     PAXOS.REMOVENODE ─▶ draining ─▶ in no list of hosts ─▶ in no other group, and no voter ─▶ removed
 *                         the map     the balancer           the leaders of the groups         this file
 *
 * The mark in the map is the only state, so the removal finishes even if the client or the leader goes away.
 */
import type { NodeId } from "../../base/ids.ts";
import type { RequestContext } from "../../group/request.ts";
import { IGNORE_REPLY } from "../../group/request.ts";
import { placementOperation } from "../../machine/moves/map-operations.ts";
import { hostsOf, isDraining, placementVersion } from "../../machine/cluster/placement.ts";
import { ownGroups } from "../../machine/split/sides.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { Balancer } from "../balance/balancer.ts";
import type { ClusterState } from "../balance/cluster-state.ts";
import { nodesText, replicaCount, sum } from "../balance/cluster-state.ts";
import { substitute } from "../balance/repairs.ts";
import { WriteGuard } from "../write-guard.ts";

export class Drains {
  readonly #context: NodeContext;
  readonly #balancer: Balancer;
  readonly #guard = new WriteGuard();
  /** The node whose removal this leader has proposed, or 0. */
  #removing: NodeId = 0;

  constructor(context: NodeContext, balancer: Balancer) {
    this.#context = context;
    this.#balancer = balancer;
  }

  /**
   * Tries to mark nodes as draining. Returns the reason why they cannot be removed, or null. Call it until the marks are
   * set.
   */
  start(nodes: readonly NodeId[], context: RequestContext): string | null {
    const cluster = this.#balancer.clusterState();
    if (cluster === null) return null;
    const error = removalError(cluster, nodes);
    if (error === null) this.#mark(nodes, true, context);
    return error;
  }

  /** Tries to stop draining a node, unless it is too late. Call it until the node is no longer marked as draining. */
  cancel(node: NodeId, context: RequestContext): void {
    if (node === this.#removing) return;
    this.#mark([node], false, context);
  }

  /** Removes a node that has been drained. Call this periodically. */
  run(): void {
    const { routes, members } = this.#context;
    const { hosted } = this.#context.group(0);
    if (hosted?.leads !== true || !members.some(({ id }) => id === this.#removing))
      this.#removing = 0;
    // The operator may stop a removed node at once, so no voter of group 0 may still count on its vote [G1].
    if (hosted?.leads !== true || this.#guard.isBusy(0) || !hosted.membersAreSettled) return;
    if (hosted.agreement.isSuspended) return;
    const node = members.find(({ id }) => isDraining(routes.map, id) && this.#isDrained(id))?.id;
    if (node === undefined || !this.#context.clients.prepareRemoval(node)) return;
    if (hosted.changeMembers({ kind: "remove", id: node }) !== null) return;
    this.#removing = node;
    this.#context.wake(0);
  }

  #isDrained(node: NodeId): boolean {
    const { groups, routes } = this.#context;
    if (groups.length < ownGroups(routes.map).length) return false;
    return groups.every(({ id, leaderSummary, summary }) => {
      if (hostsOf(routes.map, id).includes(node)) return false;
      if (id === 0) return !summary.members.some((member) => member.id === node && member.voter);
      // A summary that does not show the desired hosts yet may be older than the node's membership.
      const ids = leaderSummary.members.map((member) => member.id);
      const isCurrent =
        !summary.leaderless && hostsOf(routes.map, id).every((host) => ids.includes(host));
      return isCurrent && !ids.includes(node);
    });
  }

  /**
   * Sets or clears the nodes' draining marks in the cluster map. The compare-and-set fails if another operator was
   * faster. The caller then checks its conditions again. Several marks take consecutive versions, so the balancer
   * cannot act between them.
   */
  #mark(nodes: readonly NodeId[], draining: boolean, context: RequestContext): void {
    if (this.#guard.isBusy(0)) return;
    const sink = { ...IGNORE_REPLY, context };
    const version = placementVersion(this.#context.routes.map);
    for (const [index, node] of nodes.entries()) {
      const note = draining
        ? { action: `drain node ${node}`, reason: "PAXOS.REMOVENODE" }
        : { action: `stop draining node ${node}`, reason: "PAXOS.ADDNODE" };
      const expected = version + index;
      const operation = placementOperation({ kind: "drain", node, draining }, { expected, note });
      this.#guard.write(this.#context.group(0), operation, { sink });
    }
  }
}

/** Returns the reason why draining all of these nodes could not finish, or null. */
export function removalError(cluster: ClusterState, leaving: readonly NodeId[]): string | null {
  const { map, nodes, groups, bytesMax } = cluster;
  const replicas = replicaCount(cluster);
  const draining = nodes.map(({ id }) => id).filter((id) => isDraining(map, id));
  const remaining = nodes.length - draining.length - leaving.length;
  if (remaining < replicas) {
    const others = draining.length === 0 ? "" : ` and ${nodesText(draining)} (being removed)`;
    return `each group needs ${replicas} replicas, but only ${remaining} nodes would remain without ${nodesText(leaving)}${others}; add a node first`;
  }
  if (replicas * sum(groups.map(({ bytes }) => bytes)) > remaining * bytesMax) {
    return `the keys do not fit in the memory of the remaining ${remaining} nodes; add a node first`;
  }
  for (const group of groups) {
    // Each replica needs a substitute of its own.
    let candidates = nodes.filter(({ id }) => !leaving.includes(id));
    for (const node of leaving.filter((id) => hostsOf(map, group.id).includes(id))) {
      const found = substitute({ ...cluster, nodes: candidates }, group, node);
      if (typeof found === "string") return `node ${node} cannot leave group ${group.id}: ${found}`;
      candidates = candidates.filter(({ id }) => id !== found);
    }
  }
  return null;
}

/**
 * PAXOS.REMOVENODE CHECK and DRAIN, which consider several nodes together. The leader of group 0 runs them.
 * Nodes that are not members are ignored, so that an interrupted removal can be repeated.
 */
import type { NodeId } from "../../base/ids.ts";
import { OK } from "../../base/reply.ts";
import type { Reply } from "../../base/reply.ts";
import * as errors from "../../admin/errors.ts";
import { hasLeader } from "../../group/group.ts";
import { onBehalfOf } from "../../group/request.ts";
import { isDraining } from "../../machine/cluster/placement.ts";
import { SPLIT_IN_PROGRESS } from "../../machine/split/rules.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AdminRequest } from "../admin-request.ts";
import { hasWaitedEnough, isMember, leadOrForward, reject } from "../admin-request.ts";
import type { Balancer } from "../balance/balancer.ts";
import { nodesText } from "../balance/cluster-state.ts";
import type { Task } from "../task.ts";
import { nextTick } from "../task.ts";
import type { Drains } from "./drains.ts";
import { removalError } from "./drains.ts";

export function* removeSeveral(
  context: NodeContext,
  request: AdminRequest,
  { balancer, drains }: { readonly balancer: Balancer; readonly drains: Drains },
): Task<Reply> {
  const [, word, ...ids] = request.args;
  for (; ; yield* nextTick()) {
    if (!isMember(context, context.self)) return errors.NO_MEMBER;
    if (leadOrForward(context, request) === null) continue;
    const { map } = context.routes;
    const nodes = context.members
      .map(({ id }) => id)
      .filter((id) => ids.map(Number).includes(id) && !isDraining(map, id));
    if (map.placement === undefined) {
      if (word === "drain") return errors.NO_PLACEMENT;
      const error = majorityError(context, nodes);
      return error === null ? OK : reject(error);
    }
    if (nodes.length === 0) return OK;
    if (map.split !== undefined) return reject(SPLIT_IN_PROGRESS);
    const cluster = balancer.clusterState();
    if (cluster === null) continue;
    const error = removalError(cluster, nodes);
    if (error !== null) {
      if (context.groups.every(hasLeader) || hasWaitedEnough(context, request))
        return reject(error);
      continue;
    }
    if (word === "check") return OK;
    request.mayHaveRun = true;
    drains.start(nodes, onBehalfOf(request.sink));
  }
}

/** Returns an error message if removing `nodes` would leave a group without a reachable majority, or null. */
export function majorityError(
  { self, outbound, groups, reports }: NodeContext,
  nodes: readonly NodeId[],
): string | null {
  for (const { id: group, summary, hosted } of groups) {
    const all = summary.members.filter(({ voter }) => voter);
    const voters = all.filter(({ id }) => !nodes.includes(id));
    if (voters.length === all.length) continue;
    if (voters.length === 0) {
      const last = nodes.length === 1 ? "is the last voter" : "are the last voters";
      return `${nodesText(nodes)} ${last}; add another node first`;
    }
    const live = voters.filter(({ id }) =>
      id === self
        ? hosted?.agreement.isQuarantined !== true
        : outbound.isConnected(id) && !reports.isQuarantined(id, group),
    );
    if (live.length > voters.length / 2) continue;
    return (
      `without ${nodesText(nodes)} only ${live.length} of ${voters.length} voters can be reached, ` +
      "which is not a majority; start the other nodes or add a node first"
    );
  }
  return null;
}

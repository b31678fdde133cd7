/** Runs PAXOS.HANDOVER on the leader of the group. */
import type { GroupId, NodeId } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { Group } from "../../group/group.ts";
import { findGroup } from "../../group/group.ts";
import { hostsOf } from "../../machine/cluster/placement.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AdminRequest } from "../admin-request.ts";
import { forwardToLeader, hasWaitedEnough, markStarted, reject } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { nextTick } from "../task.ts";
import type { LeadershipPolicy } from "./leadership-policy.ts";

export function* handOver(
  context: NodeContext,
  request: AdminRequest,
  leadership: LeadershipPolicy,
  { id, node }: { readonly id: GroupId; readonly node: NodeId },
): Task<Reply> {
  for (; ; yield* nextTick()) {
    const group = findGroup(context.groups, id);
    if (group === undefined) return reject(`there is no group ${id}`);
    const error = candidateError(context, group, node);
    if (error !== null) return reject(error);
    const { summary, hosted } = group;
    // Without a replica, this node may not know yet that the leader has changed.
    if (summary.leader === node && (hosted !== null || request.isStarted)) break;
    if (request.isStarted) continue;
    if (hosted?.isLeader !== true) {
      forwardToLeader(context, request, group);
      continue;
    }
    if (hosted.progress.isReconfiguring || leadership.mayHaveJustStarted(node, hosted)) continue;
    if (hosted.handOver(node)) markStarted(context, request, group);
    else if (!context.outbound.isConnected(node) || hasWaitedEnough(context, request)) {
      return reject(
        `node ${node} cannot take over group ${id} now: it does not reply or is too far behind; PAXOS.STATUS shows its lag`,
      );
    }
  }
  leadership.manual.completed(id, node);
  return OK;
}

function candidateError(
  { routes: { map } }: NodeContext,
  { id, summary }: Group,
  node: NodeId,
): string | null {
  const member = summary.members.find((one) => one.id === node);
  if (member === undefined) return `node ${node} is not a member of group ${id}`;
  if (member.voter) return null;
  return map.placement !== undefined && !hostsOf(map, id).includes(node)
    ? `node ${node} does not vote in group ${id}, so it cannot lead it`
    : `node ${node} is still catching up in group ${id}; it can lead once it is a voter`;
}

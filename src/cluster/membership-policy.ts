/**
 * Propagates membership changes from group 0 to the other groups.
 *
 * Operators change only group 0. The leader of every other group copies that membership one change at a time, so an
 * interrupted change completes without the operator.
 */
import type { NodeId } from "../base/ids.ts";
import type { Member, MemberChange } from "../paxos/members.ts";
import type { HostedGroup } from "../group/hosted-group.ts";
import { isCaughtUp, type LeadershipPolicy } from "./leadership-policy.ts";
import type { NodeContext } from "../router/node-context.ts";

/** Starts the next membership change in each group that this node leads. */
export function advanceMemberships(context: NodeContext, leadership: LeadershipPolicy): void {
  for (const group of context.hosted) {
    const change = group.leads ? nextChange(group, context.members) : null;
    if (change === null) continue;
    // A leader cannot remove itself, so it transfers leadership and leaves the removal to its successor.
    if (change.kind === "remove" && change.id === context.self) leadership.giveUp(group);
    else if (group.changeMembers(change) === null) context.wake(group.id);
  }
}

/** Returns the next change toward `wanted`: first add missing nodes, then promote learners, then remove extra nodes. */
function nextChange(group: HostedGroup, wanted: readonly Member[]): MemberChange | null {
  const { members } = group.summary;
  const missing = wanted.find(({ id }) => !members.some((member) => member.id === id));
  if (missing !== undefined) return { kind: "add", id: missing.id, address: missing.address };
  const ready = members.find(({ id, voter }) => !voter && mayPromote(group, id));
  if (ready !== undefined) return { kind: "promote", id: ready.id };
  const extra = members.find(({ id }) => !wanted.some((member) => member.id === id));
  return extra === undefined ? null : { kind: "remove", id: extra.id };
}

function mayPromote(group: HostedGroup, node: NodeId): boolean {
  // A learner that has never replied is not caught up, even if the log is short.
  return group.progress.chosenAt(node) > 0 && isCaughtUp(group, node);
}

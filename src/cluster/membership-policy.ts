/**
 * Carries changes of membership through: operators change group 0, and the leader of every other group
 * follows what group 0 says, one step at a time, so that a change that was interrupted finishes by
 * itself.
 */
import type { NodeId } from "../base/ids.ts";
import type { Member, MemberChange } from "../paxos/members.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import { lacksLittle, type LeadershipPolicy } from "./leadership-policy.ts";
import type { NodeContext } from "../router/node-context.ts";

/** Takes the next step in each group that this node leads. */
export function advanceMemberships(context: NodeContext, leadership: LeadershipPolicy): void {
  for (const group of context.groups) {
    const change = group.leads ? nextChange(group, context.members) : null;
    if (change === null) continue;
    // A leader does not remove itself: the next one does.
    if (change.kind === "remove" && change.id === context.self) leadership.giveUp(group);
    else if (group.changeMembers(change) === null) context.wake(group.id);
  }
}

/** The change that brings a group nearer to `wanted`, the members of group 0, and lets all vote. */
function nextChange(group: GroupReplica, wanted: readonly Member[]): MemberChange | null {
  const { members } = group;
  const missing = wanted.find(({ id }) => !members.some((member) => member.id === id));
  if (missing !== undefined) return { kind: "add", id: missing.id, address: missing.address };
  const ready = members.find(({ id, voter }) => !voter && hasCaughtUp(group, id));
  if (ready !== undefined) return { kind: "promote", id: ready.id };
  const extra = members.find(({ id }) => !wanted.some((member) => member.id === id));
  return extra === undefined ? null : { kind: "remove", id: extra.id };
}

function hasCaughtUp(group: GroupReplica, node: NodeId): boolean {
  // A node that has said nothing yet knows of nothing.
  return group.paxos.chosenAt(node) > 0 && lacksLittle(group, node);
}

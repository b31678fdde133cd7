/** The conditions under which a leader may start a membership change [P10]. */
import type { NodeId } from "../base/ids.ts";
import type { Leadership } from "./leadership.ts";
import type { Member, MemberChange } from "./members.ts";
import { changed } from "./members.ts";
import { Membership } from "./membership.ts";

/** Returns the members after `change`, or an error message if the leader `self` must reject it. */
export function validateChange(
  change: MemberChange,
  self: NodeId,
  membership: Membership,
  leadership: Pick<Leadership, "isChanging" | "handoverTo" | "aliveOf">,
): readonly Member[] | string {
  if (leadership.isChanging) return "a change of membership is under way; wait for its end";
  if (leadership.handoverTo !== null) {
    return `the group is being handed over to node ${leadership.handoverTo}; ask that one`;
  }
  const members = changed(membership.members, change);
  if (typeof members === "string") return members;
  if ((change.kind === "remove" || change.kind === "demote") && change.id === self) {
    return `node ${self} leads the group; hand it over to another node first`;
  }
  const next = new Membership(members);
  if (change.kind === "promote" || membership.has(change.id)) {
    const alive = leadership.aliveOf(next);
    if (alive.length < next.quorum) {
      return (
        `of the voters ${next.voters.join(", ")} only ${alive.join(", ")} answered lately, ` +
        "which is no majority; see to it that more of them run"
      );
    }
  }
  return members;
}

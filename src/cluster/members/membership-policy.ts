/**
 * Steers the members of each group toward their goal, one change at a time [P10]. The goal is stored in group 0, so an
 * interrupted change completes without the operator.
 *
 * Without placement, the goal is the membership of group 0, which only operators change. With placement, it is the
 * group's hosts in the cluster map. Group 0 then keeps all nodes as members, and its hosts are its voters.
 */
import type { LogIndex, Millis, NodeId } from "../../base/ids.ts";
import { hostsOf, placementVersion } from "../../machine/cluster/placement.ts";
import type { Member, MemberChange } from "../../paxos/members.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import { isMember } from "../admin-request.ts";
import { isCaughtUp, type LeadershipPolicy } from "../leaders/leadership-policy.ts";
import { isRosterBehind } from "./roster-policy.ts";
import { READ_VERSION, readLatestVersion } from "../../router/lock-version.ts";
import type { NodeContext } from "../../router/node-context.ts";

export class MembershipPolicy {
  readonly #context: NodeContext;
  readonly #leadership: LeadershipPolicy;
  /** For a group's member list, a version of group 0 that is at least as new. Infinity while it is being read. */
  readonly #goalVersions = new WeakMap<readonly Member[], LogIndex>();
  /** For each member without a connection, since when this node has seen it so. */
  #absentSince = new Map<NodeId, Millis>();

  constructor(context: NodeContext, leadership: LeadershipPolicy) {
    this.#context = context;
    this.#leadership = leadership;
  }

  /** Starts the next membership change in each group that this node leads. */
  run(): void {
    const context = this.#context;
    this.#notifyRemovedLeaders();
    const lost = this.#lostNodes();
    for (const group of context.hosted) {
      const change = group.leads ? nextChange(context, group, this.#leadership, lost) : null;
      if (change === null || group.agreement.isSuspended) continue;
      if (group.id === 0 && change.kind === "promote" && isRosterBehind(context)) continue;
      // A leader cannot remove or demote itself, so it transfers leadership and leaves that to its successor.
      if (change.id === context.self) this.#leadership.giveUp(group);
      else if (this.#mayUndoChange(group, change)) continue;
      else if (group.changeMembers(change) === null) context.wake(group.id);
    }
  }

  /** Returns the members that have been unreachable for `--replace-after`. Call it regularly. */
  #lostNodes(): NodeId[] {
    const { self, members, outbound, clock, timings } = this.#context;
    const nowMs = clock.monotonicMs();
    const absent = members.filter(({ id }) => id !== self && !outbound.isConnected(id));
    this.#absentSince = new Map(absent.map(({ id }) => [id, this.#absentSince.get(id) ?? nowMs]));
    return [...this.#absentSince].flatMap(([id, sinceMs]) =>
      nowMs - sinceMs >= timings.replaceAfterMs ? id : [],
    );
  }

  /**
   * A node that has missed its removal from group 0 receives no more entries of that group, so it would never give up the
   * other groups that it leads. With placement, a node leaves group 0 last.
   */
  #notifyRemovedLeaders(): void {
    const context = this.#context;
    const first = context.group(0).hosted;
    if (first?.leads !== true || context.routes.map.placement !== undefined) return;
    for (const { leader } of context.groups.map(({ summary }) => summary)) {
      if (leader === 0 || isMember(context, leader)) continue;
      first.notifyRemoved(leader);
      context.wake(0);
    }
  }

  /**
   * True until this node's copy of group 0 is known to be as new as the group's members. An older copy would undo the
   * latest change. Without placement, that closes and reopens a reply window, so a resent write would run twice.
   */
  #mayUndoChange({ summary }: HostedGroup, { kind }: MemberChange): boolean {
    const first = this.#context.group(0);
    if (kind === "promote" || summary.clusterNodes.length > 0) return false;
    // The read succeeds only if this node has the lease of group 0.
    if (first.tryRead(READ_VERSION) !== undefined) return false;
    const { members } = summary;
    const versions = this.#goalVersions;
    if (!versions.has(members)) {
      versions.set(members, Infinity);
      readLatestVersion(first, (version) => {
        if (version === null) versions.delete(members);
        else versions.set(members, version);
      });
    }
    return first.summary.lockVersion < (versions.get(members) ?? Infinity);
  }
}

function nextChange(
  context: NodeContext,
  group: HostedGroup,
  leadership: LeadershipPolicy,
  lost: readonly NodeId[],
): MemberChange | null {
  const isPlaced = context.routes.map.placement !== undefined;
  // Do not remove a member before the group has logged the cluster's node list, or the removed node could no
  // longer forward writes [G3]. If the group has the list but the map has no placement, this node's copy of the
  // map is stale.
  if (isPlaced !== group.summary.clusterNodes.length > 0) return null;
  // A map that is older than the seal may name hosts on the other side of a split.
  if (placementVersion(context.routes.map) < (group.summary.ownership.seal?.version ?? 0))
    return null;
  return isPlaced ? towardHosts(context, group, leadership, lost) : towardMembers(context, group);
}

/**
 * Returns the next membership change toward the group's desired hosts, or null. No step reduces the number of failures
 * that the group survives, even if this node's map is out of date. A learner counts for no majority, and is promoted
 * only while it works. A voter leaves only if more than the desired number remain, and only if it is unreachable or all
 * desired hosts are working voters.
 *
 * A `lost` voter leaves just before its successor's promotion instead. With four voters of which one is lost, the
 * successor's failure would stop the group. A node that may only be restarting keeps its vote, because a group of two
 * voters cannot recover from the loss of a disk. If the successor fails before its promotion, the lost voter does not
 * regain its vote.
 */
function towardHosts(
  context: NodeContext,
  group: HostedGroup,
  leadership: LeadershipPolicy,
  lost: readonly NodeId[],
): MemberChange | null {
  const { self, outbound, reports } = context;
  const { members, clusterNodes } = group.summary;
  const hosts = hostsOf(context.routes.map, group.id);
  const isReachable = (id: NodeId): boolean =>
    id === self || (outbound.isConnected(id) && !reports.isQuarantined(id, group.id));
  const isWorking = (id: NodeId): boolean =>
    isReachable(id) && reports.diskFailureOf(id) === "" && mayPromote(group, id);
  const desired = members.filter(({ id }) => hosts.includes(id));
  const extra = members.filter(({ id }) => !hosts.includes(id));
  const voters = members.filter(({ voter }) => voter);
  const leaving = extra.filter(({ voter }) => voter).map(({ id }) => id);

  const mayLeaveFirst =
    voters.length >= hosts.length &&
    2 * voters.filter(({ id }) => isWorking(id)).length >= voters.length &&
    (group.id !== 0 || !isRosterBehind(context));
  const first = mayLeaveFirst ? leaving.find((node) => lost.includes(node)) : undefined;
  const ready = desired.find(
    ({ id, voter }) =>
      !voter && isWorking(id) && leadership.hasOutwaitedLease(id, group, first !== undefined),
  );
  if (ready !== undefined)
    return first === undefined ? { kind: "promote", id: ready.id } : { kind: "demote", id: first };
  const learner = extra.find(({ voter }) => !voter);
  if (learner !== undefined && group.id !== 0 && group.membersAreSettled) {
    return { kind: "remove", id: learner.id };
  }
  const missing = context.members.find(
    ({ id }) => hosts.includes(id) && !desired.some((member) => member.id === id),
  );
  // A member may become the leader, whose own writes bypass admission. So the node list that fences Redlock votes must
  // be logged first [G3].
  if (missing !== undefined && clusterNodes.includes(missing.id)) {
    return { kind: "add", id: missing.id, address: missing.address };
  }

  if (voters.length <= hosts.length) return null;
  const isComplete =
    desired.length === hosts.length && desired.every(({ id, voter }) => voter && isWorking(id));
  // The leader leaves last, so that its successor is one of the desired hosts.
  const id =
    leaving.find((node) => !isReachable(node)) ??
    (isComplete ? (leaving.find((node) => node !== self) ?? leaving[0]) : undefined);
  // A removed node deletes its replica, so it is demoted first. It is removed once the other voters durably know that
  // they no longer need its vote [G1].
  return id === undefined ? null : { kind: "demote", id };
}

/**
 * Returns the next change toward the members of group 0: first add missing nodes, then promote learners, then remove extra
 * nodes. A removed leader leaves additions and removals to its successor, because it can no longer read group 0.
 */
function towardMembers(context: NodeContext, group: HostedGroup): MemberChange | null {
  const { self, members: wanted } = context;
  const { members } = group.summary;
  const isRemoved = !isMember(context, self);
  const missing = wanted.find(({ id }) => !members.some((member) => member.id === id));
  if (missing !== undefined && !isRemoved)
    return { kind: "add", id: missing.id, address: missing.address };
  const ready = members.find(({ id, voter }) => !voter && mayPromote(group, id));
  if (ready !== undefined) return { kind: "promote", id: ready.id };
  if (isRemoved) return { kind: "remove", id: self };
  const extra = members.find(({ id }) => !wanted.some((member) => member.id === id));
  return extra === undefined ? null : { kind: "remove", id: extra.id };
}

function mayPromote(group: HostedGroup, node: NodeId): boolean {
  // A learner that has never replied is not caught up, even if the log is short.
  return group.progress.chosenAt(node) > 0 && isCaughtUp(group, node);
}

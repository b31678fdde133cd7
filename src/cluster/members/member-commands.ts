/** The steps of PAXOS.ADDNODE, PAXOS.UPDATENODE and PAXOS.REMOVENODE. `admin.ts` repeats a step until it has a reply. */
import type { NodeId } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { causeOf, OK } from "../../base/reply.ts";
import * as errors from "../../group/error-replies.ts";
import type { Group } from "../../group/group.ts";
import { hasLeader } from "../../group/group.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import { onBehalfOf } from "../../group/request.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { isDraining } from "../../machine/placement.ts";
import { SPLIT_IN_PROGRESS } from "../../machine/split/rules.ts";
import { partOfNode } from "../../machine/split/sides.ts";
import type { MemberChange } from "../../paxos/members.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { additionError, AddressProbe, updateError } from "./address-checks.ts";
import { ALREADY_RECORDED } from "./address-policy.ts";
import type { Step, Task } from "../admin-task.ts";
import {
  forwardToLeader,
  isMember,
  markStarted,
  reject,
  rejectIfLasting,
  WAIT,
} from "../admin-task.ts";
import type { Drains } from "./drains.ts";
import { LeadershipCheck } from "../leaders/leadership-check.ts";
import type { LeadershipPolicy } from "../leaders/leadership-policy.ts";
import { RecentRemovals } from "./recent-removals.ts";
import { majorityError } from "./removals.ts";
import { isFormerMember, isRosterBehind } from "./roster-policy.ts";
import { seedLossError } from "../split/split-policy.ts";

export class MemberCommands {
  readonly #context: NodeContext;
  readonly #leadership: LeadershipPolicy;
  readonly #drains: Drains;
  readonly #removals: RecentRemovals;

  constructor(context: NodeContext, leadership: LeadershipPolicy, drains: Drains) {
    this.#context = context;
    this.#leadership = leadership;
    this.#drains = drains;
    this.#removals = new RecentRemovals(context);
  }

  tick(): void {
    this.#removals.observe();
  }

  /** Marks a PAXOS.REMOVENODE whose drain has appeared in the cluster map. Ignores other commands. */
  noteDrain(task: Task): void {
    const { name, args } = task;
    if (name !== "paxos.removenode" || !isDraining(this.#context.routes.map, Number(args[1])))
      return;
    task.hasSeenDrain = true;
    task.mayHaveRun = true;
  }

  addNode(task: Task, node: NodeId, address: string): Step {
    const group = this.#context.group(0);
    const { hosted } = group;
    if (!isMember(this.#context, this.#context.self)) return errors.NO_MEMBER;
    if (task.isStarted) return isMember(this.#context, node) ? okWhenDurable([group]) : WAIT;
    if (isFormerMember(this.#context, node)) {
      return reject(
        `node ${node} has been removed, and its id cannot be used again; start the node with an empty data directory, a new --node-id and --join yes`,
      );
    }
    if (this.#removals.mayResend(node)) {
      task.sinceTick = this.#context.tick;
      return WAIT;
    }
    if (hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (!canChangeMembers(hosted)) return WAIT;
    if (this.#context.routes.map.split !== undefined) return reject(SPLIT_IN_PROGRESS);
    const part = partOfNode(this.#context.routes.map, node);
    if (part !== undefined) {
      return reject(`a split has taken node ${node} to cluster ${part.cluster}; use another id`);
    }
    if (isDraining(this.#context.routes.map, node)) {
      const member = group.summary.members.find(({ id }) => id === node);
      if (member !== undefined && member.address !== address)
        return reject(`node ${node} is being removed`);
      this.#drains.cancel(node, onBehalfOf(task.sink));
      return WAIT;
    }
    // Adding a node is idempotent, because the client may have missed the first reply.
    const known = group.summary.members.find(({ id }) => id === node);
    if (known !== undefined && known.address === address)
      return markStarted(this.#context, task, group);
    if (known !== undefined)
      return reject(`node ${node} is already a member; PAXOS.UPDATENODE changes its address`);
    task.probe ??= new AddressProbe(this.#context, node, address);
    if (task.probe.isRunning || isRosterBehind(this.#context)) return WAIT;
    const error =
      additionError(this.#context, task.probe) ??
      hosted.changeMembers({ kind: "add", id: node, address });
    return error === null ? markStarted(this.#context, task, group) : reject(error);
  }

  /** `AddressPolicy` has probed the address already, and appends the address that it expects to replace. */
  updateNode(task: Task, node: NodeId, address: string): Step {
    const { self, members, outbound, routes } = this.#context;
    const group = this.#context.group(0);
    const { hosted, summary } = group;
    const current = members.find(({ id }) => id === node)?.address;
    if (!isMember(this.#context, self)) return errors.NO_MEMBER;
    if (task.isStarted) return current === address ? okWhenDurable([group]) : WAIT;
    if (hosted?.isLeader !== true) {
      const { leader } = summary;
      const isOld = outbound.releaseLevelOf(leader) < FEATURES.addressChanges;
      if (!isOld || !outbound.isConnected(leader))
        return forwardToLeader(this.#context, task, group);
      return reject(`node ${leader} leads group 0 and cannot change addresses; upgrade it first`);
    }
    if (!canChangeMembers(hosted)) return WAIT;
    if (current === undefined) return this.#notAMember(task, node);
    const [, , , replaced] = task.args;
    if (current === address) {
      return replaced === undefined ? markStarted(this.#context, task, group) : ALREADY_RECORDED;
    }
    if (routes.map.split !== undefined) return reject(SPLIT_IN_PROGRESS);
    if (replaced === undefined) {
      task.probe ??= new AddressProbe(this.#context, node, address);
      if (task.probe.isRunning) return WAIT;
      const error = updateError(this.#context, task.probe);
      if (error !== null) return reject(error);
    } else if (replaced !== current) return reject(`the address of node ${node} has just changed`);
    return this.#start(task, hosted, { kind: "address", id: node, address });
  }

  removeNode(task: Task, node: NodeId): Step {
    return this.#context.routes.map.placement === undefined
      ? this.#removeFromGroups(task, node)
      : this.#drainNode(task, node);
  }

  /** On the leader of group 0, removes a leaving node that has not switched. It has no replicas on this side. */
  abandonLeavingNode(node: NodeId): Step {
    const group = this.#context.group(0);
    if (partOfNode(this.#context.routes.map, node) === undefined)
      return reject(`no committed split takes node ${node} to another cluster`);
    if (!isMember(this.#context, node)) return okWhenDurable([group]);
    if (group.hosted?.changeMembers({ kind: "remove", id: node }) === null) this.#context.wake(0);
    return WAIT;
  }

  /** PAXOS.REMOVENODE without placement. */
  #removeFromGroups(task: Task, node: NodeId): Step {
    const { groups } = this.#context;
    const group = this.#context.group(0);
    const { hosted } = group;
    const isInGroups = groups.some(({ summary }) => summary.members.some(({ id }) => id === node));
    // Reply only when the node has left every group. Until then, a group may need it for a majority.
    if (task.isStarted) return isInGroups ? WAIT : okWhenDurable(groups);
    if (!isMember(this.#context, this.#context.self)) return errors.NO_MEMBER;
    if (hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (!canChangeMembers(hosted) || isRosterBehind(this.#context)) return WAIT;
    if (!isMember(this.#context, node)) {
      return isInGroups || task.mayHaveRun
        ? markStarted(this.#context, task, group)
        : this.#notAMember(task, node);
    }
    const error = this.#pendingChangeError(group, node) ?? majorityError(this.#context, [node]);
    if (error !== null) return reject(error);
    if (node === this.#context.self) {
      // A leader cannot remove itself. It transfers leadership, and the command is forwarded to the new leader.
      this.#leadership.giveUp(hosted);
      return WAIT;
    }
    return this.#start(task, hosted, { kind: "remove", id: node });
  }

  /** Starts a change in group 0 that needs recent replies from a majority. */
  #start(task: Task, hosted: HostedGroup, change: MemberChange): Step {
    const error = hosted.changeMembers(change);
    return error === null
      ? markStarted(this.#context, task, this.#context.group(0))
      : rejectIfLasting(this.#context, task, error);
  }

  /** PAXOS.REMOVENODE with placement. The leadership may change during a drain, so each attempt starts from the map. */
  #drainNode(task: Task, node: NodeId): Step {
    const { self, groups, routes } = this.#context;
    const group = this.#context.group(0);
    const { hosted } = group;
    this.noteDrain(task);
    // A removed leader leaves the reply to the node that has the client.
    if (task.isFromPeer && hosted?.isLeader !== true) return errors.ASK_ANOTHER;
    if (!isMember(this.#context, self) || this.#context.outbound.isRemoved) {
      return node === self && task.mayHaveRun ? OK : errors.NO_MEMBER;
    }
    if (hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (!hosted.leads) return WAIT;
    if (!isMember(this.#context, node)) {
      // Until a group has logged the new node list, it still runs the node's requests [G3].
      const isListed = groups.some(
        ({ summary }) => !summary.leaderless && summary.clusterNodes.includes(node),
      );
      if (isListed) task.mayHaveRun = true;
      if (!task.mayHaveRun) return this.#notAMember(task, node);
      return isListed ? WAIT : okWhenDurable([group]);
    }
    if (isDraining(routes.map, node)) return WAIT;
    if (routes.map.split !== undefined) {
      if (partOfNode(routes.map, node) === undefined) return reject(SPLIT_IN_PROGRESS);
      // The check needs a member list that includes all earlier removals.
      const isApplied = group.summary.appliedIndex >= hosted.progress.chosenAt(self);
      if (!canChangeMembers(hosted) || !isApplied) return WAIT;
      const loss = seedLossError(this.#context, routes.map.split, node);
      if (loss !== null) return reject(loss);
      task.mayHaveRun = true;
      return this.abandonLeavingNode(node);
    }
    if (task.hasSeenDrain) return reject(`PAXOS.ADDNODE has cancelled the removal of node ${node}`);
    const error = this.#drains.start([node], onBehalfOf(task.sink));
    if (error !== null)
      return groups.every(hasLeader) ? reject(error) : rejectIfLasting(this.#context, task, error);
    task.isStarted = true;
    return WAIT;
  }

  /**
   * Operators take this error as proof that a node may be stopped. A deposed leader may have missed PAXOS.ADDNODE, so
   * the error must be confirmed like a read.
   */
  #notAMember(task: Task, node: NodeId): Step {
    task.leadership ??= new LeadershipCheck();
    return task.leadership.hasPassed(this.#context.group(0)) ? errors.notAMember(node) : WAIT;
  }

  /**
   * Returns an error message if an earlier membership change is still in progress, or null. A group may need the old
   * node for a majority until the replacement node has become a voter.
   */
  #pendingChangeError(firstGroup: Group, node: NodeId): string | null {
    const otherMembers = (group: Group) =>
      group.summary.members
        .filter(({ id }) => id !== node)
        .map(({ id, voter }) => (voter ? `${id}` : `${id}?`))
        .join(" ");
    const behind = this.#context.groups.filter(
      (group) => otherMembers(group) !== otherMembers(firstGroup),
    );
    const learners = this.#context.members.filter(({ voter }) => !voter);
    // No majority needs a learner, so one may be removed while another is still catching up.
    const mayLeave = learners.length === 0 || learners.some(({ id }) => id === node);
    if (behind.length === 0 && mayLeave) return null;
    const groups = behind.length === 0 ? "0" : behind.map(({ id }) => id).join(", ");
    return (
      `an earlier membership change is still in progress in group ${groups}; wait until ` +
      "PAXOS.STATUS shows the same voters in every group, then retry"
    );
  }
}

/**
 * The cluster transfers leadership and promotes learners on its own at any time. Either takes about one round trip, so
 * a command waits for it instead of failing.
 */
function canChangeMembers({ leads, progress }: HostedGroup): boolean {
  return leads && !progress.isReconfiguring;
}

/**
 * Replies OK once the membership change is checkpointed, because this node may be the only one that knows of the
 * change.
 */
function okWhenDurable(groups: readonly Group[]): Step {
  return groups.every(({ hosted }) => hosted?.membersAreDurable ?? true) ? OK : WAIT;
}

/** True if a retried PAXOS.REMOVENODE failed only because the first attempt had already removed the node. */
export function isRepeatedRemoval({ name, mayHaveRun }: Task, reply: Reply): boolean {
  if (!mayHaveRun || name !== "paxos.removenode") return false;
  return causeOf(reply)?.type === "not-a-member";
}

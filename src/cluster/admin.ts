/**
 * Runs PAXOS.STATUS, PAXOS.HANDOVER, PAXOS.REPLICAS, PAXOS.BALANCE, PAXOS.SPLIT, PAXOS.ADDNODE, PAXOS.UPDATENODE and
 * PAXOS.REMOVENODE. Any node accepts these commands.
 *
 * A command that changes a group is forwarded to the group's leader, which replies once the change has taken effect.
 * If the leader fails before it replies, the command is sent to the next leader, which may find the change already
 * made.
 */
import { causeOf, errorReply, isError, OK } from "../base/reply.ts";
import type { Reply } from "../base/reply.ts";
import type { NodeId } from "../base/ids.ts";
import { ADMIN_REQUESTS_MAX } from "../base/limits.ts";
import { parseAbandon } from "../commands/paxos-abandon.ts";
import { balanceReply } from "../commands/paxos-balance.ts";
import { parsePrefer } from "../commands/paxos-prefer.ts";
import { parseSplit } from "../commands/paxos-split.ts";
import { statusReply } from "../commands/paxos-status.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { placementOperation, READ_MAP } from "../machine/moves/map-operations.ts";
import { hostsOf, isDraining } from "../machine/placement.ts";
import type { AdminMessage, AdminReplyMessage, ClientAdminMessage } from "../wire/peer-messages.ts";
import type { ReplySink } from "../group/request.ts";
import { onBehalfOf } from "../group/request.ts";
import type { NodeContext } from "../router/node-context.ts";
import * as errors from "../group/error-replies.ts";
import type { Group } from "../group/group.ts";
import { findGroup } from "../group/group.ts";
import { SPLIT_IN_PROGRESS } from "../machine/split/rules.ts";
import { partOfNode } from "../machine/split/sides.ts";
import { Backups } from "./backup/backups.ts";
import { OPEN_SNAPSHOT } from "./backup/begin-backup.ts";
import type { AbandonCommand } from "./abandon/abandon-command.ts";
import type { Survivors } from "./abandon/survivors.ts";
import { SURVIVOR, survivorReply } from "./abandon/survivors.ts";
import { additionError, AddressProbe, updateError } from "./address-checks.ts";
import type { Balancer } from "./balance/balancer.ts";
import type { Drains } from "./drains.ts";
import type { FeatureLevels } from "./feature-levels.ts";
import type { LeadershipPolicy } from "./leadership-policy.ts";
import { KEEP_GROUP } from "./manual-handovers.ts";
import type { PlacementPolicy } from "./placement-policy.ts";
import type { PreferencePolicy } from "./preference-policy.ts";
import { RecentRemovals } from "./recent-removals.ts";
import { SplitCommand } from "./split/split-command.ts";
import type { AskNode } from "./split/survey.ts";
import { SURVEY, surveyReply } from "./split/survey.ts";

const WAIT = Symbol("wait");

/** The result of one attempt to run a command. After `WAIT`, the command is attempted again on the next tick. */
type Step = Reply | typeof WAIT;

interface Task {
  readonly id: number;
  /** The command name in lower case. */
  readonly name: string;
  readonly args: readonly string[];
  readonly sink: ReplySink;
  /** The tick from which the timeout counts. */
  sinceTick: number;
  /** True once this node has started the change and only waits for it to take effect. */
  isStarted: boolean;
  /** The node to which the command was forwarded, or 0. */
  forwardedTo: NodeId;
  /** True if a node disconnected after the command was forwarded to it, so the command may have run there. */
  mayHaveRun: boolean;
  /** For PAXOS.REMOVENODE, true once this node has seen the drain in the cluster map. */
  hasSeenDrain: boolean;
  /** True if another node forwarded the command to this one. A command is never forwarded twice. */
  readonly isFromPeer: boolean;
  /** For PAXOS.ADDNODE and PAXOS.UPDATENODE, the probe of the address once it has been started. */
  probe?: AddressProbe;
}

interface AdminParts {
  readonly leadership: LeadershipPolicy;
  readonly placement: PlacementPolicy;
  readonly balancer: Balancer;
  readonly drains: Drains;
  readonly abandon: AbandonCommand;
  readonly survivors: Survivors;
  readonly levels: FeatureLevels;
  readonly preference: PreferencePolicy;
}

function reject(text: string): Step {
  return errorReply(`ERR ${text}`);
}

export class Admin {
  readonly #context: NodeContext;
  readonly #leadership: LeadershipPolicy;
  readonly #placement: PlacementPolicy;
  readonly #balancer: Balancer;
  readonly #drains: Drains;
  readonly #abandon: AbandonCommand;
  readonly #survivors: Survivors;
  readonly #levels: FeatureLevels;
  readonly #preference: PreferencePolicy;
  readonly #removals: RecentRemovals;
  readonly #backups: Backups;
  readonly #tasks = new Map<number, Task>();
  #nextId = 1;

  constructor(
    context: NodeContext,
    { leadership, placement, balancer, drains, ...parts }: AdminParts,
  ) {
    this.#levels = parts.levels;
    this.#preference = parts.preference;
    this.#placement = placement;
    this.#context = context;
    this.#leadership = leadership;
    this.#balancer = balancer;
    this.#drains = drains;
    this.#abandon = parts.abandon;
    this.#survivors = parts.survivors;
    this.#removals = new RecentRemovals(context);
    this.#backups = new Backups(context, parts.levels, (args, sink) => this.request(args, sink));
  }

  /** Runs a command. `args[0]` is the command name. */
  request(args: readonly string[], sink: ReplySink, isFromPeer = false): void {
    if (this.#tasks.size >= ADMIN_REQUESTS_MAX) {
      sink.resolve(errors.TOO_MANY_ADMIN_REQUESTS);
      return;
    }
    const task: Task = {
      id: this.#nextId,
      name: (args[0] ?? "").toLowerCase(),
      args,
      sink,
      sinceTick: this.#context.tick,
      isStarted: false,
      forwardedTo: 0,
      mayHaveRun: false,
      hasSeenDrain: false,
      isFromPeer,
    };
    this.#nextId += 1;
    this.#tasks.set(task.id, task);
    this.#step(task);
    this.#context.wake();
  }

  /** Runs a command that another node has forwarded, and sends the reply back. */
  received(from: NodeId, message: AdminMessage | ClientAdminMessage): void {
    const { id, args } = message;
    const sink: ReplySink = {
      context: { client: message.kind === "admin" ? undefined : message.client },
      resolve: (reply) => {
        this.#context.outbound.add(from, { kind: "admin-reply", id, reply });
      },
    };
    this.request(args, sink, true);
  }

  replied(from: NodeId, { id, reply }: AdminReplyMessage): void {
    const task = this.#tasks.get(id);
    if (task?.forwardedTo !== from) return;
    // The peer is not the leader. Retry on the next tick, when this node may know the new leader.
    if (causeOf(reply)?.type === "leader-changed") task.forwardedTo = 0;
    // The client may use a new feature at once, so this node must have applied the confirmation too.
    else if (task.name === "paxos.upgrade" && !isError(reply)) task.forwardedTo = 0;
    else this.#finish(task, isRepeatedRemoval(task, reply) ? OK : reply);
  }

  /** A PAXOS.STATUS that was forwarded to `peer` fails. Other forwarded commands are retried on the next tick. */
  disconnected(peer: NodeId): void {
    for (const task of [...this.#tasks.values()].filter(
      ({ forwardedTo }) => forwardedTo === peer,
    )) {
      if (task.name === "paxos.status" || task.name === SURVEY || task.name === SURVIVOR) {
        this.#finish(task, errors.linkBroke(peer));
      } else {
        task.forwardedTo = 0;
        task.mayHaveRun = true;
      }
    }
  }

  /** Retries the pending commands and fails those that have timed out. */
  tick(): void {
    const { tick, timings } = this.#context;
    this.#removals.observe();
    this.#backups.tick();
    for (const task of [...this.#tasks.values()]) {
      this.#noteDrain(task);
      if (task.forwardedTo === 0) this.#step(task);
      const timeoutMs = task.hasSeenDrain ? timings.drainTimeoutMs : timings.adminTimeoutMs;
      if ((tick - task.sinceTick) * timings.tickMs < timeoutMs) continue;
      if (this.#tasks.has(task.id)) this.#finish(task, timeoutReply(task));
    }
  }

  #noteDrain(task: Task): void {
    const { name, args } = task;
    if (name !== "paxos.removenode" || !isDraining(this.#context.routes.map, Number(args[1])))
      return;
    task.hasSeenDrain = true;
    task.mayHaveRun = true;
  }

  #finish(task: Task, reply: Reply): void {
    this.#tasks.delete(task.id);
    task.sink.resolve(reply);
    this.#context.wake();
  }

  #step(task: Task): void {
    const step = this.#attempt(task);
    if (step !== WAIT) this.#finish(task, step);
  }

  #attempt(task: Task): Step {
    const [name = "", first = "", second = ""] = task.args;
    switch (task.name) {
      case "paxos.status":
        return this.#statusOf(first === "" ? this.#context.self : Number(first), task);
      case "paxos.handover":
        return this.#handOver(task, Number(first), Number(second));
      case KEEP_GROUP:
        this.#leadership.manual.completed(Number(first), this.#context.self);
        return OK;
      case "paxos.prefer":
        return this.#prefer(task);
      case "paxos.upgrade":
        return this.#confirmUpgrade(task);
      case "paxos.replicas":
        return this.#replicas(task, first === "" ? null : Number(first));
      case "paxos.balance":
        return this.#balance(task, first.toLowerCase());
      case "paxos.split":
        return this.#split(task);
      case "paxos.backup":
      case OPEN_SNAPSHOT:
        return this.#backup(task);
      case "paxos.abandon":
        return this.#abandonGroup(task);
      case SURVEY:
      case SURVIVOR:
        return this.#survey(task, Number(first));
      case "paxos.addnode":
        return this.#addNode(task, Number(first), second);
      case "paxos.updatenode":
        return this.#updateNode(task, Number(first), second);
      case "paxos.removenode":
        return this.#context.routes.map.placement === undefined
          ? this.#removeNode(task, Number(first))
          : this.#drainNode(task, Number(first));
      default:
        return reject(`this version knows no command '${name}'`);
    }
  }

  #statusOf(node: NodeId, task: Task): Step {
    if (node === this.#context.self || task.isFromPeer) return statusReply(this.#context.status());
    if (!this.#isMember(node)) return errors.notAMember(node);
    if (this.#context.outbound.isConnected(node)) return this.#forward(task, node);
    return reject(`node ${node} cannot be reached from node ${this.#context.self}`);
  }

  #handOver(task: Task, groupId: number, node: NodeId): Step {
    const group = findGroup(this.#context.groups, groupId);
    if (group === undefined) return reject(`there is no group ${groupId}`);
    const { summary, hosted } = group;
    const member = summary.members.find(({ id }) => id === node);
    if (member === undefined) return reject(`node ${node} is not a member of group ${groupId}`);
    const { map } = this.#context.routes;
    if (!member.voter && map.placement !== undefined && !hostsOf(map, groupId).includes(node)) {
      return reject(`node ${node} does not vote in group ${groupId}, so it cannot lead it`);
    }
    if (!member.voter) {
      return reject(
        `node ${node} is still catching up in group ${groupId}; it can lead once it is a voter`,
      );
    }
    // Without a replica, this node may not know yet that the leader has changed.
    if (summary.leader === node && (hosted !== null || task.isStarted)) {
      this.#leadership.manual.completed(groupId, node);
      return OK;
    }
    if (task.isStarted) return WAIT;
    if (hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (this.#leadership.mayHaveJustStarted(node, hosted)) return WAIT;
    if (!hosted.handOver(node)) {
      return reject(
        `node ${node} cannot take over group ${groupId} now: it does not reply, is too far ` +
          "behind, or a leadership transfer is in progress; PAXOS.STATUS shows its lag",
      );
    }
    return this.#markStarted(task, group);
  }

  #prefer(task: Task): Step {
    if (task.isStarted) return WAIT;
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    const request = parsePrefer(task.args);
    if (request.kind === "error") return request;
    task.isStarted = this.#preference.request(request, {
      context: onBehalfOf(task.sink),
      resolve: (reply) => {
        if (this.#tasks.has(task.id)) this.#finish(task, reply);
      },
    });
    return WAIT;
  }

  /** The leader of group 0 logs the new level there, which ends the hold on the leaders of the other groups. */
  #confirmUpgrade(task: Task): Step {
    const { self, groups, outbound } = this.#context;
    const { releaseLevel } = this.#context.catalog;
    const group = this.#context.group(0);
    if (!this.#isMember(self)) return errors.NO_MEMBER;
    if (group.summary.level < releaseLevel) {
      const error = task.isStarted ? null : this.#levels.confirmationError();
      if (error !== null) return error;
      if (group.hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
      outbound.hold.release(releaseLevel);
    }
    return this.#levels.raise(groups, releaseLevel) ? OK : this.#markStarted(task, group);
  }

  /** Sets the replica count, or returns it if `count` is null. */
  #replicas(task: Task, count: number | null): Step {
    const group = this.#context.group(0);
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    if (task.isStarted) return WAIT;
    const current = this.#context.routes.map.placement?.replicas ?? 0;
    // A leader with an older release does not know this command, and cannot have placement.
    if (count === null && group.summary.level < FEATURES.placement) return current;
    const error = count === null || count === current ? null : this.#placement.replicasError(count);
    if (error !== null) return error;
    if (group.hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (!group.hosted.leads) return WAIT;
    if (count === null) return current;
    if (count === current) return OK;
    task.isStarted = this.#placement.setReplicas(count, {
      context: onBehalfOf(task.sink),
      resolve: (reply) => {
        if (this.#tasks.has(task.id)) this.#finish(task, reply);
      },
    });
    return WAIT;
  }

  /** `word` is `on`, `off`, or empty for the status. */
  #balance(task: Task, word: string): Step {
    const group = this.#context.group(0);
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    if (task.isStarted) return WAIT;
    if (group.summary.level < FEATURES.placement) return errors.NO_PLACEMENT;
    if (group.hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (!group.hosted.leads) return WAIT;
    if (this.#context.routes.map.placement === undefined) return errors.NO_PLACEMENT;
    if (word === "") {
      const status = this.#balancer.status();
      return status === null ? WAIT : balanceReply(status);
    }
    task.isStarted = true;
    group.write(placementOperation({ kind: "balancing", on: word === "on" }), {
      context: onBehalfOf(task.sink),
      resolve: (reply) => {
        if (this.#tasks.has(task.id)) this.#finish(task, isError(reply) ? reply : OK);
      },
    });
    return WAIT;
  }

  #split(task: Task): Step {
    const { self, routes } = this.#context;
    const group = this.#context.group(0);
    if (task.isStarted) return WAIT;
    if (!this.#isMember(self)) return errors.NO_MEMBER;
    if (group.summary.level < FEATURES.placement) return errors.SPLIT_NEEDS_PLACEMENT;
    if (group.hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (!group.hosted.leads) return WAIT;
    if (routes.map.placement === undefined) return errors.SPLIT_NEEDS_PLACEMENT;
    const order = parseSplit(task.args);
    if (order.kind === "error") return order;
    const cluster = this.#balancer.clusterState();
    if (cluster === null) return WAIT;
    task.isStarted = true;
    const done = (reply: Reply): void => {
      if (this.#tasks.has(task.id)) this.#finish(task, reply);
    };
    const ask: AskNode = (args, sink) => this.request(args, sink);
    new SplitCommand(this.#context, cluster, { ask, done }).run(order);
    return WAIT;
  }

  #backup(task: Task): Step {
    const { self, outbound, tick } = this.#context;
    if (task.isStarted) {
      task.sinceTick = tick;
      return WAIT;
    }
    const node = this.#backups.nodeFor(task.args);
    if (node === 0) return WAIT;
    if (node !== self) {
      return outbound.isConnected(node) ? this.#forward(task, node) : errors.linkBroke(node);
    }
    task.isStarted = true;
    this.#backups.run(task.args, (reply) => this.#finish(task, reply));
    return WAIT;
  }

  #abandonGroup(task: Task): Step {
    const group = this.#context.group(0);
    const request = parseAbandon(task.args);
    if (task.isStarted) return WAIT;
    if (request?.kind === "error") return request;
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    const early = this.#abandon.localReply(request);
    if (early !== undefined) return early;
    if (group.hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (!group.hosted.leads) return WAIT;
    if (request === null) return this.#abandon.list();
    task.isStarted = true;
    this.#abandon.run(request, {
      resolve: (reply) => {
        if (this.#tasks.has(task.id)) this.#finish(task, reply);
      },
    });
    return WAIT;
  }

  #survey(task: Task, node: NodeId): Step {
    const { self, outbound } = this.#context;
    if (node === self || task.isFromPeer) {
      if (task.name === SURVEY) return surveyReply(this.#context, task.args);
      return survivorReply(this.#context, this.#survivors, task.args);
    }
    return outbound.isConnected(node) ? this.#forward(task, node) : errors.linkBroke(node);
  }

  #addNode(task: Task, node: NodeId, address: string): Step {
    const group = this.#context.group(0);
    const { hosted } = group;
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    if (task.isStarted) return this.#isMember(node) ? okWhenDurable([group]) : WAIT;
    if (this.#removals.mayResend(node)) {
      task.sinceTick = this.#context.tick;
      return WAIT;
    }
    if (hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (!hosted.leads) return WAIT;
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
    if (known !== undefined && known.address === address) return this.#markStarted(task, group);
    if (known !== undefined)
      return reject(`node ${node} is already a member; PAXOS.UPDATENODE changes its address`);
    task.probe ??= new AddressProbe(this.#context, node, address);
    if (task.probe.isRunning) return WAIT;
    const error =
      additionError(this.#context, task.probe) ??
      hosted.changeMembers({ kind: "add", id: node, address });
    return error === null ? this.#markStarted(task, group) : reject(error);
  }

  /** `AddressPolicy` has probed the address already, and appends the address that it expects to replace. */
  #updateNode(task: Task, node: NodeId, address: string): Step {
    const { self, members, outbound, routes } = this.#context;
    const group = this.#context.group(0);
    const { hosted, summary } = group;
    const current = members.find(({ id }) => id === node)?.address;
    if (!this.#isMember(self)) return errors.NO_MEMBER;
    if (task.isStarted) return current === address ? okWhenDurable([group]) : WAIT;
    if (hosted?.isLeader !== true) {
      const { leader } = summary;
      const isOld = outbound.releaseLevelOf(leader) < FEATURES.addressChanges;
      if (!isOld || !outbound.isConnected(leader)) return this.#forwardToLeader(task, group);
      return reject(`node ${leader} leads group 0 and cannot change addresses; upgrade it first`);
    }
    if (!hosted.leads) return WAIT;
    if (current === undefined) return this.#notAMember(node);
    if (current === address) return this.#markStarted(task, group);
    if (routes.map.split !== undefined) return reject(SPLIT_IN_PROGRESS);
    const [, , , replaced] = task.args;
    if (replaced === undefined) {
      task.probe ??= new AddressProbe(this.#context, node, address);
      if (task.probe.isRunning) return WAIT;
      const error = updateError(this.#context, task.probe);
      if (error !== null) return reject(error);
    } else if (replaced !== current) return reject(`the address of node ${node} has just changed`);
    const error = hosted.changeMembers({ kind: "address", id: node, address });
    return error === null ? this.#markStarted(task, group) : reject(error);
  }

  #removeNode(task: Task, node: NodeId): Step {
    const { groups } = this.#context;
    const group = this.#context.group(0);
    const { hosted } = group;
    const isInGroups = groups.some(({ summary }) => summary.members.some(({ id }) => id === node));
    // Reply only when the node has left every group. Until then, a group may need it for a majority.
    if (task.isStarted) return isInGroups ? WAIT : okWhenDurable(groups);
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    if (hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (!hosted.leads) return WAIT;
    if (!this.#isMember(node)) {
      return isInGroups || task.mayHaveRun
        ? this.#markStarted(task, group)
        : this.#notAMember(node);
    }
    const error = this.#pendingChangeError(group, node) ?? this.#majorityError(node);
    if (error !== null) return reject(error);
    if (node === this.#context.self) {
      // A leader cannot remove itself. It transfers leadership, and the command is forwarded to the new leader.
      this.#leadership.giveUp(hosted);
      return WAIT;
    }
    const reason = hosted.changeMembers({ kind: "remove", id: node });
    return reason === null ? this.#markStarted(task, group) : reject(reason);
  }

  /** PAXOS.REMOVENODE with placement. The leadership may change during a drain, so each attempt starts from the map. */
  #drainNode(task: Task, node: NodeId): Step {
    const { self, groups, routes } = this.#context;
    const group = this.#context.group(0);
    const { hosted } = group;
    this.#noteDrain(task);
    // A removed leader leaves the reply to the node that has the client.
    if (task.isFromPeer && hosted?.isLeader !== true) return errors.ASK_ANOTHER;
    if (!this.#isMember(self) || this.#context.outbound.isRemoved) {
      return node === self && task.mayHaveRun ? OK : errors.NO_MEMBER;
    }
    if (hosted?.isLeader !== true) return this.#forwardToLeader(task, group);
    if (!hosted.leads) return WAIT;
    if (!this.#isMember(node)) {
      // Until a group has logged the new node list, it still runs the node's requests [G3].
      const isListed = groups.some(
        ({ summary }) => !summary.leaderless && summary.clusterNodes.includes(node),
      );
      if (isListed) task.mayHaveRun = true;
      if (!task.mayHaveRun) return this.#notAMember(node);
      return isListed ? WAIT : okWhenDurable([group]);
    }
    if (isDraining(routes.map, node)) return WAIT;
    if (routes.map.split !== undefined) {
      if (partOfNode(routes.map, node) === undefined) return reject(SPLIT_IN_PROGRESS);
      // The operator gives up on a leaving node that has not switched. It has no replicas on this side.
      task.mayHaveRun = true;
      if (hosted.changeMembers({ kind: "remove", id: node }) === null) this.#context.wake(0);
      return WAIT;
    }
    if (task.hasSeenDrain) return reject(`PAXOS.ADDNODE has cancelled the removal of node ${node}`);
    const error = this.#drains.start(node, onBehalfOf(task.sink));
    if (error !== null) return reject(error);
    task.isStarted = true;
    return WAIT;
  }

  /**
   * Operators take this error as proof that a node may be stopped. A deposed leader may have missed PAXOS.ADDNODE, so
   * the error needs a leader lease, like a read.
   */
  #notAMember(node: NodeId): Step {
    return this.#context.group(0).tryRead(READ_MAP) === undefined ? WAIT : errors.notAMember(node);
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

  /** Returns an error message if removing `node` would leave a group without a reachable majority, or null. */
  #majorityError(node: NodeId): string | null {
    const { self, outbound } = this.#context;
    for (const group of this.#context.groups) {
      if (!group.summary.members.some(({ id, voter }) => id === node && voter)) continue;
      const voters = group.summary.members.filter(({ id, voter }) => voter && id !== node);
      if (voters.length === 0) return `node ${node} is the last voter; add another node first`;
      const live = voters.filter(({ id }) => id === self || outbound.isConnected(id));
      if (live.length > voters.length / 2) continue;
      return (
        `without node ${node} only ${live.length} of ${voters.length} voters can be reached, ` +
        "which is not a majority; start the other nodes or add a node first"
      );
    }
    return null;
  }

  #markStarted(task: Task, group: Group): Step {
    task.isStarted = true;
    this.#context.wake(group.id);
    return WAIT;
  }

  #forwardToLeader(task: Task, { summary }: Group): Step {
    const { leader } = summary;
    return leader === 0 || leader === this.#context.self ? WAIT : this.#forward(task, leader);
  }

  #forward(task: Task, node: NodeId): Step {
    const { outbound } = this.#context;
    if (task.isFromPeer) return errors.ASK_ANOTHER;
    if (outbound.isConnected(node)) {
      task.forwardedTo = node;
      const { id, args } = task;
      const client = task.sink.context?.client;
      if (client === undefined || outbound.featureLevelOf(node) < FEATURES.clientIdentity) {
        outbound.add(node, { kind: "admin", id, args });
      } else outbound.add(node, { kind: "client-admin", id, args, client });
    }
    return WAIT;
  }

  #isMember(node: NodeId): boolean {
    return this.#context.members.some(({ id }) => id === node);
  }
}

/**
 * Replies OK once the membership change is checkpointed, because this node may be the only one that knows of the
 * change.
 */
function okWhenDurable(groups: readonly Group[]): Step {
  return groups.every(({ hosted }) => hosted?.membersAreDurable ?? true) ? OK : WAIT;
}

/** True if a retried PAXOS.REMOVENODE failed only because the first attempt had already removed the node. */
function isRepeatedRemoval({ name, mayHaveRun }: Task, reply: Reply): boolean {
  if (!mayHaveRun || name !== "paxos.removenode") return false;
  return causeOf(reply)?.type === "not-a-member";
}

function timeoutReply({
  name,
  args,
  isStarted,
  forwardedTo,
  mayHaveRun,
  hasSeenDrain,
}: Task): Reply {
  if (hasSeenDrain) return errors.stillDraining(args[1] ?? "");
  if (!isStarted && forwardedTo === 0 && !mayHaveRun) return errors.NO_LEADER_FOR_CHANGE;
  const isQuery =
    name === "paxos.status" ||
    name === "paxos.backup" ||
    (name === "paxos.balance" && args.length === 1);
  return isQuery ? errors.noAnswerInTime(forwardedTo) : errors.CHANGE_UNFINISHED;
}

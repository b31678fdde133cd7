/**
 * Runs administrative commands, such as PAXOS.STATUS and PAXOS.HANDOVER. Any node accepts these commands. The steps of
 * the membership commands are in `member-commands.ts`.
 *
 * A command that changes a group is forwarded to the group's leader, which replies once the change has taken effect.
 * If the leader fails before it replies, the command is sent to the next leader, which may find the change already
 * made.
 */
import { causeOf, isError, OK } from "../base/reply.ts";
import type { Reply } from "../base/reply.ts";
import type { NodeId } from "../base/ids.ts";
import { ADMIN_REQUESTS_MAX } from "../base/limits.ts";
import { parseAbandon } from "../commands/paxos/paxos-abandon.ts";
import { BALANCE } from "../admin/replies.ts";
import { parsePrefer } from "../commands/paxos/paxos-prefer.ts";
import { parseSplit } from "../commands/paxos/paxos-split.ts";
import { REMOVE_SEVERAL } from "../commands/paxos/paxos.ts";
import { statusReply } from "../commands/paxos/paxos-status.ts";
import { BEFORE_STOP } from "../commands/paxos/stop-check.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { placementOperation } from "../machine/moves/map-operations.ts";
import { hostsOf } from "../machine/placement.ts";
import type { AdminMessage, AdminReplyMessage, ClientAdminMessage } from "../wire/peer-messages.ts";
import type { ReplySink } from "../group/request.ts";
import { onBehalfOf } from "../group/request.ts";
import type { NodeContext } from "../router/node-context.ts";
import * as errors from "../group/error-replies.ts";
import { findGroup } from "../group/group.ts";
import { Backups } from "./backup/backups.ts";
import { OPEN_SNAPSHOT } from "./backup/begin-backup.ts";
import type { AbandonCommand } from "./abandon/abandon-command.ts";
import type { Survivors } from "./abandon/survivors.ts";
import { SURVIVOR, survivorReply } from "./abandon/survivors.ts";
import type { Step, Task } from "./admin-task.ts";
import {
  forward,
  forwardToLeader,
  isMember,
  markStarted,
  reject,
  rejectIfLasting,
  WAIT,
} from "./admin-task.ts";
import type { Balancer } from "./balance/balancer.ts";
import type { Drains } from "./members/drains.ts";
import type { FeatureLevels } from "./feature-levels.ts";
import type { LeadershipPolicy } from "./leaders/leadership-policy.ts";
import { KEEP_GROUP } from "./leaders/manual-handovers.ts";
import { isRepeatedRemoval, MemberCommands } from "./members/member-commands.ts";
import type { PlacementPolicy } from "./placement/placement-policy.ts";
import type { PreferencePolicy } from "./leaders/preference-policy.ts";
import { removeSeveral } from "./members/removals.ts";
import { SplitCommand } from "./split/split-command.ts";
import { runningNodeError } from "./split/split-policy.ts";
import type { AskNode } from "./split/survey.ts";
import { SURVEY, surveyReply } from "./split/survey.ts";
import { StopPermit } from "./members/stop-permit.ts";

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
  readonly #members: MemberCommands;
  readonly #backups: Backups;
  readonly #stopPermit: StopPermit;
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
    this.#stopPermit = new StopPermit(context, (args, sink) => this.request(args, sink));
    this.#members = new MemberCommands(context, leadership, drains);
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
    this.#members.tick();
    this.#backups.tick();
    for (const task of [...this.#tasks.values()]) {
      this.#members.noteDrain(task);
      if (task.forwardedTo === 0) this.#step(task);
      const timeoutMs = task.hasSeenDrain ? timings.drainTimeoutMs : timings.adminTimeoutMs;
      if ((tick - task.sinceTick) * timings.tickMs < timeoutMs) continue;
      if (this.#tasks.has(task.id)) this.#finish(task, timeoutReply(task));
    }
  }

  #finish(task: Task, reply: Reply): void {
    this.#tasks.delete(task.id);
    task.sink.resolve(reply);
    this.#context.wake();
  }

  /** Does nothing if the task has already had its reply, for example after a timeout. */
  #finishIfPending(task: Task, reply: Reply): void {
    if (this.#tasks.has(task.id)) this.#finish(task, reply);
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
      case BEFORE_STOP:
        return this.#beforeStop(task);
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
        return this.#members.addNode(task, Number(first), second);
      case "paxos.updatenode":
        return this.#members.updateNode(task, Number(first), second);
      case "paxos.removenode":
        return this.#members.removeNode(task, Number(first));
      case REMOVE_SEVERAL:
        return removeSeveral(this.#context, task, {
          balancer: this.#balancer,
          drains: this.#drains,
        });
      default:
        return reject(`this version knows no command '${name}'`);
    }
  }

  #statusOf(node: NodeId, task: Task): Step {
    if (node === this.#context.self || task.isFromPeer) {
      return statusReply({ ...this.#context.status(), isStopping: this.#stopPermit.isMarked });
    }
    if (!isMember(this.#context, node)) return errors.notAMember(node);
    if (this.#context.outbound.isConnected(node)) return forward(this.#context, task, node);
    return reject(`node ${node} cannot be reached from node ${this.#context.self}`);
  }

  #beforeStop(task: Task): Step {
    if (task.isStarted) return WAIT;
    task.isStarted = true;
    this.#stopPermit.request((reply) => this.#finishIfPending(task, reply));
    return WAIT;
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
    if (hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (hosted.progress.isReconfiguring) return WAIT;
    if (this.#leadership.mayHaveJustStarted(node, hosted)) return WAIT;
    if (hosted.handOver(node)) return markStarted(this.#context, task, group);
    const error =
      `node ${node} cannot take over group ${groupId} now: it does not reply or is too far ` +
      "behind; PAXOS.STATUS shows its lag";
    return this.#context.outbound.isConnected(node)
      ? rejectIfLasting(this.#context, task, error)
      : reject(error);
  }

  #prefer(task: Task): Step {
    if (task.isStarted) return WAIT;
    if (!isMember(this.#context, this.#context.self)) return errors.NO_MEMBER;
    const request = parsePrefer(task.args);
    if (request.kind === "error") return request;
    task.isStarted = this.#preference.request(request, {
      context: onBehalfOf(task.sink),
      resolve: (reply) => this.#finishIfPending(task, reply),
    });
    return WAIT;
  }

  /** The leader of group 0 logs the new level there, which ends the hold on the leaders of the other groups. */
  #confirmUpgrade(task: Task): Step {
    const { self, groups, outbound } = this.#context;
    const { releaseLevel } = this.#context.catalog;
    const group = this.#context.group(0);
    if (!isMember(this.#context, self)) return errors.NO_MEMBER;
    if (group.summary.level < releaseLevel) {
      const error = task.isStarted ? null : this.#levels.confirmationError();
      if (error !== null) return error;
      if (group.hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
      outbound.pin.release(releaseLevel);
    }
    return this.#levels.raise(groups, releaseLevel) ? OK : markStarted(this.#context, task, group);
  }

  /** Sets the replica count, or returns it if `count` is null. */
  #replicas(task: Task, count: number | null): Step {
    const group = this.#context.group(0);
    if (!isMember(this.#context, this.#context.self)) return errors.NO_MEMBER;
    if (task.isStarted) return WAIT;
    const current = this.#context.routes.map.placement?.replicas ?? 0;
    // A leader with an older release does not know this command, and cannot have placement.
    if (count === null && group.summary.level < FEATURES.placement) return current;
    const error = count === null || count === current ? null : this.#placement.replicasError(count);
    if (error !== null) return error;
    if (group.hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (!group.hosted.leads) return WAIT;
    if (count === null) return current;
    if (count === current) return OK;
    task.isStarted = this.#placement.setReplicas(count, {
      context: onBehalfOf(task.sink),
      resolve: (reply) => this.#finishIfPending(task, reply),
    });
    return WAIT;
  }

  /** `word` is `on`, `off`, or empty for the status. */
  #balance(task: Task, word: string): Step {
    const group = this.#context.group(0);
    if (!isMember(this.#context, this.#context.self)) return errors.NO_MEMBER;
    if (task.isStarted) return WAIT;
    if (group.summary.level < FEATURES.placement) return errors.NO_PLACEMENT;
    if (group.hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (!group.hosted.leads) return WAIT;
    if (this.#context.routes.map.placement === undefined) return errors.NO_PLACEMENT;
    if (word === "") {
      const status = this.#balancer.status();
      return status === null ? WAIT : BALANCE.encode(status);
    }
    task.isStarted = true;
    group.write(placementOperation({ kind: "balancing", on: word === "on" }), {
      context: onBehalfOf(task.sink),
      resolve: (reply) => this.#finishIfPending(task, isError(reply) ? reply : OK),
    });
    return WAIT;
  }

  #split(task: Task): Step {
    const { self, routes } = this.#context;
    const group = this.#context.group(0);
    if (task.isStarted) return WAIT;
    if (!isMember(this.#context, self)) return errors.NO_MEMBER;
    if (group.summary.level < FEATURES.placement) return errors.SPLIT_NEEDS_PLACEMENT;
    if (group.hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (!group.hosted.leads) return WAIT;
    if (routes.map.placement === undefined) return errors.SPLIT_NEEDS_PLACEMENT;
    const order = parseSplit(task.args);
    if (order.kind === "error") return order;
    if (order.kind === "abandon") {
      const error = runningNodeError(this.#context, order.node);
      return error === null ? this.#members.abandonLeavingNode(order.node) : reject(error);
    }
    const cluster = this.#balancer.clusterState();
    if (cluster === null) return WAIT;
    task.isStarted = true;
    const done = (reply: Reply): void => this.#finishIfPending(task, reply);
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
      return outbound.isConnected(node)
        ? forward(this.#context, task, node)
        : errors.linkBroke(node);
    }
    task.isStarted = true;
    this.#backups.run(task.args, (reply) => {
      // The next attempt goes to the new leader.
      if (reply === errors.ASK_ANOTHER) task.isStarted = false;
      else this.#finish(task, reply);
    });
    return WAIT;
  }

  #abandonGroup(task: Task): Step {
    const group = this.#context.group(0);
    const request = parseAbandon(task.args);
    if (task.isStarted) return WAIT;
    if (request?.kind === "error") return request;
    if (!isMember(this.#context, this.#context.self)) return errors.NO_MEMBER;
    const early = this.#abandon.localReply(request);
    if (early !== undefined) return early;
    if (group.hosted?.isLeader !== true) return forwardToLeader(this.#context, task, group);
    if (!group.hosted.leads) return WAIT;
    if (request === null) return this.#abandon.list();
    task.isStarted = true;
    this.#abandon.run(request, {
      resolve: (reply) => this.#finishIfPending(task, reply),
    });
    return WAIT;
  }

  #survey(task: Task, node: NodeId): Step {
    const { self, outbound } = this.#context;
    if (node === self || task.isFromPeer) {
      if (task.name === SURVEY) return surveyReply(this.#context, task.args);
      return survivorReply(this.#context, this.#survivors, task.args);
    }
    return outbound.isConnected(node) ? forward(this.#context, task, node) : errors.linkBroke(node);
  }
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

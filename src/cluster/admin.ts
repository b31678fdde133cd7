/**
 * Runs administrative commands, such as PAXOS.STATUS and PAXOS.HANDOVER. Any node accepts these commands. Each command
 * is a task, in the directory of its subject.
 *
 * A command that changes a group is forwarded to the group's leader, which replies once the change has taken effect.
 * If the leader fails before it replies, the command is sent to the next leader, which may find the change already
 * made.
 */
import { causeOf, isError, OK } from "../base/reply.ts";
import type { Reply } from "../base/reply.ts";
import type { NodeId } from "../base/ids.ts";
import { ADMIN_REQUESTS_MAX } from "../base/limits.ts";
import { REMOVE_SEVERAL } from "../commands/paxos/paxos.ts";
import { statusReply } from "../commands/paxos/paxos-status.ts";
import { BEFORE_STOP } from "../commands/paxos/stop-check.ts";
import type { AdminMessage, AdminReplyMessage, ClientAdminMessage } from "../wire/peer-messages.ts";
import type { ReplySink } from "../group/request.ts";
import { wrapSink } from "../group/request.ts";
import type { NodeContext } from "../router/node-context.ts";
import * as errors from "../group/error-replies.ts";
import type { AdminRequest, AskNode } from "./admin-request.ts";
import { forward, isMember, reject } from "./admin-request.ts";
import { Backups } from "./backup/backups.ts";
import { OPEN_SNAPSHOT } from "./backup/begin-backup.ts";
import type { AbandonCommand } from "./abandon/abandon-command.ts";
import type { Survivors } from "./abandon/survivors.ts";
import { SURVIVOR, survivorReply } from "./abandon/survivors.ts";
import { balanceCommand } from "./balance/balance-command.ts";
import type { Balancer } from "./balance/balancer.ts";
import { handOver } from "./leaders/handover-command.ts";
import type { Drains } from "./members/drains.ts";
import type { FeatureLevels } from "./feature-levels.ts";
import type { LeadershipPolicy } from "./leaders/leadership-policy.ts";
import { KEEP_GROUP } from "./leaders/manual-handovers.ts";
import { isRepeatedRemoval, MemberCommands } from "./members/member-commands.ts";
import type { PlacementPolicy } from "./placement/placement-policy.ts";
import type { PreferencePolicy } from "./leaders/preference-policy.ts";
import { removeSeveral } from "./members/removals.ts";
import { replicasCommand } from "./placement/replicas-command.ts";
import { splitCommand } from "./split/split-command.ts";
import { SURVEY, surveyReply } from "./split/survey.ts";
import { StopPermit } from "./members/stop-permit.ts";
import type { RunningTask, Task } from "./task.ts";
import { nextTick, wait, run } from "./task.ts";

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

/** A task is not cancelled by a timeout, so a change that it has started can still finish. */
interface Pending extends AdminRequest {
  running?: RunningTask;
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
  readonly #requests = new Map<number, Pending>();
  #nextId = 1;
  readonly ask: AskNode = (args) => wait((resolve) => this.request(args, { resolve }));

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
    this.#stopPermit = new StopPermit(context, this.ask);
    this.#members = new MemberCommands(context, leadership, drains);
    this.#backups = new Backups(context, parts.levels, this.ask);
  }

  /** Runs a command. `args[0]` is the command name. */
  request(args: readonly string[], sink: ReplySink, isFromPeer = false): void {
    if (this.#requests.size >= ADMIN_REQUESTS_MAX) {
      sink.resolve(errors.TOO_MANY_ADMIN_REQUESTS);
      return;
    }
    const id = this.#nextId;
    const resolve = (reply: Reply): void => {
      if (!this.#requests.delete(id)) return;
      sink.resolve(reply);
      this.#context.wake();
    };
    const request: Pending = {
      id,
      name: (args[0] ?? "").toLowerCase(),
      args,
      sink: wrapSink(sink, resolve),
      sinceTick: this.#context.tick,
      isStarted: false,
      forwardedTo: 0,
      mayHaveRun: false,
      hasSeenDrain: false,
      isFromPeer,
    };
    this.#nextId += 1;
    this.#requests.set(request.id, request);
    request.running = run(this.#run(request), resolve);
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
    const request = this.#requests.get(id);
    if (request?.forwardedTo !== from) return;
    // The peer is not the leader. Retry on the next tick, when this node may know the new leader.
    if (causeOf(reply)?.type === "leader-changed") request.forwardedTo = 0;
    // The client may use a new feature at once, so this node must have applied the confirmation too.
    else if (request.name === "paxos.upgrade" && !isError(reply)) request.forwardedTo = 0;
    else request.sink.resolve(isRepeatedRemoval(request, reply) ? OK : reply);
  }

  /** A PAXOS.STATUS that was forwarded to `peer` fails. Other forwarded commands are retried on the next tick. */
  disconnected(peer: NodeId): void {
    for (const request of [...this.#requests.values()].filter(
      ({ forwardedTo }) => forwardedTo === peer,
    )) {
      if (request.name === "paxos.status" || request.name === SURVEY || request.name === SURVIVOR) {
        request.sink.resolve(errors.linkBroke(peer));
      } else {
        request.forwardedTo = 0;
        request.mayHaveRun = true;
      }
    }
  }

  /** Retries the pending commands and fails those that have timed out. */
  tick(): void {
    const { tick, timings } = this.#context;
    this.#members.tick();
    this.#backups.tick();
    for (const request of [...this.#requests.values()]) {
      this.#members.noteDrain(request);
      if (request.forwardedTo === 0) request.running?.tick();
      const timeoutMs = request.hasSeenDrain ? timings.drainTimeoutMs : timings.adminTimeoutMs;
      if ((tick - request.sinceTick) * timings.tickMs < timeoutMs) continue;
      request.sink.resolve(timeoutReply(request));
    }
  }

  *#run(request: AdminRequest): Task<Reply> {
    const context = this.#context;
    const [name = "", first = "", second = ""] = request.args;
    switch (request.name) {
      case "paxos.status":
        return yield* this.#statusOf(request, first === "" ? context.self : Number(first));
      case BEFORE_STOP:
        request.isStarted = true;
        return yield* this.#stopPermit.request();
      case "paxos.handover":
        return yield* handOver(context, request, this.#leadership);
      case KEEP_GROUP:
        this.#leadership.manual.completed(Number(first), context.self);
        return OK;
      case "paxos.prefer":
        return yield* this.#preference.command(request);
      case "paxos.upgrade":
        return yield* this.#levels.confirmUpgrade(request);
      case "paxos.replicas":
        return yield* replicasCommand(context, request, this.#placement);
      case "paxos.balance":
        return yield* balanceCommand(context, request, this.#balancer);
      case "paxos.split":
        return yield* splitCommand(context, request, { balancer: this.#balancer, ask: this.ask });
      case "paxos.backup":
      case OPEN_SNAPSHOT:
        return yield* this.#backups.command(request);
      case "paxos.abandon":
        return yield* this.#abandon.run(request);
      case SURVEY:
      case SURVIVOR:
        return yield* this.#survey(request, Number(first));
      case "paxos.addnode":
        return yield* this.#members.addNode(request, Number(first), second);
      case "paxos.updatenode":
        return yield* this.#members.updateNode(request, Number(first), second);
      case "paxos.removenode":
        return yield* this.#members.removeNode(request, Number(first));
      case REMOVE_SEVERAL:
        return yield* removeSeveral(context, request, {
          balancer: this.#balancer,
          drains: this.#drains,
        });
      default:
        return reject(`this version knows no command '${name}'`);
    }
  }

  *#statusOf(request: AdminRequest, node: NodeId): Task<Reply> {
    const context = this.#context;
    if (node === context.self || request.isFromPeer) {
      return statusReply({ ...context.status(), isStopping: this.#stopPermit.isMarked });
    }
    for (; ; yield* nextTick()) {
      if (!isMember(context, node)) return errors.notAMember(node);
      if (!context.outbound.isConnected(node))
        return reject(`node ${node} cannot be reached from node ${context.self}`);
      forward(context, request, node);
    }
  }

  *#survey(request: AdminRequest, node: NodeId): Task<Reply> {
    const context = this.#context;
    if (node === context.self || request.isFromPeer) {
      if (request.name === SURVEY) return surveyReply(context, request.args);
      return survivorReply(context, this.#survivors, request.args);
    }
    for (; ; yield* nextTick()) {
      if (!context.outbound.isConnected(node)) return errors.linkBroke(node);
      forward(context, request, node);
    }
  }
}

function timeoutReply({
  name,
  args,
  isStarted,
  forwardedTo,
  mayHaveRun,
  hasSeenDrain,
}: AdminRequest): Reply {
  if (hasSeenDrain) return errors.stillDraining(args[1] ?? "");
  if (!isStarted && forwardedTo === 0 && !mayHaveRun) return errors.NO_LEADER_FOR_CHANGE;
  const isQuery =
    name === "paxos.status" ||
    name === "paxos.backup" ||
    (name === "paxos.balance" && args.length === 1);
  return isQuery ? errors.noAnswerInTime(forwardedTo) : errors.CHANGE_UNFINISHED;
}

/**
 * Dispatches the commands of `commands/paxos/table.ts` and `internal-commands.ts`. Any node accepts these commands.
 *
 * A command that changes a group is forwarded to the group's leader, which replies once the change has taken effect.
 * If the leader fails before it replies, the command is sent to the next leader, which may find the change already
 * made.
 */
import * as errors from "../admin/errors.ts";
import type { AdminHandler, Outcome } from "../commands/paxos/definition.ts";
import { isInvalid, RETRY } from "../commands/paxos/definition.ts";
import { ADMIN_COMMANDS } from "../commands/paxos/table.ts";
import { causeOf } from "../base/reply.ts";
import type { Reply } from "../base/reply.ts";
import type { NodeId } from "../base/ids.ts";
import { ADMIN_REQUESTS_MAX } from "../base/limits.ts";
import type { AdminMessage, AdminReplyMessage, ClientAdminMessage } from "../wire/peer-messages.ts";
import type { ReplySink } from "../group/request.ts";
import { wrapSink } from "../group/request.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { AdminParts, Scope } from "./admin-port.ts";
import { AdminServices } from "./admin-port.ts";
import type { AdminRequest, AskNode } from "./admin-request.ts";
import { forward, leadOrForward, isMember } from "./admin-request.ts";
import { INTERNAL_COMMANDS } from "./internal-commands.ts";
import type { RunningTask, Task } from "./task.ts";
import { nextTick, wait, run } from "./task.ts";

type Handler = AdminHandler<unknown, Scope>;

const HANDLERS = new Map(
  [...ADMIN_COMMANDS.flatMap(({ handler }) => handler ?? []), ...INTERNAL_COMMANDS].map(
    (handler) => [handler.name, handler as Handler],
  ),
);

interface Pending extends AdminRequest {
  readonly handler: Handler;
  readonly input: unknown;
  /** A timeout does not cancel the task, so a change that it has started can still finish. */
  running?: RunningTask;
}

export class Admin {
  readonly #context: NodeContext;
  readonly #services: AdminServices;
  readonly #requests = new Map<number, Pending>();
  #nextId = 1;
  readonly ask: AskNode = (args) => wait((resolve) => this.request(args, { resolve }));

  constructor(context: NodeContext, parts: AdminParts) {
    this.#context = context;
    this.#services = new AdminServices(context, parts, this.ask);
  }

  /** Runs a command. `args[0]` is the command name. */
  request(args: readonly string[], sink: ReplySink, isFromPeer = false): void {
    if (this.#requests.size >= ADMIN_REQUESTS_MAX) {
      sink.resolve(errors.TOO_MANY_ADMIN_REQUESTS);
      return;
    }
    this.#start(args, sink, isFromPeer);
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
    const outcome = forwardingOutcome(request, reply);
    if (outcome === RETRY) request.forwardedTo = 0;
    else request.sink.resolve(outcome);
  }

  /** A command that only `peer` can run fails. Other forwarded commands are retried on the next tick. */
  disconnected(peer: NodeId): void {
    const forwarded = [...this.#requests.values()].filter(
      ({ forwardedTo }) => forwardedTo === peer,
    );
    for (const request of forwarded) {
      if (typeof request.handler.runsOn === "function") {
        request.sink.resolve(errors.linkBroke(peer));
      } else {
        request.forwardedTo = 0;
        request.mayHaveRun = true;
      }
    }
  }

  /** Resumes the pending commands and fails those that have timed out. */
  tick(): void {
    const { tick, timings } = this.#context;
    this.#services.tick();
    for (const request of [...this.#requests.values()]) {
      request.onTick?.();
      if (request.forwardedTo === 0) request.running?.tick();
      const waitedMs = (tick - request.sinceTick) * timings.tickMs;
      if (waitedMs < (request.timeout?.ms ?? timings.adminTimeoutMs)) continue;
      request.sink.resolve(request.timeout?.reply ?? timeoutReply(request));
    }
  }

  #start(args: readonly string[], sink: ReplySink, isFromPeer: boolean): void {
    const id = this.#nextId;
    this.#nextId += 1;
    const [name = ""] = args;
    const handler = HANDLERS.get(name.toLowerCase());
    if (handler === undefined) return sink.resolve(errors.unknownAdminCommand(name));
    const input = handler.parse(args);
    if (isInvalid(input)) return sink.resolve(input);
    const resolve = (reply: Reply): void => {
      if (!this.#requests.delete(id)) return;
      sink.resolve(reply);
      this.#context.wake();
    };
    const request: Pending = {
      id,
      args,
      handler,
      input,
      sink: wrapSink(sink, resolve),
      sinceTick: this.#context.tick,
      isStarted: false,
      forwardedTo: 0,
      mayHaveRun: false,
      isFromPeer,
    };
    this.#requests.set(id, request);
    request.running = run(this.#run(request), resolve);
  }

  /** Forwards the command to the node that its definition names, or runs it here. */
  *#run(request: Pending): Task<Reply> {
    const context = this.#context;
    const { self, outbound } = context;
    const { handler, input, isFromPeer } = request;
    const { runsOn } = handler;
    const node = typeof runsOn === "function" && !isFromPeer ? runsOn(input, self) : self;
    const scope = this.#services.scopeOf(request);
    for (; ; yield* nextTick()) {
      if (runsOn === "leader" && !isMember(context, self)) return errors.NO_MEMBER;
      const error = handler.check?.(scope, input) ?? null;
      if (error !== null) return error;
      if (runsOn === "leader" && leadOrForward(context, request) === null) continue;
      if (node !== self) {
        if (!outbound.isConnected(node)) return errors.linkBroke(node);
        forward(context, request, node);
        continue;
      }
      const outcome = yield* handler.run(scope, input);
      if (outcome !== RETRY) return outcome;
    }
  }
}

function forwardingOutcome({ handler, mayHaveRun }: Pending, reply: Reply): Outcome {
  // The peer is not the leader. On the next tick, this node may know the new leader.
  if (causeOf(reply)?.type === "leader-changed") return RETRY;
  return handler.afterForwarding === undefined ? reply : handler.afterForwarding(reply, mayHaveRun);
}

function timeoutReply({ handler, input, isStarted, forwardedTo, mayHaveRun }: Pending): Reply {
  if (!isStarted && forwardedTo === 0 && !mayHaveRun) return errors.NO_LEADER_FOR_CHANGE;
  return handler.isQuery?.(input) === true
    ? errors.noAnswerInTime(forwardedTo)
    : errors.CHANGE_UNFINISHED;
}

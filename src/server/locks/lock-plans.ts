/**
 * Executes the plans of lock commands and blocking pops for a connection, and ties its lock session to its lifetime.
 *
 * A command that may wait blocks its connection, as BLPOP does in Redis: later commands run only after it has replied.
 */
import { unreachable } from "../../base/assert.ts";
import { gather } from "../../base/scheduling/gather.ts";
import type { Reply } from "../../base/reply.ts";
import type { LockPlan } from "../../commands/plan.ts";
import type { LockPort } from "../../commands/server-port.ts";
import type { Group } from "../../group/group.ts";
import { elementOperation, hasElement, sizeClassOf } from "../../machine/locks/pops/elements.ts";
import { ticketId } from "../../machine/locks/tickets/ticket-id.ts";
import { aboutTicket } from "../../router/lane.ts";
import { isWait } from "../../router/lock-replies.ts";
import type { LockSession } from "../../router/lock-session.ts";
import type { WatchPlan } from "../../router/lock-watch.ts";
import { LockWatch } from "../../router/lock-watch.ts";
import { TicketWait } from "../../router/ticket-wait.ts";
import type { NodeCore } from "../../core/node-core.ts";
import type { Connection } from "../connections/connection.ts";
import * as errors from "../error-replies.ts";
import type { LockConnection } from "./lock-connection.ts";
import type { LockLog } from "./lock-log.ts";
import { LockPushes } from "./lock-pushes.ts";
import { mayResume, sessionIdFor } from "./session-ids.ts";

export class LockPlans {
  readonly #core: NodeCore;
  readonly #pushes: LockPushes;
  readonly #log: LockLog | null;

  constructor(options: {
    readonly core: NodeCore;
    /** Receives lock requests and the ends of their waits. @default null */
    readonly log?: LockLog | null;
  }) {
    this.#log = options.log ?? null;
    this.#core = options.core;
    this.#pushes = new LockPushes(options.core.events);
  }

  carryOut(plan: LockPlan, args: readonly string[], connection: LockConnection): void {
    switch (plan.kind) {
      case "lock-wait":
      case "element-wait":
        this.#ask(plan, args, connection);
        return;
      case "lock-watch":
        this.#watch(plan, args, connection);
        return;
      case "lock-ticket":
        this.#ticket(plan, args, connection);
        return;
      case "lock-session":
        if (plan.asksGrace) connection.reply(this.#core.locks.sessions.promisedGraceMs, args);
        else this.#session(plan.resume, args, connection);
        return;
      case "lock-deadlocks":
        this.#deadlocks(plan, args, connection);
        return;
      default:
        unreachable(plan);
    }
  }

  /** Ends the connection's lock session and the requests that belong to it. */
  endSession(connection: LockConnection): void {
    const { session } = connection;
    const { lockSession } = session;
    session.lockSession = null;
    if (lockSession === null) return;
    this.#pushes.left(connection, lockSession);
    this.#core.locks.sessions.close(lockSession);
  }

  #ask(
    plan: Extract<LockPlan, { kind: "lock-wait" | "element-wait" }>,
    args: readonly string[],
    connection: LockConnection,
  ): void {
    const { operation, finish } = plan;
    const { locks } = this.#core;
    const refusal = locks.sessions.refusal();
    if (refusal !== null) {
      connection.reply(refusal, args);
      return;
    }
    const { routes } = this.#core;
    const group =
      operation.kind === "lock-acquire"
        ? routes.groupOf(operation.db, operation.key)
        : routes.groupOfOperation(
            operation.kind === "element" ? elementOperation(operation, null) : operation,
          );
    const session = connection.stream?.waitSession() ?? this.#sessionOf(connection);
    this.#log?.noteRequest(connection.session, operation);
    if (!isWait(operation)) {
      locks.requests.ask(session, { group, operation }, connection.defer(args, finish, true));
      return;
    }
    const sink = connection.block(
      this.#log?.noteWait(connection.session, operation, finish) ?? finish,
    );
    const resolve = (reply: Reply): void => {
      if (hasElement(reply) && request !== null) {
        const report = (): void => locks.deliveries.add(request, sizeClassOf(reply) === "large");
        if (stream === null) report();
        else stream.afterDelivery(report);
      }
      sink.resolve(reply);
    };
    const stream = (sink.context?.name?.attempt === undefined ? null : connection.stream) ?? null;
    const ownSink = operation.kind === "element" ? { context: sink.context, resolve } : sink;
    // An error can arrive before `ask` returns, but an element cannot.
    const request = locks.requests.ask(session, { group, operation }, ownSink);
    if (request !== null) connection.blockedBy(request);
  }

  #watch(plan: WatchPlan, args: readonly string[], connection: LockConnection): void {
    const { locks } = this.#core;
    if (!locks.blocked.acceptsPoll(plan.operation.db)) {
      connection.reply(errors.TOO_MANY_WATCHERS, args);
      return;
    }
    const waitMs = Math.max(0, plan.waitMs - (connection.stream?.waitedMs() ?? 0));
    connection.blockedBy(new LockWatch(locks, { ...plan, waitMs }, connection.block(plan.finish)));
  }

  #ticket(
    plan: Extract<LockPlan, { kind: "lock-ticket" }>,
    args: readonly string[],
    connection: LockConnection,
  ): void {
    const { group, operation, waitMs, check } = plan;
    const { locks } = this.#core;
    const refusal = locks.sessions.refusal();
    if (waitMs === 0 && check === undefined) {
      const sink = connection.defer(args, undefined, true);
      const { ticket } = operation;
      // An overloaded node still lets the client claim its lock, but without a session, so the claim cannot be
      // undone.
      if (refusal !== null)
        this.#core.router.send(
          group,
          operation,
          "write",
          aboutTicket(ticketId(group, ticket), sink),
        );
      else locks.requests.claim(this.#sessionOf(connection), { group, ticket }, sink);
      return;
    }
    const { db } = connection.session;
    if (refusal !== null || !locks.blocked.acceptsPoll(db)) {
      connection.reply(refusal ?? errors.TOO_MANY_WATCHERS, args);
      return;
    }
    const session = this.#sessionOf(connection);
    connection.blockedBy(
      new TicketWait(locks, session, { ...plan, db }, connection.block(undefined)),
    );
  }

  #session(resume: string | null, args: readonly string[], connection: LockConnection): void {
    const { sessions } = this.#core.locks;
    const refusal = sessions.refusal();
    if (refusal !== null) {
      connection.reply(refusal, args);
      return;
    }
    const own = connection.session.lockSession;
    const isOwn = own !== null && own.id === resume && !own.closed;
    if (isOwn && own.isResuming) {
      sessions.attach(own, connection.block(undefined));
      return;
    }
    if (resume === null || isOwn) {
      const session = this.#sessionOf(connection);
      session.keep();
      connection.reply(session.id, args);
      return;
    }
    if (!mayResume(connection.session.user, resume)) {
      connection.reply(errors.FOREIGN_SESSION, args);
      return;
    }
    this.endSession(connection);
    const sink = connection.block(undefined);
    this.#adoptSession(connection, sessions.resume(resume, connection.session.address, sink));
  }

  #deadlocks(
    plan: Extract<LockPlan, { kind: "lock-deadlocks" }>,
    args: readonly string[],
    connection: LockConnection,
  ): void {
    const { groups } = this.#core;
    const sink = connection.defer(args, undefined, true);
    gather<Group, Reply[]>(
      groups,
      (group, done) =>
        gather(
          [plan.edges, plan.cycles],
          (operation, resolve) => group.readBehindWrites(operation, { resolve }),
          done,
        ),
      (pairs) => {
        const edges = pairs.map(([reply = null]) => reply);
        const cycles = pairs.map(([, reply = null]) => reply);
        sink.resolve(plan.merge(edges, cycles));
      },
    );
  }

  #sessionOf(connection: LockConnection): LockSession {
    const known = connection.session.lockSession;
    if (known === null || known.closed) {
      if (known !== null) this.#pushes.left(connection, known);
      const { sessions, context } = this.#core.locks;
      const { user, address } = connection.session;
      const id = sessionIdFor(
        user,
        context.options.newSessionId(),
        connection.stream?.sessionTag(),
      );
      return this.#adoptSession(connection, sessions.open(address, id));
    }
    this.#pushes.joined(connection, known);
    return known;
  }

  #adoptSession(connection: LockConnection, session: LockSession): LockSession {
    connection.session.lockSession = session;
    connection.onGone = () => {
      this.endSession(connection);
    };
    this.#pushes.joined(connection, session);
    return session;
  }
}

/** Implements the lock functions of CLIENT UNBLOCK, RESET and INFO. `connection` looks up a connection by its id. */
export function lockPort(
  core: NodeCore,
  parts: {
    readonly connection: (id: number) => Connection | undefined;
    readonly plans: LockPlans;
  },
): LockPort {
  return {
    unblock: (id, how) => {
      const connection = parts.connection(id);
      return connection?.interrupt(how === "error" ? errors.UNBLOCKED : null) ?? false;
    },
    endSession: ({ id }) => {
      const connection = parts.connection(id);
      if (connection !== undefined) parts.plans.endSession(connection);
    },
    statistics: () => ({ ...core.locks.statistics, deadlocks: core.deadlocks.victims }),
  };
}

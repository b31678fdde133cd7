/**
 * Carries out the plan of a command: answers at once, or hands operations to the replica.
 *
 * A read goes straight to the applied state where that is current, and to whoever has current state
 * where it is not. While its own connection still waits for a write, it runs behind the newest batch of
 * its group, so that a pipeline sees its own writes. Commands of
 * one pipeline that concern different groups may take effect in either order, as in a Redis cluster;
 * their replies keep the order of the pipeline.
 */
import { assert, unreachable } from "../base/assert.ts";
import type { GroupId } from "../base/ids.ts";
import { LOCK_SHOWN_BYTES } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { noteScriptDenial } from "../commands/acl-log.ts";
import type { EveryGroupPlan, GroupPlan, Plan, StepsPlan } from "../commands/plan.ts";
import { publish } from "../commands/pubsub.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { planCommand } from "../commands/table.ts";
import { isWrite, keyNames, needsGuard } from "../machine/operations/table.ts";
import { namesIn } from "../machine/namespace.ts";
import type { Operation } from "../machine/operation.ts";
import { evalOperation } from "../machine/operation.ts";
import { isMoved } from "../machine/results.ts";
import type { Replica } from "../replica/replica.ts";
import type { RoutedSink, Way } from "../router/lane.ts";
import { aboutTicket } from "../router/lane.ts";
import type { Router } from "../router/router.ts";
import type { Routes } from "../router/routes.ts";
import { NO_GROUP } from "../router/routes.ts";
import { recheckBlockedCommand } from "./blocked-permissions.ts";
import { CatchUp } from "./catch-up.ts";
import type { ClientNodes } from "./client-nodes.ts";
import type { Connection } from "./connection.ts";
import * as errors from "./error-replies.ts";
import type { LockLog } from "./lock-log.ts";
import type { LockPlans } from "./lock-plans.ts";
import { planAfterFailure } from "./planning-failure.ts";
import type { PubSub } from "./pubsub.ts";
import type { Counters } from "./statistics.ts";
import type { Tracking } from "./tracking.ts";

/** The reply to a command whose client has gone, see `StaleInput`. */
const LATE: Plan = { kind: "reply", reply: errors.CLIENT_LEFT };

/** As in Redis. */
const WARNING_INTERVAL_MS = 60_000;

export class Dispatcher {
  readonly #replica: Replica;
  readonly #routes: Routes;
  readonly #router: Router;
  readonly #port: ServerPort;
  readonly #pubsub: PubSub;
  readonly #tracking: Tracking;
  readonly #locks: LockPlans;
  readonly #counters: Counters;
  readonly #shutdown: (asker: Connection) => void;
  readonly #nodes: Pick<ClientNodes, "ask">;
  readonly #warn: (text: string, address: string) => void;
  readonly #lockLog: LockLog | null;
  readonly #catchUp: CatchUp;
  #warnedAtMs = -Infinity;

  constructor(options: {
    readonly replica: Replica;
    readonly port: ServerPort;
    readonly pubsub: PubSub;
    readonly tracking: Tracking;
    readonly locks: LockPlans;
    readonly counters: Counters;
    readonly nodes: Pick<ClientNodes, "ask">;
    readonly shutdown: (asker: Connection) => void;
    /** For the log: what a client at an address has done. */
    readonly warn: (text: string, address: string) => void;
    /** Told of what may take locks. Null where nobody wants to know. */
    readonly lockLog: LockLog | null;
  }) {
    this.#lockLog = options.lockLog;
    this.#replica = options.replica;
    this.#catchUp = new CatchUp(options.replica);
    this.#routes = options.replica.routing.routes;
    this.#router = options.replica.routing.router;
    this.#port = options.port;
    this.#pubsub = options.pubsub;
    this.#tracking = options.tracking;
    this.#locks = options.locks;
    this.#counters = options.counters;
    this.#shutdown = options.shutdown;
    this.#nodes = options.nodes;
    this.#warn = options.warn;
  }

  dispatch(args: readonly string[], connection: Connection): void {
    const session = connection.session;
    session.lastCommandAtMs = connection.commandAtMs;
    session.commandsProcessed += 1;
    this.#counters.commandsProcessed += 1;
    const { tracking } = session;
    if (tracking !== null) connection.tracked = tracking.command(this.#tracking);
    const plan = connection.hasLeft ? LATE : this.#plan(args, connection);
    this.#carryOut(plan, args, connection);
    if (tracking === null) return;
    connection.tracked = null;
    tracking.commandEnds(session);
  }

  /** Plans a command, or its deferred part `rest`. */
  #plan(args: readonly string[], { session }: Connection, rest?: () => Plan): Plan {
    try {
      return rest === undefined ? planCommand(args, session, this.#port) : rest();
    } catch (thrown) {
      return planAfterFailure(thrown, session.lastCommand);
    }
  }

  #carryOut(plan: Plan, args: readonly string[], connection: Connection): void {
    switch (plan.kind) {
      case "reply":
        connection.reply(plan.reply, args);
        return;
      case "operation":
        this.#submit(this.#routes.groupOfOperation(plan.operation), plan, { args, connection });
        return;
      case "group":
        if (connection.lane.mayBeOvertaken) {
          this.#alone(connection, () => {
            this.#submitToGroup(plan, args, connection);
          });
        } else this.#submitToGroup(plan, args, connection);
        return;
      case "every-group":
        if (this.#mayBeRepeated(plan.operation) || connection.lane.mayBeOvertaken) {
          this.#alone(connection, () => {
            this.#submitEverywhere(plan, args, connection);
          });
        } else this.#submitEverywhere(plan, args, connection);
        return;
      case "steps": {
        const pending = connection.defer(args, undefined, true);
        this.#takeStep(plan, plan.changesAccess ? this.#catchUp.onceInForce(pending) : pending);
        return;
      }
      case "script":
        this.#submitScript(plan, args, connection);
        return;
      case "alone":
        this.#alone(connection, () => {
          this.#carryOut(this.#plan(args, connection, plan.plan), args, connection);
        });
        return;
      case "local-read":
        this.#alone(connection, () => {
          const pending = connection.defer(args, undefined, true);
          const groups = this.#replica.groups.map(({ id }) => id);
          this.#catchUp.wait(groups, (failure) => {
            pending.resolve(failure ?? plan.read());
          });
        });
        return;
      case "silent":
        return;
      case "close":
        if (plan.warning !== undefined) this.#warnRarely(plan.warning, connection);
        if (plan.warning !== undefined && plan.reply === null) {
          connection.destroy();
          return;
        }
        if (plan.reply !== null) connection.reply(plan.reply, args);
        connection.end();
        return;
      case "shutdown":
        this.#shutdown(connection);
        return;
      case "subscription": {
        const replies = this.#pubsub.change(plan, connection);
        if ("kind" in replies) connection.reply(replies, args);
        else connection.confirm(replies, args);
        return;
      }
      case "publish": {
        const { db } = connection.session;
        connection.inTurn(() => {
          connection.reply(publish(plan, db, this.#port), args);
        });
        return;
      }
      case "subscriptions": {
        const finish = (reply: Reply): Reply => (Array.isArray(reply) ? plan.merge(reply) : reply);
        this.#replica.subscriptions.ask(plan.question, connection.defer(args, finish, true));
        return;
      }
      case "nodes": {
        const pending = connection.defer(args, undefined, true);
        this.#nodes.ask(hostOf(connection.session.localAddress), (nodes) => {
          pending.resolve(plan.merge(nodes));
        });
        return;
      }
      case "paxos":
        this.#replica.admin.request(plan.args, connection.defer(args, undefined, true));
        return;
      case "lock-wait":
      case "element-wait":
      case "lock-watch":
      case "lock-ticket":
      case "lock-session":
      case "lock-deadlocks":
        this.#locks.carryOut(plan, args, connection);
        if (connection.blocker !== null) this.#followAccess(args, connection);
        return;
      default:
        unreachable(plan);
    }
  }

  /**
   * True when an operation may be sent again for slots that were on their way, which must not be behind later commands.
   * A write counts even with one group: this node may not have heard of others yet.
   */
  #mayBeRepeated(operation: Operation): boolean {
    return needsGuard(operation) && (isWrite(operation) || this.#replica.groups.length > 1);
  }

  /** Begins a command when all before it are answered; those behind it wait until it is, too. */
  #alone(connection: Connection, begin: () => void): void {
    const { tracked } = connection;
    connection.inTurn(() => {
      connection.tracked = tracked;
      begin();
      connection.tracked = null;
      connection.inTurn(() => undefined);
    });
  }

  #followAccess(args: readonly string[], connection: Connection): void {
    connection.onAccessChanged = () => {
      recheckBlockedCommand(args, connection, this.#port);
    };
  }

  /** Clients do not fill the log. */
  #warnRarely(text: string, connection: Connection): void {
    if (connection.commandAtMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return;
    this.#warnedAtMs = connection.commandAtMs;
    this.#warn(text, connection.session.address);
  }

  #submit(
    group: GroupId,
    plan: { readonly operation: Operation; readonly finish?: (reply: Reply) => Reply },
    from: { readonly args: readonly string[]; readonly connection: Connection },
  ): void {
    const { args, connection } = from;
    const { operation, finish } = plan;
    if (isWrite(operation)) {
      this.#lockLog?.asks(connection.session, operation);
      this.#router.send(group, operation, "write", connection.defer(args, finish, false));
      return;
    }
    connection.tracked?.looked(keyNames(operation));
    const shown = locksShown(operation);
    connection.expect(shown * LOCK_SHOWN_BYTES);
    this.#read(group, { operation, finish, fresh: shown > 0 }, from);
  }

  #read(
    group: GroupId,
    read: {
      readonly operation: Operation;
      readonly finish: ((reply: Reply) => Reply) | undefined;
      readonly fresh: boolean;
    },
    { args, connection }: { readonly args: readonly string[]; readonly connection: Connection },
  ): void {
    const { operation, finish, fresh } = read;
    const isFirst = connection.pendingReplies === 0;
    const reply =
      isFirst && group !== NO_GROUP ? this.#replica.tryRead(group, operation) : undefined;
    if (reply === undefined || isMoved(reply)) {
      const pending = connection.defer(args, finish, fresh);
      this.#router.send(group, operation, isFirst ? "read" : "readBehindWrites", pending);
      return;
    }
    connection.reply(finish === undefined ? reply : finish(reply), args);
  }

  #submitToGroup(plan: GroupPlan, args: readonly string[], connection: Connection): void {
    const { afterMoves, operation } = plan;
    if (afterMoves !== undefined && this.#routes.hasMoved) {
      this.#carryOut(afterMoves(), args, connection);
      return;
    }
    connection.expect(locksShown(operation) * LOCK_SHOWN_BYTES);
    const way = isWrite(operation)
      ? "write"
      : connection.pendingReplies === 0
        ? "read"
        : "readBehindWrites";
    const pending = connection.defer(args, undefined, true);
    if (plan.changesAccess) connection.accessChange = pending;
    this.#sendToGroup(plan, way, plan.changesAccess ? this.#catchUp.onceInForce(pending) : pending);
  }

  #sendToGroup(plan: GroupPlan, way: Way, sink: RoutedSink): void {
    const { group, operation, ticket, afterMoves, finish = (reply: Reply) => reply } = plan;
    const finishing: RoutedSink = {
      context: sink.context,
      isOvertaken: sink.context?.lane?.watchWrites(),
      resolve: (reply) => {
        if (afterMoves !== undefined && isMoved(reply)) this.#sendToAll(afterMoves(), sink);
        else sink.resolve(finish(reply));
      },
    };
    if (ticket === undefined) this.#replica[way](group, operation, finishing);
    else this.#router.send(group, operation, way, aboutTicket(ticket, finishing));
  }

  #submitEverywhere(plan: EveryGroupPlan, args: readonly string[], connection: Connection): void {
    const refusal = isWrite(plan.operation) ? this.#replica.refusalOfAll() : null;
    connection.expect(locksShown(plan.operation) * LOCK_SHOWN_BYTES);
    if (refusal !== null) connection.reply(refusal, args);
    else this.#sendToAll(plan, connection.defer(args, undefined, true));
  }

  #sendToAll({ operation, merge }: EveryGroupPlan, sink: RoutedSink): void {
    this.#replica.routing.everyGroup.send(operation, {
      context: sink.context,
      isOvertaken: sink.context?.lane?.watchWrites(),
      resolve: (replies) => {
        sink.resolve(merge(replies));
      },
    });
  }

  #takeStep({ first, next }: StepsPlan, sink: RoutedSink): void {
    const taken: RoutedSink = {
      resolve: (reply) => {
        const plan = next(reply);
        if (plan.kind === "steps") {
          this.#takeStep(plan, sink);
          return;
        }
        assert(plan.kind === "reply", "steps end in a reply");
        sink.resolve(plan.reply);
      },
    };
    if (first.kind === "every-group") this.#sendToAll(first, taken);
    else this.#sendToGroup(first, isWrite(first.operation) ? "write" : "readBehindWrites", taken);
  }

  #submitScript(
    plan: Extract<Plan, { kind: "script" }>,
    args: readonly string[],
    connection: Connection,
  ): void {
    const group = this.#routes.groupOfKeys(connection.session.db, plan.keys);
    const isKnown = group !== NO_GROUP;
    const body =
      plan.body ?? this.#replica.scriptBody(plan.sha) ?? connection.lane.scriptBody(plan.sha);
    // A read-only script that the group lacks passes through the log, to be kept there, unless the
    // disks take nothing.
    const reads =
      plan.readOnly &&
      isKnown &&
      (this.#replica.scripts.groupHas(group, plan.sha) || this.#replica.refusesWrites(group));
    // With other nodes, a script may be loaded that this one has not heard of yet: the group knows.
    if (body === null && (this.#replica.alone || reads)) {
      connection.reply(errors.NO_SCRIPT, args);
      return;
    }
    const operation = evalOperation({
      db: connection.session.db,
      sha: plan.sha,
      // The replica leaves it out of the log where the group has it already.
      body:
        !reads && isKnown && this.#replica.scripts.leaderHas(group, plan.sha) ? plan.body : body,
      keys: plan.keys,
      args: plan.args,
      readOnly: plan.readOnly,
      access: plan.access,
    });
    const finish =
      plan.access === undefined
        ? undefined
        : (reply: Reply): Reply => {
            const { session } = connection;
            noteScriptDenial(reply, (args[0] ?? "").toLowerCase(), session, this.#port);
            return reply;
          };
    if (!reads) {
      this.#lockLog?.asks(connection.session, operation);
      this.#router.send(group, operation, "write", connection.defer(args, finish, true));
      return;
    }
    connection.tracked?.looked(namesIn(operation.db, plan.keys));
    this.#read(group, { operation, finish, fresh: true }, { args, connection });
  }
}

/** The host of an address, without brackets. */
function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1");
}

/** How many locks or waiters an answer may describe; that takes memory which no key holds. */
function locksShown(operation: Operation): number {
  const { kind } = operation;
  if (kind === "lock-queue" || kind === "lock-list") return operation.count;
  return kind === "lock-info" ? 1 : 0;
}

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
import type { EveryGroupPlan, Plan, ServerPort, StepsPlan } from "../commands/contract.ts";
import { publish } from "../commands/pubsub.ts";
import { planCommand } from "../commands/table.ts";
import { keyNames, namesIn } from "../machine/namespace.ts";
import type { Operation } from "../machine/operation.ts";
import { evalOperation, isWrite, operationKeys, soleKey } from "../machine/operation.ts";
import type { ReplySink } from "../replica/batch.ts";
import type { Replica } from "../replica/replica.ts";
import type { ClientNodes } from "./client-nodes.ts";
import type { Connection } from "./connection.ts";
import * as errors from "./error-replies.ts";
import type { LockLog } from "./lock-log.ts";
import type { LockPlans } from "./lock-plans.ts";
import type { PubSub } from "./pubsub.ts";
import type { Counters } from "./statistics.ts";
import type { Tracking } from "./tracking.ts";

/** The reply to a command whose client has gone, see `StaleInput`. */
const LATE: Plan = { kind: "reply", reply: errors.CLIENT_LEFT };

/** As in Redis. */
const WARNING_INTERVAL_MS = 60_000;

/** Stands for "the keys belong to several groups" where a group is expected. */
const SEVERAL_GROUPS = -1;

export class Dispatcher {
  readonly #replica: Replica;
  readonly #port: ServerPort;
  readonly #pubsub: PubSub;
  readonly #tracking: Tracking;
  readonly #locks: LockPlans;
  readonly #counters: Counters;
  readonly #shutdown: (asker: Connection) => void;
  readonly #nodes: Pick<ClientNodes, "ask">;
  readonly #warn: (text: string, address: string) => void;
  readonly #lockLog: LockLog | null;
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
    const plan = connection.hasLeft ? LATE : planCommand(args, session, this.#port);
    this.#carryOut(plan, args, connection);
    if (tracking === null) return;
    connection.tracked = null;
    tracking.commandEnds(session);
  }

  #carryOut(plan: Plan, args: readonly string[], connection: Connection): void {
    switch (plan.kind) {
      case "reply":
        connection.reply(plan.reply, args);
        return;
      case "operation": {
        const group = this.#groupOf(plan.operation);
        if (group === SEVERAL_GROUPS) connection.reply(errors.CROSS_SLOT, args);
        else this.#submit(group, plan, { args, connection });
        return;
      }
      case "group":
        this.#submit(plan.group, plan, { args, connection });
        return;
      case "every-group": {
        const refusal = isWrite(plan.operation) ? this.#replica.refusalOfAll() : null;
        if (refusal !== null) connection.reply(refusal, args);
        else this.#submitToAll(plan, connection.defer(args, undefined, true));
        return;
      }
      case "steps":
        this.#takeStep(plan, connection.defer(args, undefined, true));
        return;
      case "script":
        this.#submitScript(plan, args, connection);
        return;
      case "alone": {
        const { tracked } = connection;
        connection.inTurn(() => {
          connection.tracked = tracked;
          this.#carryOut(plan.plan(), args, connection);
          connection.tracked = null;
          connection.inTurn(() => undefined);
        });
        return;
      }
      case "silent":
        return;
      case "close":
        if (plan.warning !== undefined) {
          this.#warnRarely(plan.warning, connection);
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
        this.#replica.askSubscriptions(plan.question, connection.defer(args, finish, true));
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
        this.#replica.admin(plan.args, connection.defer(args, undefined, true));
        return;
      case "lock-wait":
      case "element-wait":
      case "lock-all":
      case "lock-watch":
      case "lock-ticket":
      case "lock-session":
      case "lock-deadlocks":
        this.#locks.carryOut(plan, args, connection);
        return;
      default:
        unreachable(plan);
    }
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
      this.#replica.write(group, operation, connection.defer(args, finish, false));
      return;
    }
    connection.tracked?.looked(keyNames(operation));
    const shown = locksShown(operation);
    const fresh = shown > 0 || operation.kind === "scan";
    connection.expect(shown * LOCK_SHOWN_BYTES);
    if (connection.pendingReplies > 0) {
      const pending = connection.defer(args, finish, fresh);
      this.#replica.readBehindWrites(group, operation, pending);
      return;
    }
    const reply = this.#replica.tryRead(group, operation);
    if (reply === undefined) {
      const pending = connection.defer(args, finish, fresh);
      this.#replica.read(group, operation, pending);
      return;
    }
    connection.reply(finish === undefined ? reply : finish(reply), args);
  }

  #submitToAll(plan: EveryGroupPlan, pending: ReplySink): void {
    const write = isWrite(plan.operation);
    const gather = new Gather(this.#port.groups, plan.merge, pending);
    for (let group = 0; group < this.#port.groups; group += 1) {
      const sink = gather.sink(group);
      if (write) this.#replica.write(group, plan.operation, sink);
      else this.#replica.readBehindWrites(group, plan.operation, sink);
    }
  }

  #takeStep({ first, next }: StepsPlan, sink: ReplySink): void {
    const taken: ReplySink = {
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
    if (first.kind === "every-group") this.#submitToAll(first, taken);
    else {
      const { group, operation, finish = (reply: Reply) => reply } = first;
      const done = (reply: Reply): void => {
        taken.resolve(finish(reply));
      };
      if (isWrite(operation)) this.#replica.write(group, operation, { resolve: done });
      else this.#replica.readBehindWrites(group, operation, { resolve: done });
    }
  }

  #submitScript(
    plan: Extract<Plan, { kind: "script" }>,
    args: readonly string[],
    connection: Connection,
  ): void {
    const group = this.#groupOfKeys(plan.keys);
    if (group === SEVERAL_GROUPS) {
      connection.reply(errors.CROSS_SLOT, args);
      return;
    }
    const body = plan.body ?? this.#replica.scriptBody(plan.sha);
    // A read-only script that the group lacks passes through the log, to be kept there, unless the
    // disks take nothing.
    const reads =
      plan.readOnly &&
      (this.#replica.groupHasScript(group, plan.sha) || this.#replica.refusesWrites(group));
    // With other nodes, a script may be loaded that this one has not heard of yet: the group knows.
    if (body === null && (this.#replica.alone || reads)) {
      connection.reply(errors.NO_SCRIPT, args);
      return;
    }
    const operation = evalOperation({
      db: connection.session.db,
      sha: plan.sha,
      // The replica leaves it out of the log where the group has it already.
      body: !reads && this.#replica.leaderHasScript(group, plan.sha) ? plan.body : body,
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
      this.#replica.write(group, operation, connection.defer(args, finish, true));
      return;
    }
    connection.tracked?.looked(namesIn(operation.db, plan.keys));
    if (connection.pendingReplies > 0) {
      this.#replica.readBehindWrites(group, operation, connection.defer(args, finish, true));
      return;
    }
    const reply = this.#replica.tryRead(group, operation);
    if (reply === undefined) {
      this.#replica.read(group, operation, connection.defer(args, finish, true));
      return;
    }
    connection.reply(finish === undefined ? reply : finish(reply), args);
  }

  #groupOf(operation: Operation): GroupId {
    const key = soleKey(operation);
    if (key !== null) return this.#port.groupOf(key);
    return this.#groupOfKeys(operationKeys(operation));
  }

  #groupOfKeys(keys: readonly string[]): GroupId {
    const first = keys[0];
    if (first === undefined) return 0;
    const group = this.#port.groupOf(first);
    for (let index = 1; index < keys.length; index += 1) {
      const key = keys[index];
      if (key !== undefined && this.#port.groupOf(key) !== group) return SEVERAL_GROUPS;
    }
    return group;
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

/** Collects one answer from each group and merges them when the last has come. */
class Gather {
  readonly #replies: Reply[];
  readonly #merge: (replies: readonly Reply[]) => Reply;
  readonly #sink: ReplySink;
  #missing: number;

  constructor(groups: number, merge: (replies: readonly Reply[]) => Reply, sink: ReplySink) {
    this.#replies = new Array<Reply>(groups).fill(null);
    this.#merge = merge;
    this.#sink = sink;
    this.#missing = groups;
  }

  sink(group: GroupId): ReplySink {
    return {
      witness: this.#sink.witness ?? null,
      resolve: (reply) => {
        this.#replies[group] = reply;
        this.#missing -= 1;
        if (this.#missing === 0) this.#sink.resolve(this.#merge(this.#replies));
      },
    };
  }
}

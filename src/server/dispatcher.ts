/**
 * Executes the plan of each client command, either by replying immediately or by sending operations to the groups.
 *
 * The leader answers a read from memory; other nodes route it. While the connection has unanswered commands, a read
 * is queued after the group's pending writes, so that a pipeline sees its own writes. As in Redis Cluster, pipelined
 * commands for different groups may take effect in any order, except that a release waits [S12]. Their replies keep the
 * order of the pipeline.
 */
import { unreachable } from "../base/assert.ts";
import { encodeClient } from "../base/identity/client-identity.ts";
import { gather } from "../base/scheduling/gather.ts";
import type { GroupId } from "../base/ids.ts";
import { LOCK_SHOWN_BYTES } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError, NIL_ARRAY } from "../base/reply.ts";
import { WarningThrottle } from "../base/scheduling/warning-throttle.ts";
import { noteScriptDenial } from "../commands/access/acl-log.ts";
import { findKeys } from "../commands/command-keys.ts";
import type {
  ClientWarning,
  EveryGroupPlan,
  GroupPlan,
  Plan,
  ScriptPlan,
} from "../commands/plan.ts";
import { scriptOperation } from "../commands/plans.ts";
import { publish } from "../commands/redis/pubsub.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { hasArity, planCommand } from "../commands/table.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { EventKind } from "../machine/events.ts";
import { isHeavy } from "../machine/operations/heavy.ts";
import { isWrite, keyNames, needsGuard } from "../machine/operations/table.ts";
import { namesIn } from "../machine/namespace.ts";
import type { Operation } from "../machine/operation.ts";
import { isMoved } from "../machine/replies/results.ts";
import type { RoutedSink } from "../router/lane.ts";
import type { Router } from "../router/router.ts";
import type { Routes } from "../router/routes.ts";
import { NO_GROUP } from "../router/routes.ts";
import type { GatedTraffic } from "./admission/gates.ts";
import { Gates } from "./admission/gates.ts";
import { Request } from "./admission/request.ts";
import { audited, describeAction } from "./diagnostics/audit.ts";
import { currentDenial, recheckBlockedCommand } from "./connections/blocked-permissions.ts";
import { kindsToPrepare } from "./messages/subscribing-commands.ts";
import { CatchUp } from "./catch-up.ts";
import type { ClientNodes } from "./discovery/client-nodes.ts";
import type { Connection } from "./connections/connection.ts";
import * as errors from "./error-replies.ts";
import { runSteps, sendToAll, sendToGroup } from "./group-plans.ts";
import type { LockLog } from "./locks/lock-log.ts";
import type { LockPlans } from "./locks/lock-plans.ts";
import type { NxWaits } from "./locks/nx-waits.ts";
import { guarded, planAfterFailure } from "./connections/request-failure.ts";
import type { PubSub } from "./messages/pubsub.ts";
import type { Counters } from "./diagnostics/statistics.ts";
import type { Tracking } from "./messages/tracking.ts";

/** Replaces the plan of a command whose client has already disconnected, see `StaleInput`. */
const CLIENT_LEFT: Plan = { kind: "reply", reply: errors.CLIENT_LEFT };

const OVERLOAD_WARNING: ClientWarning = {
  kind: "overload",
  text: "this node is overloaded: commands arrive faster than it can run them, and the excess gets TRYAGAIN",
};

const SHA1_LENGTH = 40;

/** Limits the queries that one SCRIPT EXISTS in a transaction can cause. */
const SCRIPTS_FETCHED_MAX = 64;

export class Dispatcher {
  readonly #node: NodeCore;
  readonly #routes: Routes;
  readonly #router: Router;
  readonly #port: ServerPort;
  readonly #pubsub: PubSub;
  readonly #tracking: Tracking;
  readonly #gates: Gates;
  readonly #locks: LockPlans;
  readonly #nxWaits: NxWaits;
  readonly #counters: Counters;
  readonly #shutdown: (caller: Connection) => void;
  readonly #nodes: Pick<ClientNodes, "ask" | "lookUp" | "master" | "awaitMaster">;
  readonly #warn: (text: string, address: string) => void;
  readonly #lockLog: LockLog | null;
  readonly #catchUp: CatchUp;
  readonly #throttles: Record<ClientWarning["kind"], WarningThrottle> = {
    http: new WarningThrottle(),
    "internal-error": new WarningThrottle(),
    overload: new WarningThrottle(),
  };

  constructor(options: {
    readonly node: NodeCore;
    readonly port: ServerPort;
    readonly pubsub: PubSub;
    readonly tracking: Tracking;
    readonly traffic: GatedTraffic;
    readonly locks: LockPlans;
    readonly nxWaits: NxWaits;
    readonly counters: Counters;
    readonly nodes: Pick<ClientNodes, "ask" | "lookUp" | "master" | "awaitMaster">;
    readonly shutdown: (caller: Connection) => void;
    /** Logs a warning about the client at `address`. */
    readonly warn: (text: string, address: string) => void;
    /** Notified of each write that may acquire a lock. Null if logging of long waits and holds is off. */
    readonly lockLog: LockLog | null;
  }) {
    this.#lockLog = options.lockLog;
    this.#node = options.node;
    this.#catchUp = new CatchUp(options.node);
    this.#routes = options.node.routes;
    this.#router = options.node.router;
    this.#port = options.port;
    this.#pubsub = options.pubsub;
    this.#tracking = options.tracking;
    this.#gates = new Gates(options.node, options.traffic, {
      start: (request) => this.#startHeld(request),
      shed: ({ plan, connection, tracked }) => {
        if (plan.kind === "script") tracked?.shed(plan.keys);
        this.#warnRateLimited(OVERLOAD_WARNING, connection);
      },
    });
    this.#locks = options.locks;
    this.#nxWaits = options.nxWaits;
    this.#counters = options.counters;
    this.#shutdown = options.shutdown;
    this.#nodes = options.nodes;
    this.#warn = options.warn;
  }

  dispatch(args: readonly string[], connection: Connection): void {
    const { remote } = this.#node;
    if (connection.session.transaction !== null && this.#fetchQueuedScripts(args, connection))
      return;
    const kinds = remote.isEnabled ? kindsToPrepare(args) : null;
    // An anonymous client must not make the whole cluster build events.
    const mustPrepare = kinds !== null && connection.isLoggedIn;
    if (mustPrepare) this.#prepareAndRun(kinds, args, connection);
    else this.#run(args, connection);
  }

  #prepareAndRun(
    kinds: readonly EventKind[],
    args: readonly string[],
    connection: Connection,
  ): void {
    if (this.#node.remote.prepare(kinds, () => release())) return this.#run(args, connection);
    const release = connection.holdBack(() => this.#run(args, connection));
  }

  /**
   * EXEC looks scripts up synchronously, so a command that names a script is queued only after the script has been
   * fetched from the groups without a local replica. Returns true if the command is delayed for that.
   */
  #fetchQueuedScripts(args: readonly string[], connection: Connection): boolean {
    const { scripts, scheduler } = this.#node;
    if (!scripts.mayBeRemote) return false;
    const missing = scriptsNamed(args).filter((sha) => scripts.body(sha) === null);
    if (missing.length === 0) return false;
    const release = connection.holdBack(() => this.#run(args, connection));
    gather(
      missing,
      (sha, fetched) => scripts.fetch(sha, () => fetched()),
      // A query can fail synchronously, while the connection is still dispatching this command.
      () => scheduler.after(0, release),
    );
    return true;
  }

  #run(args: readonly string[], connection: Connection): void {
    const session = connection.session;
    session.lastCommandAtMs = connection.input.chunkAtMs;
    session.commandsProcessed += 1;
    this.#counters.commandsProcessed += 1;
    const { tracking } = session;
    if (tracking !== null) connection.tracked = tracking.command(this.#tracking);
    let plan = connection.hasLeft ? CLIENT_LEFT : this.#plan(args, connection);
    // Plain operations are never audited. Excluding them first saves lock commands a lookup.
    if (plan.kind !== "operation" && plan !== CLIENT_LEFT)
      plan = this.#audited(plan, args, connection);
    const request = new Request(plan, args, connection);
    if (this.#gates.pass(request)) this.#start(request.plan, request);
    if (tracking === null) return;
    connection.tracked = null;
    tracking.commandEnds(session);
  }

  /** Starts a command that a gate has held, if its user may still send it. */
  #startHeld(request: Request): void {
    const { plan, args, connection, access, tracked } = request;
    const { session } = connection;
    const hasChanged = session.access !== access;
    // A command that is only a reply has had its effect. EXEC checks its commands when it starts.
    const isChecked = hasChanged && plan.kind !== "reply" && session.lastCommand !== "exec";
    const denial = isChecked ? currentDenial(args, session, this.#port) : null;
    // A script carries the permissions for its own calls.
    const current =
      plan.kind === "script" && hasChanged ? { ...plan, access: session.access?.text } : plan;
    connection.tracked = tracked;
    this.#start(denial === null ? current : { kind: "reply", reply: denial }, request);
    connection.tracked = null;
    // A wait for a ticket also needs the permission for the ticket's key.
    if (hasChanged) connection.onAccessChanged?.();
  }

  /** An overload refuses mostly acquisitions, and a fence for each would add to it. */
  #start(plan: Plan, { asked, args, connection }: Request): void {
    const isRefused = plan !== asked && plan.kind === "reply" && connection.stream !== null;
    if (isRefused && this.#isHolding(asked, connection)) connection.reply(plan.reply, args);
    else this.#execute(plan, args, connection);
  }

  #isHolding(plan: Plan, { session }: Connection): boolean {
    if (plan.kind === "script")
      return this.#router.isHolding(scriptOperation(plan, session.db, plan.body));
    if (plan.kind !== "operation") return plan.kind === "lock-wait";
    return isWrite(plan.operation) && this.#router.isHolding(plan.operation);
  }

  /** [S12] Another node might accept the command, after a release behind it has run. */
  #exposeRefusal(args: readonly string[], { stream, session, lane }: Connection): void {
    const { name = null, command = null } = stream?.current ?? {};
    // A queued command fails its whole transaction, and its stream cannot be resumed.
    if (name === null || command === null || session.transaction !== null) return;
    const { spec, mayWrite } = command;
    if (!hasArity(spec, args.length) || (spec.keySpecs === undefined && spec.name !== "exec"))
      return;
    const keys = (findKeys(spec, args) ?? []).map(({ key }) => key);
    const { db } = session;
    const group = keys.length === 0 ? NO_GROUP : this.#routes.groupOfKeys(db, keys);
    // A script or transaction may turn out to be a read, which needs a fence even in the only group.
    if (!command.write) this.#router.expose(lane, name, { db, group, isRefused: false });
    if (mayWrite) this.#router.expose(lane, name, { db, group, isRefused: true });
  }

  #audited(plan: Plan, args: readonly string[], { session }: Connection): Plan {
    const detail = describeAction(session.lastCommand, args);
    // A queued command may never run.
    if (detail === null || session.transaction !== null) return plan;
    const { history, self } = this.#node;
    const record = (): void => history.recordAction(detail, encodeClient(session));
    // A node cannot write to the log after its own removal.
    const removesSelf = plan.kind === "paxos" && detail === `PAXOS.REMOVENODE ${self}`;
    if (!removesSelf) return audited(plan, record);
    history.recordAction(`${detail} (requested)`, encodeClient(session));
    return plan;
  }

  /** Plans a command or, if `rest` is given, the part of it that was deferred behind a pipeline barrier. */
  #plan(args: readonly string[], { session }: Connection, rest?: () => Plan): Plan {
    try {
      return rest === undefined ? planCommand(args, session, this.#port) : rest();
    } catch (thrown) {
      this.#counters.internalErrors += 1;
      return planAfterFailure(thrown, args, session);
    }
  }

  #execute(plan: Plan, args: readonly string[], connection: Connection): void {
    switch (plan.kind) {
      case "reply":
        if (connection.stream !== null && isError(plan.reply))
          this.#exposeRefusal(args, connection);
        connection.reply(plan.reply, args);
        return;
      case "operation":
        this.#submit(this.#routes.groupOfOperation(plan.operation), plan, { args, connection });
        return;
      case "group":
        if (connection.lane.mayBeOvertaken) {
          this.#runAlone(connection, () => this.#submitToGroup(plan, args, connection));
        } else this.#submitToGroup(plan, args, connection);
        return;
      case "every-group":
        if (this.#mayBeRetried(plan.operation) || connection.lane.mayBeOvertaken) {
          this.#runAlone(connection, () => this.#submitToAll(plan, args, connection));
        } else this.#submitToAll(plan, args, connection);
        return;
      case "steps": {
        const pending = connection.defer(args, undefined, true);
        connection.countHeavy(pending, false);
        runSteps(
          this.#node,
          guarded(plan, connection),
          plan.changesAccess ? this.#catchUp.onceInForce(pending) : pending,
        );
        return;
      }
      case "script":
        this.#submitScript(plan, args, connection);
        return;
      case "alone":
        this.#runAlone(connection, () => {
          this.#execute(this.#plan(args, connection, plan.plan), args, connection);
        });
        return;
      case "local-read":
        this.#runAlone(connection, () => {
          const pending = connection.defer(args, undefined, true);
          const groups = this.#node.groups.map(({ id }) => id);
          this.#catchUp.wait(groups, (failure) => {
            if (failure === null) plan.read((reply) => pending.resolve(reply));
            else pending.resolve(failure);
          });
        });
        return;
      case "external": {
        const pending = connection.defer(args, undefined, true);
        plan.run((reply) => pending.resolve(reply));
        return;
      }
      case "silent":
        return;
      case "close":
        if (plan.warning !== undefined) this.#warnRateLimited(plan.warning, connection);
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
        connection.onceConfirmed(() => {
          let pending: RoutedSink | null = null;
          const reply = publish(plan, db, this.#port, (late) => pending?.resolve(late));
          if (reply === undefined) pending = connection.defer(args, undefined, false);
          else connection.reply(reply, args);
        });
        return;
      }
      case "subscriptions": {
        const finish = (reply: Reply): Reply => (Array.isArray(reply) ? plan.merge(reply) : reply);
        this.#node.subscriptions.ask(plan.question, connection.defer(args, finish, true));
        return;
      }
      case "nodes": {
        const pending = connection.defer(args, undefined, true);
        const { listener, localAddress } = connection.session;
        const own = hostOf(localAddress);
        this.#nodes[listener === "sentinel" ? "lookUp" : "ask"](own, (nodes) => {
          const master = this.#nodes.master(own);
          const reply = connection.shaped(() => plan.merge(nodes, master), null);
          if (listener === "sentinel" && reply === NIL_ARRAY) this.#nodes.awaitMaster(connection);
          pending.resolve(reply);
        });
        return;
      }
      case "paxos":
        this.#node.admin.request(plan.args, connection.defer(args, plan.finish, true));
        return;
      case "lock-wait":
      case "element-wait":
      case "lock-watch":
      case "lock-ticket":
      case "lock-session":
      case "lock-deadlocks":
        this.#nxWaits.flush();
        this.#locks.carryOut(plan, args, connection);
        if (connection.blocker !== null) this.#recheckOnAclChange(args, connection);
        return;
      default:
        unreachable(plan);
    }
  }

  /**
   * True if the operation may be retried because slots are moving. It then needs a barrier, so that the retry cannot
   * run after later commands. Writes always need one, because this node may not know yet that more groups exist.
   */
  #mayBeRetried(operation: Operation): boolean {
    return needsGuard(operation) && (isWrite(operation) || this.#node.groups.length > 1);
  }

  /** A pipeline barrier: calls `begin` after all earlier commands are answered, and delays later ones until its reply. */
  #runAlone(connection: Connection, begin: () => void): void {
    const { tracked } = connection;
    connection.inOrder(() => {
      connection.tracked = tracked;
      begin();
      connection.tracked = null;
      connection.inOrder(() => undefined);
    });
  }

  #recheckOnAclChange(args: readonly string[], connection: Connection): void {
    connection.onAccessChanged = () => {
      recheckBlockedCommand(args, connection, this.#port);
    };
  }

  #warnRateLimited({ kind, text }: ClientWarning, connection: Connection): void {
    if (!this.#throttles[kind].allows(connection.input.chunkAtMs)) return;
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
      this.#lockLog?.noteRequest(connection.session, operation);
      const heavy = isHeavy(operation);
      const pending = connection.defer(args, finish, heavy);
      if (heavy) connection.countHeavy(pending, true);
      const sink = this.#nxWaits.sinkOfWrite(operation, connection, pending);
      this.#router.send(group, operation, "write", sink);
      return;
    }
    connection.tracked?.keysRead(keyNames(operation));
    connection.expect(locksListed(operation) * LOCK_SHOWN_BYTES);
    this.#read(group, { operation, finish }, from);
  }

  /** True if the reply to a read will only refer to values that this node stores anyway. */
  #sharesValues(group: GroupId, { kind }: Operation, connection: Connection): boolean {
    if ((kind !== "get" && kind !== "mget") || connection.hasHeavyWrites) return false;
    const groups = group === NO_GROUP ? this.#node.groups : [this.#node.group(group)];
    return groups.every(({ hosted }) => hosted?.isLeader === true);
  }

  #read(
    group: GroupId,
    read: {
      readonly operation: Operation;
      readonly finish: ((reply: Reply) => Reply) | undefined;
    },
    { args, connection }: { readonly args: readonly string[]; readonly connection: Connection },
  ): void {
    const { operation, finish } = read;
    const isFirst = connection.pendingReplies === 0;
    // A resent read must be checked against the later writes of its stream.
    const isDirect = isFirst && connection.stream?.current.name?.isResent !== true;
    const reply =
      isDirect && group !== NO_GROUP ? this.#node.group(group).tryRead(operation) : undefined;
    if (reply === undefined || isMoved(reply)) {
      const heavy = isHeavy(operation);
      const fresh = heavy && !this.#sharesValues(group, operation, connection);
      const pending = connection.defer(args, finish, fresh);
      if (heavy) connection.countHeavy(pending, false);
      this.#router.send(group, operation, isFirst ? "read" : "readBehindWrites", pending);
      return;
    }
    const name = connection.stream?.current.name ?? null;
    if (name !== null)
      this.#router.expose(connection.lane, name, {
        db: connection.session.db,
        group,
        isRefused: false,
      });
    connection.reply(finish === undefined ? reply : connection.shaped(finish, reply), args);
  }

  #submitToGroup(plan: GroupPlan, args: readonly string[], connection: Connection): void {
    const { afterMoves, operation } = plan;
    if (afterMoves !== undefined && this.#routes.hasMoved) {
      this.#execute(afterMoves(), args, connection);
      return;
    }
    connection.expect(locksListed(operation) * LOCK_SHOWN_BYTES);
    const way = isWrite(operation)
      ? "write"
      : connection.pendingReplies === 0
        ? "read"
        : "readBehindWrites";
    const pending = connection.defer(args, undefined, true);
    if (isHeavy(operation)) connection.countHeavy(pending, way === "write");
    if (plan.changesAccess) connection.accessChange = pending;
    sendToGroup(
      this.#node,
      guarded(plan, connection),
      way,
      plan.changesAccess ? this.#catchUp.onceInForce(pending) : pending,
    );
  }

  #submitToAll(plan: EveryGroupPlan, args: readonly string[], connection: Connection): void {
    const refusal = isWrite(plan.operation) ? this.#node.refusalOfAll() : null;
    connection.expect(locksListed(plan.operation) * LOCK_SHOWN_BYTES);
    if (refusal !== null) connection.reply(refusal, args);
    else {
      const pending = connection.defer(args, undefined, true);
      if (isHeavy(plan.operation)) connection.countHeavy(pending, false);
      sendToAll(this.#node, guarded(plan, connection), pending);
    }
  }

  #submitScript(plan: ScriptPlan, args: readonly string[], connection: Connection): void {
    const { session } = connection;
    const { scripts } = this.#node;
    const group = this.#routes.groupOfKeys(session.db, plan.keys);
    const isKnown = group !== NO_GROUP;
    const body = plan.body ?? scripts.body(plan.sha) ?? connection.lane.scriptBody(plan.sha);
    const finish =
      plan.access === undefined
        ? undefined
        : (reply: Reply): Reply => {
            noteScriptDenial(reply, (args[0] ?? "").toLowerCase(), session, this.#port);
            return reply;
          };
    if (body === null && scripts.mayBeRemote) {
      this.#runAlone(connection, () => {
        this.#fetchAndRunScript(plan, connection, connection.defer(args, finish, true));
      });
      return;
    }
    // A read-only script that the group has not cached goes through the log to be cached, unless the disks have failed.
    const isRead =
      plan.readOnly &&
      isKnown &&
      (scripts.groupHas(group, plan.sha) || this.#node.group(group).summary.refusesWrites);
    // In a cluster, this node may not have applied a SCRIPT LOAD yet, so the group decides whether the script exists.
    if (body === null && (this.#node.alone || isRead)) {
      connection.reply(errors.NO_SCRIPT, args);
      return;
    }
    // Don't forward a body that the leader has cached. The leader itself keeps cached bodies out of the log.
    const isCached = !isRead && isKnown && scripts.leaderHas(group, plan.sha);
    const operation = scriptOperation(plan, session.db, isCached ? plan.body : body);
    if (!isRead) {
      this.#lockLog?.noteRequest(session, operation);
      const pending = connection.defer(args, finish, true);
      if (this.#router.isLua(operation)) connection.countHeavy(pending, true);
      const sink = this.#nxWaits.sinkOfScript(plan, body, connection, pending);
      this.#router.send(group, operation, "write", sink);
      return;
    }
    connection.tracked?.keysRead(namesIn(session.db, plan.keys));
    this.#read(group, { operation, finish }, { args, connection });
  }

  /**
   * Fetches a script's source and runs it. EVAL caches a script in one group only, so EVALSHA must also search the
   * groups that have no replica here.
   */
  #fetchAndRunScript(plan: ScriptPlan, { session }: Connection, sink: RoutedSink): void {
    this.#node.scripts.fetch(plan.sha, (body) => {
      const operation = scriptOperation(plan, session.db, body);
      this.#lockLog?.noteRequest(session, operation);
      this.#router.send(this.#routes.groupOfKeys(session.db, plan.keys), operation, "write", sink);
    });
  }
}

/** Returns the hashes of the scripts that a command looks up. */
function scriptsNamed([name = "", ...rest]: readonly string[]): readonly string[] {
  const [first = "", ...others] = /^(evalsha|evalsha_ro|script)$/i.test(name) ? rest : [];
  const isExists = /^script$/i.test(name) && /^exists$/i.test(first);
  const shas = isExists ? others.slice(0, SCRIPTS_FETCHED_MAX) : [first];
  return shas.filter(({ length }) => length === SHA1_LENGTH).map((sha) => sha.toLowerCase());
}

/** Returns the host of a `host:port` address, without the brackets around an IPv6 address. */
function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1");
}

/** Returns how many locks or waiters the reply may list, so that the connection can reserve memory for it. */
function locksListed(operation: Operation): number {
  const { kind } = operation;
  if (kind === "lock-queue" || kind === "lock-list") return operation.count;
  return kind === "lock-info" ? 1 : 0;
}

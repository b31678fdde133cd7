/**
 * The table of all commands, and from arguments to a plan: lookup, arity, password, arguments,
 * bounds, in Redis's order, so that the first thing wrong is the one that is answered.
 *
 * When you add a command: its spec in a file of its own or of its family, a row in `ALL`, and the feature
 * level of the release in the making, subcommands too: older nodes do not know it. `npm run docs` does
 * the rest, and `table.e2e.ts` compares it with the command of a real Redis.
 */
import { present } from "../base/assert.ts";
import { DATABASES } from "../base/limits.ts";
import type { ErrorReply } from "../base/reply.ts";
import { aclSpec } from "./acl.ts";
import { contextOf } from "./acl-log.ts";
import { needsLogin } from "./acl-user.ts";
import { isWord } from "./arguments.ts";
import { listPopSpecs, sortedSetPopSpecs } from "./blocking-pop.ts";
import { clientSpec } from "./client.ts";
import { askingSpec, clusterSpec, readonlySpec, readwriteSpec } from "./cluster.ts";
import type { Catalog } from "./command.ts";
import { commandSpec } from "./command.ts";
import { configSpec } from "./config.ts";
import { echoSpec, pingSpec, quitSpec, resetSpec, selectSpec } from "./connection.ts";
import { findKeys } from "./command-keys.ts";
import { delSpec, delexSpec, delifeqSpec, unlinkSpec } from "./delete.ts";
import * as errors from "./error-replies.ts";
import { evalRoSpec, evalSpec, evalshaRoSpec, evalshaSpec } from "./eval.ts";
import { expireSpec, expireatSpec, persistSpec, pexpireSpec, pexpireatSpec } from "./expire.ts";
import { flushallSpec, flushdbSpec } from "./flush.ts";
import { getSpec, getdelSpec, mgetSpec, strlenSpec } from "./get.ts";
import { getexSpec } from "./getex.ts";
import { getrangeSpec, substrSpec } from "./getrange.ts";
import { hashSpecs } from "./hash.ts";
import { listSpecs } from "./list.ts";
import type { Plan } from "./plan.ts";
import type { ServerPort } from "./server-port.ts";
import type { Session } from "./session.ts";
import { setSpecs } from "./set-members.ts";
import { sortedSetSpecs } from "./sorted-set.ts";
import { authSpec, helloSpec } from "./hello.ts";
import { incrbyfloatSpec } from "./incrbyfloat.ts";
import { appendSpec, decrSpec, decrbySpec, incrSpec, incrbySpec } from "./increment.ts";
import { infoSpec } from "./info.ts";
import { copySpec, existsSpec, renameSpec, renamenxSpec, touchSpec, typeSpec } from "./keys.ts";
import { FEATURE_LEVEL, FEATURES } from "../machine/feature-level.ts";
import { elementOperation } from "../machine/locks/elements.ts";
import { isTenantDatabase } from "../machine/namespace.ts";
import type { CommandOperation } from "../machine/operation.ts";
import { lockAcquireAllSpec } from "./lock-acquire-all.ts";
import { lockAcquireSpec } from "./lock-acquire.ts";
import { lockBreakSpec, lockRevokeSpec } from "./lock-break.ts";
import { lockDeadlocksSpec } from "./lock-deadlocks.ts";
import { lockHelpSpec } from "./lock-help.ts";
import { lockListSpec } from "./lock-list.ts";
import { lockCheckSpec, lockInfoSpec, lockQueueSpec, lockTokenSpec } from "./lock-look.ts";
import { lockGetOptionsSpec, lockSetOptionsSpec } from "./lock-options.ts";
import { lockReleaseSpec, lockRenewSpec } from "./lock-release.ts";
import { lockSessionSpec } from "./lock-session.ts";
import { lockCancelSpec, lockTicketSpec } from "./lock-ticket.ts";
import { lockWatchSpec } from "./lock-watch.ts";
import { monitorSpec, showMonitors } from "./monitor.ts";
import { msetSpec, msetnxSpec } from "./mset.ts";
import { objectSpec } from "./object.ts";
import { limitError, scriptCallError } from "./operation-limits.ts";
import {
  paxosAddNodeSpec,
  paxosHandoverSpec,
  paxosHealthSpec,
  paxosRemoveNodeSpec,
  paxosStatusSpec,
} from "./paxos.ts";
import { paxosCancelSpec, paxosGroupsSpec, paxosMoveSpec, paxosMovesSpec } from "./paxos-moves.ts";
import { answer, refusing } from "./plans.ts";
import {
  isRestricted,
  psubscribeSpec,
  publishSpec,
  pubsubSpec,
  punsubscribeSpec,
  spublishSpec,
  ssubscribeSpec,
  subscribeSpec,
  sunsubscribeSpec,
  unsubscribeSpec,
  WHILE_SUBSCRIBED,
} from "./pubsub.ts";
import { dbsizeSpec, keysSpec, randomkeySpec, scanSpec } from "./scan.ts";
import { scriptSpec } from "./script.ts";
import {
  lastsaveSpec,
  roleSpec,
  shutdownSpec,
  timeSpec,
  waitSpec,
  waitaofSpec,
} from "./server-state.ts";
import { getsetSpec, psetexSpec, setexSpec, setnxSpec } from "./set-old.ts";
import { isOfSentinel, isOpenDiscovery, sentinelSpec } from "./sentinel.ts";
import { setSpec } from "./set.ts";
import { setrangeSpec } from "./setrange.ts";
import { slowlogSpec } from "./slowlog.ts";
import type { CommandSpec, Parsed, RefusedIfPresent } from "./spec.ts";
import { argumentsCost, replyCost } from "./tenant-cost.ts";
import { tenantSpec } from "./tenant.ts";
import { isForTenants } from "./tenant-access.ts";
import { isQueued, queue, refuse, transactionSpecs } from "./transaction.ts";
import { expiretimeSpec, pexpiretimeSpec, pttlSpec, ttlSpec } from "./ttl.ts";

/** The table for those who are a part of it. */
const CATALOG: Catalog = {
  all: () => ALL,
  named: (name) => commandNamed(name)?.spec ?? null,
  called: (args) => lookup(args)?.spec ?? null,
  hasArity: (spec, length) => hasArity(spec, length),
};

/** All commands, by group and name; COMMAND and `docs/reference/commands.md` use this order. */
export const ALL: readonly CommandSpec[] = [
  appendSpec,
  decrSpec,
  decrbySpec,
  delexSpec,
  delifeqSpec,
  getSpec,
  getdelSpec,
  getexSpec,
  getrangeSpec,
  getsetSpec,
  incrSpec,
  incrbySpec,
  incrbyfloatSpec,
  mgetSpec,
  msetSpec,
  msetnxSpec,
  psetexSpec,
  setSpec,
  setexSpec,
  setnxSpec,
  setrangeSpec,
  strlenSpec,
  substrSpec,
  copySpec,
  delSpec,
  existsSpec,
  expireSpec,
  expireatSpec,
  expiretimeSpec,
  keysSpec,
  persistSpec,
  pexpireSpec,
  pexpireatSpec,
  pexpiretimeSpec,
  pttlSpec,
  randomkeySpec,
  renameSpec,
  renamenxSpec,
  scanSpec,
  touchSpec,
  ttlSpec,
  typeSpec,
  unlinkSpec,
  objectSpec,
  ...hashSpecs,
  ...listSpecs,
  ...listPopSpecs,
  ...setSpecs,
  ...sortedSetSpecs,
  ...sortedSetPopSpecs,
  waitSpec,
  waitaofSpec,
  lockAcquireSpec,
  lockAcquireAllSpec,
  lockBreakSpec,
  lockCancelSpec,
  lockCheckSpec,
  lockDeadlocksSpec,
  lockGetOptionsSpec,
  lockHelpSpec,
  lockInfoSpec,
  lockListSpec,
  lockQueueSpec,
  lockReleaseSpec,
  lockRenewSpec,
  lockRevokeSpec,
  lockSessionSpec,
  lockSetOptionsSpec,
  lockTicketSpec,
  lockTokenSpec,
  lockWatchSpec,
  evalSpec,
  evalshaSpec,
  evalRoSpec,
  evalshaRoSpec,
  scriptSpec,
  psubscribeSpec,
  publishSpec,
  pubsubSpec,
  punsubscribeSpec,
  spublishSpec,
  ssubscribeSpec,
  subscribeSpec,
  sunsubscribeSpec,
  unsubscribeSpec,
  authSpec,
  echoSpec,
  helloSpec,
  pingSpec,
  quitSpec,
  resetSpec,
  selectSpec,
  clientSpec,
  ...transactionSpecs({
    called: (args) => lookup(args)?.spec ?? null,
    plan: (args, session, server) => planCommand(args, session, server, true),
  }),
  aclSpec(CATALOG),
  commandSpec(CATALOG),
  configSpec,
  dbsizeSpec,
  flushallSpec,
  flushdbSpec,
  infoSpec,
  lastsaveSpec,
  monitorSpec,
  roleSpec,
  shutdownSpec,
  slowlogSpec,
  tenantSpec,
  timeSpec,
  paxosAddNodeSpec,
  paxosCancelSpec,
  paxosGroupsSpec,
  paxosHandoverSpec,
  paxosHealthSpec,
  paxosMoveSpec,
  paxosMovesSpec,
  paxosRemoveNodeSpec,
  paxosStatusSpec,
  askingSpec,
  clusterSpec,
  readonlySpec,
  readwriteSpec,
  sentinelSpec,
];

/** A command as dispatch needs it: what its flags say, and its subcommands by their names. */
export interface Command {
  readonly spec: CommandSpec;
  readonly beforeAuth: boolean;
  /** Changes state, by Redis's reckoning: what a read-only script may not call. */
  readonly write: boolean;
  readonly inScripts: boolean;
  /** May run in RESP2 while the connection is subscribed. */
  readonly whileSubscribed: boolean;
  readonly subcommands: ReadonlyMap<string, Command> | null;
}

/**
 * By name in lower and in upper case: the two spellings that clients send are found without
 * making a string for each command.
 */
const BY_NAME = byName(ALL, (spec) => spec.name);

const NAME_LENGTH_MAX = 32;

function byName(
  specs: readonly CommandSpec[],
  nameOf: (spec: CommandSpec) => string,
): ReadonlyMap<string, Command> {
  const map = new Map<string, Command>();
  for (const spec of specs) {
    const command: Command = {
      spec,
      beforeAuth: spec.flags.includes("no_auth"),
      write: spec.flags.includes("write"),
      inScripts: !spec.flags.includes("noscript"),
      whileSubscribed: WHILE_SUBSCRIBED.has(spec.name),
      subcommands: spec.subcommands === undefined ? null : byName(spec.subcommands, lastWord),
    };
    map.set(nameOf(spec), command);
    map.set(nameOf(spec).toUpperCase(), command);
  }
  return map;
}

/** The subcommand's own name: `kill` of `client|kill`. */
function lastWord(spec: CommandSpec): string {
  return spec.name.slice(spec.name.indexOf("|") + 1);
}

function find(map: ReadonlyMap<string, Command>, name: string): Command | null {
  const command = map.get(name);
  if (command !== undefined) return command;
  return name.length > NAME_LENGTH_MAX ? null : (map.get(name.toLowerCase()) ?? null);
}

/** The command by its name alone, in any case; `parent|sub` names a subcommand. */
export function commandNamed(name: string): Command | null {
  const bar = name.indexOf("|");
  if (bar < 0) return find(BY_NAME, name);
  const parent = find(BY_NAME, name.slice(0, bar));
  if (parent === null || parent.subcommands === null) return null;
  return find(parent.subcommands, name.slice(bar + 1));
}

/** The command or subcommand that `args` call, or null where there is none. */
export function lookup(args: readonly string[]): Command | null {
  const command = find(BY_NAME, args[0] ?? "");
  if (command === null || command.subcommands === null || args.length === 1) return command;
  return find(command.subcommands, args[1] ?? "");
}

/** True when a command takes as many arguments, the name counted; `level` is that of a script's entry. */
export function hasArity(spec: CommandSpec, length: number, level = FEATURE_LEVEL): boolean {
  const { arityBelow } = spec;
  const isOlder = arityBelow !== undefined && level < arityBelow.level;
  const { arity } = isOlder ? arityBelow : spec;
  return arity >= 0 ? length === arity : length >= -arity;
}

/** The operation of a command that the log carries as it was sent. */
export function asSent(
  { spec, write }: Command,
  args: readonly string[],
  db: number,
): CommandOperation {
  const keys = (findKeys(spec, args) ?? []).map(({ key }) => key);
  return { kind: "command", db, args, keys, write };
}

/**
 * The plan for one command of a connection. `args` is never empty; `args[0]` is the name. `byExec` is true for a
 * queued command that EXEC runs.
 */
export function planCommand(
  args: readonly string[],
  session: Session,
  server: ServerPort,
  byExec = false,
): Plan {
  const command = lookup(args);
  if (session.door === "sentinel" && command !== null && !isOfSentinel(command.spec)) {
    return answer(errors.unknownCommand(args));
  }
  if (command === null) {
    return isHttp(args) ? CLOSE_HTTP : answer(refuse(session, "", notFound(args)));
  }
  const { db } = session;
  const isRated = isTenantDatabase(db) && session.rated !== "none";
  const refusal =
    refusalOf(command, args, session, server) ??
    (isTenantDatabase(session.db) ? tenantRefusal(command, { session, server, byExec }) : null) ??
    denialOf(command, args, { session, server, byExec });
  if (refusal !== null) return answer(refuse(session, command.spec.name, refusal));
  if (isRated && !byExec) server.tenants.charge(db, argumentsCost(args));
  const { transaction } = session;
  const { spec } = command;
  if (transaction !== null && isQueued(spec)) return queue(transaction, args);
  if (server.monitors.isOn && !byExec) {
    const queued = spec.name === "exec" ? (transaction?.commands ?? []) : [];
    for (const one of [...queued, args]) {
      if (lookup(one)?.spec.flags.includes("admin") === false) showMonitors(one, session, server);
    }
  }
  if (spec.plan !== undefined) {
    const plan = planChecked(spec.plan(args, session, server));
    if (isRated) server.tenants.charge(db, replyCost(plan, db, server.tenants));
    return plan;
  }
  if (spec.run !== undefined) return planParsed(asSent(command, args, session.db));
  // A command with nothing but subcommands cannot come here: its name alone has too few arguments.
  return planParsed(present(spec.parse, "a command does something")(args, session.db));
}

/** Why a command is not executed, whatever its arguments; null for one that is. */
function refusalOf(
  command: Command,
  args: readonly string[],
  session: Session,
  server: ServerPort,
): ErrorReply | null {
  const { spec } = command;
  session.lastCommand = spec.name;
  if (!hasArity(spec, args.length)) return errors.wrongArity(spec.name);
  if (!command.beforeAuth && needsLogin(session, server)) {
    if (!isOpenDiscovery(spec.name, session, server)) return errors.NO_AUTH;
  }
  // All groups have heard of a tenant before anybody can log in to it, whatever this node has applied.
  const isRedlock = session.db >= DATABASES && !isTenantDatabase(session.db);
  if (isRedlock && server.featureLevel() < FEATURES.redlockDatabases) {
    return errors.REDLOCK_PORT_CLOSED;
  }
  if (command.whileSubscribed || !isRestricted(session)) return null;
  return errors.notWhileSubscribed(spec.name);
}

/** Why a user of a tenant may not do this, or not now; null where it may. */
function tenantRefusal(
  { spec, beforeAuth }: Command,
  from: { readonly session: Session; readonly server: ServerPort; readonly byExec: boolean },
): ErrorReply | null {
  if (!isForTenants(spec)) return errors.notForTenants(spec.name);
  // Commands of a transaction were counted when they were sent.
  const { session, server, byExec } = from;
  if (beforeAuth || byExec || session.rated === "none") return null;
  if (session.rated === "next") session.rated = "none";
  return server.tenants.request(session.db);
}

/** Why the user of a session may not do this, or null. */
export function denialOf(
  { spec }: Command,
  args: readonly string[],
  from: { readonly session: Session; readonly server: ServerPort; readonly byExec: boolean },
): ErrorReply | null {
  const { session, server, byExec } = from;
  const denial = session.access?.denial(spec, args) ?? null;
  if (denial === null || isOpenDiscovery(spec.name, session, server)) return null;
  const context = byExec ? "multi" : contextOf(session);
  server.aclLog.note({ ...denial, context, user: session.user }, session, server);
  return byExec ? errors.DENIED_BY_EXEC[denial.reason] : errors.notPermitted(denial);
}

/**
 * A web page can make a browser send commands to a server on its own machine, in the body of a
 * request. As in Redis, the first line or the `Host` header of one ends the connection, unanswered.
 */
const CLOSE_HTTP: Plan = {
  kind: "close",
  reply: null,
  warning: "closed a connection that speaks HTTP; a web page may be trying to send commands",
};

function isHttp([name = ""]: readonly string[]): boolean {
  return isWord(name, "post") || (name.length === 5 && name.toLowerCase() === "host:");
}

/** The error for arguments that {@link lookup} finds nothing for. */
export function notFound(args: readonly string[]): ErrorReply {
  const parent = find(BY_NAME, args[0] ?? "");
  if (parent === null) return errors.unknownCommand(args);
  return errors.unknownSubcommand(parent.spec.name, args[1] ?? "");
}

function planParsed(parsed: Parsed): Plan {
  if (parsed.kind === "error") return { kind: "reply", reply: parsed };
  if (parsed.kind === "refused-if-present") return planRefusal(parsed);
  const error = limitError(parsed);
  if (error !== null) return { kind: "reply", reply: error };
  return { kind: "operation", operation: parsed };
}

function planRefusal(refused: RefusedIfPresent): Plan {
  const { operation } = refused;
  const error = limitError(operation);
  if (error !== null) return { kind: "reply", reply: error };
  return {
    kind: "operation",
    operation,
    finish: refusing(refused),
  };
}

/** The bounds of what plans carry. */
function planChecked(plan: Plan): Plan {
  let error: ErrorReply | null = null;
  if (plan.kind === "element-wait") error = limitError(elementOperation(plan.operation, null));
  else if ("operation" in plan) error = limitError(plan.operation);
  else if (plan.kind === "script") error = scriptCallError(plan);
  return error === null ? plan : { kind: "reply", reply: error };
}

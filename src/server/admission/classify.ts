/** Classifies commands by whether they may renew or release a lock. No gate refuses those because of load. */
import { isWord } from "../../commands/arguments.ts";
import { mayBePermit } from "../../commands/data/list.ts";
import type { Plan } from "../../commands/plan.ts";
import type { Session } from "../../commands/session.ts";
import { lookup } from "../../commands/table.ts";
import type { Operation } from "../../machine/operation.ts";
import { operationKeys } from "../../machine/operations/table.ts";
import { mayBeUnownedUpkeep } from "../../machine/script/libraries/catalogue.ts";

/** `upkeep` renews, releases or prepares for that, and `work` is everything else. Only the state can decide `ambiguous`. */
export type CommandClass = "upkeep" | "ambiguous" | "work";

/** A command serves a holder if one of `owners` holds one of `keys`. Without owners, any holder counts. */
export interface Claim {
  readonly keys: readonly string[];
  readonly owners: readonly string[];
}

type Context = Pick<Session, "lastCommand" | "watched" | "transaction">;

/** The keys and the arguments of one command that are looked up. A library that renews many locks at once holds the first. */
export const NAMES_MAX = 32;

const NUMBER = /^\d{1,15}$/;

const UPKEEP: ReadonlySet<Operation["kind"]> = new Set([
  ...(["lock-renew", "lock-release", "delete", "delex", "getdel", "expire", "persist"] as const),
  // A client keeps a bound lock only while its checks succeed.
  "lock-check",
]);

/** A relay forwards no renewal until it knows its side. */
const UPKEEP_COMMANDS: ReadonlySet<string> = new Set([
  "lock.cancel",
  "tenant|side",
  "tenant|report",
]);

export function classOf(plan: Plan, session: Context): CommandClass {
  const { kind } = plan;
  // A client may have to resume its session, or queue a transaction, before it can release a lock.
  if (kind === "reply" || kind === "lock-session") return "upkeep";
  if (kind === "subscription") return plan.verb.endsWith("unsubscribe") ? "upkeep" : "work";
  if (kind === "script") return plan.readOnly ? "work" : "ambiguous";
  if (session.lastCommand === "exec") return "ambiguous";
  if (kind === "operation") {
    if (isUpkeep(plan.operation)) return "upkeep";
    if (plan.operation.kind === "command" && mayReturnPermit(plan.operation.args))
      return "ambiguous";
    // WATCH and the reads after it may check the owner before a release.
    return session.watched === null ? "work" : "ambiguous";
  }
  if (UPKEEP_COMMANDS.has(session.lastCommand)) return "upkeep";
  // A library loads its release script when it first needs it.
  return session.lastCommand.startsWith("script|") ? "ambiguous" : "work";
}

/** False for plain data commands. Every script and every transaction after WATCH counts, because many lock libraries use them. */
export function mayUseLock(plan: Plan, { lastCommand, watched, transaction }: Context): boolean {
  if (plan.kind === "script") return true;
  if (lastCommand === "exec")
    return watched !== null || transaction?.commands.some(isLockOrScript) === true;
  if (plan.kind !== "operation") return plan.kind.startsWith("lock-");
  const { operation } = plan;
  return operation.kind === "set" ? operation.when === "nx" : operation.kind.startsWith("lock-");
}

/** Returns what to look up for a command that is not `upkeep`. Nothing is looked up for a plain acquisition. */
export function claimsOf(plan: Plan, { lastCommand, watched, transaction }: Context): Claim[] {
  if (plan.kind === "script") return [scriptClaim(plan.keys, plan.args)];
  if (lastCommand === "exec") return transaction?.commands.map(queuedClaim) ?? [];
  if (plan.kind !== "operation") return [];
  const { operation } = plan;
  // Many libraries read a lock before they release it.
  if (operation.kind === "get" || watched !== null)
    return [{ keys: operationKeys(operation), owners: [] }];
  if (operation.kind === "command")
    return [{ keys: operation.keys, owners: operation.args.slice(2) }];
  const mayRenew = operation.kind === "set" && operation.when !== "nx";
  return mayRenew ? [{ keys: [operation.key], owners: [operation.value] }] : [];
}

/** True if the command may release something that has no owner, such as a permit, so that no lookup can rule it out. */
export function mayReleaseUnowned(plan: Plan, { lastCommand, transaction }: Context): boolean {
  if (plan.kind === "script")
    return mayBeUnownedUpkeep({ ...plan, keys: plan.keys.slice(0, NAMES_MAX) });
  if (lastCommand === "exec")
    return transaction?.commands.some((args) => mayReturnPermit(args) || deletes(args)) === true;
  const operation = plan.kind === "operation" ? plan.operation : null;
  return operation?.kind === "command" && mayReturnPermit(operation.args);
}

/** A script may take its keys from its arguments. If those are only numbers, such as a lease, its text may name the owner. */
function scriptClaim(keys: readonly string[], args: readonly string[]): Claim {
  const hasNames = args.some((arg) => !NUMBER.test(arg));
  return { keys: keys.length > 0 ? keys : args, owners: hasNames ? args : [] };
}

function queuedClaim(args: readonly string[]): Claim {
  if (lookup(args)?.spec.group !== "scripting") return { keys: args.slice(1, 2), owners: [] };
  const end = 3 + Number(args[2]);
  return scriptClaim(args.slice(3, end), args.slice(end));
}

function isLockOrScript(args: readonly string[]): boolean {
  const { name = "", group } = lookup(args)?.spec ?? {};
  if (name === "set") return hasOption(args, "nx");
  return name === "setnx" || name.startsWith("lock.") || group === "scripting";
}

function hasOption(set: readonly string[], option: string): boolean {
  return set.slice(3).some((arg) => isWord(arg, option));
}

function mayReturnPermit(args: readonly string[]): boolean {
  const name = lookup(args)?.spec.name;
  return (name === "lpush" || name === "rpush") && mayBePermit(args.slice(2));
}

function deletes(args: readonly string[]): boolean {
  return lookup(args)?.spec.keySpecs?.some(({ flags }) => flags.includes("delete")) === true;
}

function isUpkeep(operation: Operation): boolean {
  if (operation.kind === "set") return operation.when === "ifeq" || operation.when === "xx";
  if (operation.kind === "getex") return operation.expireMode !== "keep";
  if (operation.kind !== "command") return UPKEEP.has(operation.kind);
  return deletes(operation.args) || lookup(operation.args)?.spec.renews?.(operation.args) === true;
}

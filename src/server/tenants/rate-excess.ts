/** Decides what happens to a command above its tenant's RATE. Nothing that may renew or release a lock is refused. */
import { mayBePermit } from "../../commands/data/list.ts";
import type { Plan } from "../../commands/plan.ts";
import type { Session } from "../../commands/session.ts";
import { lookup } from "../../commands/table.ts";
import type { Operation } from "../../machine/operation.ts";
import type { Excess } from "./tenant-rates.ts";

const UPKEEP: ReadonlySet<Operation["kind"]> = new Set([
  ...(["lock-renew", "lock-release", "delete", "delex", "getdel", "expire", "persist"] as const),
  // A client keeps a bound lock only while its checks succeed.
  "lock-check",
]);

export function excessOf(plan: Plan, session: Pick<Session, "lastCommand" | "watched">): Excess {
  const { kind } = plan;
  // A client may have to resume its session, or queue a transaction, before it can release a lock.
  if (kind === "reply" || kind === "lock-session") return "admit";
  if (kind === "subscription") return plan.verb.endsWith("unsubscribe") ? "admit" : "refuse";
  if (kind === "script") return plan.readOnly ? "refuse" : "delay";
  if (session.lastCommand === "exec") return "delay";
  if (kind === "operation") {
    if (isUpkeep(plan.operation)) return "admit";
    if (mayReturnPermit(plan.operation)) return "delay";
    // WATCH and the reads after it may check the owner before a release.
    return session.watched === null ? "refuse" : "delay";
  }
  if (session.lastCommand === "lock.cancel") return "admit";
  // A library loads its release script when it first needs it.
  return session.lastCommand.startsWith("script|") ? "delay" : "refuse";
}

function mayReturnPermit(operation: Operation): boolean {
  if (operation.kind !== "command") return false;
  const name = lookup(operation.args)?.spec.name;
  return (name === "lpush" || name === "rpush") && mayBePermit(operation.args.slice(2));
}

function isUpkeep(operation: Operation): boolean {
  if (operation.kind === "set") return operation.when === "ifeq" || operation.when === "xx";
  if (operation.kind === "getex") return operation.expireMode !== "keep";
  if (operation.kind !== "command") return UPKEEP.has(operation.kind);
  const spec = lookup(operation.args)?.spec;
  const deletes = spec?.keySpecs?.some(({ flags }) => flags.includes("delete")) === true;
  return deletes || spec?.renews?.(operation.args) === true;
}

/** The parts that all actions of `paxlock migrate` share. */
import type { Millis } from "../../base/ids.ts";
import { keyText } from "../import/report.ts";
import { CommandFailed } from "../output/complain.ts";
import { confirm } from "../output/confirm.ts";
import type { AclUser } from "./acl.ts";
import type { Source } from "./source.ts";
import type { Plan, State, Tenant } from "./tenant.ts";

export interface Options {
  readonly watchMs: Millis;
  readonly pauseMs: Millis;
  readonly has: (flag: string) => boolean;
}

export interface Run {
  readonly tenant: Tenant;
  readonly source: Source;
  /** As it was when the command started. */
  readonly state: State;
  readonly options: Options;
}

export function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Shows the plan, and returns true if it should run. Fails if there are objections. */
export async function agree(
  { source, options: { has } }: Pick<Run, "source" | "options">,
  steps: readonly string[],
  objections: readonly string[],
): Promise<boolean> {
  const all = [...objections];
  if (!has("skip-replicas"))
    all.push(
      ...source.replicaProblems.map((problem) => `${problem}. Stop it, or add --skip-replicas.`),
    );
  for (const { redis, save } of source.servers) {
    if (typeof save !== "string" || source.plan.isManaged || has("allow-unsaved")) continue;
    all.push(
      `Redis ${redis.name} would lose the changes to its users in a restart, because ${save}. Give it an aclfile, or add --allow-unsaved.`,
    );
  }
  if (steps.length > 0) print(["The plan:", ...steps.map((step) => `  - ${step}`)].join("\n"));
  if (all.length > 0) throw new CommandFailed(`nothing was changed, because:\n${all.join("\n")}`);
  if (has("dry-run")) print("This was a dry run. Nothing was changed.");
  if (has("dry-run")) return false;
  if (has("yes") || steps.length === 0) return true;
  if (!process.stdin.isTTY) throw new CommandFailed("nothing was changed; add --yes to go ahead");
  if (await confirm("Go ahead?")) return true;
  throw new CommandFailed("nothing was changed");
}

/** Each period in Redis has its own users, so Redis itself refuses a relay that has missed a move. */
export function loginFor({ id, isManaged }: Plan, step: number): string {
  return isManaged ? `${id}-` : `${id}-${step}-`;
}

/** Returns the tenant's users that get a user in Redis. A restricted one would gain rights there. */
export async function relayedUsers(tenant: Tenant): Promise<AclUser[]> {
  const isApplication = ({ rules }: AclUser): boolean =>
    ["on", "~*", "+@all"].every((rule) => rules.includes(rule)) &&
    rules.some((rule) => rule.startsWith("#")) &&
    rules.every(
      (rule) => !rule.startsWith("-") || /^-(?:flush(?:db|all)|@admin|@dangerous)$/.test(rule),
    );
  const users = (await tenant.users()).filter(isApplication);
  if (users.length > 0) return users;
  throw new CommandFailed(
    `the tenant ${keyText(tenant.name)} has no user with a password and all rights; create one with paxlock app create`,
  );
}

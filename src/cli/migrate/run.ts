/** The parts that all actions of `paxlock migrate` share. */
import type { Millis } from "../../base/ids.ts";
import { keyText } from "../import/report.ts";
import { CommandFailed } from "../output/complain.ts";
import { confirm } from "../output/confirm.ts";
import type { AclUser } from "./acl.ts";
import { usersOf, type Source } from "./source.ts";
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
  { source, options: { has } }: { readonly source: Source | null; readonly options: Options },
  steps: readonly string[],
  objections: readonly string[],
): Promise<boolean> {
  const all = [...objections, ...(source === null ? [] : await durabilityObjections(source, has))];
  if (steps.length > 0) print(["The plan:", ...steps.map((step) => `  - ${step}`)].join("\n"));
  if (all.length > 0) throw new CommandFailed(`nothing was changed, because:\n${all.join("\n")}`);
  if (has("dry-run")) print("This was a dry run. Nothing was changed.");
  if (has("dry-run")) return false;
  if (has("yes") || steps.length === 0) return true;
  if (!process.stdin.isTTY) throw new CommandFailed("nothing was changed; add --yes to go ahead");
  if (await confirm("Go ahead?")) return true;
  throw new CommandFailed("nothing was changed");
}

/** Returns the reasons why a change to the users might not outlast a restart or failover. */
async function durabilityObjections(source: Source, has: Options["has"]): Promise<string[]> {
  const all: string[] = [];
  if (!has("skip-replicas"))
    all.push(
      ...source.replicaProblems.map((problem) => `${problem}. Stop it, or add --skip-replicas.`),
    );
  for (const { redis, save } of source.servers) {
    if (source.plan.isManaged || has("allow-unsaved")) continue;
    if (typeof save !== "string") {
      const isRisky = save[0] === "CONFIG" && !has("rewrite-config");
      const isDeclared = ({ name }: AclUser): boolean =>
        name !== "default" && !/^paxlock-/.test(name);
      if (isRisky && (await usersOf(redis)).some(isDeclared))
        all.push(
          `Redis ${redis.name} has users but no aclfile. If an included file or its command line declares one, it cannot start after CONFIG REWRITE. Otherwise add --rewrite-config.`,
        );
      continue;
    }
    all.push(
      `Redis ${redis.name} would lose the changes to its users in a restart, because ${save}. Give it an aclfile, or add --allow-unsaved.`,
    );
  }
  return all;
}

/** Each period in Redis has its own users, so Redis itself refuses a relay that has missed a move. */
export function loginFor({ id, isManaged }: Plan, { owner }: Tenant): string {
  return isManaged ? `${id}-` : `${id}-${owner}-`;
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

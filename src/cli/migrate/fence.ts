/** The fence: no user of Redis but the relay's may write the lock keys. It is made of the users' key patterns. */
import { isErrorReply } from "../../resp/reply-parser.ts";
import { textOf, type Redis } from "../import/redis.ts";
import { keyText } from "../import/report.ts";
import { CommandFailed } from "../output/complain.ts";
import { writable, type AclUser } from "./acl.ts";
import type { LockKeys } from "./lock-keys.ts";
import { clientsOf, usersOf, type Opening, type Source } from "./source.ts";
import type { Plan } from "./tenant.ts";

export interface Gap {
  readonly redis: Redis;
  readonly user: AclUser;
  /** The user's key patterns inside the fence, or the pattern that cannot be divided. */
  readonly fenced: readonly string[] | string;
}

/** Returns the patterns without the lock keys, and those of the lock keys, or the pattern that cannot be divided. */
function divide(keys: LockKeys, patterns: readonly string[]): [string[], string[]] | string {
  const [others, locks] = [new Set<string>(), new Set<string>()];
  for (const rule of patterns) {
    const { access = "", glob = rule } = writable(rule) ?? {};
    const parts = access === "" ? { others: [rule], locks: [] } : keys.divide(glob);
    if (parts === null) return rule;
    for (const one of parts.others) others.add(access + one);
    for (const one of parts.locks) locks.add(access + one);
  }
  return [[...others], [...locks]];
}

/** The users who must be fenced. The administrator of a managed Redis copies the keys, so it is exempt. */
async function otherUsers(source: Source, redis: Redis): Promise<AclUser[]> {
  const exempt = source.plan.isManaged ? textOf(await redis.require("ACL", "WHOAMI")) : null;
  return (await usersOf(redis)).filter(({ name }) => !source.isOurs(name) && name !== exempt);
}

/** Returns the users who can still write a lock key. */
export async function findGaps(source: Source): Promise<Gap[]> {
  const gaps: Gap[] = [];
  for (const { redis } of source.servers) {
    for (const user of await otherUsers(source, redis)) {
      const inSelector = user.selectorPatterns.find((rule) => {
        const parts = divide(source.keys, [rule]);
        return typeof parts === "string" || parts[1].length > 0;
      });
      const parts = inSelector ?? divide(source.keys, user.patterns);
      if (typeof parts === "string") gaps.push({ redis, user, fenced: parts });
      else if (parts[1].length > 0) gaps.push({ redis, user, fenced: parts[0] });
    }
  }
  return gaps;
}

/** Returns the reasons why the fence cannot be built. */
export async function fenceObjections(source: Source, gaps: readonly Gap[]): Promise<string[]> {
  const objections = gaps.flatMap(({ redis, user, fenced }) => {
    const who = `the user ${keyText(user.name)} of Redis ${redis.name}`;
    if (typeof fenced === "string")
      return `${who} has the pattern ${keyText(fenced)}, from which the lock keys cannot be removed. Replace it with prefixes, outside a selector.`;
    const rules = Buffer.from(["resetkeys", ...fenced].join(" "), "latin1").toString();
    return source.plan.isManaged
      ? `${who} can write the lock keys. Give it these rules:\n  ${rules}`
      : [];
  });
  if (!source.plan.isManaged) return objections;
  const own = textOf(await source.master.require("ACL", "WHOAMI"));
  const clients = await clientsOf(source.master);
  if (
    own === "default" ||
    clients.some(({ user, name = "" }) => user === own && !source.isOurs(name))
  )
    objections.push(
      `the user ${keyText(own)} stays outside the fence, so no application may use it. Create a user for this command.`,
    );
  return objections;
}

/** Returns the plan that can undo the closing of these gaps. Store it first. */
export function withGaps(plan: Plan, gaps: readonly Gap[]): Plan {
  const all = [...plan.fenced, ...gaps.map(({ user }) => [user.name, user.patterns] as const)];
  return { ...plan, fenced: [...new Map(all.map((one) => [JSON.stringify(one), one])).values()] };
}

/** Closes the gaps, and then tests the whole fence. Fails if a user has changed since they were found. Saves nothing. */
export async function raiseFence(source: Source, planned: readonly Gap[]): Promise<void> {
  const isPlanned = ({ redis, user }: Gap): boolean =>
    planned.some((one) => one.redis === redis && JSON.stringify(one.user) === JSON.stringify(user));
  const gaps = (await findGaps(source)).filter(isPlanned);
  for (const { redis, user, fenced } of gaps)
    await redis.require(...setPatterns(user.name, fenced as string[]));
  const failure = (redis: Redis, user: string): CommandFailed =>
    new CommandFailed(
      `the user ${keyText(user)} of Redis ${redis.name} can still write the lock keys`,
    );
  for (const { redis, user } of await findGaps(source)) throw failure(redis, user.name);
  for (const { redis } of source.servers) {
    for (const { name } of await otherUsers(source, redis)) {
      // Redis 6.2 has no ACL DRYRUN, so there only the patterns are checked.
      const asked = source.keys.examples.map(async (key) =>
        redis.call("ACL", "DRYRUN", name, "SET", key, ""),
      );
      if ((await Promise.all(asked)).some((reply) => !isErrorReply(reply) && reply === "OK"))
        throw failure(redis, name);
    }
  }
}

/** A user who has changed since the fence was raised, for example in another migration, keeps those changes. */
export async function findOpenings(source: Source, { fenced }: Plan): Promise<Opening[]> {
  const openings: Opening[] = source.servers.map((server) => ({ server, open: [], close: [] }));
  for (const { server, open, close } of openings) {
    for (const { name, patterns } of await usersOf(server.redis)) {
      const earlier = fenced.flatMap(([user, before]) => {
        const parts = user === name ? divide(source.keys, before) : "";
        return typeof parts === "string" ? [] : [{ before, others: parts[0], locks: parts[1] }];
      });
      const isOpen =
        patterns.includes("~*") || earlier.some(({ before }) => isSame(before, patterns));
      if (earlier.length === 0 || isOpen) continue;
      const unchanged = earlier.find(({ others }) => isSame(others, patterns));
      const merged = new Set([...patterns, ...(earlier.at(-1)?.locks ?? [])]);
      open.push(setPatterns(name, unchanged?.before ?? [...merged]));
      close.push(setPatterns(name, patterns));
    }
  }
  return openings;
}

export async function lowerFence(source: Source, plan: Plan): Promise<void> {
  for (const { server, open } of await findOpenings(source, plan))
    for (const command of open) await server.redis.require(...command);
  await source.save();
}

function isSame(one: readonly string[], other: readonly string[]): boolean {
  return one.join(" ") === other.join(" ");
}

function setPatterns(user: string, patterns: readonly string[]): string[] {
  return ["ACL", "SETUSER", user, "resetkeys", ...patterns];
}

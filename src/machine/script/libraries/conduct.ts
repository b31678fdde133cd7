/** Judges an unlisted script by the commands that its text names. The result may only change the order of requests. */

/**
 * - `checked-deletion`: it reads a value and deletes, as the release scripts of libraries do.
 * - `removal`: it only removes elements, which may be holds.
 * - `checked-extension`: it reads a value, and writes at most a TTL.
 */
export type Conduct = "checked-deletion" | "removal" | "checked-extension" | "other";

const DELETION = /^(?:del|unlink|delex|getdel)$/i;
const REMOVAL = /^(?:hdel|hgetdel|srem|zrem)$/i;
const OWNER_CHECK = /^(?:get|hget|hexists|sismember|zscore)$/i;
const TTL_UPKEEP = /^(?:exists|type|p?ttl|p?expire)$/i;

/** A call in a script's text. The group is missing if the text does not show the command. */
const CALL = /\.p?call\b(?:\s*\(\s*["']([\w.]+)["'])?/g;

/** True for the commands with which libraries end a hold in a hash or set. */
export function isRemoval(command: string): boolean {
  return REMOVAL.test(command);
}

export function conductOf(body: string): Conduct {
  const calls = [...body.matchAll(CALL)].map(([, name = ""]) => name);
  const isCheck = (name: string): boolean => OWNER_CHECK.test(name);
  const checks = calls.some(isCheck);
  if (calls.some((name) => DELETION.test(name) || isRemoval(name))) {
    if (checks) return "checked-deletion";
    return calls.every(isRemoval) ? "removal" : "other";
  }
  const onlyExtends = calls.every((name) => isCheck(name) || TTL_UPKEEP.test(name));
  return checks && onlyExtends ? "checked-extension" : "other";
}

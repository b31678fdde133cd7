/** The lock script of `collection-clients.ts`, which the simulator runs without Lua. */
import { isError } from "../../../src/base/reply.ts";
import { sha1Hex } from "../../../src/base/sha1.ts";
import { MOVED } from "../../../src/machine/error-replies.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { ScriptHost, ScriptOutcome, ScriptRun } from "../../../src/machine/script/port.ts";

/**
 * ARGV is the type, the owner, the lease, the number of permits and `take`, `renew` or `break`. Returns the owner's token, or
 * nil. A member is removed and added again on renewal, and the TTL is set last, as in the scripts of real libraries.
 */
export const HOLD = "-- holds a lock in a hash or a sorted set";
export const HOLD_SHA = sha1Hex(HOLD);

export function hold(
  { keys: [key = ""], args, level }: ScriptRun,
  host: ScriptHost,
): ScriptOutcome {
  const [type, owner = "", leaseMs = "", permits, step] = args;
  const isHash = type === "hash";
  const size = host.call([isHash ? "hlen" : "zcard", key]);
  if (level < FEATURES.lockView || isError(size)) return { kind: "aborted", reply: MOVED };
  if (step === "break") return { kind: "done", reply: host.call(["lock.break", key]) };
  const isHolder = isHash
    ? host.call(["hexists", key, owner]) === 1
    : host.call(["zscore", key, owner]) !== null;
  if (!isHolder && (step === "renew" || Number(size) >= Number(permits)))
    return { kind: "done", reply: null };
  if (!isHash) host.call(["zrem", key, owner]);
  host.call(isHash ? ["hincrby", key, owner, "1"] : ["zadd", key, "0", owner]);
  host.call(["pexpire", key, leaseMs]);
  return { kind: "done", reply: host.call(["lock.token", key, "owner", owner]) };
}

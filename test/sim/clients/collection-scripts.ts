/** The lock script of `collection-clients.ts`, which the simulator runs without Lua. */
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { MOVED } from "../../../src/machine/error-replies.ts";
import type { ScriptHost, ScriptOutcome, ScriptRun } from "../../../src/machine/script/port.ts";
import { HASHES } from "../../../src/server/hashes.ts";

/**
 * ARGV is the type, the owner, the lease, the number of permits and `take`, `renew` or `break`. Returns the owner's token, or
 * nil. A member is removed and added again on renewal, and the TTL is set last, as in the scripts of real libraries.
 * The type `field` also has the step `release`, and may name its field in a last argument.
 */
export const HOLD = "-- holds a lock in a hash or a sorted set";
export const HOLD_SHA = HASHES.sha1(HOLD);

export function hold({ keys: [key = ""], args }: ScriptRun, host: ScriptHost): ScriptOutcome {
  const [type, owner = "", leaseMs = "", permits, step] = args;
  const isHash = type !== "zset";
  const size = host.call([isHash ? "hlen" : "zcard", key]);
  if (isError(size)) return { kind: "aborted", reply: MOVED };
  if (step === "break") return { kind: "done", reply: host.call(["lock.break", key]) };
  if (type === "field") {
    const hasRoom = Number(size) < Number(permits);
    return { kind: "done", reply: holdField(host, key, args, hasRoom) };
  }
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

function holdField(
  host: ScriptHost,
  key: string,
  args: readonly string[],
  hasRoom: boolean,
): Reply {
  const [, owner = "", leaseMs = "", , step, field = owner] = args;
  const named = ["fields", "1", field];
  const isHolder = host.call(["hget", key, field]) === owner;
  if (!isHolder && step !== "take") return null;
  if (step === "release") return host.call(["hgetdel", key, ...named]);
  if (isHolder) host.call(["hpexpire", key, leaseMs, ...named]);
  else if (field === owner && !hasRoom) return null;
  else if (host.call(["hsetex", key, "fnx", "px", leaseMs, ...named, owner]) !== 1) return null;
  return host.call(["lock.token", key, "owner", field]);
}

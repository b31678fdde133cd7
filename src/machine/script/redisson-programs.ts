/**
 * TypeScript equivalents of the lock and unlock scripts of Redisson's `RLock`.
 *
 * In Lua, these scripts count their steps. The programs count none, so they run only if the count cannot
 * affect the result (`ScriptHost.isSmallHashCall`), and need no feature level.
 */
import { assert } from "../../base/assert.ts";
import { isError } from "../../base/reply.ts";
import { LEAVE_TO_LUA, type NativeProgram } from "./native-programs.ts";
import type { NativeScript } from "./native-scripts.ts";

/** Returns null if the owner has taken or re-entered the lock, and otherwise the remaining lease. */
const lock: NativeProgram = (call) => {
  const [key] = call.keys;
  const [leaseMs, owner] = call.args;
  if (key === undefined || leaseMs === undefined || owner === undefined) return LEAVE_TO_LUA;
  const exists = call.exists(key);
  if (isError(exists)) return call.raise(exists, 0);
  const mayEnter = exists === 0 ? 1 : call.call(["hexists", key, owner]);
  if (isError(mayEnter)) return call.raise(mayEnter, 0);
  if (mayEnter !== 1) return call.pass(call.timeToLive(key), 0);
  const holds = call.call(["hincrby", key, owner, "1"]);
  const reply = isError(holds) ? holds : call.expireAfter(key, leaseMs);
  return isError(reply) ? call.raise(reply, 0) : null;
};

/** Returns 1 if the lock is free, 0 if the owner still holds it, and null for another owner. */
const unlock: NativeProgram = (call) => {
  if (call.keys.length !== 3 || call.args.length !== 5) return LEAVE_TO_LUA;
  // The latch stores the result for a repeated request.
  const [key = "", channel = "", latch = ""] = call.keys;
  const [message = "", leaseMs = "", owner = "", publish = "", latchMs = ""] = call.args;
  if (publish !== "PUBLISH" && publish !== "SPUBLISH") return LEAVE_TO_LUA;
  const earlier = call.get(latch);
  if (isError(earlier)) return call.raise(earlier, 0);
  assert(earlier === null, "a small hash call has no string key");
  const isHolder = call.call(["hexists", key, owner]);
  if (isError(isHolder)) return call.raise(isHolder, 0);
  if (isHolder === 0) return null;
  const holds = call.call(["hincrby", key, owner, "-1"]);
  if (isError(holds)) return call.raise(holds, 0);
  const isFree = Number(holds) <= 0;
  let reply = isFree ? call.delete(key) : call.expireAfter(key, leaseMs);
  if (isFree && !isError(reply)) reply = call.call([publish, channel, message]);
  if (!isError(reply)) reply = call.setFor(latch, isFree ? "1" : "0", latchMs);
  return isError(reply) ? call.raise(reply, 0) : Number(isFree);
};

/** By SHA-1. Each script is a single line, so all its commands share one line number. */
export const REDISSON_SCRIPTS: ReadonlyMap<string, NativeScript> = new Map([
  ["149c5a8bf18676fd99e9e6e24923bd64d9b62f94", { program: lock, callLines: [1] }],
  ["6866459238a13a701d42f4971f12d9f3a50e2442", { program: unlock, callLines: [1] }],
]);

/** The scripts of Redisson's locks. */
import { assert } from "../../../base/assert.ts";
import { isError } from "../../../base/reply.ts";
import { LEAVE_TO_LUA, type NativeProgram } from "../native-programs.ts";
import type { Library } from "./library.ts";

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

const ARGUMENTS = {
  type: "collection",
  owner: /'hincrby',keys\[1\],argv\[(\d)\],1\)/,
  ttl: /'pexpire',keys\[1\],argv\[(\d)\]\)/,
} as const;

export const redisson: Library = {
  name: "Redisson",
  scripts: [
    { purpose: "acquire", shas: ["149c5a8bf18676fd99e9e6e24923bd64d9b62f94"], hashProgram: lock },
    { purpose: "release", shas: ["6866459238a13a701d42f4971f12d9f3a50e2442"], hashProgram: unlock },
    // The watchdog of 3.44 to 4.8: RLock, and the fair, fenced and write locks.
    {
      purpose: "renew",
      shas: ["6a3d31570dc6f4b0bd32bcdc8e75667747c6f635"],
      batch: { hasPrefix: false, isCounted: false },
    },
    // The watchdog of the read lock: 3.44 to 3.52, and 4.0.
    {
      purpose: "renew",
      shas: [
        "1affef780a01e1406cb1968c62918f618d10d6a3",
        "d6564f42b98d6eece0e940a478ee248f80b8a90a",
      ],
      batch: { hasPrefix: true, isCounted: false },
    },
    // The same in 4.8.
    {
      purpose: "renew",
      shas: ["38d2b478dfbe264ab67c221b7e4be62245f00ba0"],
      batch: { hasPrefix: true, isCounted: true },
    },
  ],
  acquirePatterns: [
    { ...ARGUMENTS, mode: "shared", needs: [/'mode','read'\)/] },
    { ...ARGUMENTS, mode: "exclusive", needs: [/'hexists'/] },
  ],
  upkeepPatterns: [
    {
      needs: [
        /'hexists',keys\[1\],argv\[3\]\)==0\) then return nil; ?end; ?local counter=/,
        /'hincrby',keys\[1\],argv\[3\],-1\)/,
      ],
      ttl: ARGUMENTS.ttl,
    },
  ],
};

/** Ends the holds of a lock with ordinary commands, so that the server needs no test mode. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Redis } from "ioredis";
import type { LossMessage } from "./messages.ts";

/**
 * Shortens the lease of each hold to 1 ms, unless its token is above ARGV[1]. Returns the highest affected token, or nil.
 * A renewal cannot shorten a reentrant hold, so the script first releases the inner acquisitions. It cannot shorten
 * a hold whose session is disconnected either, which ends with the grace period.
 */
const SHORTEN = `
local function field(map, name)
  for i = 1, #map, 2 do if map[i] == name then return map[i + 1] end end
end
local key, highest = KEYS[1], false
for _, holder in ipairs(field(redis.call("LOCK.INFO", key) or {}, "holders") or {}) do
  local owner, token = field(holder, "owner"), tonumber(field(holder, "token")) or 0
  if token <= tonumber(ARGV[1]) then
    highest = math.max(highest or 0, token)
    if redis.call("TYPE", key).ok == "lock" then
      for _ = 2, field(holder, "holds") do redis.call("LOCK.RELEASE", key, owner) end
      local reply = redis.pcall("LOCK.RENEW", key, owner, 1)
      if reply and reply.err and not reply.err:find("^TRYAGAIN") then return reply end
    else
      redis.call("PEXPIRE", key, 1)
    end
  end
end
return highest`;

/** Resolves when the current holders have lost the lock. Waiters that receive it meanwhile are not affected. */
export async function endHolds(redis: Redis, { action, key, db }: LossMessage): Promise<void> {
  await redis.select(db);
  const wasHeld =
    action === "expire"
      ? await expire(redis, key)
      : (await redis.call("LOCK.BREAK", key, "REASON", "broken by a test")) !== 0;
  if (!wasHeld) throw new Error(`${JSON.stringify(key)} is not held in database ${db}`);
}

async function expire(redis: Redis, key: string): Promise<boolean> {
  const highest = await redis.eval(SHORTEN, 1, key, Number.MAX_SAFE_INTEGER);
  if (typeof highest !== "number") return false;
  // Repeat, because a holder may renew its lease before the shortened lease of 1 ms expires.
  do await sleep(5);
  while ((await redis.eval(SHORTEN, 1, key, highest)) !== null);
  return true;
}

/**
 * Below the feature `breakOneHold`, LOCK.BREAK and LOCK.REVOKE with a token affect all holders, and a released level
 * cannot change. A node then sends this script instead. It counts the holders and intervenes in one operation, and the
 * previous release applies it in the same way.
 */
import { FEATURES } from "../../machine/feature-level.ts";
import type { LockBreakOperation } from "../../machine/locks/lock-operation.ts";
import type { Operation } from "../../machine/operation.ts";
import { OTHER_HOLDERS } from "../error-replies.ts";
import type { ServerPort } from "../server-port.ts";

/** A token has always selected a single one of the hash fields that have TTLs. */
const SCRIPT = `local function field(map, name)
  for i = 1, #map, 2 do if map[i] == name then return map[i + 1] end end
end
local key, isHeld = KEYS[1], false
local holders = field(redis.pcall("LOCK.INFO", key) or {}, "holders") or {}
for _, holder in ipairs(holders) do isHeld = isHeld or field(holder, "token") == ARGV[2] end
local function hasFieldTtl()
  if redis.call("TYPE", key).ok ~= "hash" then return false end
  for _, holder in ipairs(holders) do
    if redis.call("HPTTL", key, "FIELDS", 1, field(holder, "owner"))[1] >= 0 then return true end
  end
end
if isHeld and #holders > 1 and not hasFieldTtl() then return { err = "${OTHER_HOLDERS.text}" } end
return redis.pcall(ARGV[1], key, "TOKEN", ARGV[2], "REASON", ARGV[3])`;

/** Returns an operation that never affects a holder other than the one that the token names. */
export function guardedBreak(operation: LockBreakOperation, server: ServerPort): Operation {
  const { kind, db, key, token, reason } = operation;
  if (token === undefined || server.featureLevel() >= FEATURES.breakOneHold) return operation;
  const args = [kind === "lock-break" ? "LOCK.BREAK" : "LOCK.REVOKE", token, reason];
  const sha = server.sha1(SCRIPT);
  return { kind: "eval", db, sha, body: SCRIPT, keys: [key], args, readOnly: false };
}

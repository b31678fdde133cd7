/** Key expiry: deadline arithmetic, and the apply functions of EXPIRE, PERSIST, TTL and their variants. */
import type { Millis, WallMillis } from "../../base/ids.ts";
import { REDLOCK_LOCKS_DATABASE } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import type {
  ExpireMode,
  ExpireOperation,
  KeyOperation,
  TimeToLiveOperation,
} from "../operation.ts";
import { WRONG_TYPE } from "../error-replies.ts";
import { hasSharedHolders, lastDeadline, lockOf } from "../locks/lock-facts.ts";
import { delayEndOf } from "./creation.ts";
import type { Keyspace } from "./keyspace.ts";
import { isClosedToPorts, voteRefusal } from "./port-exclusion.ts";

/**
 * Converts a relative or absolute expiry to a deadline in group time, which may be in the past. The sum
 * is exact because `EXPIRE_MS_MAX` limits the expiry.
 */
export function deadlineOf(
  keyspace: Keyspace,
  mode: "after" | "at",
  expireMs: Millis | WallMillis,
): Millis {
  const aheadMs = mode === "after" ? expireMs : expireMs - keyspace.wallMs;
  return keyspace.nowMs + aheadMs;
}

/**
 * True if a new deadline has already passed, in which case the key is deleted at once, as in Redis.
 * Unlike in `isDue`, the current time counts as passed, so that `EXPIRE key 0` deletes the key.
 */
export function isPast(keyspace: Keyspace, deadlineMs: Millis): boolean {
  return deadlineMs <= keyspace.nowMs;
}

/**
 * Returns the deadline that a write gives its key: 0 for `none`, and `presentMs` for `keep`. For `after`
 * and `at`, the caller must check the result with {@link isPast}.
 */
export function writeDeadline(
  keyspace: Keyspace,
  operation: { readonly expireMode: ExpireMode; readonly expireMs: Millis | WallMillis },
  presentMs: Millis,
): Millis {
  switch (operation.expireMode) {
    case "none":
      return 0;
    case "keep":
      return presentMs;
    case "after":
    case "at":
      return deadlineOf(keyspace, operation.expireMode, operation.expireMs);
  }
}

export function expire(keyspace: Keyspace, operation: ExpireOperation): Reply {
  const item = keyspace.lookup(operation.db, operation.key);
  if (item === null) return 0;
  if (hasSharedHolders(item)) return WRONG_TYPE;
  const deadlineMs = deadlineOf(keyspace, operation.expireMode, operation.expireMs);
  if (!allows(operation.condition, item.deadlineMs, deadlineMs)) return 0;
  const refusal = keyspace.leaseLimit.checkExpiry(operation, deadlineMs);
  if (refusal !== null) return refusal;
  if (isPast(keyspace, deadlineMs)) {
    keyspace.remove(item);
  } else {
    const voteError = item.content === null ? voteRefusal(keyspace, item, item, item.value) : null;
    if (voteError !== null) return voteError;
    keyspace.update(item, item.value, deadlineMs);
    keyspace.notifyKeyEvent("g", "expire", item);
  }
  return 1;
}

/** Checks the condition of an EXPIRE. As in Redis, a missing deadline (0) counts as infinitely late. */
export function allows(
  condition: ExpireOperation["condition"],
  present: Millis,
  wanted: Millis,
): boolean {
  switch (condition) {
    case "always":
      return true;
    case "nx":
      return present === 0;
    case "xx":
      return present !== 0;
    case "gt":
      return present !== 0 && wanted > present;
    case "lt":
      return present === 0 || wanted < present;
    case "xx-lt":
      return present !== 0 && wanted < present;
  }
}

export function persist(keyspace: Keyspace, operation: KeyOperation): Reply {
  const item = keyspace.lookup(operation.db, operation.key);
  if (hasSharedHolders(item)) return WRONG_TYPE;
  if (item === null || item.deadlineMs === 0) return 0;
  const refusal = keyspace.leaseLimit.check(operation, 0);
  if (refusal !== null) return refusal;
  keyspace.update(item, item.value, 0);
  keyspace.notifyKeyEvent("g", "persist", item);
  return 1;
}

/** The reply of TTL for a missing key. */
const MISSING = -2;
/** The reply of TTL for a key without a deadline. */
const NO_DEADLINE = -1;

/** TTL, PTTL, EXPIRETIME and PEXPIRETIME. As in Redis, seconds are rounded to the nearest integer. */
export function timeToLive(keyspace: Keyspace, operation: TimeToLiveOperation): Reply {
  const item = keyspace.lookupForRead(operation.db, operation.key);
  if (item === null) return hiddenLeaseOf(keyspace, operation) ?? MISSING;
  keyspace.work.meter(2 * (lockOf(item)?.sharedHolders?.size ?? 0));
  const deadlineMs = lastDeadline(item);
  if (deadlineMs === 0) return NO_DEADLINE;
  const leftMs = remainingMs(keyspace, deadlineMs);
  const resultMs = operation.absolute ? keyspace.wallMs + leftMs : leftMs;
  return operation.unit === "ms" ? resultMs : Math.floor((resultMs + 500) / 1000);
}

const HIDDEN_LEASE_MS_MAX: Millis = 1_000;

/**
 * A script sees a name that another port holds, or a lock in its DELAY, as existing, so it gets a lease too. Redisson
 * sleeps for that time, and no message tells it of the release, so the lease is short.
 */
function hiddenLeaseOf(keyspace: Keyspace, operation: TimeToLiveOperation): number | null {
  const { unit, absolute } = operation;
  const endMs = absolute || !keyspace.inScript ? null : hiddenEndOf(keyspace, operation);
  if (endMs === null) return null;
  const leaseMs = remainingMs(keyspace, endMs);
  const leftMs = Math.min(leaseMs, HIDDEN_LEASE_MS_MAX);
  return unit === "ms" ? leftMs : Math.ceil(leftMs / 1000);
}

function hiddenEndOf(keyspace: Keyspace, name: TimeToLiveOperation): Millis | null {
  const { db, key } = name;
  if (db === 0 && keyspace.isHeldElsewhere(db, key))
    return keyspace.database(REDLOCK_LOCKS_DATABASE).get(key)?.deadlineMs ?? Infinity;
  return isClosedToPorts(keyspace, name) ? Infinity : delayEndOf(keyspace, name);
}

/** Returns the time until a deadline. It is 0 for a key that has expired but that no log entry has removed yet. */
export function remainingMs(keyspace: Keyspace, deadlineMs: Millis): Millis {
  return Math.max(0, deadlineMs - keyspace.nowMs);
}

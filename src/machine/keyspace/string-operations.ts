/** Values: SET and its kin, GET and its kin, counters, APPEND. */
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import {
  INCREMENT_OVERFLOW,
  KEPT_FOR_OTHERS,
  NOT_AN_INTEGER,
  VOTE_FENCED,
  WRONG_TYPE,
} from "../error-replies.ts";
import { isNoString } from "../locks/lock-facts.ts";
import { isTenantDatabase } from "../namespace.ts";
import type {
  AppendOperation,
  GetExpireOperation,
  IncrementOperation,
  KeyOperation,
  KeysOperation,
  MultiSetOperation,
  SetOperation,
  ValueCondition,
} from "../operation.ts";
import { isPast, lastDeadline, writeDeadline } from "./expire-operations.ts";
import { add, parseInteger } from "./integers.ts";
import type { Item } from "./item.ts";
import type { Keyspace } from "./keyspace.ts";
import { growthOf } from "./write-limits.ts";
import { isVoteFenced } from "./redlock-votes.ts";

/** SET, SETNX, SETEX, PSETEX, GETSET. */
export function set(keyspace: Keyspace, operation: SetOperation): Reply {
  const { db, key, value, answer } = operation;
  const item = keyspace.lookup(db, key);
  const old = item === null ? null : item.value;
  const looks = answer === "old" || operation.when === "ifeq" || operation.when === "ifne";
  if (looks && isNoString(item)) return WRONG_TYPE;
  const isFenced = item === null && isVoteFenced(keyspace, db, key, value);
  // Waiters, a delay [L2], or votes at other Redlock ports keep a newcomer out as the key would.
  const isKept =
    item === null && operation.when === "nx" && (isFenced || keyspace.locks.isReserved(db, key));
  if (isKept || !holds(operation.when, old, operation.compare)) {
    if (operation.when === "nx") keyspace.locks.notifier.rejectedSet(operation, null);
    if (isKept && answer === "old") return KEPT_FOR_OTHERS;
    return answer === "old" ? old : answer === "integer" ? 0 : null;
  }
  if (isFenced) return VOTE_FENCED;
  const refusal =
    keyspace.limits.checkString(db, key, item, value.length) ??
    leaseRefusal(keyspace, operation, item);
  if (refusal !== null) {
    if (operation.when === "nx") keyspace.locks.notifier.rejectedSet(operation, refusal);
    return refusal;
  }
  write(keyspace, operation, item);
  return answer === "old" ? old : answer === "integer" ? 1 : OK;
}

/** Why a tenant may not give the key this lease; one that stays is as it is. */
function leaseRefusal(
  keyspace: Keyspace,
  operation: SetOperation | GetExpireOperation,
  item: Item | null,
): ErrorReply | null {
  if (!isTenantDatabase(operation.db)) return null;
  if (operation.expireMode === "keep" && item !== null) return null;
  return keyspace.limits.checkTenantLease(operation.db, writeDeadline(keyspace, operation, 0));
}

/** Why a tenant may not begin a key by a command that names no lease: its value would hold the lock for ever. */
function beginRefusal(keyspace: Keyspace, db: number, item: Item | null): ErrorReply | null {
  return item === null ? keyspace.limits.checkTenantLease(db, 0) : null;
}

function write(keyspace: Keyspace, operation: SetOperation, item: Item | null): void {
  const { db, key, value, expireMode } = operation;
  const presentMs = item === null ? 0 : lastDeadline(item);
  const deadlineMs = writeDeadline(keyspace, operation, presentMs);
  const timed = expireMode === "after" || expireMode === "at";
  const isOver = timed && isPast(keyspace, deadlineMs);
  if (isOver) {
    if (item !== null) keyspace.displace(item);
  } else if (item === null) {
    keyspace.create(db, key, value, deadlineMs);
  } else {
    keyspace.update(item, value, deadlineMs);
  }
  keyspace.notifyKeyEvent("$", "set", operation);
  if (timed) keyspace.notifyKeyEvent("g", "expire", operation);
  if (isOver) keyspace.notifyKeyEvent("x", "expired", operation);
}

/** True when a condition holds for the present value, null for a missing key. */
export function holds(when: ValueCondition, present: string | null, compare: string): boolean {
  switch (when) {
    case "always":
      return true;
    case "nx":
      return present === null;
    case "xx":
      return present !== null;
    case "ifeq":
      return present === compare;
    case "ifne":
      return present !== compare;
  }
}

/** MSET and MSETNX, all or nothing. */
export function multiSet(keyspace: Keyspace, operation: MultiSetOperation): Reply {
  const { db, keys, values, onlyIfNone } = operation;
  if (onlyIfNone && keys.some((key) => isTaken(keyspace, db, key))) return 0;
  const refusal = multiSetRefusal(keyspace, operation);
  if (refusal !== null) return refusal;
  for (const [index, key] of keys.entries()) {
    const value = values[index] ?? "";
    const item = keyspace.lookup(db, key);
    if (item === null) keyspace.create(db, key, value, 0);
    else keyspace.update(item, value, 0);
    keyspace.notifyKeyEvent("$", "set", { db, key });
  }
  return onlyIfNone ? 1 : OK;
}

/**
 * Checked before the first write: a refusal half-way would leave the half that was written. A pair
 * that makes room does not count for the others, since a key may be named twice.
 */
function multiSetRefusal(keyspace: Keyspace, operation: MultiSetOperation): ErrorReply | null {
  const { db } = operation;
  let promised = 0;
  const missing = new Set<string>();
  for (const [index, key] of operation.keys.entries()) {
    const item = keyspace.lookup(db, key);
    if (item === null) missing.add(key);
    const { length } = operation.values[index] ?? "";
    const refusal = keyspace.limits.checkString(db, key, item, length, promised);
    if (refusal !== null) return refusal;
    promised += Math.max(0, growthOf(key, item, length));
  }
  return (
    keyspace.limits.checkTenant(db, { keys: missing.size, bytes: promised }) ??
    keyspace.limits.checkTenantLease(db, 0)
  );
}

/** True when a key is there, or is kept for others [L2]. */
export function isTaken(keyspace: Keyspace, db: number, key: string): boolean {
  return keyspace.lookup(db, key) !== null || keyspace.locks.isReserved(db, key);
}

/** GET. */
export function get(keyspace: Keyspace, operation: KeyOperation): Reply {
  return valueOf(keyspace.lookupForRead(operation.db, operation.key));
}

/** GET's answer. */
export function valueOf(item: Item | null): Reply {
  if (item === null) return null;
  return isNoString(item) ? WRONG_TYPE : item.value;
}

/** GETDEL. */
export function getDelete(keyspace: Keyspace, operation: KeyOperation): Reply {
  const item = keyspace.lookup(operation.db, operation.key);
  if (item === null) return null;
  if (isNoString(item)) return WRONG_TYPE;
  keyspace.remove(item);
  return item.value;
}

/** GETEX. */
export function getExpire(keyspace: Keyspace, operation: GetExpireOperation): Reply {
  const item = keyspace.lookupForRead(operation.db, operation.key);
  if (item === null) return null;
  if (isNoString(item)) return WRONG_TYPE;
  const { expireMode } = operation;
  const refusal = leaseRefusal(keyspace, operation, item);
  if (refusal !== null) return refusal;
  const deadlineMs = writeDeadline(keyspace, operation, item.deadlineMs);
  const timed = expireMode === "after" || expireMode === "at";
  if (timed && isPast(keyspace, deadlineMs)) keyspace.remove(item);
  else {
    const isChanged = deadlineMs !== item.deadlineMs;
    if (isChanged) keyspace.update(item, item.value, deadlineMs);
    if (timed) keyspace.notifyKeyEvent("g", "expire", item);
    else if (isChanged) keyspace.notifyKeyEvent("g", "persist", item);
  }
  return item.value;
}

/** MGET. */
export function multiGet(keyspace: Keyspace, operation: KeysOperation): Reply {
  return operation.keys.map((key) => {
    const item = keyspace.lookupForRead(operation.db, key);
    return item === null || isNoString(item) ? null : item.value;
  });
}

/** STRLEN. */
export function stringLength(keyspace: Keyspace, operation: KeyOperation): Reply {
  const item = keyspace.lookupForRead(operation.db, operation.key);
  if (item === null) return 0;
  return isNoString(item) ? WRONG_TYPE : item.value.length;
}

/** INCR, DECR, INCRBY, DECRBY. */
export function increment(keyspace: Keyspace, operation: IncrementOperation): Reply {
  const { db, key } = operation;
  const item = keyspace.lookup(db, key);
  if (isNoString(item)) return WRONG_TYPE;
  const present = item === null ? 0 : parseInteger(item.value);
  if (present === null) return NOT_AN_INTEGER;
  const sum = add(present, operation.by);
  if (sum === null) return INCREMENT_OVERFLOW;
  const value = String(sum);
  return put(keyspace, { db, key, item }, value, "incrby") ?? sum;
}

/**
 * Gives a key another value, and leaves its deadline; the error where there is no room, or null. `event` tells
 * subscribers of it.
 */
export function put(
  keyspace: Keyspace,
  { db, key, item }: { readonly db: number; readonly key: string; readonly item: Item | null },
  value: string,
  event: string,
): ErrorReply | null {
  const refusal =
    keyspace.limits.checkString(db, key, item, value.length) ?? beginRefusal(keyspace, db, item);
  if (refusal !== null) return refusal;
  if (item === null) keyspace.create(db, key, value, 0);
  else keyspace.update(item, value, item.deadlineMs);
  keyspace.notifyKeyEvent("$", event, { db, key });
  return null;
}

/** APPEND. */
export function append(keyspace: Keyspace, operation: AppendOperation): Reply {
  const { db, key } = operation;
  const item = keyspace.lookup(db, key);
  if (isNoString(item)) return WRONG_TYPE;
  const length = operation.value.length + (item === null ? 0 : item.value.length);
  const refusal =
    keyspace.limits.checkString(db, key, item, length) ?? beginRefusal(keyspace, db, item);
  if (refusal !== null) return refusal;
  if (item === null) keyspace.create(db, key, operation.value, 0);
  else keyspace.update(item, item.value + operation.value, item.deadlineMs);
  keyspace.notifyKeyEvent("$", "append", operation);
  return length;
}

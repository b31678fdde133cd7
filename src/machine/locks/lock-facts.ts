/** Pure helper functions on lock records. */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { Millis } from "../../base/ids.ts";
import { LOCK_RECORD_OVERHEAD_BYTES } from "../../base/limits.ts";
import type { Item } from "../keyspace/item.ts";
import { NO_TOKEN_EPOCH } from "../keyspace/item.ts";
import type { Holder, Lock, LockOptions, Terms, Waiter } from "./lock-records.ts";
import { NO_OPTIONS } from "./lock-records.ts";

/** Returns the lock record of an item, or null for a plain key. */
export function lockOf(item: Item): Lock | null {
  return item.lock as Lock | null;
}

/** False for ordinary data: a counter, a library's helper key, or a collection without holders. */
export function isLock({ content, tokenEpoch }: Item): boolean {
  return content === null ? tokenEpoch !== NO_TOKEN_EPOCH : (content.holds ?? null) !== null;
}

/** True if the key is a string lock with this value. */
export function isOwnedBy(item: Item, owner: string): boolean {
  return item.value === owner && isLock(item);
}

/** True if the key exists and string commands cannot read it. */
export function isNonString(item: Item | null): boolean {
  return item !== null && (item.content !== null || hasSharedHolders(item));
}

/** True if the key is a shared lock or a semaphore. */
export function hasSharedHolders(item: Item | null): boolean {
  if (item === null || item.lock === null) return false;
  return (item.lock as Lock).mode !== "exclusive";
}

/** The terms of a holder record without client details, for a lock that LOCK.ACQUIRE has not granted. */
export function anonymousTerms(owner: string): Terms {
  return {
    ...{ session: "", node: 0, boot: 0, request: 0, address: "", data: "" },
    ...{ permits: 1, delayMs: 0, bind: false, provisional: false, all: false },
    owner,
    ttlMs: 0,
    mode: "exclusive",
    reentrant: false,
  };
}

/** Returns all locks that a waiter is queued for. */
export function locksOf({ lock, others }: Waiter): readonly Lock[] {
  return others === null ? [lock] : [lock, ...others];
}

/** Returns the holders ordered by row ID, because the order of the underlying Map can differ between replicas. */
export function inOrder(sharedHolders: ReadonlyMap<string, Holder>): Holder[] {
  return [...sharedHolders.values()].sort((a, b) => a.row - b.row);
}

/** True if the lock needs its own checkpoint row, because it has state that the rows of its holders do not store. */
export function needsRow(lock: Lock): boolean {
  return (
    lock.queue !== null ||
    (lock.item !== null && lock.mode !== "exclusive") ||
    lock.suspendedSharedHold !== null ||
    lock.auxiliaryHolders !== null ||
    lock.options !== NO_OPTIONS ||
    lock.delayUntilMs !== 0 ||
    lock.revoke !== null ||
    lock.lastBreak !== null
  );
}

export function areDefaults({
  limit,
  policy,
  maxTtlMs,
  delayMs,
  maxWaiters,
}: LockOptions): boolean {
  return limit === 0 && policy === "fifo" && maxTtlMs === 0 && delayMs === 0 && maxWaiters === 0;
}

/** Returns the earlier of two deadlines, where 0 means no deadline. */
export function earlier(a: Millis, b: Millis): Millis {
  if (a === 0 || b === 0) return a + b;
  return Math.min(a, b);
}

/** Returns the client of an exclusive hold. A lock that SET acquired has no holder record, or one without a client. */
export function clientOfHold(item: Item, holder: Holder | null): ClientIdentity {
  return holder === null || holder.address === "" ? item.client : holder.address;
}

export function recordBytes({ key, revoke, lastBreak }: Lock): number {
  let bytes = LOCK_RECORD_OVERHEAD_BYTES + key.length;
  if (revoke !== null)
    bytes += revoke.reason.length + revoke.address.length + (revoke.tokens?.length ?? 0);
  if (lastBreak !== null) bytes += lastBreak.reason.length + lastBreak.address.length;
  return bytes;
}

/** Returns the key's deadline. For a shared lock this is the latest among its holders, or 0 if one has no lease. */
export function lastDeadline(item: Item): Millis {
  const sharedHolders = lockOf(item)?.sharedHolders ?? null;
  if (sharedHolders === null) return item.deadlineMs;
  let last = 0;
  for (const { deadlineMs } of sharedHolders.values()) {
    if (deadlineMs === 0) return 0;
    last = Math.max(last, deadlineMs);
  }
  return last;
}

/** Returns the time of the oldest hold's grant. */
export function heldSinceMs(item: Item): Millis {
  return (firstOf(item.content?.holds) ?? firstOf(lockOf(item)?.sharedHolders) ?? item).sinceMs;
}

/** The maps of holders are in the order of their grants, or of their rows after a restart. */
export function firstOf<Hold>(
  holds: { values(): Iterator<Hold, undefined> } | null = null,
): Hold | undefined {
  return holds?.values().next().value;
}

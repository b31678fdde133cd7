/** Finds the waiter that gets a lock next. */
import { isOwnedBy } from "./lock-facts.ts";
import type { Lock, Waiter } from "./lock-records.ts";
import { isNxRequest } from "./polling/nx-request.ts";

/**
 * True if the owner of a multi-key request already holds this lock. The request then blocks no other waiter for
 * the lock, but keeps its queue position in case the hold ends.
 */
export function alreadyHolds({ item, mode, sharedHolders }: Lock, waiter: Waiter): boolean {
  if (waiter.others === null || item === null || mode !== waiter.mode) return false;
  if (isNxRequest(waiter)) return false;
  if (sharedHolders === null) return mode === "exclusive" && isOwnedBy(item, waiter.owner);
  return sharedHolders.get(waiter.owner)?.permits === waiter.permits;
}

/** Returns the first waiter that is not idle and does not already hold the lock, or null. */
export function nextInLine(lock: Lock): Waiter | null {
  const first = lock.queue?.first() ?? null;
  if (first === null || first.isIdle) return null;
  if (!alreadyHolds(lock, first)) return first;
  if (lock.next !== undefined) return lock.next;
  let next: Waiter | null = null;
  for (const waiter of lock.queue ?? []) {
    if (alreadyHolds(lock, waiter)) continue;
    if (!waiter.isIdle) next = waiter;
    break;
  }
  // Cache the result for a shared lock, where thousands of holders may be queued ahead with multi-key requests.
  if (lock.sharedHolders !== null) lock.next = next;
  return next;
}

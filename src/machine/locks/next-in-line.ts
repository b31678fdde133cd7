/** The waiter that gets a lock next. */
import type { Lock, Waiter } from "./lock-records.ts";

/**
 * True when a waiter for several locks has no need to stand in line for this one: its owner holds it as it
 * asks for it, and waits for the others alone. It keeps its place for when that is over.
 */
export function alreadyHolds({ item, mode, sharedHolders }: Lock, waiter: Waiter): boolean {
  if (waiter.others === null || item === null || mode !== waiter.mode) return false;
  if (sharedHolders === null) return mode === "exclusive" && item.value === waiter.owner;
  return sharedHolders.get(waiter.owner)?.permits === waiter.permits;
}

/** The waiter that is next in line for a lock; null if nobody stands in line for it. */
export function nextInLine(lock: Lock): Waiter | null {
  const first = lock.queue?.first() ?? null;
  if (first === null || !alreadyHolds(lock, first)) return first;
  if (lock.next !== undefined) return lock.next;
  let next: Waiter | null = null;
  for (const waiter of lock.queue ?? []) {
    if (alreadyHolds(lock, waiter)) continue;
    next = waiter;
    break;
  }
  // One owner has few requests, but thousands that share the lock may all wait for others with it.
  if (lock.sharedHolders !== null) lock.next = next;
  return next;
}

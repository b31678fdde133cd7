/**
 * Lists the owners that block others and the owners that wait. This is much cheaper than computing wait-for edges, and
 * shows whether a deadlock search is needed at all.
 */
import type { Lock, Waiter } from "../lock-records.ts";
import type { LockTable } from "../lock-table.ts";
import { alreadyHolds, nextInLine } from "../next-in-line.ts";
import { isNxRequest } from "../polling/nx-request.ts";

export type OwnerVisitor = (db: number, owner: string) => void;

/**
 * Receives a waiter's owner, and returns false to stop the iteration. `isFront` is true for a single-key request
 * at the front of its queue. `holdsOne` is true if the owner already holds a requested lock in another mode, as
 * in an upgrade.
 */
export type WaiterVisitor = (
  db: number,
  owner: string,
  isFront: boolean,
  holdsOne: boolean,
) => boolean;

/** Visits the holders and the next waiter of every lock that has waiters. */
export function visitFronts({ waiters }: LockTable, visit: OwnerVisitor): void {
  waiters.rows.visitAfter(0, (waiter) => {
    visitFront(waiter.lock, waiter, visit);
    if (waiter.others !== null) for (const lock of waiter.others) visitFront(lock, waiter, visit);
    return true;
  });
}

function visitFront(lock: Lock, waiter: Waiter, visit: OwnerVisitor): void {
  if (lock.queue?.first() !== waiter) return;
  const next = nextInLine(lock);
  if (next === null) return;
  const { db, item, sharedHolders } = lock;
  visit(db, next.owner);
  if (sharedHolders !== null) for (const owner of sharedHolders.keys()) visit(db, owner);
  else if (item !== null && item.content === null) visit(db, item.value);
}

/** Visits the owner of every waiter except queued `SET NX` commands, in order of arrival. */
export function visitWaiting({ waiters }: LockTable, visit: WaiterVisitor): void {
  waiters.rows.visitAfter(0, (waiter) => {
    if (isNxRequest(waiter)) return true;
    const { lock, others, owner } = waiter;
    const isFront = others === null && lock.queue?.first() === waiter;
    return visit(lock.db, owner, isFront, !isFront && holdsOne(waiter));
  });
}

/**
 * True if the waiter's owner holds one of the requested locks. This must be fast, because a lock can have 100,000
 * waiters.
 */
function holdsOne(waiter: Waiter): boolean {
  const { lock, others } = waiter;
  return holds(lock, waiter) || others?.some((other) => holds(other, waiter)) === true;
}

function holds(lock: Lock, waiter: Waiter): boolean {
  const { item, sharedHolders } = lock;
  const { owner } = waiter;
  const isHolder = sharedHolders === null ? item?.value === owner : sharedHolders.has(owner);
  return isHolder && !alreadyHolds(lock, waiter);
}

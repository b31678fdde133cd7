/**
 * Owners in front at the locks that others wait for, and owners that wait: a look that costs little, to see whether a
 * search for deadlocks has anything to search for.
 */
import type { Lock, Waiter } from "./lock-records.ts";
import type { LockTable } from "./lock-table.ts";
import { alreadyHolds, nextInLine } from "./next-in-line.ts";

/** Called with an owner in a database. */
export type OwnerVisitor = (db: number, owner: string) => void;

/**
 * Called with an owner that waits. `isFront`: it is the first at its lock, and waits for no other by the
 * same request. `holdsOne`: it holds a lock that it waits for, in another way than it asks for or by another
 * request, and may stand there behind those who wait for it. False ends the visit.
 */
export type WaiterVisitor = (
  db: number,
  owner: string,
  isFront: boolean,
  holdsOne: boolean,
) => boolean;

/** The holders of all locks for which somebody stands in line, and who is next there. */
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

/** Every waiter's owner, in order of arrival. */
export function visitWaiting({ waiters }: LockTable, visit: WaiterVisitor): void {
  waiters.rows.visitAfter(0, (waiter) => {
    const { lock, others, owner } = waiter;
    const isFront = others === null && lock.queue?.first() === waiter;
    return visit(lock.db, owner, isFront, !isFront && holdsOne(waiter));
  });
}

/** Asked of every waiter, of whom there may be 100,000 at one lock. */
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

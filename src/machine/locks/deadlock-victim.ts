/** A cycle of waiting owners is broken: one of them is refused. */
import type { Reply } from "../../base/reply.ts";
import { deadlock } from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { LockLookOperation, LockVictimOperation } from "./lock-operation.ts";
import { endWaitUngranted } from "./end-wait-ungranted.ts";

/** A new search voids the older ones: they may have found the same cycle, but with another waiter as its youngest. */
export function beginDeadlockSearch({ locks }: Keyspace, { look }: LockLookOperation): Reply {
  if (look <= locks.deadlockLook) return 0;
  locks.deadlockLook = look;
  return 1;
}

/**
 * Refuses the waiter if it still waits and nobody has looked since, and with it the requests that stand in
 * its place: as long as one of them waits, so does their owner.
 */
export function rejectVictim(keyspace: Keyspace, operation: LockVictimOperation): Reply {
  const { locks, nowMs } = keyspace;
  const { look, cycle } = operation;
  if (look !== locks.deadlockLook) return 0;
  const waiter = locks.waiters.find(operation.waiter);
  if (waiter === null || locks.isOver(waiter)) return 0;
  const { lock, owner, place } = waiter;
  const { db, key } = lock;
  locks.addDeadlock({ atMs: nowMs, db, key, cycle });
  const rejected = lock.queue?.of(owner).filter((one) => one.place === place && !locks.isOver(one));
  for (const one of rejected?.sort((a, b) => a.row - b.row) ?? []) {
    endWaitUngranted(keyspace, one, deadlock(cycle), "deadlock");
  }
  return 1;
}

/** Breaks a deadlock by rejecting one of the waiting requests in the cycle. */
import type { Reply } from "../../../base/reply.ts";
import { deadlock } from "../../error-replies.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import type { LockLookOperation, LockVictimOperation } from "../lock-operation.ts";
import { endWaitUngranted } from "../end-wait-ungranted.ts";

/** Starts a deadlock search, and invalidates older ones, which may have chosen another victim for the same cycle. */
export function beginDeadlockSearch({ locks }: Keyspace, { look }: LockLookOperation): Reply {
  if (look <= locks.deadlockLook) return 0;
  locks.deadlockLook = look;
  return 1;
}

/**
 * Rejects the deadlock victim, unless it has stopped waiting or a newer search has started. Duplicates of its
 * request are rejected too, because they would keep the deadlock alive.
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

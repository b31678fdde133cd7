/** Ends a wait without a grant, for example after a timeout, a cancellation or a deadlock. */
import type { Reply } from "../../base/reply.ts";
import { WAIT_CANCELLED } from "../error-replies.ts";
import type { DenialKind } from "../events.ts";
import { FEATURES } from "../feature-level.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { TicketState, Waiter } from "./lock-records.ts";
import { ElementQueue, Place } from "./lock-records.ts";
import { isNxRequest } from "./polling/nx-request.ts";

/**
 * True if the waiter wants to upgrade a shared lock to an exclusive one, and its owner still holds the shared
 * lock.
 */
export function isUpgrade({ locks }: Keyspace, { upgrade, lock, owner }: Waiter): boolean {
  if (!upgrade || lock.mode !== "shared") return false;
  const holder = lock.sharedHolders?.get(owner);
  return holder !== undefined && !locks.ledger.isPast(locks.holders.endOf(holder));
}

/**
 * Removes a waiter from its queues and sends `reply` to its client. `state` is the final state of its ticket, if any.
 */
export function endWaitUngranted(
  keyspace: Keyspace,
  waiter: Waiter,
  reply: Reply,
  state: TicketState,
): void {
  const { elements, notifier } = keyspace.locks;
  removeWaiter(keyspace, waiter, state);
  if (waiter.lock instanceof ElementQueue) elements.storeReply(waiter, reply, 0);
  const rejection = reply === WAIT_CANCELLED ? null : reply;
  notifier.denied(denialKind(state, rejection), waiter, rejection);
  const hasRequest = !(waiter instanceof Place) || waiter.polling.phase === "blocked";
  if (hasRequest) notifier.waitEnded(waiter, reply);
}

/**
 * Ends a wait that has been replaced, or has lost its session. A blocked client gets an error, because nil would say that
 * its time has run out. The nil of a polling client only says that the lock was taken.
 */
export function cancelWait(keyspace: Keyspace, waiter: Waiter): void {
  const isBlocked = !waiter.async && !(waiter instanceof Place) && !isNxRequest(waiter);
  const isEarly = isBlocked && keyspace.nowMs <= waiter.deadlineMs;
  const hasError = isEarly && keyspace.level >= FEATURES.cancelledWaits;
  endWaitUngranted(keyspace, waiter, hasError ? WAIT_CANCELLED : null, "cancelled");
}

function denialKind(state: TicketState, reply: Reply): DenialKind {
  if (state === "timed-out" || state === "deadlock") return state;
  return reply === null ? "cancelled" : "rejected";
}

/** Like {@link endWaitUngranted}, but sends no reply. */
export function removeWaiter({ locks }: Keyspace, waiter: Waiter, state: TicketState): void {
  locks.leave(waiter);
  if (!waiter.async) return;
  const { ticket, owner, lock } = waiter;
  const fields = { ticket, state, db: lock.db, key: lock.key, owner };
  locks.tickets.addEnded({ ...fields, tokenEpoch: 0, tokenCounter: 0 });
}

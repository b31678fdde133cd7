/** The end of a wait that is no grant, and what a ticket that waits is worth. */
import type { Reply } from "../../base/reply.ts";
import type { DenialKind } from "../events.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { TicketState, Waiter } from "./lock-records.ts";
import { ElementQueue } from "./lock-records.ts";

/** True when a waiter goes from reading to writing still: who reads no more waits as anybody else. */
export function isUpgrade({ locks }: Keyspace, { upgrade, lock, owner }: Waiter): boolean {
  if (!upgrade || lock.mode !== "shared") return false;
  const holder = lock.sharedHolders?.get(owner);
  return holder !== undefined && !locks.ledger.isPast(locks.holders.endOf(holder));
}

/** A waiter waits no more, was not granted, and its client is told so. */
export function endWaitUngranted(
  keyspace: Keyspace,
  waiter: Waiter,
  reply: Reply,
  state: TicketState,
): void {
  const { elements, notifier } = keyspace.locks;
  removeWaiter(keyspace, waiter, state);
  if (waiter.lock instanceof ElementQueue) elements.storeReply(waiter, reply, 0);
  notifier.denied(denialKind(state, reply), waiter, reply);
  notifier.waitEnded(waiter, reply);
}

function denialKind(state: TicketState, reply: Reply): DenialKind {
  if (state === "timed-out" || state === "deadlock") return state;
  return reply === null ? "cancelled" : "rejected";
}

/** {@link endWaitUngranted} without an answer to the client. */
export function removeWaiter({ locks }: Keyspace, waiter: Waiter, state: TicketState): void {
  locks.leave(waiter);
  if (!waiter.async) return;
  const { ticket, owner, lock } = waiter;
  const part = { ticket, state, db: lock.db, key: lock.key, owner };
  locks.tickets.addEnded({ ...part, tokenEpoch: 0, tokenCounter: 0 });
}

/**
 * Results that tell the requesting node what to do next: wait (queued), or send the operation to another group (moved).
 * Test for them with the functions in this file, never by their text. `result-encoding.ts` restores their types after
 * they were stored or sent to a peer.
 */
import type { KeySlot } from "../../base/slots/key-slots.ts";
import type { ErrorReply, Reply, StatusReply } from "../../base/reply.ts";
import { causeOf, errorReply } from "../../base/reply.ts";
import { CALLED, MOVED } from "../error-replies.ts";

/** The request joined a wait queue. Its final reply follows when the wait ends. */
export const QUEUED: StatusReply = { kind: "status", text: "QUEUED", isQueued: true };

/**
 * True if the request was queued. Use this only for lock requests and blocking pops, because a script can also
 * return `+QUEUED`.
 */
export function isQueued(reply: Reply): boolean {
  return typeof reply === "object" && reply !== null && "isQueued" in reply;
}

/** True if the node must repeat its queued `SET NX` to take the lock, which is now reserved for it. */
export function isCall(reply: Reply): boolean {
  return reply === CALLED;
}

/** True if the operation had no effect and must be routed again. */
export function isMoved(reply: Reply): boolean {
  return causeOf(reply)?.type === "moved";
}

/** A special value for {@link scriptNeeds}: the script ran a command over all keys, so it needs every slot. */
export const EVERY_SLOT: KeySlot = 2 ** 31 - 1;

/**
 * The result of a script that was rolled back because it accessed a slot of another group, or one that it had not
 * declared.
 */
export function scriptNeeds(slot: KeySlot): ErrorReply {
  return errorReply(`${MOVED.text} #${slot}`, { type: "moved", neededSlot: slot });
}

/** Returns the slot of a {@link scriptNeeds} result, or null for any other reply. */
export function neededSlot(reply: Reply): KeySlot | null {
  const cause = causeOf(reply);
  return cause?.type === "moved" ? cause.neededSlot : null;
}

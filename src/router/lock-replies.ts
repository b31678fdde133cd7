/** Helpers that classify lock requests and their replies. */
import type { Millis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { ElementRequest } from "../machine/locks/pops/elements.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
} from "../machine/locks/lock-operation.ts";

/** The operations that can put a client into a queue. */
export type LockRequestOperation = LockAcquireOperation | LockAcquireAllOperation | ElementRequest;

/** True if the client blocks while the operation is queued. */
export function isWait(operation: LockRequestOperation): boolean {
  return operation.waitMs > 0 && !(operation.kind === "lock-acquire" && operation.async);
}

/** True if the reply grants nothing. */
export function isNegative(reply: Reply): boolean {
  return reply === null || isError(reply);
}

/** Returns the `state` field of a reply to LOCK.TICKET, or null if the reply does not describe a ticket. */
export function ticketState(reply: Reply): Reply {
  if (typeof reply !== "object" || reply === null || !("kind" in reply)) return null;
  if (reply.kind !== "map") return null;
  return reply.entries.find(([field]) => field === "state")?.[1] ?? null;
}

/** Returns a grant with no time left on its lease. */
export function spentGrant(reply: Reply): Reply {
  return Array.isArray(reply) ? (reply as readonly Reply[]).with(1, 0) : reply;
}

/** Shortens the lease in a grant by `laterMs`. Returns null if nothing is left, and any other reply unchanged. */
export function grantAfter(reply: Reply, laterMs: Millis): Reply {
  if (!Array.isArray(reply)) return reply;
  const [token = null, remainingMs, ...holds] = reply as readonly Reply[];
  if (typeof remainingMs !== "number" || remainingMs < 0) return reply;
  return remainingMs <= laterMs ? null : [token, remainingMs - laterMs, ...holds];
}

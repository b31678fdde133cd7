/**
 * The named waits of an agent's stream share one session on all nodes. No lock is bound to it, and no client can resume
 * it. It is attached to the node that has claimed its waiter, see `receipts/named-waits.ts`.
 */
import { sha256Hex } from "../../base/sha256.ts";
import type { Waiter } from "./lock-records.ts";

const PREFIX = "st-";

/** LOCK.INFO shows session IDs, so the ID must not reveal that of the stream. */
export function streamSessionId(user: string, stream: string): string {
  return PREFIX + sha256Hex(stream + user).slice(0, 32);
}

export function isStreamSession(id: string): boolean {
  return id.startsWith(PREFIX);
}

/**
 * True if a reply can reach the waiter's client, as far as the group knows. A client that has resumed an ordinary
 * session on another node cannot receive the reply to its old request.
 */
export function isConnected(waiter: Waiter): boolean {
  const session = waiter.belongsTo;
  return session?.deadlineMs === 0 && (session.isAt(waiter) || isStreamSession(session.session));
}

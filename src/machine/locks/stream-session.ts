/**
 * The named waits of an agent's stream share one session on all nodes. No lock is bound to it, and no client can resume
 * it. It is attached to the node that has claimed its waiter, see `receipts/named-waits.ts`.
 */
import type { Hashes } from "../../base/ports.ts";
import type { Waiter } from "./lock-records.ts";

const PREFIX = "st-";

const TAG_DIGITS = 8;

/**
 * Returns the first digits of all session IDs of a stream. A stream changes its session with its user, and when it is
 * tied to a node. LOCK.INFO shows session IDs, so they must not reveal the ID of the stream.
 */
export function sessionTagOf(stream: string, { sha256 }: Hashes): string {
  return sha256(stream).slice(0, TAG_DIGITS);
}

export function streamSessionId(user: string, stream: string, hashes: Hashes): string {
  return PREFIX + sessionTagOf(stream, hashes) + hashes.sha256(stream + user).slice(TAG_DIGITS, 32);
}

/** True if the session `id` is `earlier`, or has replaced it on the same stream. */
export function continuesSession(id: string, earlier: string | undefined): boolean {
  if (earlier === undefined || !isStreamSession(earlier)) return id === earlier;
  const tag = earlier.slice(PREFIX.length, PREFIX.length + TAG_DIGITS);
  return id.startsWith(tag, isStreamSession(id) ? PREFIX.length : 0);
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

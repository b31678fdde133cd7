/**
 * An *NX request* is the queued form of a `SET … NX` or an acquire script that found its lock taken (`--nx-wait`). It is
 * an ordinary exclusive lock request, with these differences [L16]:
 *
 * - Its owner is only a value, which many clients may share. It needs a free key, never joins or replaces another
 *   request, and is not part of deadlock detection.
 * - Its grant has the effects of SET: keyspace notifications, and a lease that MAXTTL does not limit.
 * - Withdrawing it never releases its grant, because a client may learn of the grant with GET and rely on it.
 *
 * Each NX request has its own session, whose id marks the request in operations, waiters and holders. Clients cannot
 * choose such an id.
 *
 * A queued NX request is one attempt of a place, see `places.ts`. Only a waiter that was stored below feature level 10
 * has no place, and is granted directly.
 */
const SESSION_PREFIX = "nx-";

/** Turns a fresh session id into the session id of a queued `SET NX`. */
export function nxSessionId(id: string): string {
  return SESSION_PREFIX + id;
}

/** True if a request, waiter or holder comes from a `SET NX` or acquire script that `--nx-wait` has queued. */
export function isNxRequest({ session }: { readonly session: string }): boolean {
  return session.startsWith(SESSION_PREFIX);
}

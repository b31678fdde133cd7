/**
 * Checks a request by an owner that already holds the lock. A new hold must not weaken the existing ones, so some
 * combinations of mode and binding are rejected. The check runs when the request arrives, and again when it is granted,
 * because the owner may have acquired the lock while the request waited.
 */
import { LOCK_HOLDS_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import {
  HOLDER_AWAY,
  HOLDS_ALONE,
  HOLDS_AT_ODDS,
  modeOfSeveralHolds,
  permitsDiffer,
  SHARES_ALREADY,
  tooManyHolds,
} from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Grant } from "./grant.ts";
import { lockOf } from "./lock-facts.ts";
import type { Terms } from "./lock-records.ts";

type RepeatTerms = Pick<Terms, "mode" | "permits" | "reentrant" | "bind" | "session" | "all">;

/** Returns an error if the request conflicts with the owner's existing grant, or null. */
export function reentryError(
  { locks }: Keyspace,
  { item, holder }: Grant,
  terms: RepeatTerms,
): ErrorReply | null {
  const lock = lockOf(item);
  const held = lock?.mode ?? "exclusive";
  const holds = holder?.holds ?? 1;
  const { mode, permits, reentrant } = terms;
  if (held === "exclusive" && mode !== held) {
    if (terms.all === true) return HOLDS_ALONE;
    if (!reentrant) return holds === 1 ? null : modeOfSeveralHolds(holds);
  } else if (mode !== held) {
    if (reentrant) return SHARES_ALREADY;
    return holds === 1 ? null : modeOfSeveralHolds(holds);
  }
  if (holder !== null && mode === "permits" && holder.permits !== permits) {
    return permitsDiffer(holder.permits, permits);
  }
  if (reentrant && holds >= LOCK_HOLDS_MAX) return tooManyHolds(LOCK_HOLDS_MAX);
  if (holder?.provisional === true) {
    // Old logs only: the client does not know of an unconfirmed grant, but may still rely on its earlier shared
    // hold.
    const shares = lock !== null && locks.holders.suspendedSharedHoldOf(lock) !== null;
    return reentrant && shares ? SHARES_ALREADY : null;
  }
  // A non-reentrant request may take over a single hold. A script's request is allowed too, because it takes
  // nothing over.
  if (!reentrant && (holds === 1 || terms.session === "")) return null;
  if (hasSameBinding(locks, holder, terms)) return null;
  return (holder?.boundTo?.deadlineMs ?? 0) === 0 ? HOLDS_AT_ODDS : HOLDER_AWAY;
}

/**
 * True if the request and the hold are bound to the same session, or are both unbound. A non-reentrant request without
 * BIND on the bound session also qualifies, because it changes nothing.
 */
function hasSameBinding(
  { holders }: Keyspace["locks"],
  holder: Grant["holder"],
  { bind, session, reentrant }: RepeatTerms,
): boolean {
  if (holder?.bind !== true) return !bind;
  return (bind || !reentrant) && holders.isBoundTo(holder, session);
}

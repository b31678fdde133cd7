/**
 * An owner asks for a lock that it has: once more, or in another mode. No hold takes anything from the
 * others, so some do not go together. That is looked at as the owner asks, again when its turn comes, and
 * when other groups have granted their part: it may have come to hold the lock since.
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

/** Why the owner of a grant does not get what it asks for, or null. */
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
    // Nobody was told of it, but its owner may have been told before that it shares the lock.
    const shares = lock !== null && locks.holders.suspendedSharedHoldOf(lock) !== null;
    return reentrant && shares ? SHARES_ALREADY : null;
  }
  // One hold goes over to the connection that asks; who asks in a script takes nothing over.
  if (!reentrant && (holds === 1 || terms.session === "")) return null;
  if (hasSameBinding(locks, holder, terms)) return null;
  return (holder?.boundTo?.deadlineMs ?? 0) === 0 ? HOLDS_AT_ODDS : HOLDER_AWAY;
}

/**
 * True when what is asked for ends with the same connection as what is held, or both with none. Who is not
 * counted, and asks over that connection without BIND, changes nothing.
 */
function hasSameBinding(
  { holders }: Keyspace["locks"],
  holder: Grant["holder"],
  { bind, session, reentrant }: RepeatTerms,
): boolean {
  if (holder?.bind !== true) return !bind;
  return (bind || !reentrant) && holders.isBoundTo(holder, session);
}

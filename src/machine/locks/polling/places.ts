/**
 * A *place* keeps the queue position of a client that polls with `SET … NX`, from one attempt to the next [L18].
 *
 *     phase      the client                                 at the deadline
 *     blocked    waits for the reply to an attempt          expected if the client has retried, otherwise idle
 *     expected   sleeps until its next attempt              idle
 *     called     was blocked when its turn came             idle
 *     offered    was expected when its turn came            idle
 *     idle       may have given up, and can be overtaken    the place is removed
 *
 * A place is never granted. During its *turn*, the free lock is only kept for it, and a new operation must take the
 * lock: the client's next attempt, or the request that the client's node repeats when it is called. A client that has
 * given up and a node that has failed send nothing, so they get no lock.
 */
import type { Millis } from "../../../base/ids.ts";
import { NX_PLACE_KEPT_MS, NX_RETRY_MS_MAX, NX_TURN_MS_MAX } from "../../../base/limits.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import { endWaitUngranted } from "../end-wait-ungranted.ts";
import { findPlace, isVacant } from "./find-place.ts";
import { locksOf } from "../lock-facts.ts";
import type { Acquisition } from "../lock-operation.ts";
import type { Lock, Place, Polling } from "../lock-records.ts";
import { CALLED } from "../../error-replies.ts";

/**
 * The fraction of the lease for which a client's attempts may block in total. Clients subtract that time from the
 * lease.
 */
export const BLOCKED_TTL_PART_MAX = 1 / 4;

/** A polling client becomes idle after twice its longest retry interval (libraries add jitter) plus this margin. */
const RETRY_MARGIN_MS: Millis = 50;

/**
 * Divided by the queue length, this is how long a free lock is reserved for one sleeping client. A lock that stays free
 * delays every waiter, and several libraries give up after two seconds, so a long queue trades strict order for
 * throughput.
 */
const ROUND_MS: Millis = 1_000;
const OFFER_MS_LEAST: Millis = 40;

/**
 * Reservations of a free lock shrink slowly below this length, so that one of the first polling clients usually retries
 * before all are overtaken.
 */
const SHORT_TURN_MS: Millis = 10;

/**
 * The shortest reservation of a free lock for a polling client. A shorter one is not worth the log entry that ends it.
 */
const TURN_MS_LEAST: Millis = 5;

/** The fields of a polling client's queue entry that depend on its phase. */
export interface Phase {
  readonly deadlineMs: Millis;
  readonly polling: Polling;
}

/**
 * Returns the existing queue entry of the polling client that sent this request, or null. All requests of one attempt
 * have the same session.
 */
export function placeOf(
  { locks }: Keyspace,
  { db, owner, session }: Acquisition,
  keys: readonly string[],
): Place | null {
  const lock = locks.find(db, keys[0] ?? "");
  const hasKeys = ({ keys: own }: Place): boolean =>
    own.length === keys.length && own.every((key, index) => key === keys[index]);
  return (
    findPlace(lock, owner, (place) => place.session === session && hasKeys(place)) ??
    findPlace(lock, owner, (place) => isVacant(place) && hasKeys(place))
  );
}

/** Returns a polling client's state after a request that did not get the lock. `place` is null for a new client. */
export function phaseOfAttempt(
  { nowMs }: Keyspace,
  request: Acquisition,
  place: Place | null,
): Phase {
  const { node, boot, session, ttlMs } = request;
  const isRetry = place !== null && place.session !== session;
  const intervalMs = isRetry ? Math.max(1, nowMs - lastSeenMs(place)) : 0;
  const before = place?.polling;
  const blockedMs = before?.blockedMs ?? 0;
  const waitMs = Math.min(request.waitMs, Math.floor(ttlMs * BLOCKED_TTL_PART_MAX) - blockedMs);
  // Forget an overlong retry interval, so that one pause does not mark the client as slow forever.
  const knownMs = before === undefined || (isRetry && !retriesSoon(before)) ? 0 : before.retryMs;
  const polling: Polling = {
    phase: "blocked",
    waitId: before?.waitId ?? `${node}.${boot}.${request.request}`,
    retryMs: Math.max(knownMs, intervalMs),
    blockedMs: blockedMs + Math.max(0, waitMs),
    absentMs: 0,
    turnMs: 0,
  };
  if (waitMs > 0) return { deadlineMs: nowMs + waitMs, polling };
  return phaseBetweenAttempts(nowMs, polling, place === null ? [] : locksOf(place));
}

function retriesSoon({ retryMs }: Polling): boolean {
  return retryMs > 0 && retryMs <= NX_RETRY_MS_MAX;
}

function lastSeenMs({ deadlineMs, polling }: Place): Millis {
  return deadlineMs - polling.absentMs;
}

function phaseBetweenAttempts(nowMs: Millis, polling: Polling, locks: readonly Lock[]): Phase {
  // Deadlock detection ignores polling clients, which may retry forever. One that waits for a holder must therefore not
  // delay a request that is compatible with that holder: another reader, or a request for the client's other keys.
  const mayDeadlock = locks.some(({ item, mode }) =>
    item === null ? locks.length > 1 : mode !== "exclusive",
  );
  const phase = retriesSoon(polling) && !mayDeadlock ? "expected" : "idle";
  const absentMs = phase === "idle" ? NX_PLACE_KEPT_MS : 2 * polling.retryMs + RETRY_MARGIN_MS;
  return { deadlineMs: nowMs + absentMs, polling: { ...polling, phase, absentMs } };
}

/** Returns a polling client's state if its blocked attempt ends now. The unused wait is not counted. */
function unblocked({ nowMs }: Keyspace, { deadlineMs, polling }: Place): Polling {
  return { ...polling, blockedMs: polling.blockedMs - Math.max(0, deadlineMs - nowMs) };
}

function enter({ locks }: Keyspace, old: Place, { deadlineMs, polling }: Phase): void {
  const { place, arrivedMs, owner, session, request, address } = old;
  const fields = {
    place,
    arrivedMs,
    deadlineMs,
    upgrade: false,
    owner,
    session,
    request,
    address,
    polling,
  };
  locks.leave(old);
  locks.waiters.add(locksOf(old), old.terms, fields);
}

/** Ends a polling client's blocked attempt without a reply. The client keeps its queue position. */
export function endAttempt(keyspace: Keyspace, place: Place): void {
  const polling = unblocked(keyspace, place);
  enter(keyspace, place, phaseBetweenAttempts(keyspace.nowMs, polling, locksOf(place)));
}

function enterIdle(keyspace: Keyspace, place: Place, polling: Polling, seenMs: Millis): void {
  enter(keyspace, place, {
    deadlineMs: seenMs + NX_PLACE_KEPT_MS,
    polling: { ...polling, phase: "idle", absentMs: NX_PLACE_KEPT_MS, turnMs: 0 },
  });
}

/** Moves a polling client's queue entry to its next phase, once its deadline has passed. */
export function endPhase(keyspace: Keyspace, place: Place): void {
  const { locks } = keyspace;
  const { polling } = place;
  if (polling.phase === "blocked") {
    locks.notifier.waitEnded(place, null);
    endAttempt(keyspace, place);
  } else if (polling.phase === "idle") {
    endWaitUngranted(keyspace, place, null, "timed-out");
  } else {
    if (polling.turnMs > 0)
      for (const lock of locksOf(place)) locks.missedTurns.set(lock, polling.turnMs);
    enterIdle(keyspace, place, polling, lastSeenMs(place));
  }
}

/**
 * Reserves the free locks for the polling client that is first in line. Returns false if they are already reserved for
 * it.
 */
export function startTurn(keyspace: Keyspace, place: Place): boolean {
  if (place.polling.turnMs > 0) return false;
  const { locks, nowMs } = keyspace;
  const isBlocked = place.polling.phase === "blocked";
  const turnMs = turnLength(keyspace, place);
  const polling = isBlocked ? unblocked(keyspace, place) : place.polling;
  const seenMs = isBlocked ? nowMs : lastSeenMs(place);
  if (isBlocked) locks.notifier.waitEnded(place, CALLED);
  if (turnMs < TURN_MS_LEAST) {
    enterIdle(keyspace, place, polling, seenMs);
    return true;
  }
  const phase = isBlocked ? "called" : "offered";
  const deadlineMs = Math.min(nowMs + turnMs, isBlocked ? Infinity : place.deadlineMs);
  enter(keyspace, place, {
    deadlineMs,
    polling: { ...polling, phase, absentMs: deadlineMs - seenMs, turnMs },
  });
  return true;
}

/**
 * Returns how long to reserve a lock after the previous client has missed a reservation of `missedMs`. Each is shorter,
 * so any number of absent clients cost about two full reservations.
 */
function turnAfter(missedMs: Millis): Millis {
  return missedMs > SHORT_TURN_MS ? Math.max(SHORT_TURN_MS, missedMs / 2) : missedMs - 1;
}

function turnLength({ locks }: Keyspace, place: Place): Millis {
  const shareMs = Math.max(OFFER_MS_LEAST, ROUND_MS / (place.lock.queue?.size ?? 1));
  let turnMs = Math.min(NX_TURN_MS_MAX, place.polling.phase === "blocked" ? Infinity : shareMs);
  for (const lock of locksOf(place))
    turnMs = Math.min(turnMs, turnAfter(locks.missedTurns.get(lock) ?? Infinity));
  return Math.floor(turnMs);
}

/** Removes the queue entries of polling clients that have taken the lock with their own command. */
export function removeUsedPlaces({ locks }: Keyspace): void {
  for (const [place, taken] of locks.usedPlaces) {
    locks.leave(place);
    const others = locksOf(place).filter((lock) => !taken.includes(lock));
    locks.notifier.denied("cancelled", place, null, others);
  }
  locks.usedPlaces.clear();
}

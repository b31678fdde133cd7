/**
 * Decides whether one lock is stuck or hot. An election, a cache and an idempotency key also refuse requests for a long
 * time, so a hold is judged by what is usual for its pattern.
 */
import type { Millis } from "../base/ids.ts";
import type { HolderSummary } from "../machine/locks/lock-summary.ts";
import { judgeTraffic } from "../machine/script/libraries/judgement.ts";
import type { Tally } from "./tally.ts";

export const LOCK_WARNINGS = ["stuck", "hot"] as const;

export type LockWarning = (typeof LOCK_WARNINGS)[number];

/** Longer than the default leases of lock libraries, which repair a crash without an operator. */
const STUCK_MS_MIN: Millis = 45_000;

/** A pattern with more grants per hour is judged by its last hour alone. */
const RARE_GRANTS_MAX = 20;

/** The duplicates of a request come fewer times than this. */
const ATTEMPTS_MIN = 5;

/** The counts of a pattern on all nodes. */
export interface PatternHistory {
  readonly hour: Tally;
  /** Since the pattern was last idle for an hour. It is complete only if {@link isRare}. */
  readonly total: Tally;
}

/** A hold that keeps others waiting. */
export interface BlockingHold {
  readonly holder: HolderSummary;
  /** True if its connection has closed since its last renewal. */
  readonly isGone: boolean;
  /** True if the client renews the hold or is bound to it, as the leader of an election does. */
  readonly isKeptAlive: boolean;
  readonly wasQueued: boolean;
  /** The refusals of a value other than the holder's. */
  readonly rivals: number;
  /** How often a refused owner has come back. */
  readonly retries: number;
  /** The library that the key or a refused owner shows. */
  readonly library: string | null;
  /** True if the pattern has no wildcard. */
  readonly hasFixedName: boolean;
}

export function isRare(hour: Tally): boolean {
  return hour.grants <= RARE_GRANTS_MAX;
}

/** Returns the 99th percentile of the released holds, or null unless the pattern's locks are normally released. */
export function usualHoldMs(hold: BlockingHold, { hour, total }: PatternHistory): Millis | null {
  // The leaders of an election also resign a few times while their application is deployed.
  if (hold.isKeptAlive) return releasedHoldMs(hour, 10, 0.8);
  const usualMs = releasedHoldMs(hour, 3, 1 / 3);
  if (usualMs !== null || !hold.isGone || !isRare(hour)) return usualMs;
  return releasedHoldMs(total, isEndless(hold) || isKnownLock(hold, total) ? 1 : 3, 1 / 3);
}

function releasedHoldMs(
  { grants, released, holds }: Tally,
  least: number,
  share: number,
): Millis | null {
  if (released < least || released < share * grants) return null;
  // The holds that expired or were broken are taken for the longest, so that one incident does not hide the next.
  return holds.quantileMs((0.99 * released) / holds.count);
}

export function isStuck(hold: BlockingHold, history: PatternHistory): boolean {
  const { holder, isGone, wasQueued, retries, rivals, hasFixedName } = hold;
  if (holder.heldMs < STUCK_MS_MIN) return false;
  const usualMs = usualHoldMs(hold, history);
  if (usualMs !== null) return holder.heldMs > (isGone ? 2 : 5) * usualMs;
  // A rarely used lock has no usual hold. A pattern with many holds and few releases is meant to outlive its clients.
  const { hour } = history;
  if (!isGone || !isRare(hour) || hour.expired + hour.broken >= 3) return false;
  if (wasQueued || retries >= ATTEMPTS_MIN || hold.library !== null) return true;
  // Each caller may have a new owner. So do the duplicates of a request, but their keys have an ID or a TTL.
  return isEndless(hold) && hasFixedName && rivals >= ATTEMPTS_MIN;
}

/** The samples show no reads, so `SET NX` and `DEL` alone may also be those of a one-time code. */
function isKnownLock({ library }: BlockingHold, counts: Tally): boolean {
  return judgeTraffic({ library, seen: counts.seen, counts }).verdict === "lock";
}

/** True if the key was taken like a lock, and nothing but a release ends its hold. */
function isEndless({ holder }: BlockingHold): boolean {
  return holder.remainingMs === null && !holder.isPlain;
}

/** The events of one lock in a period. */
export class Traffic {
  refused = 0;
  /** The refusals of a value other than the holder's. Keys that only suppress duplicates have one value. */
  rivals = 0;
  released = 0;
  /** The released holds that were never renewed. */
  unrenewed = 0;
  /** The sum of the released holds. */
  heldMs: Millis = 0;
}

/** True if the lock has changed hands but was mostly held, and at least a third of the attempts have kept failing. */
export function isHot(periods: readonly Traffic[], totalMs: Millis): boolean {
  const [rivals, released] = [sumOf(periods, "rivals"), sumOf(periods, "released")];
  return (
    // The leaders of an election renew their holds, and may change a few times during a deployment.
    (released >= 10 || sumOf(periods, "unrenewed") >= 3) &&
    rivals >= Math.max(totalMs / 1_000, released / 2) &&
    2 * sumOf(periods, "heldMs") >= totalMs &&
    periods.every((period) => period.rivals > 0)
  );
}

export function sumOf(periods: readonly Traffic[], name: keyof Traffic): number {
  return periods.reduce((sum, period) => sum + period[name], 0);
}

/** True if the pattern's locks seldom change hands, as in an election. Long and timed-out waits are then normal. */
export function hasStandbys({ released, renewals }: Tally): boolean {
  return released < 3 || renewals > 20 * released;
}

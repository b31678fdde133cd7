/**
 * Decides whether one lock is stuck or hot. An election, a cache and an idempotency key also refuse requests for a long
 * time, so a hold is judged by what is usual for its pattern.
 */
import type { Millis } from "../base/ids.ts";
import type { Tally } from "./tally.ts";

export const LOCK_WARNINGS = ["stuck", "hot"] as const;

export type LockWarning = (typeof LOCK_WARNINGS)[number];

/** Longer than the default leases of lock libraries, which repair a crash without an operator. */
const STUCK_MS_MIN: Millis = 45_000;

/** What is known of a hold that keeps others waiting. */
export interface BlockingHold {
  readonly heldMs: Millis;
  /** True if its connection has closed since its last renewal. */
  readonly isClosed: boolean;
  /** True if a client has queued or keeps retrying, which the duplicates of a request do not. */
  readonly isAwaited: boolean;
}

/** Returns the 99th percentile of the released holds, or null unless the pattern's locks are normally released. */
export function usualHoldMs(hour: Tally, isKeptAlive: boolean): Millis | null {
  const { grants, released, holds } = hour;
  // The leaders of an election also resign a few times while their application is deployed.
  const [least, share] = isKeptAlive ? [10, 0.8] : [3, 1 / 3];
  if (released < least || released < share * grants) return null;
  // The holds that expired or were broken are taken for the longest, so that one incident does not hide the next.
  return holds.quantileMs((0.99 * released) / holds.count);
}

export function isStuck(hold: BlockingHold, usualMs: Millis | null, hour: Tally | null): boolean {
  const { heldMs, isClosed, isAwaited } = hold;
  if (heldMs < STUCK_MS_MIN) return false;
  if (usualMs !== null) return heldMs > (isClosed ? 2 : 5) * usualMs;
  // A rarely used lock has no usual hold. A pattern with many holds and few releases is meant to outlive its clients.
  const isRare = hour !== null && hour.grants <= 20 && hour.expired + hour.broken < 3;
  return isRare && isClosed && isAwaited;
}

/** What has happened to one lock in a period. */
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

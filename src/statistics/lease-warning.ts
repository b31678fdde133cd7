/** Decides whether a pattern's lease is too short. The command, the dashboard and the metrics all use this rule. */
import { judgeTraffic, SEEN } from "../machine/script/libraries/judgement.ts";
import { libraryOfLock } from "../machine/script/libraries/names.ts";
import type { Counts, Tally } from "./tally.ts";

/** From the strongest evidence to the weakest. */
export const LEASE_WARNINGS = ["late", "near-expiry", "expiring"] as const;

export type LeaseWarning = (typeof LEASE_WARNINGS)[number];

export interface Windows {
  /** Null for the row of all other patterns. */
  readonly pattern: string | null;
  readonly recent: Readonly<Counts>;
  /** Includes `recent`. */
  readonly hour: Readonly<Tally>;
}

/** The share of the holds below which only a late release causes a warning. */
const SHARE_MIN = 0.01;

/** Fewer releases say nothing about how a pattern is normally used. */
const RELEASES_MIN = 3;

export function leaseWarning(row: Windows, window: "recent" | "hour"): LeaseWarning | null {
  const warning = evidenceOf(row, window);
  return warning === null || mayBeCache(row) ? null : warning;
}

function evidenceOf(row: Windows, window: "recent" | "hour"): LeaseWarning | null {
  const { late, released, expired, nearExpiry, renewals } = row[window];
  if (late > 0) return "late";
  // That row mixes locks with keys that are meant to expire.
  if (row.pattern === null) return null;
  const least = SHARE_MIN * (released + expired);
  // A library that renews just in time releases some holds just before their first renewal. Of the keys that are
  // meant to expire, some are deleted just before that.
  if (nearExpiry > renewals && nearExpiry > expired && nearExpiry >= least) return "near-expiry";
  return expired > 0 && expired >= least && isNormallyReleased(row) ? "expiring" : null;
}

/** A hold that expires without a later release has probably lost its owner, and a longer lease would not help. */
export function isLeaseTooShort(warning: LeaseWarning | null): boolean {
  return warning === "late" || warning === "near-expiry";
}

/** A cache may also use `SET NX` and `DEL`, but it reads first, and so is not refused. The samples show no reads. */
function mayBeCache({ pattern, hour }: Windows): boolean {
  if (hour.refused + hour.waits.count > 0) return false;
  const library = libraryOfLock(pattern ?? "")?.name ?? null;
  const seen = hour.seen | SEEN.conditional | SEEN.read;
  return (
    (hour.seen & SEEN.ownerChecked) === 0 &&
    judgeTraffic({ library, seen, counts: hour }).verdict !== "lock"
  );
}

/** Idempotency keys are seldom released. */
function isNormallyReleased({ recent, hour }: Windows): boolean {
  const isMost = (released: number, grants: number): boolean =>
    released >= RELEASES_MIN && 2 * released >= grants;
  return (
    isMost(hour.released, hour.grants) ||
    isMost(hour.released - recent.released, hour.grants - recent.grants)
  );
}

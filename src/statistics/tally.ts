/** The counts of one pattern over one period. Nodes exchange them as JSON, so fields may be added but never renamed. */
import type { HistogramData } from "../base/histogram.ts";
import { Histogram, LOCK_BUCKETS } from "../base/histogram.ts";
import type { Millis } from "../base/ids.ts";

export const COUNTS = [
  "grants",
  "refused",
  "renewals",
  "shortened",
  "released",
  "expired",
  "broken",
  "lost",
  "nearExpiry",
  "late",
  "timedOut",
  "deadlocked",
] as const;

export type Counts = Record<(typeof COUNTS)[number], number>;

export interface TallyData extends Readonly<Counts> {
  readonly holds: HistogramData;
  readonly waits: HistogramData;
  readonly leaseMs: Millis;
  readonly leaseVotes: number;
  /** Release 0.15 leaves this out. */
  readonly seen?: number;
}

export class Tally implements TallyData {
  grants = 0;
  refused = 0;
  renewals = 0;
  /** The leases that a write has cut short, as ShedLock does. If such a hold then expires, it counts as released. */
  shortened = 0;
  released = 0;
  expired = 0;
  broken = 0;
  lost = 0;
  /** The holds that were released near the end of their first lease. */
  nearExpiry = 0;
  /** The expired holds whose owner then tried to release or renew them. */
  late = 0;
  timedOut = 0;
  deadlocked = 0;
  readonly holds = new Histogram(LOCK_BUCKETS);
  readonly waits = new Histogram(LOCK_BUCKETS);
  /** The usual lease, found by a Boyer-Moore majority vote, or 0. */
  leaseMs: Millis = 0;
  leaseVotes = 0;
  /** The bits of `SEEN` that the samples have shown. */
  seen = 0;

  voteForLease(leaseMs: Millis, votes: number): void {
    if (leaseMs === this.leaseMs) this.leaseVotes += votes;
    else if (votes <= this.leaseVotes) this.leaseVotes -= votes;
    else {
      this.leaseMs = leaseMs;
      this.leaseVotes = votes - this.leaseVotes;
    }
  }

  add(other: TallyData): this {
    for (const name of COUNTS) this[name] += other[name];
    this.seen |= other.seen ?? 0;
    this.holds.add(other.holds);
    this.waits.add(other.waits);
    if (this.leaseMs === 0) this.leaseMs = other.leaseMs;
    this.voteForLease(other.leaseMs, other.leaseVotes);
    return this;
  }
}

/** Includes the waits, because a cancelled one has no other count. */
export function activityOf(tally: Tally): number {
  return COUNTS.reduce((sum, name) => sum + tally[name], tally.waits.count);
}

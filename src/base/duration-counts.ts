/** A histogram of durations as a plain array, so that nodes can exchange, add and subtract their counts. */
import type { Millis } from "./ids.ts";

export type DurationCounts = number[];

/** Each bucket ends at √2 times the end of the previous one. Nodes rely on each other to use the same buckets. */
const FIRST_END_MS = 0.125;
/** The last bucket starts after about five hours. */
const BUCKETS = 56;

export function noDurations(): DurationCounts {
  return new Array<number>(BUCKETS).fill(0);
}

export function countDuration(counts: DurationCounts, ms: Millis): void {
  let index = 0;
  for (let endMs = FIRST_END_MS; ms > endMs && index < BUCKETS - 1; endMs *= Math.SQRT2) index += 1;
  counts[index] = (counts[index] ?? 0) + 1;
}

/** Adds the durations that were counted between two readings of a histogram. */
export function addIncrease(
  total: DurationCounts,
  before: readonly number[],
  after: readonly number[],
): void {
  for (const [index, count] of total.entries())
    total[index] = count + Math.max(0, (after[index] ?? 0) - (before[index] ?? 0));
}

/** Estimates a quantile to within 20%. Returns null if nothing was counted. */
export function quantileMs(counts: readonly number[], share: number): Millis | null {
  let rank = Math.ceil(share * counts.reduce((sum, count) => sum + count, 0));
  let middleMs = FIRST_END_MS / Math.sqrt(Math.SQRT2);
  for (const count of counts) {
    if (count > 0 && rank <= count) return Math.round(100 * middleMs) / 100;
    rank -= count;
    middleMs *= Math.SQRT2;
  }
  return null;
}

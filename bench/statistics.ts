/** Computes medians and their spread, because single runs on a shared machine are unreliable. */

/** Several measurements of one thing. */
export interface Summary {
  readonly median: number;
  readonly min: number;
  readonly max: number;
  /** In the order measured. */
  readonly values: readonly number[];
}

/** The middle of `values`, or the mean of the two middle ones; NaN for none. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((one, other) => one - other);
  const high = sorted.length >> 1;
  const upper = sorted[high] ?? NaN;
  const lower = sorted[sorted.length % 2 === 0 ? high - 1 : high] ?? NaN;
  return (lower + upper) / 2;
}

/** The value below which `share` (0 to 1) of `values` lie; NaN for none. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((one, other) => one - other);
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? NaN;
}

/** Median, minimum and maximum of at least one value. */
export function summarize(values: readonly number[]): Summary {
  if (values.length === 0) throw new Error("nothing was measured");
  return { median: median(values), min: Math.min(...values), max: Math.max(...values), values };
}

/**
 * Divides the values by the references, round by round. The two values of a round were measured back to back, so
 * background load affects both. A ratio of overall medians would mix different times.
 */
export function ratios(values: readonly number[], references: readonly number[]): Summary {
  return summarize(values.map((value, round) => value / (references[round] ?? NaN)));
}

/**
 * Returns the ratios per round if both have the same number of rounds, and otherwise the ratio of the medians. Null if
 * either is missing.
 */
export function ratioOf(ours: Summary | null, theirs: Summary | null): Summary | null {
  if (ours === null || theirs === null) return null;
  if (ours.values.length === theirs.values.length) return ratios(ours.values, theirs.values);
  return summarize([median(ours.values) / median(theirs.values)]);
}

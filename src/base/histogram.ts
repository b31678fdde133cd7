/** A histogram of durations. Nodes exchange the counts, so the buckets that are defined here must never change. */
import type { Millis } from "./ids.ts";

export interface Buckets {
  indexOf(duration: number): number;
  /** Returns the duration that represents a bucket. */
  durationOf(index: number): number;
}

/** About 37 hours. Longer durations share the last bucket. */
const WHOLE_MS_MAX = 2 ** 27 - 1;

/** Durations below this have a bucket each. */
const EXACT_MS = 8;

/** Whole milliseconds, with four buckets per doubling. Quantiles are accurate to 13%. */
export const LOCK_BUCKETS: Buckets = {
  indexOf(duration) {
    const ms = Math.max(0, Math.min(duration, WHOLE_MS_MAX)) | 0;
    const shift = 29 - Math.clz32(ms);
    return ms < EXACT_MS ? ms : 4 * shift + (ms >> shift);
  },
  durationOf: (index) => (index < EXACT_MS ? index : (4.5 + (index % 4)) * 2 ** ((index >> 2) - 1)),
};

const FIRST_LATENCY_MS = 0.125;

/** Two buckets per doubling, from 125 µs to about five hours. Quantiles are accurate to 20%. */
export const LATENCY_BUCKETS: Buckets = {
  ...bucketsUpTo(Array.from({ length: 55 }, (_, index) => FIRST_LATENCY_MS * 2 ** (index / 2))),
  durationOf: (index) => Math.round(100 * FIRST_LATENCY_MS * 2 ** (index / 2 - 1 / 4)) / 100,
};

/** Returns buckets that end at these ascending durations, and one for the rest. Each is represented by its end. */
export function bucketsUpTo(ends: readonly number[]): Buckets {
  return {
    indexOf(duration) {
      let index = 0;
      while (index < ends.length && duration > (ends[index] as number)) index += 1;
      return index;
    },
    durationOf: (index) => ends[index] ?? Infinity,
  };
}

export interface HistogramData {
  readonly counts: readonly number[];
  readonly longestMs: Millis;
}

/** Durations have the unit of the buckets. `longestMs` and the quantiles are meant for buckets in milliseconds. */
export class Histogram implements HistogramData {
  /** Ends with the last bucket in use. */
  readonly counts: number[] = [];
  longestMs: Millis = 0;
  readonly #buckets: Buckets;
  #sum = 0;

  constructor(buckets: Buckets) {
    this.#buckets = buckets;
  }

  get count(): number {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }

  /** The sum of the recorded durations, without those of added histograms. */
  get sum(): number {
    return this.#sum;
  }

  record(duration: number): void {
    if (duration > this.longestMs) this.longestMs = duration;
    this.#sum += duration;
    this.#addTo(this.#buckets.indexOf(duration), 1);
  }

  /** The other histogram must have the same buckets. */
  add({ counts, longestMs }: HistogramData): void {
    this.longestMs = Math.max(this.longestMs, longestMs);
    for (let index = 0; index < counts.length; index += 1)
      this.#addTo(index, counts[index] as number);
  }

  /** Adds the durations that another histogram has recorded between two readings of its counts. */
  addIncrease(before: readonly number[], after: readonly number[]): void {
    const counts = after.map((count, index) => Math.max(0, count - (before[index] ?? 0)));
    const last = counts.findLastIndex((count) => count > 0);
    if (last >= 0) this.add({ counts, longestMs: this.#buckets.durationOf(last) });
  }

  /** Estimates a quantile. Returns null if nothing was recorded. */
  quantileMs(share: number): Millis | null {
    const { count: total } = this;
    let rank = Math.ceil(share * total);
    if (rank === total) return total === 0 ? null : this.longestMs;
    const index = this.counts.findIndex((count) => (rank -= count) <= 0);
    return Math.min(this.longestMs, this.#buckets.durationOf(index));
  }

  /** Estimates how many durations were at most `limit`. */
  countUpTo(limit: number): number {
    const isWithin = (index: number): boolean => this.#buckets.durationOf(index) <= limit;
    return this.counts.reduce((sum, count, index) => (isWithin(index) ? sum + count : sum), 0);
  }

  #addTo(index: number, count: number): void {
    const { counts } = this;
    while (counts.length <= index) counts.push(0);
    counts[index] = (counts[index] as number) + count;
  }
}

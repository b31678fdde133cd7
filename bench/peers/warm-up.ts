/** Keeps a service under load until its throughput stops rising, so that measurements run on compiled code. */

export interface Settling {
  /** Throughput is compared between windows of this length. */
  readonly windowMs: number;
  readonly windowsMax: number;
}

/** A smaller gain counts as noise. */
const GAIN_MIN = 1.05;

/**
 * Calls `measureRate` until two rates in a row are no better than the best before them. Returns false if that has not
 * happened after `windowsMax` calls.
 */
export async function untilSteady(
  windowsMax: number,
  measureRate: () => Promise<number>,
): Promise<boolean> {
  const rates: number[] = [];
  while (rates.length < windowsMax) {
    rates.push(await measureRate());
    if (isSteady(rates)) return true;
  }
  return false;
}

/** True if the last two rates are no better than the best before them. */
export function isSteady(rates: readonly number[]): boolean {
  return Math.max(...rates.slice(-2)) < Math.max(0, ...rates.slice(0, -2)) * GAIN_MIN;
}

/**
 * True if the last three rates together are no better than the three before them. While a JIT compiler is busy, one fast
 * window can hide a slow rise from {@link isSteady}.
 */
export function isTrendFlat(rates: readonly number[]): boolean {
  const sum = (some: readonly number[]): number => some.reduce((total, one) => total + one, 0);
  return rates.length >= 6 && sum(rates.slice(-3)) < sum(rates.slice(-6, -3)) * GAIN_MIN;
}

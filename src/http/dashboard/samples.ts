/** Remembers recent poll results, to compute rates. */
import { useRef } from "preact/hooks";
import type { Polled } from "./poll.ts";

export interface Sample<T> {
  readonly atMs: number;
  readonly data: T;
}

export function useSamples<T>(
  { data, updatedMs }: Polled<T>,
  keptMs: number,
): readonly Sample<T>[] {
  const samples = useRef<readonly Sample<T>[]>([]);
  if (data !== undefined && updatedMs > (samples.current.at(-1)?.atMs ?? 0)) {
    const kept = samples.current.filter(({ atMs }) => atMs > updatedMs - keptMs);
    samples.current = [...kept, { atMs: updatedMs, data }];
  }
  return samples.current;
}

/** The increase of a counter per second. Null if a sample is missing, or if the counter was reset. */
export function rate<T>(
  before: Sample<T> | undefined,
  after: Sample<T> | undefined,
  counter: (data: T) => number | undefined,
): number | null {
  if (before === undefined || after === undefined || before === after) return null;
  const increase = (counter(after.data) ?? NaN) - (counter(before.data) ?? NaN);
  return increase >= 0 ? (increase * 1_000) / (after.atMs - before.atMs) : null;
}

/** Measures small pieces of code with `benchmark`, for the files of `bench/micro`. */
import Benchmark from "benchmark";
import { table } from "./report.ts";

/** A piece of code that is run repeatedly. */
export interface Case {
  readonly name: string;
  /** The number of operations in one run. Results are per operation. */
  readonly operations: number;
  readonly run: () => void;
}

/** Runs the cases sequentially on this thread, and returns a table of the results. */
export function measureCases(cases: readonly Case[]): string {
  const rows: string[][] = [];
  const suite = new Benchmark.Suite();
  for (const { name, run } of cases) suite.add(name, run, { minSamples: 20, maxTime: 1 });
  suite.on("cycle", ({ target }: Benchmark.Event) => {
    const { name, operations } = cases[rows.length] ?? { name: "", operations: NaN };
    // The library silently omits the result of a case that throws.
    const failure = (target as { readonly error?: unknown }).error;
    if (failure !== undefined) throw new Error(`${name} failed`, { cause: failure });
    const perSecond = (target.hz ?? NaN) * operations;
    rows.push([name, `${(perSecond / 1e6).toFixed(3)} M/s`, `${(1e6 / perSecond).toFixed(2)} µs`]);
  });
  suite.run();
  return table(["", "rate", "each"], rows);
}

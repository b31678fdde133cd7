/**
 * `--short` loads this before a microbenchmark. Every case then runs only briefly, regardless of its sampling options,
 * which only shows that the cases work.
 */
import Benchmark from "benchmark";

type Run = typeof Benchmark.prototype.run;

const tryOnly = { minSamples: 1, minTime: 0.001, maxTime: 0 };
const run: Run = Benchmark.prototype.run;
Benchmark.prototype.run = function runOnce(
  this: Benchmark & { readonly options: object },
  options,
): Benchmark {
  // Change the options, because a run starts by resetting all properties from them.
  Object.assign(this.options, tryOnly);
  Object.assign(this, tryOnly);
  return run.call(this, options);
};

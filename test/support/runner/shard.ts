/** Divides a test run among several machines. */
import type { Plan } from "./plan.ts";
import type { TestFile } from "./test-files.ts";

/** Returns the part of the plan that `--shard=I/N` selects. The first shard also runs the static checks. */
export function shardOf(plan: Plan, shard: string): Plan {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count)
    throw new Error(`--shard must be I/N with I from 1 to N, not "${shard}"`);
  // Files with the same tags are dealt out in turn, so that every shard gets some of the timed and slow ones.
  const share = (files: readonly TestFile[]): TestFile[] =>
    files
      .toSorted((one, other) => one.tags.join().localeCompare(other.tags.join(), "en"))
      .filter((_, position) => position % count === index - 1);
  if (count === 1) return plan;
  return {
    ...plan,
    checks: index === 1 ? plan.checks : [],
    unit: share(plan.unit),
    endToEnd: share(plan.endToEnd),
    background: share(plan.background),
  };
}

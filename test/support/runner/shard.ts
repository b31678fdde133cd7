/** Divides a test run among several machines or release stages. */
import { createHash } from "node:crypto";
import type { Plan } from "./plan.ts";
import type { TestFile } from "./test-files.ts";

/** Returns the part of the plan that `--shard=I/N` selects. The first shard also runs the static checks. */
export function shardOf(plan: Plan, shard: string): Plan {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count)
    throw new Error(`--shard must be I/N with I from 1 to N, not "${shard}"`);
  // Only the name decides, so that no change to another file moves a file to a release stage that has already passed.
  const share = (files: readonly TestFile[]): TestFile[] =>
    files.filter(
      ({ name }) => createHash("sha256").update(name).digest().readUInt32BE() % count === index - 1,
    );
  return {
    ...plan,
    checks: index === 1 ? plan.checks : [],
    unit: share(plan.unit),
    endToEnd: share(plan.endToEnd),
    background: share(plan.background),
  };
}

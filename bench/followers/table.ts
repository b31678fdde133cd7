/** Formats the results of the follower benchmarks, for the report and the manual. */
import { pivot, rounded, type Table } from "../manual/table.ts";
import type { FollowerResult } from "./followers.ts";

export function followersTable(results: readonly FollowerResult[]): Table {
  return pivot(
    "load",
    results.map(({ load, measurement, value: { median, min, max } }) => [
      load,
      measurement,
      `${rounded(median)} (${rounded(min)}–${rounded(max)})`,
    ]),
  );
}

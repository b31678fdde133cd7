/** Formats the results of the tenant benchmark. */
import type { Table } from "../manual/table.ts";
import { rounded } from "../manual/table.ts";
import { table } from "../report.ts";
import { summarize } from "../statistics.ts";
import type { Round, TenantRow } from "./results.ts";

const SLOWDOWN_MAX = 3;
const WAIT_MS_MAX = 300;

const HEAD = [
  "other tenant's workload",
  "p99",
  "relative to undisturbed",
  "longest wait",
  "errors",
  "lost locks",
  "elections",
];

/** The p99 and the CPU time are medians. The longest wait and the counts cover all rounds. */
function combine({ workload, groups, rounds }: TenantRow): {
  cells: string[];
  cpuMs: number;
  isReached: boolean;
} {
  const median = (value: (round: Round) => number): number => summarize(rounds.map(value)).median;
  const slowdown = median(({ p99Ms, undisturbedMs }) => p99Ms / undisturbedMs);
  const longestMs = Math.max(...rounds.map((round) => round.longestMs));
  const counts = (["errors", "lostLocks", "elections"] as const).map((name) =>
    rounds.reduce((sum, round) => sum + round[name], 0),
  );
  return {
    cells: [
      groups === 1 ? workload : `${workload}, ${groups} groups`,
      `${rounded(median(({ p99Ms }) => p99Ms))} ms`,
      `${slowdown.toFixed(1)} times`,
      `${rounded(longestMs)} ms`,
      ...counts.map(String),
    ],
    cpuMs: median(({ cpuMs }) => cpuMs),
    isReached:
      slowdown <= SLOWDOWN_MAX && longestMs < WAIT_MS_MAX && counts.every((count) => count === 0),
  };
}

export function tenantsInManual(rows: readonly TenantRow[]): Table {
  return { head: HEAD, rows: rows.map((row) => combine(row).cells) };
}

export function tenantsTable(rows: readonly TenantRow[], isJudged: boolean): string {
  const lines = rows.map(combine).map(({ cells, cpuMs, isReached }) => {
    const verdict = isReached ? "reached" : "missed";
    return [...cells, `${rounded(cpuMs)} ms`, isJudged ? verdict : ""];
  });
  return table([...HEAD, "CPU time of all nodes", "targets"], lines);
}

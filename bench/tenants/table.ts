/** Formats the results of the tenant benchmark. */
import type { Table } from "../manual/table.ts";
import { rounded } from "../manual/table.ts";
import { table } from "../report.ts";
import { summarize } from "../statistics.ts";
import type { HonestRow, Round, TenantRow } from "./results.ts";

const WAIT_MS_MAX = 1_000;
const THROUGHPUT_MIN = 0.9;

const HEAD = [
  "other tenant's workload",
  "its `RATE`",
  "its requests/s",
  "its work",
  "p99",
  "relative to undisturbed",
  "longest wait",
  "errors",
  "lost locks",
  "elections",
];

function countsOf(rounds: readonly Round[]): number[] {
  return (["errors", "lostLocks", "elections"] as const).map((name) =>
    rounds.reduce((sum, round) => sum + round[name], 0),
  );
}

/** The p99 and the CPU time are medians. The longest wait and the counts cover all rounds. */
function combine({ workload, groups, hasRate, rounds }: TenantRow): {
  cells: string[];
  cpuMs: number;
  isReached: boolean;
} {
  const median = (value: (round: Round) => number): number => summarize(rounds.map(value)).median;
  const slowdown = median(({ p99Ms, undisturbedMs }) => p99Ms / undisturbedMs);
  const longestMs = Math.max(...rounds.map((round) => round.longestMs));
  const counts = countsOf(rounds);
  return {
    cells: [
      groups === 1 ? workload : `${workload}, ${groups} groups`,
      hasRate ? "500" : "none",
      rounded(median(({ noisyRequests }) => noisyRequests)),
      `${rounded(median(({ noisyWorkMs }) => noisyWorkMs))} ms/s`,
      `${rounded(median(({ p99Ms }) => p99Ms))} ms`,
      `${slowdown.toFixed(1)} times`,
      `${rounded(longestMs)} ms`,
      ...counts.map(String),
    ],
    cpuMs: median(({ cpuMs }) => cpuMs),
    isReached: longestMs <= WAIT_MS_MAX && counts.every((count) => count === 0),
  };
}

export function honestTable(rows: readonly HonestRow[], isJudged: boolean): string {
  const lines = rows.map(({ application, limited, unlimited }) => {
    const isReached =
      limited.errors + limited.lostLocks === 0 &&
      limited.completed >= THROUGHPUT_MIN * unlimited.completed;
    return [
      application,
      (limited.completed / unlimited.completed).toFixed(2),
      String(limited.errors),
      String(limited.lostLocks),
      isJudged ? (isReached ? "reached" : "missed") : "",
    ];
  });
  const head = ["application", "throughput relative to no limits", "errors", "lost locks"];
  return table([...head, "targets"], lines);
}

/** Summarises all workloads for users. */
export function isolationInManual(rows: readonly TenantRow[]): Table {
  const head = [
    "the other tenant",
    "p99: median; worst",
    "longest wait: median; worst",
    ...HEAD.slice(-3),
  ];
  const times = (valuesMs: readonly number[]): string => {
    const { median, max } = summarize(valuesMs);
    return `${rounded(median)}; ${rounded(max)} ms`;
  };
  const lines = [true, false].flatMap((hasRate) => {
    const rounds = rows.filter((row) => row.hasRate === hasRate).flatMap((row) => row.rounds);
    if (rounds.length === 0) return [];
    return [
      [
        hasRate ? "has `RATE 500`" : "has no `RATE`",
        times(rounds.map(({ p99Ms }) => p99Ms)),
        times(rounds.map(({ longestMs }) => longestMs)),
        ...countsOf(rounds).map(String),
      ],
    ];
  });
  return { head, rows: lines };
}

export function tenantsTable(rows: readonly TenantRow[], isJudged: boolean): string {
  const lines = rows.map(combine).map(({ cells, cpuMs, isReached }) => {
    const verdict = isReached ? "reached" : "missed";
    return [...cells, `${rounded(cpuMs)} ms`, isJudged ? verdict : ""];
  });
  return table([...HEAD, "CPU time of all nodes", "targets"], lines);
}

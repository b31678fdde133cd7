/** The statistics that a node sends to its peers, and their sum over the cluster. */
import type { NodeId } from "../base/ids.ts";
import { NAME_PATTERNS_REPORTED_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { LockCollector } from "./collector.ts";
import { leaseWarning } from "./lease-warning.ts";
import type { TallyData } from "./tally.ts";
import { activityOf, Tally } from "./tally.ts";

/** The threshold of the alert PaxlockLongWaits. */
const LONG_WAIT_MS = 30_000;

export type Window = "recent" | "hour";

export interface PatternCounts<Counted extends TallyData = Tally> {
  readonly db: number;
  /** Null for the row of all other patterns. */
  readonly pattern: string | null;
  readonly recent: Counted;
  readonly hour: Counted;
}

export interface ClusterStatistics {
  readonly rows: readonly PatternCounts[];
  /** The members that did not reply or collect no statistics. */
  readonly missingNodes: readonly NodeId[];
}

export interface StatisticsQuery {
  readonly databases: ReadonlySet<number>;
  /** Builds the reply. The statistics may also have rows of other databases. */
  readonly shape: (statistics: ClusterStatistics) => Reply;
  readonly done: (reply: Reply) => void;
}

export interface LockStatisticsPort {
  /** Asks all nodes. */
  query(query: StatisticsQuery): void;
  /** This node's own counts. Null if it collects none. */
  readonly collector: Pick<LockCollector, "rowsOf"> | null;
}

/** Returns a node's rows as JSON. */
export function encodeReport(collector: LockCollector, databases: readonly number[]): string {
  const rows = databases.flatMap((db) =>
    collector
      .rowsOf(db)
      .filter(({ isIdle }) => !isIdle)
      .map((row) => ({ db, pattern: row.pattern, recent: row.recent(), hour: row.hour() })),
  );
  return JSON.stringify(limited(ranked(rows, "hour"), NAME_PATTERNS_REPORTED_MAX));
}

export function sumOfReports(reports: readonly string[]): PatternCounts[] {
  return summed(reports.flatMap((report) => JSON.parse(report) as PatternCounts<TallyData>[]));
}

/** Sorts the rows with a warning first, then those with failed or long waits, then the busiest. */
export function ranked<Row extends PatternCounts>(rows: readonly Row[], window: Window): Row[] {
  const rankOf = (row: Row): number => {
    const { timedOut, deadlocked, waits } = row[window];
    if (leaseWarning(row, window) !== null) return 0;
    if (timedOut + deadlocked > 0 || waits.longestMs > LONG_WAIT_MS) return 1;
    return row.pattern === null ? 3 : 2;
  };
  return rows
    .map((row) => ({ row, rank: rankOf(row), activity: activityOf(row[window]) }))
    .sort((one, other) => one.rank - other.rank || other.activity - one.activity)
    .map(({ row }) => row);
}

/** Adds the rows after the first `count` to the row of all other patterns in their database. */
export function limited(rows: readonly PatternCounts[], count: number): readonly PatternCounts[] {
  if (rows.length <= count) return rows;
  return summed(rows.map((row, index) => (index < count ? row : { ...row, pattern: null })));
}

function summed(rows: readonly PatternCounts<TallyData>[]): PatternCounts[] {
  const sums = new Map<string, PatternCounts>();
  for (const { db, pattern, recent, hour } of rows) {
    const name = pattern === null ? `${db}` : `${db} ${pattern}`;
    const sum = sums.get(name) ?? { db, pattern, recent: new Tally(), hour: new Tally() };
    sum.recent.add(recent);
    sum.hour.add(hour);
    sums.set(name, sum);
  }
  return [...sums.values()];
}

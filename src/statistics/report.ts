/** The statistics that a node sends to its peers, and their sum over the cluster. */
import type { NodeId } from "../base/ids.ts";
import { NAME_PATTERNS_REPORTED_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { LockCollector } from "./collector.ts";
import type { LockReport } from "./contended-lock.ts";
import { isWorthShowing, worstFirst } from "./contended-lock.ts";
import type { LockName } from "./contended-locks.ts";
import { LEASE_WARNINGS, leaseWarning } from "./lease-warning.ts";
import type { Examples } from "./pattern-row.ts";
import { EXAMPLES_MAX } from "./pattern-row.ts";
import type { TallyData } from "./tally.ts";
import { activityOf, Tally } from "./tally.ts";

/** The threshold of the alert PaxlockLongWaits. */
const LONG_WAIT_MS = 30_000;

const WORST_LOCKS_MAX = 5;

export type Window = "recent" | "hour";

export interface PatternCounts<Counted extends TallyData = Tally> {
  readonly db: number;
  /** Null for the row of all other patterns. */
  readonly pattern: string | null;
  readonly recent: Counted;
  readonly hour: Counted;
  /** The most contended locks, worst first. */
  readonly locks: readonly LockReport[];
  readonly examples?: Examples | undefined;
  /** See `PatternRow.isMerged`. */
  readonly isMerged: boolean;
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
  /** Asks the lock's leader. `done` receives null if that cannot report. */
  queryLock(name: LockName, done: (lock: LockReport | null) => void): void;
  /** This node's own counts. Null if it collects none. */
  readonly collector: CollectorView | null;
}

export type CollectorView = Pick<
  LockCollector,
  "rowsOf" | "patternOf" | "contended" | "waits" | "holds"
>;

/** Returns a node's rows of one database. A contended lock is listed even if its pattern has no counts. */
export function countsOf(collector: CollectorView, db: number): PatternCounts[] {
  const locks = new Map<string | null, LockReport[]>();
  const reports = collector.contended
    .of(db)
    .flatMap((lock) => (lock.isDormant ? [] : lock.report()));
  for (const report of reports.filter(isWorthShowing).sort(worstFirst)) {
    const pattern = collector.patternOf(db, report.key);
    locks.set(pattern, [...(locks.get(pattern) ?? []), report].slice(0, WORST_LOCKS_MAX));
  }
  const rows: PatternCounts[] = [];
  for (const row of collector.rowsOf(db)) {
    if (row.isIdle) continue;
    const { pattern, examples, isMerged } = row;
    const [recent, hour] = [row.recent(), row.hour()];
    rows.push({ db, pattern, recent, hour, locks: locks.get(pattern) ?? [], examples, isMerged });
    locks.delete(pattern);
  }
  for (const [pattern, worst] of locks) {
    const [recent, hour] = [new Tally(), new Tally()];
    rows.push({ db, pattern, recent, hour, locks: worst, isMerged: false });
  }
  return rows;
}

/** Returns a node's rows as JSON. */
export function encodeReport(collector: LockCollector, databases: readonly number[]): string {
  const rows = databases.flatMap((db) => countsOf(collector, db));
  return JSON.stringify(limited(ranked(rows, "hour"), NAME_PATTERNS_REPORTED_MAX));
}

export function sumOfReports(reports: readonly string[]): PatternCounts[] {
  return summed(reports.flatMap((report) => JSON.parse(report) as PatternCounts<TallyData>[]));
}

/** Sorts the rows with a stuck or hot lock first, then those with a lease warning, then those with failed or long waits, then the busiest. */
export function ranked<Row extends PatternCounts>(rows: readonly Row[], window: Window): Row[] {
  const rankOf = (row: Row): number => {
    const { timedOut, deadlocked, waits } = row[window];
    if (row.locks.some(({ warning }) => warning !== null)) return -1;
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
  const isKept = ({ pattern }: PatternCounts, index: number): boolean =>
    index < count && pattern !== null;
  const others = rows.filter((row, index) => !isKept(row, index));
  return [...rows.filter(isKept), ...summed(others.map((row) => ({ ...row, pattern: null })))];
}

function summed(rows: readonly PatternCounts<TallyData>[]): PatternCounts[] {
  const sums = new Map<string, PatternCounts>();
  for (const row of rows) {
    const { db, pattern } = row;
    const name = pattern === null ? `${db}` : `${db} ${pattern}`;
    const sum = sums.get(name);
    const locks = [...(sum?.locks ?? []), ...row.locks].sort(worstFirst);
    sums.set(name, {
      db,
      pattern,
      recent: (sum?.recent ?? new Tally()).add(row.recent),
      hour: (sum?.hour ?? new Tally()).add(row.hour),
      locks: locks.slice(0, WORST_LOCKS_MAX),
      examples: joined(sum?.examples, row.examples),
      isMerged: sum?.isMerged === true || row.isMerged,
    });
  }
  return [...sums.values()];
}

function joined(one: Examples | undefined, other: Examples | undefined): Examples | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  const examples = { ...one };
  for (const warning of LEASE_WARNINGS)
    examples[warning] = [...new Set([...one[warning], ...other[warning]])].slice(0, EXAMPLES_MAX);
  return examples;
}

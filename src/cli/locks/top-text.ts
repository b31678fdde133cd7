/** The output of `paxlock top`. */
import type { ContendedLockStats } from "../../admin/contended-lock.ts";
import { clientText } from "../../admin/contended-lock.ts";
import type { LockStats, PatternStats } from "../../admin/lock-stats.ts";
import { leaseAdvice, missingNodesWarning } from "../../admin/lock-stats.ts";
import { formatDuration } from "../../base/format-duration.ts";
import { worstFirst } from "../../statistics/contended-lock.ts";
import { table } from "../output/columns.ts";
import type { TOP_SORTS } from "../commands/top.ts";
import { warningLines } from "./contention-text.ts";
import type { Namespace } from "./namespaces.ts";

type Sort = (typeof TOP_SORTS)[number];

interface Column {
  readonly head: string;
  readonly cell: (row: PatternStats) => string | number;
  /** Hides the column if all its cells are empty or 0, so that the table usually fits a terminal. */
  readonly isOptional?: true;
}

/** Each takes several lines. The table lists further ones. */
const WARNED_LOCKS_MAX = 5;

const SORT_FIELDS = {
  grants: "grants",
  refused: "refused",
  wait: "waitP99Ms",
  hold: "holdP99Ms",
  expired: "expired",
  late: "late",
} as const satisfies Record<Sort, keyof PatternStats>;

const time = (ms: number | null): string => (ms === null ? "-" : formatDuration(ms, "coarse"));

function times(medianMs: number | null, p99Ms: number | null): string {
  return medianMs === null ? "" : `${time(medianMs)} / ${time(p99Ms)}`;
}

function nameOf({ pattern }: PatternStats): string {
  return pattern === "" ? '""' : (pattern ?? "[other]");
}

const COLUMNS: readonly Column[] = [
  { head: "tenant", cell: ({ tenant }) => tenant ?? "", isOptional: true },
  { head: "db", cell: ({ db }) => db, isOptional: true },
  { head: "pattern", cell: nameOf },
  { head: "grants", cell: ({ grants }) => grants },
  { head: "refused", cell: ({ refused }) => refused },
  { head: "waits", cell: ({ waits }) => waits, isOptional: true },
  {
    head: "wait p50 / p99",
    cell: (row) => times(row.waitMedianMs, row.waitP99Ms),
    isOptional: true,
  },
  { head: "timed out", cell: ({ timedOut }) => timedOut, isOptional: true },
  { head: "deadlocked", cell: ({ deadlocked }) => deadlocked, isOptional: true },
  { head: "hold p50 / p99", cell: (row) => times(row.holdMedianMs, row.holdP99Ms) },
  { head: "lease", cell: ({ leaseMs }) => time(leaseMs) },
  { head: "released", cell: ({ released }) => released },
  { head: "expired", cell: ({ expired }) => expired },
  { head: "late", cell: ({ late }) => late, isOptional: true },
  { head: "broken", cell: ({ broken }) => broken, isOptional: true },
  { head: "lost", cell: ({ lost }) => lost, isOptional: true },
];

/** Without `sort`, the rows keep the server's order. */
export function sorted(rows: readonly PatternStats[], sort?: Sort): readonly PatternStats[] {
  if (sort === undefined) return rows;
  const field = SORT_FIELDS[sort];
  return rows.toSorted((one, other) => (other[field] ?? -1) - (one[field] ?? -1));
}

/** The warnings come first, because a terminal cuts off the end. */
export function topText(
  stats: LockStats,
  options: { isHour: boolean; tenant: string | undefined; sort: Sort | undefined; limit: number },
): string {
  const { patterns } = stats;
  const { isHour, sort, limit } = options;
  const locks = patterns
    .flatMap((row) => row.locks.map((lock) => ({ ...lock, row })))
    .sort(worstFirst);
  // A tenant's own user may not name its tenant.
  const namespaceOf = ({ tenant, db }: PatternStats): Namespace =>
    options.tenant ?? (stats.tenant === null ? (tenant ?? db) : 0);
  const rows = sorted(patterns, sort).slice(0, limit);
  const columns = COLUMNS.filter(
    ({ cell, isOptional }) => !isOptional || rows.some((row) => Boolean(cell(row))),
  );
  const warned = locks.filter(({ warning }) => warning !== null).slice(0, WARNED_LOCKS_MAX);
  const warnings = [
    missingNodesWarning(stats),
    ...warned.map((lock) =>
      warningLines(lock, lock.key + placeOf(lock.row), namespaceOf(lock.row)).join("\n  "),
    ),
    ...patterns.slice(0, limit).map(warningOf),
  ]
    .filter((warning) => warning !== null)
    .map((warning) => `! ${warning}`);
  const period = `in the last ${isHour ? "hour" : "5 minutes"}`;
  if (rows.length === 0) return [...warnings, `No lock activity ${period}.`, ""].join("\n");
  const more = patterns.length - rows.length;
  return [
    ...warnings,
    ...(warnings.length === 0 ? [] : [""]),
    `Locks ${period}:`,
    ...table(
      columns.map(({ head }) => head),
      rows.map((row) => columns.map(({ cell }) => String(cell(row)))),
    ),
    ...(more === 0 ? [] : [`${more} more; raise --limit to see them.`]),
    ...(locks.length === 0
      ? []
      : ["", "Most contended locks:", ...lockTable(locks.slice(0, limit))]),
    "",
  ].join("\n");
}

function lockTable(locks: readonly (ContendedLockStats & { row: PatternStats })[]): string[] {
  return table(
    ["key", "refused in hold", "last minute", "waiters", "held for", "holder"],
    locks.map(({ key, row, refused, refusedLastMinute, waiters, holder }) => {
      const closedAgoMs = holder?.closedAgoMs ?? null;
      const closed = closedAgoMs === null ? "" : `, closed ${time(closedAgoMs)} ago`;
      return [
        key + placeOf(row),
        ...[refused, refusedLastMinute, waiters].map(String),
        time(holder?.heldMs ?? null),
        holder === null ? "-" : clientText(holder) + closed,
      ];
    }),
  );
}

function placeOf({ tenant, db }: PatternStats): string {
  return tenant !== null ? ` of tenant ${tenant}` : db === 0 ? "" : ` in database ${db}`;
}

function warningOf(row: PatternStats): string | null {
  const advice = leaseAdvice(row);
  const latest = row.examples.length === 0 ? "" : `\n  Latest: ${row.examples.join(", ")}`;
  return advice === null ? null : `${nameOf(row)}${placeOf(row)}: ${advice}${latest}`;
}

/** Exports this node's lock statistics to Prometheus. The patterns are names, so the result depends on the user. */
import { Counter, Gauge, Registry } from "prom-client";
import { NAME_PATTERNS_EXPORTED_MAX } from "../base/limits.ts";
import type { Access } from "../commands/access/access.ts";
import { maySeePattern } from "../commands/access/visibility.ts";
import { allDatabases, lockStatsSpec, tenantNames } from "../commands/lock/lock-stats.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { escapedText } from "../history/stored-text.ts";
import { shownDatabase } from "../machine/namespace.ts";
import { isLeaseTooShort, leaseWarning } from "../statistics/lease-warning.ts";
import { hasStandbys } from "../statistics/lock-warning.ts";
import type { PatternCounts } from "../statistics/report.ts";
import { countsOf, ranked } from "../statistics/report.ts";
import type { Counts } from "../statistics/tally.ts";

const EVENTS: Readonly<Record<string, keyof Counts>> = {
  granted: "grants",
  refused: "refused",
  released: "released",
  expired: "expired",
  broken: "broken",
  lost: "lost",
  late: "late",
  "timed-out": "timedOut",
  deadlocked: "deadlocked",
};

const EVENTS_METRIC = {
  name: "paxlock_pattern_events_total",
  help: `Lock events per name pattern in the groups that this node has led; sum over nodes. The events are ${Object.keys(EVENTS).join(", ")}`,
};

const seconds = (ms: number | null): number | null => (ms === null ? null : ms / 1000);

/** Gauges cover the last five minutes. An alert on a counter would miss the first events of a new series. */
const GAUGES: readonly {
  readonly name: string;
  readonly help: string;
  readonly read: (row: PatternCounts) => number | null;
}[] = [
  {
    name: "paxlock_pattern_lease_too_short",
    help: "1 if holds of the pattern have outlasted or nearly used up their lease in the last five minutes",
    read: (row) => Number(isLeaseTooShort(leaseWarning(row, "recent"))),
  },
  {
    name: "paxlock_pattern_stuck",
    help: "1 if a lock of the pattern is held far longer than usual while other requests fail or wait",
    read: ({ locks = [] }) => Number(locks.some(({ warning }) => warning === "stuck")),
  },
  {
    name: "paxlock_pattern_hot",
    help: "1 if a lock of the pattern is so busy that attempts on it keep failing",
    read: ({ locks = [] }) => Number(locks.some(({ warning }) => warning === "hot")),
  },
  {
    name: "paxlock_pattern_lease_seconds",
    help: "The pattern's usual lease in the last five minutes",
    read: ({ recent }) => seconds(recent.leaseMs || null),
  },
  {
    name: "paxlock_pattern_hold_p99_seconds",
    help: "99th percentile of the pattern's hold times in the last five minutes",
    read: ({ recent }) => seconds(recent.holds.quantileMs(0.99)),
  },
  {
    name: "paxlock_pattern_wait_p99_seconds",
    help: "99th percentile of the waits of the pattern's queued requests in the last five minutes; absent if its locks seldom change hands, as in an election",
    read: ({ recent }) => (hasStandbys(recent) ? null : seconds(recent.waits.quantileMs(0.99))),
  },
  {
    name: "paxlock_pattern_timed_out_ratio",
    help: "The pattern's timeouts divided by its timeouts plus grants in the last five minutes; absent if its locks seldom change hands",
    read: ({ recent }) =>
      hasStandbys(recent) ? null : recent.timedOut / Math.max(1, recent.timedOut + recent.grants),
  },
];

export const PATTERN_METRICS = [EVENTS_METRIC, ...GAUGES].map(({ name, help }) => ({ name, help }));

/** A pattern escapes its brackets, so no lock has these labels. */
const OTHERS = "[other]";
const HIDDEN = "[hidden]";

/**
 * Returns the `pattern` label of a row. A pattern may be a whole key name, such as a user's name, so a user that may
 * not read its keys gets only the patterns that the operator has listed.
 */
function labelOf(
  { db, pattern }: PatternCounts,
  access: Access,
  listed: readonly string[],
): string {
  if (pattern !== null && listed.includes(pattern)) return escapedText(pattern);
  const mayRead =
    access.denial(lockStatsSpec, [lockStatsSpec.name]) === null &&
    maySeePattern({ db: 0, access }, db, pattern);
  if (!mayRead) return HIDDEN;
  return pattern === null ? OTHERS : escapedText(pattern);
}

/** Hidden rows keep their gauges, so that their alerts fire. They have no counters, whose sum would fall with each dropped row. */
export async function patternMetrics(
  server: Pick<ServerPort, "lockStatistics" | "slots">,
  access: Access,
  listed: readonly string[],
): Promise<string> {
  const { collector } = server.lockStatistics;
  const rows = allDatabases(server).flatMap((db) => (collector ? countsOf(collector, db) : []));
  const tenants = tenantNames(server);
  const exported = ranked(rows, "recent")
    .slice(0, NAME_PATTERNS_EXPORTED_MAX)
    .map((counts) => {
      const { db } = counts;
      const pattern = labelOf(counts, access, listed);
      return { counts, labels: { tenant: tenants.get(db) ?? "", db: shownDatabase(db), pattern } };
    });

  const registry = new Registry();
  const common = { labelNames: ["tenant", "db", "pattern", "event"], registers: [registry] };
  const events = new Counter({ ...EVENTS_METRIC, ...common });
  for (const { counts, labels } of exported) {
    const row = collector?.rowsOf(counts.db).find(({ pattern }) => pattern === counts.pattern);
    if (row === undefined || labels.pattern === HIDDEN) continue;
    const total = row.total();
    for (const [event, name] of Object.entries(EVENTS))
      events.inc({ ...labels, event }, total[name]);
  }
  for (const { name, help, read } of GAUGES) {
    const gauge = new Gauge({ name, help, ...common });
    const samples = exported.flatMap(({ counts, labels }) => {
      const value = read(counts);
      return value === null ? [] : [{ labels, value }];
    });
    // Of several rows with one label, the highest value remains.
    for (const { labels, value } of samples.sort((one, other) => one.value - other.value))
      gauge.set(labels, value);
  }
  return registry.metrics();
}

/** Exports this node's lock statistics to Prometheus. The patterns are names, so the result depends on the user. */
import { Counter, Gauge, Registry } from "prom-client";
import { NAME_PATTERNS_EXPORTED_MAX } from "../base/limits.ts";
import type { Access } from "../commands/access/access.ts";
import { maySeePattern } from "../commands/access/visibility.ts";
import { allDatabases, lockStatsSpec, tenantNames } from "../commands/lock/lock-stats.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { escapedText } from "../history/stored-text.ts";
import { matchesGlob } from "../machine/keyspace/glob.ts";
import { shownDatabase } from "../machine/namespace.ts";
import { leaseWarning } from "../statistics/lease-warning.ts";
import { exampleOf } from "../statistics/name-pattern.ts";
import type { PatternCounts } from "../statistics/report.ts";
import { ranked } from "../statistics/report.ts";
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
    help: "1 if the pattern has had a lease warning in the last five minutes",
    read: (row) => Number(leaseWarning(row, "recent") !== null),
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
    help: "99th percentile of the waits of the pattern's queued requests in the last five minutes",
    read: ({ recent }) => seconds(recent.waits.quantileMs(0.99)),
  },
  {
    name: "paxlock_pattern_timed_out_ratio",
    help: "The pattern's timed-out waits in the last five minutes, relative to those waits plus its grants",
    read: ({ recent: { timedOut, grants } }) =>
      timedOut === 0 ? 0 : timedOut / (timedOut + grants),
  },
];

export const PATTERN_METRICS = [EVENTS_METRIC, ...GAUGES].map(({ name, help }) => ({ name, help }));

/** A pattern escapes its brackets, so no lock has these labels. */
const OTHERS = "[other]";
const HIDDEN = "[hidden]";

/**
 * Returns the `pattern` label of a row, and whether only this row has it. A pattern may be a whole key name, such as an
 * e-mail address, so a user that may not read its keys gets only text that the operator has listed.
 */
function labelOf(
  { db, pattern }: PatternCounts,
  access: Access,
  listed: readonly string[],
): { readonly label: string; readonly isOwn: boolean } {
  const mayRead =
    access.denial(lockStatsSpec, [lockStatsSpec.name]) === null &&
    maySeePattern({ db: 0, access }, db, pattern);
  if (pattern === null) return { label: mayRead ? OTHERS : HIDDEN, isOwn: mayRead };
  if (mayRead || listed.includes(pattern)) return { label: escapedText(pattern), isOwn: true };
  const wider = listed.find((one) => matchesGlob(one, exampleOf(pattern, "*")));
  return { label: wider === undefined ? HIDDEN : escapedText(wider), isOwn: false };
}

/**
 * Rows that share a label keep their gauges, so that their alerts still fire. They have no counters, whose sum would
 * fall whenever a row is dropped.
 */
export async function patternMetrics(
  server: ServerPort,
  access: Access,
  listed: readonly string[],
): Promise<string> {
  const { collector } = server.lockStatistics;
  const rows = allDatabases(server).flatMap((db) =>
    (collector?.rowsOf(db) ?? [])
      .filter(({ isIdle }) => !isIdle)
      .map((row) => ({ db, pattern: row.pattern, recent: row.recent(), hour: row.hour(), row })),
  );
  const tenants = tenantNames(server);
  const exported = ranked(rows, "recent")
    .slice(0, NAME_PATTERNS_EXPORTED_MAX)
    .map((counts) => {
      const { db } = counts;
      const { label, isOwn } = labelOf(counts, access, listed);
      const labels = { tenant: tenants.get(db) ?? "", db: shownDatabase(db), pattern: label };
      return { counts, isOwn, labels };
    });

  const registry = new Registry();
  const common = { labelNames: ["tenant", "db", "pattern", "event"], registers: [registry] };
  const events = new Counter({ ...EVENTS_METRIC, ...common });
  for (const { counts, labels } of exported.filter(({ isOwn }) => isOwn)) {
    const total = counts.row.total();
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

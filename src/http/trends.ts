/** Keeps the last hour of the cluster's activity and of each tenant's usage in memory. */
import { Histogram, LATENCY_BUCKETS, LOCK_BUCKETS } from "../base/histogram.ts";
import type { NodeId } from "../base/ids.ts";
import type { NodeActivity } from "../cluster/status/activity.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { totalKeys } from "../commands/statistics.ts";
import { databaseOf, type TenantRecord } from "../machine/access/tenants.ts";
import {
  TREND_KEPT_MS,
  type ClusterPoint,
  type NamedErrorRate,
  type TenantPoint,
} from "./trend-points.ts";

const TOP_ERRORS_MAX = 5;

export interface TrendSource {
  readonly server: ServerPort;
  /** Returns the last known activity of each member. */
  readonly activity: () => ReadonlyMap<NodeId, NodeActivity>;
}

export class Trends {
  readonly cluster: ClusterPoint[] = [];
  readonly #source: TrendSource;
  /** By tenant ID, so that a new tenant does not see the usage of a deleted one with the same name. */
  #tenants = new Map<string | undefined, TenantPoint[]>();
  #previous: ReadonlyMap<NodeId, NodeActivity>;

  constructor(source: TrendSource) {
    this.#source = source;
    this.#previous = source.activity();
  }

  ofTenant(record: TenantRecord): readonly TenantPoint[] {
    return this.#tenants.get(record.get("id")) ?? [];
  }

  /** Adds a point for the time since the previous call. */
  record(timeMs: number): void {
    const { server, activity } = this.#source;
    let keys = totalKeys(server.groupStatistics());
    const known = this.#tenants;
    this.#tenants = new Map();
    const names = new Map<number, string>();
    for (const [name, record] of server.tenants.records()) {
      names.set(databaseOf(record), name);
      const { rate, locks, waiters, bytes } = server.tenants.usage(databaseOf(record));
      const points = known.get(record.get("id")) ?? [];
      append(points, { timeMs, rate: Math.round(rate), locks, waiters, bytes });
      this.#tenants.set(record.get("id"), points);
      keys += locks;
    }
    const current = activity();
    const { waiters } = server.locks.statistics();
    append(this.cluster, {
      timeMs,
      keys,
      waiters,
      members: server.nodes(),
      ...combine(this.#previous, current, names),
    });
    this.#previous = current;
  }
}

/** Keeps the points in order of time, even if the clock was set back. */
function append<Point extends { readonly timeMs: number }>(points: Point[], point: Point): void {
  while ((points.at(-1)?.timeMs ?? -Infinity) >= point.timeMs) points.pop();
  while ((points[0]?.timeMs ?? Infinity) <= point.timeMs - TREND_KEPT_MS) points.shift();
  points.push(point);
}

/** Adds up the nodes that have sent a new report. Each rate uses only the clock of its own node. */
function combine(
  previous: ReadonlyMap<NodeId, NodeActivity>,
  current: ReadonlyMap<NodeId, NodeActivity>,
  tenantNames: ReadonlyMap<number, string>,
): Omit<ClusterPoint, "timeMs" | "keys" | "waiters" | "members"> {
  const totals = {
    nodes: 0,
    commandsPerSecond: 0,
    errorsPerSecond: 0,
    connections: 0,
    stateBytes: 0,
  };
  const [acquires, waits] = [new Histogram(LATENCY_BUCKETS), new Histogram(LOCK_BUCKETS)];
  const errors = new Map<string, NamedErrorRate>();
  for (const [node, after] of current) {
    const before = previous.get(node);
    if (before?.boot !== after.boot || after.atMs <= before.atMs) continue;
    // CONFIG RESETSTAT sets the counters back to 0.
    const rate = (name: "commands" | "errors"): number =>
      (1_000 * (after[name] < before[name] ? after[name] : after[name] - before[name])) /
      (after.atMs - before.atMs);
    totals.nodes += 1;
    totals.commandsPerSecond += rate("commands");
    totals.errorsPerSecond += rate("errors");
    for (const { code, cause = "", db, perSecond } of after.topErrors) {
      const key = `${code} ${cause} ${db}`;
      const sum = perSecond + (errors.get(key)?.perSecond ?? 0);
      errors.set(key, { code, cause, tenant: tenantNames.get(db) ?? null, perSecond: sum });
    }
    totals.connections += after.connections;
    totals.stateBytes = Math.max(totals.stateBytes, after.stateBytes);
    acquires.addIncrease(before.acquireTimes, after.acquireTimes);
    waits.addIncrease(before.waits, after.waits);
  }
  return {
    ...totals,
    topErrors: [...errors.values()]
      .sort((one, other) => other.perSecond - one.perSecond)
      .slice(0, TOP_ERRORS_MAX),
    acquireP50Ms: acquires.quantileMs(0.5),
    acquireP99Ms: acquires.quantileMs(0.99),
    waitP50Ms: waits.quantileMs(0.5),
    waitP99Ms: waits.quantileMs(0.99),
  };
}

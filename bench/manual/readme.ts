/** The measured part of the README's comparison, which repeats results of the manual from one commit and machine. */
import type { Latency } from "../deployments/results.ts";
import type { FailoverRow } from "../peers/results.ts";
import { thousands } from "../report.ts";
import type { Report } from "../results.ts";
import { closedRows, hostRows, isOverloaded, redisRows } from "./comparisons.ts";
import { hardwareOf, markdown, milliseconds } from "./table.ts";

const WORKERS = 100;
const RATE = 500;
const ABSENT = "not measured";

/** Like the manual, each part uses the last report that has its table. Returns null if no report has any. */
export function readmeComparison(reports: readonly Report[]): string | null {
  const closed = reports.findLast((report) => closedRows(report).length > 0);
  const open = reports.findLast((report) => hostRows(report).length > 0);
  const failover = reports.findLast(({ peers }) => (peers?.failover.length ?? 0) > 0);
  const redis = reports.findLast((report) => redisRows(report).length > 0);
  const used = [closed, open, failover, redis].filter((report) => report !== undefined);
  if (used.length === 0) return null;
  if (!closed || !open || !failover)
    throw new Error(
      "the README's comparison needs the closed and the open loop of deployments, and the failover of peers; name their files together",
    );
  const origins = new Set(used.map((one) => `${one.versions.commit} on ${hardwareOf(one)}`));
  if (origins.size > 1)
    throw new Error(
      `the README's comparison needs one commit and machine, but has ${[...origins].join(" and ")}`,
    );

  const pairs = (system: string, lock = "simple"): string => {
    const row = closedRows(closed).find(
      ({ load, ...one }) =>
        one.system === system &&
        load.lock === lock &&
        "workers" in load &&
        load.workers === WORKERS,
    );
    return row ? thousands(row.pairsPerSecond.median) : ABSENT;
  };
  const latencies = (topology: string): string[] =>
    ["paxlock-deployed", "etcd-tls"].map((system) => {
      const row = hostRows(open).find(
        ({ load, ...one }) =>
          one.system === system &&
          one.topology === topology &&
          "rate" in load &&
          load.rate === RATE,
      );
      if (row === undefined) return ABSENT;
      if (isOverloaded(row)) return "overloaded";
      return `${rangeOf(row.hosts, "medianMs")} (${rangeOf(row.hosts, "p99Ms")}) ms`;
    });
  const table = markdown({
    head: ["", "Paxlock", "etcd", "ZooKeeper"],
    rows: [
      [
        "Lock/unlock pairs per second, without TLS",
        ...["paxlock", "etcd", "zookeeper"].map((one) => pairs(one)),
      ],
      ["With TLS and login, as recommended", pairs("paxlock-deployed"), pairs("etcd-tls"), ABSENT],
      [
        "Redisson's `RLock` or etcd's `Mutex`, with TLS",
        ...["paxlock-deployed", "etcd-tls"].map((one) => pairs(one, "Redisson")),
        ABSENT,
      ],
      ["Time to acquire, zones 2 ms apart", ...latencies("zones"), ABSENT],
      ["Time to acquire, regions 30 ms apart", ...latencies("regions"), ABSENT],
      ["Failover time, leader killed", ...gaps(failover.peers?.failover)],
      ["Failover time, leader frozen", ...gaps(failover.peers?.frozenFailover)],
    ],
  });
  const sentences = [
    `These [benchmarks](docs/benchmarks.md) of ${closed.versions.paxlock} (commit ${closed.versions.commit}) ran on one ${closed.machine.cores}-core machine, with fsync on every write.`,
    "Times are medians, with the p99 or the worst failover in parentheses.",
    open.deployments?.proxyReason && "A proxy added the delays, which hides the effects of TCP.",
    redis && redisSentence(redis),
  ];
  return `${table}\n\n${sentences.filter(Boolean).join(" ")}`;
}

function rangeOf(hosts: readonly Latency[], field: keyof Latency): string {
  const values = hosts.map((host) => host[field] ?? Infinity);
  return [...new Set([Math.min(...values), Math.max(...values)].map(milliseconds))].join("–");
}

function gaps(rows: readonly FailoverRow[] = []): string[] {
  return ["paxlock", "etcd", "zookeeper"].map((system) => {
    const gap = rows.find((row) => row.system === system)?.worstMs;
    return gap ? `${thousands(gap.median)} (${thousands(gap.max)}) ms` : ABSENT;
  });
}

function redisSentence(report: Report): string | null {
  const [paxlock, redis, redlock] = ["paxlock-set", "redis-fsync", "redlock-five-fsync"].map(
    (id) =>
      redisRows(report).find(({ system, size }) => system === id && size === WORKERS)
        ?.pairsPerSecond.median,
  );
  if (!paxlock || !redis || !redlock) return null;
  return `With Node.js clients, Paxlock reached ${thousands(paxlock)} pairs per second, one Redis server ${thousands(redis)} and Redlock on five servers ${thousands(redlock)}.`;
}

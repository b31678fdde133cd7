/** The manual's tables that compare Paxlock with other services. */
import { HOST_NAMES, loadName, type DeploymentsReport } from "../deployments/results.ts";
import { REDIS_PART } from "../peers/parts.ts";
import type { PeerRow, Workload } from "../peers/results.ts";
import { thousands } from "../report.ts";
import type { Report } from "../results.ts";
import { pivot, withP99, type Table, type Tables } from "./table.ts";

type Row = DeploymentsReport["rows"][number];

const TITLES = new Map([
  ["paxlock", "Paxlock"],
  ["etcd", "etcd"],
  ["zookeeper", "ZooKeeper"],
  ["paxlock-deployed", "Paxlock, deployed"],
  ["etcd-tls", "etcd, TLS"],
]);

function titleOf({ system, load }: Row): string {
  if (system === "etcd-tls" && load.lock === "Redisson") return "etcd's `Mutex`, TLS";
  return TITLES.get(system) ?? system;
}

/** Leaves out the systems without a title, such as earlier commits of Paxlock. */
export function closedRows({ deployments }: Report): Row[] {
  return (deployments?.rows ?? []).filter(
    ({ system, load }) => TITLES.has(system) && "workers" in load,
  );
}

/** The open loops of the systems with TLS, in zones and regions. */
export function hostRows({ deployments }: Report): Row[] {
  return (deployments?.rows ?? []).filter(
    ({ system, load, topology }) =>
      ["paxlock-deployed", "etcd-tls"].includes(system) && "rate" in load && topology !== "machine",
  );
}

export function redisRows(report: Report): ReturnType<typeof peerRows> {
  return peerRows(report, "pairs").filter(
    ({ system, size }) => REDIS_PART.systems.includes(system) && REDIS_PART.workers.includes(size),
  );
}

export function isOverloaded({ medianMs, remarks }: Row): boolean {
  const overloaded = Number(/overloaded in (\d+)/.exec(remarks.join())?.[1] ?? 0);
  return 2 * overloaded >= medianMs.values.length || !Number.isFinite(medianMs.median);
}

function cpuTime({ serverMicros, agentMicros }: Row): string {
  if (serverMicros === null) return "overloaded";
  return thousands(serverMicros) + (agentMicros ? ` + ${thousands(agentMicros)}` : "");
}

function openLoop(report: Report): Table {
  const method = report.deployments?.proxyReason
    ? "**A proxy delayed the links between servers,** which hides the effects of TCP, and each agent was pinned to its node."
    : "Packets are delayed between the hosts, and the agents choose their nodes.";
  return {
    caption: `Each of three hosts has a server and an application, and for Paxlock an agent. ${method} Cells show the median (p99) time to acquire, in milliseconds.`,
    head: ["topology, pairs/s", "system", ...HOST_NAMES],
    rows: hostRows(report).map((row) => [
      `${row.topology}, ${"rate" in row.load ? thousands(row.load.rate) : ""}`,
      titleOf(row),
      ...row.hosts.map(({ medianMs, p99Ms }) =>
        isOverloaded(row) ? "overloaded" : withP99(medianMs, p99Ms),
      ),
    ]),
  };
}

function peerRows({ peers }: Report, kind: Workload["kind"]): (PeerRow & { size: number })[] {
  return (peers?.workloads ?? [])
    .filter((workload) => workload.kind === kind)
    .flatMap(({ id, rows }) => rows.map((row) => ({ ...row, size: Number(id.split("-")[1]) })));
}

export const COMPARISONS: Tables<Report> = {
  "closed-loop": (report) => ({
    caption:
      "Times are those to acquire. CPU time per pair and memory are totals of the servers. The agents' CPU time follows the plus sign.",
    head: ["load", "system", "pairs/s", "median (p99), ms", "CPU, µs", "memory, MB"],
    rows: closedRows(report).map((row) => [
      loadName(row.load),
      titleOf(row),
      thousands(row.pairsPerSecond.median),
      withP99(row.medianMs.median, row.p99Ms),
      cpuTime(row),
      thousands(row.residentBytes / 1e6),
    ]),
  }),
  "open-loop": openLoop,
  throughput: (report) => ({
    caption:
      "Cells show pairs per second, and then the median (p99) time to acquire in milliseconds.",
    ...pivot(
      "workers",
      redisRows(report).map(({ title, size, pairsPerSecond, p50Ms, p99Ms }) => [
        title,
        thousands(size),
        `${thousands(pairsPerSecond.median)}; ${withP99(p50Ms.median, p99Ms.median)}`,
      ]),
    ),
  }),
  failover: ({ peers }) => ({
    caption:
      "Cells show the median (worst) of the trials, and then the failed requests of all trials.",
    ...pivot(
      "system",
      Object.entries({
        "leader killed": peers?.failover,
        "leader frozen": peers?.frozenFailover,
      }).flatMap(([fault, rows = []]) =>
        rows.map(
          ({ title, worstMs, failedAttempts }) =>
            [
              title,
              fault,
              `${thousands(worstMs.median)} (${thousands(worstMs.max)}) ms; ${thousands(failedAttempts)}`,
            ] as const,
        ),
      ),
    ),
  }),
  fairness: ({ fairness }) =>
    pivot(
      "library",
      (fairness ?? [])
        .filter(({ mode, retriesForever }) => mode === "separate" && !retriesForever)
        .map(({ library, holdMs, waitMs, paxlock, redis }) => [
          library,
          `${holdMs} ms holds, \`--nx-wait ${waitMs}ms\``,
          `${(paxlock.grants / redis.grants).toFixed(2)} (${paxlock.grantsLeast}–${paxlock.grantsMost}; ${redis.grantsLeast}–${redis.grantsMost})`,
        ]),
    ),
};

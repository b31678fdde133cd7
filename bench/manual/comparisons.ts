/** The manual's tables that compare Paxlock with other services. */
import { DELAYS } from "../deployments/plan.ts";
import { loadName, type DeploymentsReport } from "../deployments/results.ts";
import type { PeerRow, Workload } from "../peers/results.ts";
import { thousands } from "../report.ts";
import type { Report } from "../results.ts";
import { pivot, rounded, type Table, type Tables } from "./table.ts";

type Row = DeploymentsReport["rows"][number];

const PLAIN = new Map([
  ["paxlock", "Paxlock"],
  ["etcd", "etcd"],
  ["zookeeper", "ZooKeeper"],
]);

const SECURE = new Map([
  ["paxlock-deployed", "Paxlock, deployed"],
  ["etcd-tls", "etcd, TLS"],
]);

/** Leaves out the systems without a title, such as earlier commits of Paxlock. */
function deployed({ deployments }: Report, titles = PLAIN): Row[] {
  return (deployments?.rows ?? []).flatMap((row) => {
    const system = titles.get(row.system);
    return system === undefined ? [] : [{ ...row, system }];
  });
}

function latency({ medianMs, remarks }: Row): string {
  const overloaded = Number(/overloaded in (\d+)/.exec(remarks.join())?.[1] ?? 0);
  const isValid = 2 * overloaded < medianMs.values.length && Number.isFinite(medianMs.median);
  return isValid ? rounded(medianMs.median) : "overloaded";
}

function usage({ serverMicros, agentMicros, residentBytes }: Row): string {
  const agents = agentMicros ? ` + ${thousands(agentMicros)}` : "";
  const cpu = serverMicros === null ? "overloaded" : `${thousands(serverMicros)}${agents} µs`;
  return `${cpu}, ${thousands(residentBytes / 1e6)} MB`;
}

function openLoop(report: Report, titles: Map<string, string>): Table {
  return pivot(
    "topology, pairs/s",
    deployed(report, titles).flatMap((row) => {
      if (!("rate" in row.load)) return [];
      const name = `${row.topology}, ${thousands(row.load.rate)}`;
      const { roundTripMs, fsyncMs } = DELAYS[row.topology];
      const limit = rounded(roundTripMs + fsyncMs + report.machine.diskSyncMs.median);
      const cell = [name, row.system, latency(row)] as const;
      const isFirst = row.system.startsWith("Paxlock") && row.load.at === "leader";
      return isFirst ? [[name, "physical limit", limit] as const, cell] : [cell];
    }),
  );
}

function peerRows({ peers }: Report, kind: Workload["kind"]): (PeerRow & { size: number })[] {
  return (peers?.workloads ?? [])
    .filter((workload) => workload.kind === kind)
    .flatMap(({ id, rows }) => rows.map((row) => ({ ...row, size: Number(id.split("-")[1]) })));
}

export const COMPARISONS: Tables<Report> = {
  "closed-loop": (report) =>
    pivot(
      "load",
      deployed(report, new Map([...PLAIN, ...SECURE]))
        .filter(({ load }) => "workers" in load)
        .map((row) => [
          loadName(row.load),
          row.system,
          `${thousands(row.pairsPerSecond.median)} (${usage(row)})`,
        ]),
    ),
  "open-loop": (report) => openLoop(report, PLAIN),
  "secure-open-loop": (report) => openLoop(report, SECURE),
  "open-loop-usage": (report) =>
    pivot(
      "topology",
      deployed(report)
        .filter(({ load }) => "rate" in load && load.rate === 500 && load.at === "followers")
        .map((row) => [row.topology, row.system, usage(row)]),
    ),
  // Their Node.js clients would hold etcd and ZooKeeper back.
  throughput: (report) =>
    pivot(
      "workers",
      peerRows(report, "pairs")
        .filter(({ system }) => !/^(etcd|zookeeper)/.test(system))
        .map((row) => [row.title, thousands(row.size), thousands(row.pairsPerSecond.median)]),
    ),
  contention: (report) =>
    pivot(
      "system",
      peerRows(report, "contended").map((row) => [
        row.title,
        `${row.size} ms holds`,
        thousands(row.pairsPerSecond.median),
      ]),
    ),
  connections: (report) => ({
    head: ["system", "pairs/s", "p50, ms", "p99, ms", "memory, MB"],
    rows: peerRows(report, "held").map((row) => [
      row.title,
      ...[row.pairsPerSecond, row.p50Ms, row.p99Ms, row.serverMegabytes].map(({ median }) =>
        rounded(median),
      ),
    ]),
  }),
  failover: ({ peers }) => ({
    head: ["system", "median, ms", "range, ms", "failed requests"],
    rows: (peers?.failover ?? []).map(({ title, worstMs, failedAttempts }) => [
      title,
      thousands(worstMs.median),
      `${thousands(worstMs.min)}–${thousands(worstMs.max)}`,
      thousands(failedAttempts),
    ]),
  }),
  faults: ({ faults }) =>
    pivot(
      "fault",
      (faults ?? []).flatMap(({ fault, errors, gapMs, p99Ms, leaderChanges }) => [
        [fault, "failed pairs", thousands(errors)] as const,
        [fault, "longest gap, ms", thousands(gapMs)] as const,
        [fault, "p99, ms", thousands(p99Ms)] as const,
        [fault, "leader changes", thousands(leaderChanges)] as const,
      ]),
    ),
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

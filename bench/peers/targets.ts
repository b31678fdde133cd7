/** Paxlock's targets relative to other services. Each comparison uses the same client where possible. */
import type { Target } from "../report.ts";
import { ratioOf, summarize, type Summary } from "../statistics.ts";
import type { Growth } from "./growth.ts";
import type { Million } from "./million.ts";
import { Findings, targetRow, type FailoverRow, type TargetRow, type Workload } from "./results.ts";

export interface TargetInput {
  readonly workloads: readonly Workload[];
  readonly failover: readonly FailoverRow[];
  readonly growth: { readonly locks: Growth | null; readonly groups: Growth | null };
  readonly million?: Million | null;
  /** False for a short run, whose results are not compared with the targets. */
  readonly judged: boolean;
}

const RATES = [
  { ours: "paxlock-set", theirs: "etcd-transaction", bound: 8 },
  { ours: "paxlock-lock", theirs: "etcd-lock", bound: 8 },
  { ours: "paxlock-set", theirs: "zookeeper", bound: 8 },
  { ours: "paxlock-redlock", theirs: "redlock-five", bound: 3 },
] as const;
const RATE_WORKLOADS = [
  { workload: "pairs-100", redisBound: 0.7 },
  { workload: "pairs-500", redisBound: 0.8 },
] as const;

/** Returns all targets in table order, including those that were not measured. */
export function targetRows(input: TargetInput): TargetRow[] {
  const { workloads, judged } = input;
  const found = new Findings(workloads);
  const atLeast = (bound: number): Target => ({ relation: "at least", bound });
  const atMost = (bound: number): Target => ({ relation: "at most", bound });
  const one = found.figure("pairs-1", "paxlock-set", ({ p50Ms }) => p50Ms);
  return [
    ...failoverTargets(input),
    ...connectionTargets(input),
    millionTarget(input),
    ...growthTargets(input),
    ...RATE_WORKLOADS.flatMap(({ workload, redisBound }) =>
      [...RATES, { ours: "paxlock-set", theirs: "redis-fsync", bound: redisBound }].map(
        ({ ours, theirs, bound }) =>
          targetRow(`pairs/s, ${workload.slice("pairs-".length)} workers: ${ours} / ${theirs}`, {
            unit: "times",
            value: found.ratio(workload, [ours, theirs], ({ pairsPerSecond }) => pairsPerSecond),
            target: atLeast(bound),
            judged,
          }),
      ),
    ),
    targetRow("acquire, 1 worker, p50", { unit: "ms", value: one, target: atMost(1), judged }),
    targetRow("acquire, 1 worker, p50: paxlock-set / etcd-transaction", {
      unit: "times",
      value: ratioOf(
        one,
        found.figure("pairs-1", "etcd-transaction", ({ p50Ms }) => p50Ms),
      ),
      target: atMost(0.5),
      judged,
    }),
  ];
}

/** Compares the p99 of all requests. A median of rounds would hide the round that contains the merge. */
function millionTarget({ million = null, judged }: TargetInput): TargetRow {
  return targetRow("a million held locks, p99: three nodes / one node", {
    unit: "times",
    value: million && summarize([million.three.overall.p99Ms / million.one.overall.p99Ms]),
    target: { relation: "at most", bound: 3 },
    judged,
  });
}

function connectionTargets({ workloads, judged }: TargetInput): TargetRow[] {
  const found = new Findings(workloads);
  return ["paxlock-set", "paxlock-lock"].flatMap((system) => {
    const missed = found.figure("held", system, ({ missedShare }) => missedShare);
    return [
      targetRow(`many connections, missed in the worst round: ${system}`, {
        unit: "%",
        value: missed === null ? null : summarize([missed.max * 100]),
        target: { relation: "at most", bound: 0 },
        judged,
      }),
      targetRow(`many connections, p99: ${system} / redis-fsync`, {
        unit: "times",
        value: found.ratio("held", [system, "redis-fsync"], ({ p99Ms }) => p99Ms),
        target: { relation: "at most", bound: 5 },
        judged,
      }),
      targetRow(`many connections, memory of three nodes: ${system}`, {
        unit: "MB",
        value: found.figure("held", system, ({ serverMegabytes }) => serverMegabytes),
        target: { relation: "at most", bound: 550 },
        judged,
      }),
    ];
  });
}

function failoverTargets({ failover, judged }: TargetInput): TargetRow[] {
  const gap = (system: string): Summary | null =>
    failover.find((each) => each.system === system)?.worstMs ?? null;
  const peers = [
    ["etcd", 0.1],
    ["zookeeper", 1],
  ] as const;
  return [
    targetRow("failover, longest gap", {
      unit: "ms",
      value: gap("paxlock"),
      target: { relation: "at most", bound: 100 },
      judged,
    }),
    ...peers.map(([peer, bound]) =>
      targetRow(`failover, longest gap: paxlock / ${peer}`, {
        unit: "times",
        value: ratioOf(gap("paxlock"), gap(peer)),
        target: { relation: "at most", bound },
        judged,
      }),
    ),
  ];
}

function growthTargets({ growth, judged }: TargetInput): TargetRow[] {
  const rows: readonly [Growth | null, string, number][] = [
    [growth.locks, "held locks", 1.15],
    [growth.groups, "groups", 2],
  ];
  return rows.map(([found, what, bound]) =>
    targetRow(`server CPU of a pair, ${found?.name ?? what}`, {
      unit: "times",
      value: found?.factor ?? null,
      target: { relation: "at most", bound },
      judged,
    }),
  );
}

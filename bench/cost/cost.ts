/** Measures the work per lock/unlock pair of this checkout and of an earlier commit. */
import { setTimeout as sleep } from "node:timers/promises";
import { LAST_RELEASE } from "../../test/upgrade/released-build.ts";
import { runPairs } from "../agent/pairs.ts";
import { earlierBuild } from "../earlier-build.ts";
import { table } from "../report.ts";
import { median, ratios, type Summary } from "../statistics.ts";
import type { Load, NodeCost, ProbedOptions } from "./probed-cluster.ts";
import { COUNTED_HEARTBEAT_MS, sum, withProbedCluster } from "./probed-cluster.ts";
import { runBatches, runWorkers, WORKLOADS, type Workload } from "./workloads.ts";

const WORKERS = [100, 500];
const ROUND_PAIRS = 20_000;
/** Enough for V8 to finish optimising the request path. */
const WARM_UP_PAIRS = 80_000;
const CONNECTIONS = 100;
const SPREAD_WARM_UP_MS = 10_000;
const SPREAD_ROUND_MS = 1_500;
const SHORT_PAIRS = 500;
const COUNTED_ROUNDS = 5;
const COUNTED_BATCHES = 8;

const METRICS = {
  calls: "function calls",
  allocatedBytes: "allocated bytes",
  systemCalls: "reads and writes",
  cpuMicros: "CPU time, µs",
} as const;
type Metric = keyof typeof METRICS;

interface ByRole {
  readonly leader: number;
  /** The sum of both followers. */
  readonly followers: number;
}

export interface CostRow {
  readonly workload: string;
  readonly metric: Metric;
  readonly current: ByRole;
  readonly earlier: ByRole;
  /** Current divided by earlier, for all nodes, round by round. */
  readonly ratio: Summary;
}

export interface CostRun {
  /** @default the last release */
  readonly commit?: string;
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

export async function measureCost(run: CostRun): Promise<CostRow[]> {
  const { name, root } = await earlierBuild(run.commit ?? LAST_RELEASE.commit);
  const rows: CostRow[] = [];
  for (const workload of run.short ? WORKLOADS.slice(0, 1) : WORKLOADS) {
    run.progress(`cost of ${workload.name}, compared with ${name}`);
    const options = { workload, directory: run.directory };
    const [current, earlier] = [await countCalls(options), await countCalls({ ...options, root })];
    rows.push(rowOf(workload.name, "calls", [current], [earlier]));
    rows.push(...(await compareWarm(workload, root, run)));
  }
  return rows;
}

/** Returns the round with the fewest calls. Heartbeats, checkpoints and retries only ever add calls. */
export async function countCalls(options: Omit<ProbedOptions, "countsCalls">): Promise<NodeCost[]> {
  const load: Load = async (port) => {
    const pairs = await runBatches(port, options.workload, COUNTED_BATCHES);
    // The followers apply the last entry at the next heartbeat. Polling their status until then would add calls.
    await sleep(COUNTED_HEARTBEAT_MS);
    return pairs;
  };
  return withProbedCluster({ ...options, countsCalls: true }, async (measure) => {
    const rounds: NodeCost[][] = [];
    while (rounds.length < COUNTED_ROUNDS) rounds.push(await measure(load));
    return rounds.reduce((a, b) => (total(b, "calls") < total(a, "calls") ? b : a));
  });
}

/** Both clusters stay up and take turns, so that changes in the machine's speed affect both. */
async function compareWarm(workload: Workload, root: URL, run: CostRun): Promise<CostRow[]> {
  const options = { workload, directory: run.directory, countsCalls: false };
  const load = (workers: number, pairs: number) => (port: number) =>
    runWorkers(port, workload, { workers, pairs: run.short ? SHORT_PAIRS : pairs });
  const loads = new Map<string, Load>(
    WORKERS.map((workers) => [`${workers} workers`, load(workers, ROUND_PAIRS)]),
  );
  const spread = spreadFor(run.short ? 0 : SPREAD_ROUND_MS);
  if (workload.commands === "redis") loads.set(`${CONNECTIONS} connections to all nodes`, spread);
  return withProbedCluster(options, async (measureCurrent) =>
    withProbedCluster({ ...options, root }, async (measureEarlier) => {
      await measureCurrent(load(Math.min(...WORKERS), WARM_UP_PAIRS));
      await measureEarlier(load(Math.min(...WORKERS), WARM_UP_PAIRS));
      const rows: CostRow[] = [];
      for (const [name, each] of loads) {
        const current: NodeCost[][] = [];
        const earlier: NodeCost[][] = [];
        if (each === spread && !run.short) {
          for (const measure of [measureCurrent, measureEarlier])
            await measure(spreadFor(SPREAD_WARM_UP_MS));
        }
        while (current.length < run.rounds) {
          current.push(await measureCurrent(each));
          earlier.push(await measureEarlier(each));
        }
        for (const metric of ["allocatedBytes", "systemCalls", "cpuMicros"] as const) {
          rows.push(rowOf(`${workload.name}, ${name}`, metric, current, earlier));
        }
      }
      return rows;
    }),
  );
}

function spreadFor(forMs: number): Load {
  return async (_, ports) =>
    (await runPairs({ ports, connections: CONNECTIONS, pipeline: 1, forMs })).pairs;
}

export function total(nodes: readonly NodeCost[], metric: Metric): number {
  return sum(nodes.map((node) => node[metric]));
}

type Rounds = readonly (readonly NodeCost[])[];

function rowOf(workload: string, metric: Metric, current: Rounds, earlier: Rounds): CostRow {
  const totals = (rounds: Rounds): number[] => rounds.map((nodes) => total(nodes, metric));
  const ofRole = (rounds: Rounds, isLeader: boolean): number =>
    median(totals(rounds.map((nodes) => nodes.filter((node) => node.isLeader === isLeader))));
  const byRole = (rounds: Rounds): ByRole => ({
    leader: ofRole(rounds, true),
    followers: ofRole(rounds, false),
  });
  const ratio = ratios(totals(current), totals(earlier));
  return { workload, metric, current: byRole(current), earlier: byRole(earlier), ratio };
}

export function costTable(rows: readonly CostRow[]): string {
  const show = (value: number): string => (value < 100 ? value.toPrecision(3) : value.toFixed(0));
  return table(
    ["workload", "per pair", "leader", "earlier", "both followers", "earlier", "ratio"],
    rows.map(({ workload, metric, current, earlier, ratio }) => [
      workload,
      METRICS[metric],
      ...[current.leader, earlier.leader, current.followers, earlier.followers].map(show),
      `${ratio.median.toFixed(2)} (${ratio.min.toFixed(2)}–${ratio.max.toFixed(2)})`,
    ]),
  );
}

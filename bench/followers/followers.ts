/** Measures writes through followers: with concurrent reads, and with and without early answers on short links. */
import { runLoad, type Sample } from "../deployments/load.ts";
import type { Load } from "../deployments/plan.ts";
import { buildGo } from "../go-programs.ts";
import { thousands } from "../report.ts";
import { median, quantile, ratios, summarize, type Summary } from "../statistics.ts";
import { DelayedCluster } from "./delayed-cluster.ts";

interface Options {
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

export interface FollowerResult {
  readonly load: string;
  readonly measurement: string;
  readonly value: Summary;
}

const READS = { roundTripMs: 20, perNode: 200, pairsPerSecond: 100 };
const SHORT_ROUND_TRIPS_MS = [0.5, 1];
const RATES = [200, 2_000];
const SATURATING = { lock: "simple", at: "all", workers: 100 } as const;
const WARM_UP_SECONDS = 12;

const latencies = (samples: readonly Sample[]): number[] =>
  samples.map(({ acquireMs }) => median(acquireMs));
const p99s = (samples: readonly Sample[]): Summary =>
  summarize(samples.map(({ acquireMs }) => quantile(acquireMs, 0.99)));
const cpuPerPair = (samples: readonly Sample[]): number[] =>
  samples.map(({ serverCpuSeconds, completed }) => serverCpuSeconds / completed);
const pairs = (samples: readonly Sample[]): number[] => samples.map(({ completed }) => completed);

class Runner {
  readonly results: FollowerResult[] = [];
  readonly #options: Options;
  readonly #generator = buildGo("load", ".");

  constructor(options: Options) {
    this.#options = options;
  }

  async start(cluster: DelayedCluster): Promise<void> {
    this.#options.progress(`warm-up, ${cluster.testbed.system.title}`);
    await cluster.start();
    await this.#run(cluster, SATURATING, 0, this.#options.short ? 1 : WARM_UP_SECONDS);
  }

  /** Runs the cases in turn. A case's first load is measured, and any other runs at the same time. */
  async compare(
    cases: readonly (readonly [DelayedCluster, Load, ...Load[]])[],
  ): Promise<Sample[][]> {
    const samples = cases.map((): Sample[] => []);
    for (let round = 1; round <= this.#options.rounds; round += 1) {
      this.#options.progress(`round ${round}`);
      const order = [...cases.entries()];
      if (round % 2 === 0) order.reverse();
      for (const [index, [cluster, measured, ...others]] of order) {
        const [sample] = await Promise.all([
          this.#run(cluster, measured, round),
          ...others.map((load) => this.#run(cluster, load, -round)),
        ]);
        samples[index]?.push(sample);
      }
    }
    return samples;
  }

  record(load: string, values: Readonly<Record<string, Summary>>): void {
    for (const [measurement, value] of Object.entries(values))
      this.results.push({ load, measurement, value });
  }

  async #run({ testbed }: DelayedCluster, load: Load, seed: number, seconds = 1): Promise<Sample> {
    const sample = await runLoad(testbed, load, { generator: this.#generator, seconds, seed });
    if (sample.hasLeaderChanged) throw new Error("the leader changed");
    if (sample.acquireMs.length < sample.arrived)
      throw new Error(`requests failed or did not finish: ${sample.error}`);
    return sample;
  }
}

export async function measureFollowerReads(options: Options): Promise<FollowerResult[]> {
  const runner = new Runner(options);
  await using cluster = new DelayedCluster(options.directory, "on");
  await runner.start(cluster);
  cluster.setRoundTrip(READS.roundTripMs);
  const writes = { lock: "simple", at: "followers", rate: READS.pairsPerSecond } as const;
  const [alone = [], atFollowers = [], atLeader = []] = await runner.compare([
    [cluster, writes],
    [cluster, writes, { lock: "simple", at: "followers", readRate: 2 * READS.perNode }],
    [cluster, writes, { lock: "simple", at: "leader", readRate: READS.perNode }],
  ]);
  runner.record("no reads", {
    "time to acquire, ms": summarize(latencies(alone)),
    "p99, ms": p99s(alone),
  });
  for (const [at, samples] of Object.entries({
    "each follower": atFollowers,
    "the leader": atLeader,
  })) {
    runner.record(`${READS.perNode} reads/s at ${at}`, {
      "time to acquire, ms": summarize(latencies(samples)),
      "p99, ms": p99s(samples),
      "relative to no reads": ratios(latencies(samples), latencies(alone)),
    });
  }
  return runner.results;
}

export async function measureFollowerWrites(options: Options): Promise<FollowerResult[]> {
  const runner = new Runner(options);
  await using plain = new DelayedCluster(options.directory, "off");
  await using early = new DelayedCluster(options.directory, "on");
  for (const cluster of [plain, early]) await runner.start(cluster);
  for (const roundTripMs of SHORT_ROUND_TRIPS_MS.slice(options.short ? -1 : 0)) {
    for (const cluster of [plain, early]) cluster.setRoundTrip(roundTripMs);
    for (const rate of options.short ? RATES.slice(0, 1) : RATES) {
      const writes = { lock: "simple", at: "followers", rate } as const;
      const [leader = [], off = [], on = []] = await runner.compare([
        [plain, { ...writes, at: "leader" }],
        [plain, writes],
        [early, writes],
      ]);
      runner.record(`${roundTripMs} ms, ${thousands(rate)} pairs/s`, {
        "leader, ms": summarize(latencies(leader)),
        "its p99, ms": p99s(leader),
        "follower ÷ leader, off": ratios(latencies(off), latencies(leader)),
        "follower ÷ leader, on": ratios(latencies(on), latencies(leader)),
        "CPU per pair, on ÷ off": ratios(cpuPerPair(on), cpuPerPair(off)),
      });
    }
    const [off = [], on = []] = await runner.compare([
      [plain, SATURATING],
      [early, SATURATING],
    ]);
    runner.record(`${roundTripMs} ms, ${SATURATING.workers} workers`, {
      "CPU per pair, on ÷ off": ratios(cpuPerPair(on), cpuPerPair(off)),
      "pairs/s, on ÷ off": ratios(pairs(on), pairs(off)),
    });
  }
  return runner.results;
}

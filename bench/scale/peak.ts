/** The CPU time and memory of three nodes while thousands of connections take locks at a fixed rate and hold them. */
import { setTimeout as sleep } from "node:timers/promises";
import { mainThreadMicros, processMemory, processorSeconds } from "../machine.ts";
import { rounded, type Table } from "../manual/table.ts";
import { median, quantile } from "../statistics.ts";
import { inTurn, Load, UNLOCK, type Line } from "./load.ts";
import { ask, pidsOf, Testbed, type CapacityRun } from "./testbed.ts";

interface Round {
  readonly rate: number;
  readonly p99Ms: number;
  /** The first node leads a settled cluster. */
  readonly nodes: readonly {
    readonly mainCores: number;
    readonly cores: number;
    readonly bytes: number;
  }[];
}

export interface PeakRow {
  readonly offered: number;
  readonly rounds: readonly Round[];
}

const FULL = {
  connections: 5_000,
  rates: [2_500, 5_000, 10_000],
  holdMs: 2_000,
  warmUpMs: 20_000,
  roundMs: 4_000,
};
const SHORT = { connections: 30, rates: [500], holdMs: 20, warmUpMs: 0, roundMs: 300 };

export async function measurePeak(run: CapacityRun): Promise<PeakRow[]> {
  const { connections, rates, holdMs, warmUpMs, roundMs } = run.short ? SHORT : FULL;
  return Testbed.with(run.directory, async (testbed) => {
    const cluster = await testbed.cluster(3, []);
    await ask(cluster, "SCRIPT", "LOAD", UNLOCK);
    const lines: Line[] = [];
    while (lines.length < connections)
      lines.push(await testbed.line(cluster.clientPort(1 + (lines.length % 3))));
    // Each connection may wait for one reply, besides the locks that it holds.
    const workersAt = (rate: number): number => connections + (rate * holdMs) / 1000;
    const load = new Load({
      route: inTurn(lines),
      holdMs,
      rate: median(rates),
      workers: workersAt(median(rates)),
    });
    await sleep(warmUpMs);
    const rows: PeakRow[] = [];
    for (const rate of rates) {
      load.demand = { ...load.demand, rate, workers: workersAt(rate) };
      await sleep(2 * holdMs);
      const rounds: Round[] = [];
      while (rounds.length < run.rounds)
        rounds.push(await measureRound(load, pidsOf(cluster), roundMs));
      rows.push({ offered: rate, rounds });
      run.progress(
        `${rate} per second: p99 ${rounds.map(({ p99Ms }) => rounded(p99Ms)).join(", ")} ms`,
      );
    }
    await load.stop();
    if (load.failures.length > 0) throw new Error(`a request failed: ${load.failures[0]}`);
    return rows;
  });
}

async function measureRound(load: Load, pids: readonly number[], roundMs: number): Promise<Round> {
  const before = pids.map((pid) => ({
    pid,
    micros: mainThreadMicros(pid),
    used: processorSeconds(pid) ?? NaN,
  }));
  load.take();
  await sleep(roundMs);
  const { seconds, timesMs } = load.take();
  const nodes = before.map(({ pid, micros, used }) => ({
    mainCores: (mainThreadMicros(pid) - micros) / 1e6 / seconds,
    cores: ((processorSeconds(pid) ?? NaN) - used) / seconds,
    bytes: processMemory(pid).resident,
  }));
  return { rate: timesMs.length / seconds, p99Ms: quantile(timesMs, 0.99), nodes };
}

export function peakTable(rows: readonly PeakRow[]): Table {
  return {
    head: [
      "offered per second",
      "served",
      "p99",
      "main thread, cores",
      "all threads, cores",
      "memory, MB",
    ],
    rows: rows.map(({ offered, rounds }) => {
      const ofNodes = (
        field: keyof Round["nodes"][number],
        show: (value: number) => string,
      ): string =>
        [0, 1, 2]
          .map((node) => show(median(rounds.map(({ nodes }) => nodes[node]?.[field] ?? NaN))))
          .join("; ");
      const p99s = rounds.map(({ p99Ms }) => p99Ms);
      return [
        rounded(offered),
        rounded(median(rounds.map(({ rate }) => rate))),
        `${rounded(Math.min(...p99s))} to ${rounded(Math.max(...p99s))} ms`,
        ofNodes("mainCores", (cores) => cores.toFixed(2)),
        ofNodes("cores", (cores) => cores.toFixed(2)),
        ofNodes("bytes", (bytes) => rounded(Math.round(bytes / 2 ** 20))),
      ];
    }),
  };
}

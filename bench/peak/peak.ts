/** Offers the peak load to direct nodes and to the generated deployment. */
import { setTimeout as sleep } from "node:timers/promises";
import { generatedDeployment } from "../deployments/generated.ts";
import { PAXLOCK, type Servers } from "../faults/systems.ts";
import { NO_INSTRUMENTS, Testbed } from "../faults/testbed.ts";
import { machineTicks, mainThreadMicros } from "../machine.ts";
import { residentBytes, usageOf } from "../peers/usage.ts";
import type { CapacityRun } from "../scale/testbed.ts";
import { median, quantile } from "../statistics.ts";
import { PeakLoad, type Demand } from "./load.ts";
import { loadScripts, LOCKS } from "./locks.ts";
import { peakCells, type PeakRow } from "./results.ts";

const FULL = {
  connections: 5_000,
  rates: [5_000, 10_000],
  holdMs: 2_000,
  /** The rates that precede the first measurement. Cold nodes would fall behind at the full rate. */
  warmUpRates: [1_000, 2_500, 5_000, 5_000],
  /** Longer than a hold, so that the releases have reached the rate of the acquisitions. */
  settleMs: 4_000,
  roundMs: 4_000,
};
const SHORT: typeof FULL = {
  connections: 30,
  rates: [500],
  holdMs: 20,
  warmUpRates: [],
  settleMs: 200,
  roundMs: 500,
};

export async function measurePeak(run: CapacityRun): Promise<PeakRow[]> {
  return [
    ...(await measureSystem("direct", PAXLOCK, run)),
    ...(await measureSystem("deployed", generatedDeployment({ alwaysChoose: true }), run)),
  ];
}

async function measureSystem(name: string, servers: Servers, run: CapacityRun): Promise<PeakRow[]> {
  const { connections, rates, holdMs, warmUpRates, settleMs, roundMs } = run.short ? SHORT : FULL;
  await using testbed = new Testbed(servers, run.directory, NO_INSTRUMENTS);
  await testbed.startAll();
  const ports = testbed.members.map((member) => testbed.applicationPort(member));
  for (const port of ports) await loadScripts(port, [LOCKS.simple]);
  using load = new PeakLoad(ports, { connections, holdMs });
  await load.open();

  const settle = async (demand: Demand): Promise<void> => {
    load.offer(demand);
    await sleep(settleMs);
  };
  const measure = async (demand: Demand): Promise<PeakRow> => {
    // The backlog of one case must not count in the next.
    await load.drain();
    await settle(demand);
    const row = {
      system: name,
      ...demand,
      ...(await observe(testbed, load, run.rounds * roundMs)),
    };
    run.progress(peakCells(row).join(" | "));
    return row;
  };

  const rows: PeakRow[] = [];
  for (const rate of warmUpRates) await settle({ lock: "simple", rate });
  for (const rate of rates) rows.push(await measure({ lock: "simple", rate }));
  return rows;
}

async function observe(testbed: Testbed<Servers>, load: PeakLoad, forMs: number) {
  const nodes = testbed.members.map((member) => testbed.server(member).pid);
  const agents = testbed.agents.map(({ pid }) => pid);
  const read = () => ({
    atSeconds: performance.now() / 1_000,
    nodeSeconds: usageOf(nodes, null).processorSeconds,
    agentSeconds: usageOf(agents, null).processorSeconds,
    mainMicros: nodes.map(mainThreadMicros),
    ticks: machineTicks(),
    bytes: residentBytes([...nodes, ...agents]),
  });
  const start = read();
  load.take();
  await sleep(forMs);
  const { grantsMs, errors } = load.take();
  const end = read();
  const seconds = end.atSeconds - start.atSeconds;
  const mainMicros = end.mainMicros.map((micros, at) => micros - (start.mainMicros[at] ?? NaN));
  return {
    seconds,
    served: grantsMs.length / seconds,
    latency:
      grantsMs.length === 0
        ? null
        : { medianMs: median(grantsMs), p99Ms: quantile(grantsMs, 0.99) },
    errors,
    nodeCores: (end.nodeSeconds - start.nodeSeconds) / seconds,
    agentCores: (end.agentSeconds - start.agentSeconds) / seconds,
    idleShare: (end.ticks.idle - start.ticks.idle) / (end.ticks.total - start.ticks.total),
    busiestMicros: grantsMs.length === 0 ? null : Math.max(...mainMicros) / grantsMs.length,
    startBytes: start.bytes,
    endBytes: end.bytes,
  };
}

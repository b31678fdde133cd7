/**
 * Measures how the cost of a lock/unlock pair grows with the number of held locks and of groups. Clusters that differ
 * in one parameter take turns. The cost is the CPU time of all nodes per pair.
 */
import { randomUUID } from "node:crypto";
import { fillLocks, uniqueOwner } from "../fill.ts";
import type { Summary } from "../statistics.ts";
import { ratioOf, summarize } from "../statistics.ts";
import { runSteps } from "./run-client.ts";
import type { PeersScale } from "./scale.ts";
import type { RunningService } from "./servers/contract.ts";
import { paxlockService } from "./servers/paxlock.ts";
import { untilQuiet } from "./services.ts";
import type { Settling } from "./warm-up.ts";

export interface GrowthRun {
  readonly directory: string;
  readonly rounds: number;
  readonly growth: PeersScale["growth"];
  /** Applies to the first round. */
  readonly settling: Settling;
  readonly progress: (line: string) => void;
}

/** The results for one parameter, at a low and a high value. */
export interface Growth {
  readonly name: string;
  /** CPU seconds of all nodes for a thousand pairs. */
  readonly few: Summary;
  readonly many: Summary;
  /** The cost at the high value divided by the cost at the low value, per round. */
  readonly factor: Summary;
}

const HELD_MS = 3_600_000;

export function measureLockGrowth(run: GrowthRun): Promise<Growth> {
  return compare(run, {
    what: "held locks",
    sizes: run.growth.locks,
    options: () => [],
    fill: async (service, count) => {
      const [port] = service.ports;
      if (port === undefined) throw new Error("there is no node");
      await fillLocks({ port, count, leaseMs: HELD_MS, owner: uniqueOwner });
    },
  });
}

export function measureGroupGrowth(run: GrowthRun): Promise<Growth> {
  return compare(run, {
    what: "groups",
    sizes: run.growth.groups,
    options: (count) => ["--groups", String(count)],
    fill: () => Promise.resolve(),
  });
}

interface Axis {
  readonly what: string;
  readonly sizes: readonly [few: number, many: number];
  readonly options: (size: number) => readonly string[];
  readonly fill: (service: RunningService, size: number) => Promise<void>;
}

async function compare(run: GrowthRun, axis: Axis): Promise<Growth> {
  const { directory, rounds, growth, settling, progress } = run;
  const first = { ...growth, duration: { ...growth.duration, settling } };
  const services: RunningService[] = [];
  const costs = axis.sizes.map((): number[] => []);
  try {
    for (const size of axis.sizes) {
      const name = `growth-${axis.what.replace(" ", "-")}-${size}`;
      const service = await paxlockService(axis.options(size), name).start(directory);
      services.push(service);
      await axis.fill(service, size);
    }
    await untilQuiet(services);
    for (let round = 1; round <= rounds; round += 1) {
      for (const [index, service] of services.entries()) {
        const cost = await costOf(service, round === 1 ? first : growth);
        costs[index]?.push(cost);
        const micros = (cost * 1000).toFixed(1);
        progress(`round ${round}: ${axis.sizes[index] ?? 0} ${axis.what}: ${micros} µs of servers`);
      }
    }
  } finally {
    await Promise.all(services.map((service) => service.stop()));
  }
  const [few, many] = costs.map(summarize);
  const factor = ratioOf(many ?? null, few ?? null);
  if (few === undefined || many === undefined || factor === null) {
    throw new Error("nothing was measured");
  }
  const [from, to] = axis.sizes.map((size) => size.toString().replace(/\B(?=(\d{3})+$)/g, ","));
  return { name: `${from ?? ""} to ${to ?? ""} ${axis.what}`, few, many, factor };
}

/** CPU seconds of all nodes for a thousand pairs. */
async function costOf(
  service: RunningService,
  { workers, duration }: PeersScale["growth"],
): Promise<number> {
  const [result] = await runSteps({
    client: "redis-script",
    targets: service.ports.map((port) => [port]),
    firstTarget: 0,
    serverPids: service.pids(),
    device: null,
    name: randomUUID(),
    steps: [{ kind: "pairs", workers, ...duration }],
  });
  if (result === undefined || result.pairs === 0) throw new Error("no lock was taken and freed");
  return (result.serverSeconds * 1000) / result.pairs;
}

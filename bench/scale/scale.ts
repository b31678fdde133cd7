/**
 * Scale-out: the throughput of six and nine nodes relative to three, if every node has the same share of a core.
 *
 * The speed of a shared machine varies from second to second, and falls with the number of busy processes. The
 * three-node cluster therefore runs at the same time as the larger one, and only their ratio counts.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../test/support/until.ts";
import { mainThreadMicros } from "../machine.ts";
import type { Table } from "../manual/table.ts";
import { pivot } from "../manual/table.ts";
import { summarize, type Summary } from "../statistics.ts";
import { untilBalanced } from "./balanced.ts";
import { inOrder, Load, UNLOCK, type Demand, type Route } from "./load.ts";
import { SlotRouter } from "./slot-router.ts";
import { ask, pidsOf, Testbed, timersFor, type CapacityRun } from "./testbed.ts";

export interface ScaleRow {
  readonly clients: string;
  readonly nodes: number;
  /** The throughput relative to three nodes, round by round. */
  readonly gain: Summary;
}

const CLIENTS = [
  "route by slot",
  "spread evenly",
  "spread over agents",
  "all on one node",
] as const;
type Clients = (typeof CLIENTS)[number];

interface Setup {
  readonly pids: readonly number[];
  readonly routes: Readonly<Record<Clients, Route>>;
}

const CONTROL = "control: independent clusters";

/** Twelve nodes, their other threads and the clients must fit on two cores. */
const SHARE = 0.08;
const WARM_UP_MS_PER_NODE = 5_000;
const WORKERS_PER_NODE = 400;
const FULL = { sizes: [6, 9], settleMs: 1_500, roundMs: 8_000, share: SHARE };
const SHORT = { sizes: [6], settleMs: 0, roundMs: 300, share: 1 };

export async function measureScale(run: CapacityRun): Promise<ScaleRow[]> {
  const { sizes } = run.short ? SHORT : FULL;
  const rows: ScaleRow[] = [];
  for (const nodes of sizes) {
    await withSetups([3, nodes], run, async (setups) => {
      for (const clients of CLIENTS)
        rows.push({ clients, nodes, gain: gainOf(await measure(setups, clients, run), 1) });
    });
  }
  if (run.short) return rows;
  await withSetups([3, 3, 3, 3], run, async (setups) => {
    const rounds = await measure(setups, "route by slot", run);
    for (const nodes of sizes)
      rows.push({ clients: CONTROL, nodes, gain: gainOf(rounds, nodes / 3) });
  });
  return rows;
}

/** Each comparison has new clusters, because one that has run for minutes is about a tenth faster. */
async function withSetups(
  sizes: readonly number[],
  run: CapacityRun,
  body: (setups: readonly Setup[]) => Promise<void>,
): Promise<void> {
  await Testbed.with(run.directory, async (testbed) => {
    const setups: Setup[] = [];
    for (const nodes of sizes) setups.push(await prepare(testbed, nodes, run));
    await testbed.limit(
      setups.flatMap(({ pids }) => pids),
      (run.short ? SHORT : FULL).share,
    );
    await body(setups);
  });
}

export function scaleTable(rows: readonly ScaleRow[]): Table {
  return pivot(
    "clients",
    rows.map(({ clients, nodes, gain: { median, min, max } }) => [
      clients,
      `${nodes} nodes`,
      `${median.toFixed(2)} (${min.toFixed(2)} to ${max.toFixed(2)})`,
    ]),
  );
}

/** Each round has the reference's throughput first. The next `clusters` values are added up. */
function gainOf(rounds: readonly (readonly number[])[], clusters: number): Summary {
  return summarize(
    rounds.map(
      ([reference = NaN, ...others]) =>
        others.slice(0, clusters).reduce((sum, one) => sum + one) / reference,
    ),
  );
}

/** Starts a cluster, and lets the balancer arrange it. */
async function prepare(testbed: Testbed, nodes: number, run: CapacityRun): Promise<Setup> {
  const { share } = run.short ? SHORT : FULL;
  const cluster = await testbed.cluster(nodes, [
    "--replicas",
    "3",
    "--balance-interval",
    "2000",
    ...timersFor(share),
  ]);
  await untilBalanced(cluster);
  await ask(cluster, "PAXOS.BALANCE", "OFF");
  await ask(cluster, "SCRIPT", "LOAD", UNLOCK);
  const lines = await Promise.all(
    cluster.ids.map(async (id) => testbed.line(cluster.clientPort(id))),
  );
  const agentLines = await Promise.all(
    cluster.ids.map(async (id) => testbed.line(await testbed.agent(cluster.clientPort(id)))),
  );
  const router = new SlotRouter(testbed, cluster.doorPort(1, "cluster"));
  await until(
    "every node advertises slots",
    async () => (await router.refresh()).lines.size === nodes,
  );
  const routes = {
    "route by slot": router.route,
    "spread evenly": inOrder(lines),
    "spread over agents": inOrder(agentLines),
    "all on one node": inOrder(lines.slice(0, 1)),
  };
  const setup = { pids: pidsOf(cluster), routes };
  if (!run.short) await warmUp(setup);
  await router.refresh();
  // Sentinel clients start on the leader, and stay on that node when the cluster grows.
  if (nodes === 3) await ask(cluster, "PAXOS.HANDOVER", 0, 1);
  return setup;
}

/** Few workers exercise the code that runs once per log entry, and many the code that runs once per request. */
async function warmUp({ pids, routes }: Setup): Promise<void> {
  const demands = [400, 20, 20, 400].flatMap((workers) =>
    CLIENTS.toReversed().map((clients) => ({
      route: routes[clients],
      workers: workers * pids.length,
    })),
  );
  for (const demand of demands)
    await underLoad([demand], async () =>
      sleep((WARM_UP_MS_PER_NODE * pids.length) / demands.length),
    );
}

/** Returns the pairs per second of each setup in each round. */
async function measure(
  setups: readonly Setup[],
  clients: Clients,
  run: CapacityRun,
): Promise<number[][]> {
  const { settleMs, roundMs, share } = run.short ? SHORT : FULL;
  const pids = setups.flatMap((setup) => setup.pids);
  const rounds: number[][] = [];
  const demands = setups.map((setup) => ({
    route: setup.routes[clients],
    // One node cannot serve more workers because the cluster is larger.
    workers: WORKERS_PER_NODE * (clients === "all on one node" ? 3 : setup.pids.length),
  }));
  await underLoad(demands, async (loads) => {
    await sleep(settleMs);
    for (const load of loads) load.take();
    while (rounds.length < run.rounds) {
      const before = pids.map(mainThreadMicros);
      await sleep(roundMs);
      // A short round may end before its first replies.
      if (run.short) await Promise.all(loads.map(async (load) => load.stop()));
      const rates = loads.map((load) => load.take()).map(({ pairs, seconds }) => pairs / seconds);
      const used = pids.map(
        (pid, at) => (mainThreadMicros(pid) - (before[at] ?? 0)) / (10 * roundMs * share),
      );
      run.progress(
        `${clients}: ${rates.map(Math.round).join(", ")} pairs/s; % of each share: ${used.map(Math.round).join(" ")}`,
      );
      rounds.push(rates);
    }
  });
  return rounds;
}

async function underLoad(
  demands: readonly Demand[],
  body: (loads: readonly Load[]) => Promise<void>,
): Promise<void> {
  const loads = demands.map((demand) => new Load(demand));
  await body(loads);
  await Promise.all(loads.map(async (load) => load.stop()));
  const [failure] = loads.flatMap(({ failures }) => failures);
  if (failure !== undefined) throw new Error(`a request failed: ${failure}`);
}

/**
 * Scale-out: the main-thread CPU time that a lock/unlock pair costs at the busiest node. Its inverse is the throughput
 * of the cluster if every node has its own core, so a small machine can measure it.
 *
 * The cost of a pair depends heavily on the batch size. Free-running clients would distort the comparison, because nodes
 * that wait for a core form larger batches. So the load comes in waves: every node gets the same number of pipelined
 * requests on average, and the next wave starts when all of them are answered.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { hashSlot } from "../src/base/hash-slot.ts";
import type { RawReply } from "../src/client/link.ts";
import { readRoutes } from "../src/client/replies.ts";
import { move, openGroups, taken, textOf } from "../test/support/moves.ts";
import { PaxlockCluster } from "../test/support/paxlock-cluster.ts";
import type { RespClient } from "../test/support/resp-client.ts";
import { until } from "../test/support/until.ts";
import { mainThreadMicros } from "./machine.ts";
import { table } from "./report.ts";
import { ratios, summarize, type Summary } from "./statistics.ts";

export interface ScaleRun {
  /** An empty directory for the data of the nodes. */
  readonly directory: string;
  readonly rounds: number;
  /** A short run leaves out the controls, because starting their nodes takes most of its time. */
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

export interface ScaleRow {
  readonly name: string;
  /** Main-thread CPU time of the busiest node, divided by the pairs of the whole cluster. */
  readonly microsPerPair: Summary;
  /** The throughput relative to three nodes, round by round. */
  readonly speedup: Summary;
  readonly target: number | null;
  /** Null without a target, and in a short run. */
  readonly reached: boolean | null;
  /** The mean batch size. Rows are comparable only if it is similar. */
  readonly requestsPerEntry: number;
  /** The fraction of all keys that each node stores. */
  readonly keyShares: readonly number[];
}

interface Node {
  readonly pid: number;
  readonly client: RespClient;
}

interface Setup {
  readonly name: string;
  readonly nodes: readonly Node[];
  /** One node of each cluster. */
  readonly observers: readonly Node[];
  /** Returns the index of the node that gets the requests for a key. */
  readonly route: (key: string, index: number) => number;
  readonly target?: number;
  /** The number of nodes that store each key. @default 3 */
  readonly copies?: number;
}

interface Sample {
  readonly microsPerPair: number;
  readonly requestsPerEntry: number;
}

/** A round alternates between the setups `turns` times, so that slow periods of the machine affect all of them. */
const FULL = { warmUpMs: 6_000, turns: 5, turnMs: 1_500 };
const SHORT = { warmUpMs: 0, turns: 1, turnMs: 100 };
const REQUESTS_PER_NODE = 50;
const KEYS = Array.from({ length: 60_000 }, (_, index) => `lock:${index}`);
const SHARE_KEYS = Array.from({ length: 1_000 }, (_, index) => `held:${index}`);
const LEASE_MS = 60_000;
const TARGET = 1.8;

export async function measureScale(run: ScaleRun): Promise<ScaleRow[]> {
  const clusters: PaxlockCluster[] = [];
  const start = async (nodes: number): Promise<PaxlockCluster> => {
    const scratch = join(run.directory, `scale-${clusters.length}`);
    mkdirSync(scratch);
    const cluster = await PaxlockCluster.prepare({ nodes }, scratch);
    clusters.push(cluster);
    await cluster.startAll();
    return cluster;
  };
  try {
    return await measureSetups(run, await startSetups(run, start));
  } finally {
    for (const cluster of clusters) await cluster.destroy();
  }
}

export function scaleTable(rows: readonly ScaleRow[]): string {
  const spread = ({ median, min, max }: Summary, digits: number): string =>
    `${median.toFixed(digits)} (${min.toFixed(digits)}–${max.toFixed(digits)})`;
  return table(
    [
      ...["cluster", "busiest node, µs per pair", "relative throughput", "target", "reached"],
      ...["requests per log entry", "keys on each node, %"],
    ],
    rows.map((row) => [
      row.name,
      spread(row.microsPerPair, 1),
      spread(row.speedup, 2),
      row.target === null ? "" : `≥ ${row.target.toFixed(2)}`,
      row.reached === null ? "" : row.reached ? "yes" : "NO",
      row.requestsPerEntry.toFixed(0),
      row.keyShares.map((share) => Math.round(100 * share)).join(" "),
    ]),
  );
}

/** The first setup is the baseline. */
async function startSetups(
  run: ScaleRun,
  start: (nodes: number) => Promise<PaxlockCluster>,
): Promise<Setup[]> {
  const spread = (name: string, ...clusters: readonly (readonly Node[])[]): Setup => {
    const nodes = clusters.flat();
    const observers = clusters.flatMap((cluster) => cluster.slice(0, 1));
    return { name, nodes, observers, route: (_, index) => index % nodes.length };
  };
  const three = await connect(await start(3));
  const placed = await start(6);
  const route = await placeOnTwoTriples(placed);
  const six = await connect(placed);
  const setups = [
    spread("3 nodes", three),
    { ...spread("6 nodes, routing clients", six), route, target: TARGET },
    spread("6 nodes, non-routing clients", six),
  ];
  if (run.short) return setups;
  return [
    ...setups,
    spread("control: 2 clusters of 3 nodes", three, await connect(await start(3))),
    { ...spread("control: 6 voters in one group", await connect(await start(6))), copies: 6 },
  ];
}

async function connect(cluster: PaxlockCluster): Promise<Node[]> {
  return Promise.all(
    cluster.ids.map(async (id) => {
      const node = cluster.node(id);
      return { pid: node.pid, client: await node.client() };
    }),
  );
}

/** Sets up the layout that the balancer aims for. Returns the rule by which `paxlock/client` picks a node. */
async function placeOnTwoTriples(cluster: PaxlockCluster): Promise<Setup["route"]> {
  const admin = await cluster.node(1).client();
  await taken(admin, "PAXOS.REPLICAS", 3);
  await taken(admin, "PAXOS.BALANCE", "OFF");
  await openGroups(admin, 3);
  await move(admin, "SLOTS", "0-8191", "TO", 1);
  await move(admin, "SLOTS", "8192-16383", "TO", 2);
  const routes = await until("two groups own all slots", async () => {
    const found = readRoutes((await taken(admin, "LOCK.ROUTES")) as RawReply).routes;
    const ranges = found.flatMap((route) => route.ranges).join(" ");
    return ranges === "0,8191 8192,16383" ? found : null;
  });
  if (new Set(routes.flatMap(({ hosts }) => hosts)).size !== 6) {
    throw new Error(`the groups share a node: ${JSON.stringify(routes)}`);
  }
  return (key) => {
    const slot = hashSlot(key);
    const hosts = routes[slot < 8192 ? 0 : 1]?.hosts ?? [];
    return (hosts[slot % hosts.length] ?? 0) - 1;
  };
}

async function measureSetups(run: ScaleRun, setups: readonly Setup[]): Promise<ScaleRow[]> {
  const { warmUpMs, turns, turnMs } = run.short ? SHORT : FULL;
  for (const setup of setups) await sendWaves(setup, warmUpMs);
  const samples = setups.map((): Sample[] => []);
  for (let round = 1; round <= run.rounds; round += 1) {
    const totals = setups.map(({ nodes }) => ({
      micros: nodes.map(() => 0),
      pairs: 0,
      entries: 0,
    }));
    for (let turn = 0; turn < turns; turn += 1) {
      for (const [index, total] of totals.entries()) {
        await addTurn(setups[index] as Setup, turnMs, total);
      }
    }
    for (const [index, { micros, pairs, entries }] of totals.entries()) {
      const microsPerPair = Math.max(...micros) / pairs;
      samples[index]?.push({ microsPerPair, requestsPerEntry: (2 * pairs) / entries });
      const each = micros.map((used) => (used / pairs).toFixed(1)).join(" ");
      run.progress(`round ${round}, ${setups[index]?.name}: µs per pair at each node: ${each}`);
    }
  }
  const costs = samples.map((rounds) => rounds.map(({ microsPerPair }) => microsPerPair));
  const rows: ScaleRow[] = [];
  for (const [index, setup] of setups.entries()) {
    const { name, target = null } = setup;
    const speedup = ratios(costs[0] ?? [], costs[index] ?? []);
    const batches = (samples[index] ?? []).map(({ requestsPerEntry }) => requestsPerEntry);
    rows.push({
      ...{ name, microsPerPair: summarize(costs[index] ?? []), speedup, target },
      reached: target === null || run.short ? null : speedup.median >= target,
      requestsPerEntry: summarize(batches).median,
      keyShares: await keyShares(setup),
    });
  }
  return rows;
}

async function addTurn(
  setup: Setup,
  durationMs: number,
  total: { micros: number[]; pairs: number; entries: number },
): Promise<void> {
  total.entries -= await appliedEntries(setup);
  const before = setup.nodes.map(({ pid }) => mainThreadMicros(pid));
  total.pairs += await sendWaves(setup, durationMs);
  total.micros = setup.nodes.map(
    ({ pid }, node) => (total.micros[node] ?? 0) + mainThreadMicros(pid) - (before[node] ?? 0),
  );
  total.entries += await appliedEntries(setup);
}

/** Sends at least one wave. Returns the number of lock/unlock pairs. */
async function sendWaves(setup: Setup, durationMs: number): Promise<number> {
  const size = REQUESTS_PER_NODE * setup.nodes.length;
  const endMs = performance.now() + durationMs;
  let pairs = 0;
  do {
    const start = pairs % KEYS.length;
    const keys = KEYS.slice(start, start + size);
    await acquire(setup, keys);
    await release(setup, keys);
    pairs += size;
  } while (performance.now() < endMs);
  return pairs;
}

async function acquire(setup: Setup, keys: readonly string[]): Promise<void> {
  await send(setup, keys, (key) => ["LOCK.ACQUIRE", key, "bench", LEASE_MS], Array.isArray);
}

async function release(setup: Setup, keys: readonly string[]): Promise<void> {
  await send(
    setup,
    keys,
    (key) => ["LOCK.RELEASE", key, "bench"],
    (reply) => reply === 1,
  );
}

async function send(
  { name, nodes, route }: Setup,
  keys: readonly string[],
  command: (key: string) => readonly (string | number)[],
  isSuccess: (reply: unknown) => boolean,
): Promise<void> {
  const batches = nodes.map((): (readonly (string | number)[])[] => []);
  for (const [index, key] of keys.entries()) batches[route(key, index)]?.push(command(key));
  const replies = await Promise.all(
    nodes.map(async ({ client }, node) => client.pipeline(batches[node] ?? [])),
  );
  const failure = replies.flat().find((reply) => !isSuccess(reply));
  if (failure !== undefined) throw new Error(`${name}: a request failed: ${textOf(failure)}`);
}

/** Returns the sum of the applied log indexes of all groups. */
async function appliedEntries({ observers }: Setup): Promise<number> {
  let entries = 0;
  for (const { client } of observers) {
    const info = textOf(await client.call("INFO", "paxlock"));
    for (const [, index] of info.matchAll(/^group\d+:.*?applied_slot=(\d+)/gm))
      entries += Number(index);
  }
  return entries;
}

async function keyShares(setup: Setup): Promise<number[]> {
  await acquire(setup, SHARE_KEYS);
  const hostedKeys = async ({ client }: Node): Promise<number> =>
    Number(/^hosted_keys:(\d+)/m.exec(textOf(await client.call("INFO", "paxlock")))?.[1]);
  const counts = await until("all followers have applied the locks", async () => {
    const found = await Promise.all(setup.nodes.map(hostedKeys));
    const total = found.reduce((sum, count) => sum + count);
    return total >= (setup.copies ?? 3) * SHARE_KEYS.length ? found : null;
  });
  await release(setup, SHARE_KEYS);
  return counts.map((count) => count / SHARE_KEYS.length);
}

/**
 * Compares a three-node cluster of this build with clusters of other commits, and with this build used by a tenant. All
 * clusters stay up and take turns at each load. Each round starts with a different cluster and node.
 */
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { RespClient } from "../test/support/resp-client.ts";
import type { ClientKind, Login } from "./peers/clients/contract.ts";
import type { Step } from "./peers/order.ts";
import { runSteps } from "./peers/run-client.ts";
import { FULL_SCALE } from "./peers/scale.ts";
import type { Cluster } from "./peers/servers/contract.ts";
import { paxlockService } from "./peers/servers/paxlock.ts";
import { usageOf } from "./peers/usage.ts";
import { acquireOwn, HELD_MS } from "./redis/measurements.ts";
import { runLoad, type Load } from "./redis/redis-benchmark.ts";
import type { LoadRow } from "./report.ts";
import { median, ratios, summarize } from "./statistics.ts";

export interface BuildsRun {
  readonly directory: string;
  /** Built checkouts of other commits. */
  readonly beside: readonly string[];
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

interface Contestant {
  readonly name: string;
  readonly root?: URL;
  readonly login?: Login;
}

interface Running extends Contestant {
  readonly cluster: Cluster;
  /** The leader's port comes first. */
  readonly ports: readonly number[];
}

interface Turn {
  readonly perSecond: number;
  /** The CPU time of all nodes per operation, in µs. */
  readonly micros: number;
}

type Workload = (running: Running) => Promise<Turn>;
type NamedLoad = [name: string, measure: Workload];

const TIMES = { warmUpMs: 700, measureMs: 1_500 };

/** Rounds that do not count: on two cores, V8 compiles for the first ten seconds under load. */
const FIRST_WARM_UPS = 6;

const OURS: Contestant = { name: "this build" };
const TENANT: Contestant = { name: "a tenant", login: { username: "bench", password: "bench" } };

export async function measureBuilds(run: BuildsRun): Promise<LoadRow[]> {
  const rows = await measureClusters(run, [], workloads(run.short));
  if (run.short) return rows;
  const pairs = byClient("redis-script", { kind: "pairs", workers: 100, ...TIMES });
  const name = "pairs, SET NX PX, 100 workers, 64 groups";
  return [...rows, ...(await measureClusters(run, ["--groups", "64"], [[name, pairs]]))];
}

async function measureClusters(
  run: BuildsRun,
  flags: readonly string[],
  loads: readonly NamedLoad[],
): Promise<LoadRow[]> {
  const contestants = [OURS, TENANT, ...run.beside.map(otherBuild)];
  const all: Running[] = [];
  const rows: LoadRow[] = [];
  try {
    for (const each of contestants) all.push(await start(each, flags, run.directory));
    for (const [name, measure] of loads) {
      const turns = all.map((): Turn[] => []);
      const warmUps = rows.length === 0 ? FIRST_WARM_UPS : 1;
      for (let round = run.short ? 0 : -warmUps; round < run.rounds; round += 1) {
        for (const [index, each] of rotated([...all.entries()], round)) {
          const turn = await measure({ ...each, ports: rotated(each.ports, round) });
          if (round < 0) continue;
          turns[index]?.push(turn);
          run.progress(`round ${round + 1}: ${name}, ${each.name}: ${turn.perSecond.toFixed(0)}/s`);
        }
      }
      rows.push(...rowsOf(name, contestants, turns));
    }
  } finally {
    await Promise.all(all.map(({ cluster }) => cluster.stop()));
  }
  return rows;
}

function otherBuild(checkout: string): Contestant {
  const path = resolve(checkout);
  if (!existsSync(join(path, "dist/cli/main.js"))) {
    throw new Error(`${checkout} has no build of Paxlock: run npm ci and npm run build there`);
  }
  return { name: basename(path), root: pathToFileURL(`${path}/`) };
}

async function start(
  contestant: Contestant,
  flags: readonly string[],
  folder: string,
): Promise<Running> {
  const { root, login } = contestant;
  const cluster = await paxlockService(flags, randomUUID(), root).start(folder);
  if (login !== undefined) {
    const admin = await RespClient.connect({ port: cluster.ports[0] ?? NaN });
    // These limits are checked on each request, but never reached.
    await admin.call("TENANT", "SET", "bench", "RATE", "10000000", "LOCKS", "10000000");
    const rules = ["on", `>${login.password}`, "~*", "&*", "+@all", "tenant=bench"];
    await admin.call("ACL", "SETUSER", login.username, ...rules);
    admin.close();
  }
  const ports = rotated(cluster.ports, await cluster.leader());
  return { ...contestant, cluster, ports };
}

function rotated<T>(items: readonly T[], by: number): T[] {
  const first = by % items.length;
  return [...items.slice(first), ...items.slice(0, first)];
}

function workloads(short: boolean): NamedLoad[] {
  const times = short ? { warmUpMs: 100, measureMs: 1_000 } : TIMES;
  const pairs = (client: ClientKind, workers: number): Workload =>
    byClient(client, { kind: "pairs", workers, ...times });
  const queues = { kind: "contended", workers: 150, locks: 15, holdMs: 0, ...times } as const;
  const further: NamedLoad[] = [
    ["pairs, SET NX PX, 500 workers", pairs("redis-script", 500)],
    ["pairs, SET NX PX, 2,000 workers", pairs("redis-script", 2_000)],
    ["pairs, SET NX PX, 10 workers", pairs("redis-script", 10)],
    ["pairs, SET NX PX, 1 worker", pairs("redis-script", 1)],
    ["pairs, LOCK.ACQUIRE, 100 workers", pairs("lock-commands", 100)],
    ["GET at the leader, 50 clients", reading("leader", 50, 50_000)],
    ["GET at a follower, 50 clients", reading("follower", 50, 50_000)],
    ["GET at the leader, 1 client", reading("leader", 1, 4_000)],
    ["hand-offs, 150 clients, 15 locks", byClient("lock-commands", queues)],
    ["the same, kept 50 ms", byClient("lock-commands", { ...queues, holdMs: 50 })],
    ...FULL_SCALE.held.map((step): NamedLoad => [
      "5,000 connections that hold locks",
      byClient("lock-commands", step),
    ]),
  ];
  return [
    ["pairs, SET NX PX, 100 workers", pairs("redis-script", 100)],
    ...(short ? [] : further),
    // These loads run last, because they do not release their locks.
    ["SET NX PX, 50 clients × pipeline 16", taking(short ? 1_600 : 100_000, 16)],
    ...(short ? [] : [["SET NX PX, 50 clients", taking(20_000, 1)] as NamedLoad]),
  ];
}

function byClient(client: ClientKind, step: Step): Workload {
  return async ({ cluster, ports, login }) => {
    const [result] = await runSteps({
      client,
      login,
      targets: ports.map((port) => [port]),
      firstTarget: 0,
      serverPids: cluster.pids(),
      device: null,
      name: randomUUID(),
      steps: [step],
    });
    const { pairs = 0, seconds = 0, serverSeconds = 0 } = result ?? {};
    return { perSecond: pairs / seconds, micros: (serverSeconds * 1e6) / pairs };
  };
}

function taking(requests: number, pipeline: number): Workload {
  // The locks must not expire, because that would use CPU time during the other clusters' turns.
  const load = { clients: 50, pipeline, requests, command: acquireOwn(HELD_MS) };
  return (running) => byRedisBenchmark(running, { ...load, port: running.ports[0] ?? NaN });
}

function reading(at: "leader" | "follower", clients: number, requests: number): Workload {
  const load = { clients, pipeline: 1, requests, command: ["GET", "lock:__rand_int__"] };
  return async (running) => {
    const { cluster } = running;
    const [leader = NaN, follower = NaN] = rotated(cluster.ports, await cluster.leader());
    return byRedisBenchmark(running, { ...load, port: at === "leader" ? leader : follower });
  };
}

async function byRedisBenchmark(
  { cluster, login }: Running,
  load: Omit<Load, "keyspace">,
): Promise<Turn> {
  const used = (): number => usageOf(cluster.pids(), null).processorSeconds;
  const before = used();
  const user = login === undefined ? [] : ["--user", login.username, "-a", login.password];
  const command = [...user, ...load.command];
  const { requestsPerSecond } = await runLoad({ ...load, keyspace: 100_000_000, command });
  return { perSecond: requestsPerSecond, micros: ((used() - before) * 1e6) / load.requests };
}

/** Returns this build's throughput, and a ratio for each other cluster. Each row includes the cluster's CPU time. */
function rowsOf(load: string, all: readonly Contestant[], turns: readonly Turn[][]): LoadRow[] {
  const ours = (turns[0] ?? []).map(({ perSecond }) => perSecond);
  return all.map((each, index) => {
    const rates = (turns[index] ?? []).map(({ perSecond }) => perSecond);
    const serverMicros = median((turns[index] ?? []).map(({ micros }) => micros));
    const row = { target: null, reached: null, clientMicros: null, serverMicros };
    if (each === OURS) return { ...row, name: load, unit: "per second", value: summarize(ours) };
    return each === TENANT
      ? { ...row, name: `- as ${each.name}`, unit: "times", value: ratios(rates, ours) }
      : { ...row, name: `- compared with ${each.name}`, unit: "times", value: ratios(ours, rates) };
  });
}

/** Measures the pause of `paxlock migrate`, and the cost of the agent's relay. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  APPLICATION,
  createRelayed,
  installAgent,
  withTestbed,
  type Testbed,
} from "../../test/migration/relayed-application.ts";
import { taken, textOf } from "../../test/support/moves.ts";
import { RespClient, type ConnectOptions } from "../../test/support/resp-client.ts";
import { OwnerNames } from "../peers/clients/contract.ts";
import { RELEASE_SCRIPT } from "../peers/clients/redis.ts";
import { usageOf } from "../peers/usage.ts";
import { thousands } from "../report.ts";
import { median, quantile } from "../statistics.ts";
import { inOrder } from "./costs.ts";
import type { AgentRun } from "./results.ts";

const SIZES = {
  full: { locks: 10_000, cacheKeys: 100_000, loadMs: 1_000, warmUpMs: 3_000 },
  short: { locks: 100, cacheKeys: 1_000, loadMs: 200, warmUpMs: 0 },
};

const PAUSE_MS_MAX = 1_000;
const LEASE_MS = 600_000;
/** The CPU time is measured with this many connections, and the latency with one. */
const CONNECTIONS = 50;
/** During a move, this many connections of each agent take a lock, with a break after each. */
const PROBES = { connections: 10, breakMs: 20 };

const owners = new OwnerNames();

/** Connections to the locks, and the processes that serve them. */
interface Route {
  readonly clients: readonly RespClient[];
  readonly pids: readonly number[];
  readonly releaseSha: string;
}

export async function measureMigration(run: AgentRun): Promise<void> {
  const { locks, cacheKeys } = SIZES[run.short ? "short" : "full"];
  await withTestbed({ cacheKeys, parent: run.directory }, async (testbed) => {
    const { source, cluster, paxlock } = testbed;
    await createRelayed(testbed, "lock:*");
    await paxlock("app", "create", "plain");
    const [relay, other, plain] = [
      await throughAgent(testbed, "a", APPLICATION),
      await throughAgent(testbed, "b", APPLICATION),
      await throughAgent(testbed, "c", "plain"),
    ];
    const direct = await connect({ port: source.tlsPort, tls: source.tls }, []);
    const nodes = cluster.ids.map((id) => cluster.node(id).pid);
    const held = Array.from({ length: locks }, (_, index) => `lock:held:${index}`);
    await requireAll(
      relay,
      "OK",
      held.map((key) => ["SET", key, "owner", "NX", "PX", LEASE_MS]),
    );

    const move = async (round: number, action: string, side: string): Promise<void> => {
      const pauseMs = await longestWait([relay, other], async () => testbed.migrate(action));
      await requireAll(
        other,
        "owner",
        held.map((key) => ["GET", key]),
      );
      const name = `move of ${thousands(locks)} held locks to ${side}: longest wait`;
      // An operator's move runs on code that V8 has not compiled yet.
      if (round === 0) run.record(`first ${name}`, pauseMs, "ms", PAUSE_MS_MAX);
      else run.record(`later ${name}`, pauseMs, "ms", PAUSE_MS_MAX);
    };
    for (let round = 0; round < run.rounds; round += 1) {
      const toRedis = { reference: direct, relay, servers: [source.master.pid] };
      await compare(run, round, "relay to Redis, relative to a direct connection", toRedis);
      await move(round, "move", "Paxlock");
      const toPaxlock = { reference: plain, relay, servers: nodes };
      await compare(run, round, "relay to Paxlock, relative to an agent without it", toPaxlock);
      await move(round, "back", "Redis");
    }
    for (const { clients } of [relay, other, plain, direct])
      for (const each of clients) each.close();
  });
}

/** Pins the agent to the leader, because a follower would add a round trip to only some routes. */
async function throughAgent(testbed: Testbed, machine: string, name: string): Promise<Route> {
  const file = join(testbed.cwd, `app-${name}/agent.conf`);
  const leader = `address rediss://127.0.0.1:${testbed.cluster.clientPort(await testbed.cluster.leader())}`;
  const text = readFileSync(file, "utf8");
  writeFileSync(file, text.replace(/^address .*/m, leader).replace(/^follow-nodes .*/m, ""));
  const { port, url, process: agent } = await installAgent(testbed, machine, name);
  return connect({ port }, [agent.pid], ["AUTH", name, new URL(url).password]);
}

async function connect(
  options: ConnectOptions,
  pids: readonly number[],
  login?: readonly string[],
): Promise<Route> {
  const clients: RespClient[] = [];
  let releaseSha = "";
  while (clients.length < CONNECTIONS) {
    const client = await RespClient.connect(options);
    clients.push(client);
    if (login !== undefined) await taken(client, ...login);
    releaseSha = String(await taken(client, "SCRIPT", "LOAD", RELEASE_SCRIPT));
  }
  return { clients, pids, releaseSha };
}

async function requireAll(
  { clients: [client] }: Route,
  expected: string,
  commands: readonly (string | number)[][],
): Promise<void> {
  const wrong = (await client?.pipeline(commands))?.find((reply) => reply !== expected);
  if (wrong !== undefined) throw new Error(`a held lock has the reply ${textOf(wrong)}`);
}

/** Takes and releases locks until `isOver`, and returns the time of each request. */
async function lockRepeatedly(
  client: RespClient,
  { releaseSha }: Route,
  isOver: () => boolean,
  breakMs = 0,
): Promise<number[]> {
  const timesMs: number[] = [];
  const request = async (expected: unknown, ...words: (string | number)[]): Promise<void> => {
    const startMs = performance.now();
    const reply = await client.call(...words);
    timesMs.push(performance.now() - startMs);
    if (reply !== expected) throw new Error(`${words[0]} has the reply ${textOf(reply)}`);
  };
  do {
    const owner = owners.next();
    await request("OK", "SET", `lock:${owner}`, owner, "NX", "PX", LEASE_MS);
    await request(1, "EVALSHA", releaseSha, 1, `lock:${owner}`, owner);
    client.takeRaw();
    if (breakMs > 0) await sleep(breakMs);
  } while (!isOver());
  return timesMs;
}

/** Returns the longest time that any request took during the whole command. */
async function longestWait(
  routes: readonly Route[],
  command: () => Promise<unknown>,
): Promise<number> {
  const over = new AbortController();
  const probes = routes.flatMap((route) =>
    route.clients
      .slice(0, PROBES.connections)
      .map(async (client) =>
        lockRepeatedly(client, route, () => over.signal.aborted, PROBES.breakMs),
      ),
  );
  const [, timesMs] = await Promise.all([
    command().finally(() => over.abort()),
    Promise.all(probes),
  ]);
  return quantile(timesMs.flat(), 1);
}

async function load(route: Route, connections: number, forMs: number): Promise<number[]> {
  const endMs = performance.now() + forMs;
  const isOver = (): boolean => performance.now() >= endMs;
  const clients = route.clients.slice(0, connections);
  return (await Promise.all(clients.map(async (one) => lockRepeatedly(one, route, isOver)))).flat();
}

async function compare(
  { short, record }: AgentRun,
  round: number,
  title: string,
  { reference, relay, servers }: { reference: Route; relay: Route; servers: readonly number[] },
): Promise<void> {
  const { loadMs, warmUpMs } = SIZES[short ? "short" : "full"];
  // After a move, each connection of the relay first connects to its new server.
  const startMs = round === 0 ? warmUpMs : loadMs / 2;
  await Promise.all([reference, relay].map(async (route) => load(route, CONNECTIONS, startMs)));
  const costsOf = (route: Route) => async () => {
    const timesMs = await load(route, 1, loadMs);
    const seconds = (): number => usageOf([...route.pids, ...servers], null).processorSeconds;
    const before = seconds();
    const { length: requests } = await load(route, CONNECTIONS, loadMs);
    return {
      p50: median(timesMs),
      p99: quantile(timesMs, 0.99),
      cpu: (seconds() - before) / requests,
    };
  };
  const [theirs, ours] = await inOrder(round, costsOf(reference), costsOf(relay));
  record(`${title}: median latency`, ours.p50 / theirs.p50, "times");
  record(`${title}: p99 latency`, ours.p99 / theirs.p99, "times");
  record(`${title}: CPU time per request`, ours.cpu / theirs.cpu, "times");
  record(`${title}: added median latency`, 1e3 * (ours.p50 - theirs.p50), "µs");
  record(`${title}: added CPU time per request`, 1e6 * (ours.cpu - theirs.cpu), "µs");
}

/**
 * Tenant isolation on three nodes: the latency of a well-behaved tenant while another one with limits misbehaves.
 *
 * The target is a p99 within three times the undisturbed p99 plus 50 ms, with no failed request and no leader change.
 * Requests are sent on a fixed schedule and timed from when they were due, so a stall counts for every request that it
 * delays. Each workload has a new tenant, so the measurement includes the burst before the tenant is first charged.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { encodeCommand, RespClient } from "../../test/support/resp-client.ts";
import { RespError } from "../../test/support/resp3-reader.ts";
import { processorSeconds } from "../machine.ts";
import { loadTable, reached, type LoadRow, type Unit } from "../report.ts";
import { quantile, summarize } from "../statistics.ts";
import { WORKLOADS } from "./workloads.ts";

export interface TenantsRun {
  /** Empty directory for the data of the nodes. */
  readonly directory: string;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

interface Latencies {
  readonly timesMs: number[];
  failures: number;
}

const NOISY_CLIENT = fileURLToPath(new URL("noisy-client.ts", import.meta.url));
const LIMITS = ["LOCKS", 80_000, "WAITERS", 100, "BYTES", 80_000_000, "LEASE", 60_000];
const RATE = 500;
const MAX_CLIENTS = 1_000;
const INTERVAL_MS = 4;
/** A long stall is a result to report, not a reason to give up. */
const TIMEOUT_MS = 120_000;

/** With several groups, only the workloads whose burst grows with the number of groups are repeated. */
const CLUSTERS = [
  { groups: 1, workloads: [...WORKLOADS.keys()] },
  { groups: 8, workloads: ["endless scripts", "endless read-only scripts"] },
];

export async function measureTenants(run: TenantsRun): Promise<LoadRow[]> {
  // The nodes run from the build, as in production.
  process.env["PAXLOCK_TEST_BUILT"] = "1";
  const rows: LoadRow[] = [];
  for (const { groups, workloads } of run.short ? CLUSTERS.slice(0, 1) : CLUSTERS) {
    const scratch = join(run.directory, `tenants-${groups}`);
    mkdirSync(scratch);
    const args = ["--groups", String(groups), "--maxclients", String(MAX_CLIENTS)];
    const cluster = await PaxlockCluster.prepare({ args }, scratch);
    try {
      await cluster.startAll();
      // Planned handovers after the first election would count as leader changes.
      await cluster.until("each group has its preferred leader", (view) =>
        view.groups.every(({ group, leader }) => leader === cluster.ids[group % cluster.ids.length])
          ? null
          : "not yet",
      );
      const title = groups === 1 ? "1 group" : `${groups} groups`;
      rows.push(...(await measureCluster(run, cluster, { title, workloads })));
    } finally {
      await cluster.destroy();
    }
  }
  return rows;
}

async function measureCluster(
  run: TenantsRun,
  cluster: PaxlockCluster,
  { title, workloads }: { readonly title: string; readonly workloads: readonly string[] },
): Promise<LoadRow[]> {
  const durationMs = run.short ? 200 : 5_000;
  const admin = await cluster.node(1).client();
  await addTenant(admin, "quiet");
  // Connections that have not logged in are the default user's unless it has a password.
  await command(admin, "ACL", "SETUSER", "default", ">default");
  const clients = await Promise.all(cluster.ids.map(async (id) => logIn(cluster, id, "quiet")));
  await probe(clients, durationMs / 6);
  const quietMs = quantile((await probe(clients, durationMs / 2)).timesMs, 0.99);
  const row = (name: string, unit: Unit, value: number, bound?: number): LoadRow => {
    const target = bound === undefined ? null : ({ relation: "at most", bound } as const);
    const verdict = { target, reached: reached(value, target, !run.short) };
    const costs = { serverMicros: null, clientMicros: null };
    return { name, unit, value: summarize([value]), ...verdict, ...costs };
  };
  const rows = [row(`${title}: p99 undisturbed`, "ms", quietMs)];
  const changesBefore = leaderChanges(cluster);
  let failures = 0;
  for (const [index, name] of workloads.entries()) {
    const noisy = await prepareNoisy(cluster, admin, { name, user: `noisy-${index}` });
    try {
      noisy.signal("SIGUSR2");
      const cpuBeforeMs = cpuMs(cluster);
      const during = await probe(clients, durationMs);
      const spentMs = cpuMs(cluster) - cpuBeforeMs;
      // A new client must still get in.
      for (const id of cluster.ids) (await logIn(cluster, id, "quiet")).close();
      if (noisy.exit !== null) throw new Error(noisy.describe());
      failures += during.failures;
      rows.push(
        row(`- ${name}: p99`, "ms", quantile(during.timesMs, 0.99), 3 * quietMs + 50),
        row(`- ${name}: maximum`, "ms", quantile(during.timesMs, 1)),
        row(`- ${name}: CPU time of all nodes`, "ms", spentMs),
      );
      run.progress(loadTable(rows.slice(-3)));
    } finally {
      await noisy.end("SIGKILL");
    }
    // Closes its connections, whose buffered requests would disturb the next workload.
    await command(admin, "ACL", "DELUSER", `noisy-${index}`);
  }
  const changes = leaderChanges(cluster) - changesBefore;
  return [
    ...rows,
    row("- failed requests", "times", failures, 0),
    row("- leader changes", "times", changes, 0),
  ];
}

/** Creates a tenant with the data of a workload, and starts its client process, which waits for a signal. */
async function prepareNoisy(
  cluster: PaxlockCluster,
  admin: RespClient,
  { name, user }: { readonly name: string; readonly user: string },
): Promise<ManagedProcess> {
  await addTenant(admin, user);
  const client = await logIn(cluster, 1, user);
  const replies = await client.pipeline(WORKLOADS.get(name)?.setUp?.() ?? [["PING"]]);
  client.close();
  const error = replies.find((reply) => reply instanceof RespError);
  if (error !== undefined) throw new Error(`${name}: ${error.message}`);
  await command(admin, "TENANT", "SET", user, "RATE", RATE);
  const ports = cluster.ids.map((id) => String(cluster.clientPort(id)));
  const args = ["--import", "tsx", NOISY_CLIENT, name, user, ...ports];
  const noisy = new ManagedProcess({ command: process.execPath, args });
  await noisy.until(() => (noisy.stdout.includes("ready") ? true : null));
  return noisy;
}

/** Takes a new lock every {@link INTERVAL_MS}, at each node in turn, without waiting for earlier replies. */
async function probe(clients: readonly RespClient[], durationMs: number): Promise<Latencies> {
  const found: Latencies = { timesMs: [], failures: 0 };
  const answered = clients.map(async () => Promise.resolve());
  const startMs = performance.now();
  for (let sent = 0; sent * INTERVAL_MS < durationMs; sent += 1) {
    const dueMs = startMs + sent * INTERVAL_MS;
    if (dueMs > performance.now()) await sleep(dueMs - performance.now());
    const index = sent % clients.length;
    const client = clients[index] as RespClient;
    await client.send(encodeCommand(["SET", `lock:${dueMs}`, "me", "NX", "PX", 500]));
    answered[index] = (answered[index] as Promise<void>).then(async () => {
      if ((await client.reply()) !== "OK") found.failures += 1;
      found.timesMs.push(performance.now() - dueMs);
    });
  }
  await Promise.all(answered);
  return found;
}

async function addTenant(admin: RespClient, name: string): Promise<void> {
  await command(admin, "TENANT", "SET", name, ...LIMITS);
  await command(admin, "ACL", "SETUSER", name, "on", `>${name}`, "~*", "+@all", `tenant=${name}`);
}

async function logIn(cluster: PaxlockCluster, id: number, user: string): Promise<RespClient> {
  const client = await RespClient.connect({ port: cluster.clientPort(id), timeoutMs: TIMEOUT_MS });
  await command(client, "AUTH", user, user);
  return client;
}

/** Retries while a new cluster agrees on its feature level. */
async function command(client: RespClient, ...args: readonly (string | number)[]): Promise<void> {
  for (let attempts = 1; ; attempts += 1) {
    const reply = await client.call(...args);
    if (!(reply instanceof RespError)) return;
    if (!reply.message.startsWith("TRYAGAIN") || attempts === 100) {
      throw new Error(`${args.join(" ")}: ${reply.message}`);
    }
    await sleep(50);
  }
}

function cpuMs(cluster: PaxlockCluster): number {
  const seconds = cluster.ids.map((id) => processorSeconds(cluster.node(id).pid) ?? NaN);
  return 1000 * seconds.reduce((sum, one) => sum + one);
}

/** The most leader announcements that any node has logged. */
function leaderChanges(cluster: PaxlockCluster): number {
  const counts = cluster.ids.map(
    (id) => cluster.node(id).log.filter((line) => line["leader"] !== undefined).length,
  );
  return Math.max(...counts);
}

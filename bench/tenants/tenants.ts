/**
 * Both sides of tenant isolation on three nodes: honest applications that are alone on new nodes, and the same
 * applications and a quiet tenant's latency while a noisy tenant misbehaves.
 *
 * The targets are no error, lost lock or election, and no wait over one second. Each round starts a new cluster.
 * Requests are sent on a fixed schedule and timed from when they were due, so a stall counts for every request that it
 * delays. Each workload has a new tenant, so the measurement includes the burst before its cost is known.
 */
import { randomUUID } from "node:crypto";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { encodeCommand, RespClient } from "../../test/support/resp-client.ts";
import { RespError } from "../../test/support/resp3-reader.ts";
import { processorSeconds } from "../machine.ts";
import { quantile } from "../statistics.ts";
import { HONEST, HonestRun } from "./honest.ts";
import type { HonestCounts, HonestRow, Round, TenantRow } from "./results.ts";
import { honestTable, tenantsTable } from "./table.ts";
import { WORKLOADS } from "./workloads.ts";

export interface TenantsRun {
  /** Empty directory for the data of the nodes. */
  readonly directory: string;
  readonly short: boolean;
  readonly rounds: number;
  /** The length of each measurement. @default 5 */
  readonly seconds: number | undefined;
  /** The names of the workloads and applications to run. Undefined for all. */
  readonly workloads: readonly string[] | undefined;
  readonly progress: (line: string) => void;
}

interface Latencies {
  /** In the order in which the requests were due. */
  readonly timesMs: number[];
  failures: number;
}

const NOISY_CLIENT = fileURLToPath(new URL("noisy-client.ts", import.meta.url));
const LIMITS = ["LOCKS", 80_000, "WAITERS", 100, "BYTES", 80_000_000, "LEASE", 60_000];
const RATE = 500;
const MANUAL_LIMITS = ["RATE", RATE, "LOCKS", 10_000, "LEASE", 60_000];
const MAX_CLIENTS = 1_000;
const INTERVAL_MS = 4;
const SECONDS = 5;
const SHORT_DURATION_MS = 200;
const WARM_UP_MS = 5_000;
/** Takes and releases locks with the commands that the scripts of lock libraries use. */
const LOCKING = `local lock, queue, latch = '{' .. KEYS[1] .. '}l', '{' .. KEYS[1] .. '}q', '{' .. KEYS[1] .. '}u'
  for i = 1, 8 do
    redis.call('zadd', queue, i, 'owner' .. i)
    redis.call('hincrby', lock, 'owner', 1)
    redis.call('set', latch, 1, 'px', 1000)
  end
  return redis.call('del', lock, queue, latch)`;
/** The opening burst: two of five seconds. */
const OPENING_PART = 0.4;
/** The quiet tenant holds one lock per node, and renews it after a third of its lease. */
const LEASE_MS = 1_500;
/** A long stall is a result to report, not a reason to give up. */
const TIMEOUT_MS = 120_000;

/** With several groups, only the workloads whose burst grows with the number of groups are repeated. */
const CLUSTERS = [
  { groups: 1, workloads: [...WORKLOADS.keys()] },
  { groups: 8, workloads: ["endless scripts", "endless read-only scripts"] },
];

/** Runs each honest application on two new clusters, with the manual's limits and without limits. */
export async function measureHonest(run: TenantsRun): Promise<HonestRow[]> {
  const rows: HonestRow[] = [];
  for (const [application, prepare] of HONEST) {
    if (run.workloads?.includes(application) === false) continue;
    const measure = async (limits: readonly (string | number)[]): Promise<HonestCounts> =>
      withCluster(run, 1, async (cluster) => {
        await addTenant(await cluster.node(1).client(), "honest", limits);
        const honest = new HonestRun(portsOf(cluster), "honest");
        try {
          await honest.start(prepare);
          await sleep(durationOf(run));
          return honest.takeCounts();
        } finally {
          await honest.stop();
        }
      });
    rows.push({ application, limited: await measure(MANUAL_LIMITS), unlimited: await measure([]) });
    run.progress(honestTable(rows.slice(-1), false));
  }
  return rows;
}

export async function measureTenants(run: TenantsRun): Promise<TenantRow[]> {
  const rows: TenantRow[] = [];
  for (const { groups, workloads } of run.short ? CLUSTERS.slice(0, 1) : CLUSTERS) {
    const own = workloads
      .filter((name) => run.workloads?.includes(name) ?? true)
      .flatMap((workload) =>
        [true, false].map((hasRate): TenantRow => ({ workload, groups, hasRate, rounds: [] })),
      );
    for (let round = 0; round < run.rounds && own.length > 0; round += 1)
      await withCluster(run, groups, async (cluster) => measureRound(cluster, own, run));
    rows.push(...own);
  }
  return rows;
}

function durationOf({ short, seconds = SECONDS }: TenantsRun): number {
  return short ? SHORT_DURATION_MS : 1_000 * seconds;
}

function portsOf(cluster: PaxlockCluster): number[] {
  return cluster.ids.map((id) => cluster.clientPort(id));
}

async function withCluster<Result>(
  { directory }: TenantsRun,
  groups: number,
  measure: (cluster: PaxlockCluster) => Promise<Result>,
): Promise<Result> {
  // The nodes run from the build, as in production.
  process.env["PAXLOCK_TEST_BUILT"] = "1";
  const args = ["--groups", String(groups), "--maxclients", String(MAX_CLIENTS)];
  const cluster = await PaxlockCluster.prepare({ args }, mkdtempSync(join(directory, "tenants-")));
  try {
    await cluster.startAll();
    // Planned handovers after the first election would count as leader changes.
    await cluster.until("each group has its preferred leader", (view) =>
      view.groups.every(({ group, leader }) => leader === cluster.ids[group % cluster.ids.length])
        ? null
        : "not yet",
    );
    return await measure(cluster);
  } finally {
    await cluster.destroy();
  }
}

/** Adds one round to each row. */
async function measureRound(
  cluster: PaxlockCluster,
  rows: readonly TenantRow[],
  run: TenantsRun,
): Promise<void> {
  const durationMs = durationOf(run);
  const admin = await cluster.node(1).client();
  await addTenant(admin, "quiet");
  if (!run.short) await warmUp(cluster);
  await command(admin, "TENANT", "SET", "quiet", "RATE", 4 * RATE);
  // Connections that have not logged in are the default user's unless it has a password.
  await command(admin, "ACL", "SETUSER", "default", ">default");
  const applications: HonestRun[] = [];
  try {
    for (const prepare of HONEST.values()) {
      const user = `honest-${applications.length}`;
      await addTenant(admin, user, MANUAL_LIMITS);
      applications.push(new HonestRun(portsOf(cluster), user));
      await applications.at(-1)?.start(prepare);
    }
    const undisturbedMs = (await observe(cluster, durationMs)).p99Ms;
    for (const [index, row] of rows.entries()) {
      const user = `noisy-${index}`;
      const noisy = await prepareNoisy(cluster, admin, { ...row, user });
      let seen, usage;
      try {
        seen = await observe(cluster, durationMs, noisy);
        usage = (await admin.call("TENANT", "USAGE", user)) as readonly unknown[];
        // A new client must still get in.
        for (const id of cluster.ids) (await logIn(cluster, id, "quiet")).close();
        if (noisy.exit !== null) throw new Error(noisy.describe());
      } finally {
        await noisy.end("SIGKILL");
      }
      // Closes its connections, whose buffered requests would disturb the next workload.
      await command(admin, "ACL", "DELUSER", user);
      const counts = [seen, ...applications.map((application) => application.takeCounts())];
      row.rounds.push({
        ...seen,
        undisturbedMs,
        errors: counts.reduce((sum, { errors }) => sum + errors, 0),
        lostLocks: counts.reduce((sum, { lostLocks }) => sum + lostLocks, 0),
        noisyRequests: Number(usage[usage.indexOf("rate") + 1]),
        noisyWorkMs: Number(usage[usage.indexOf("work-ms") + 1]),
      });
      run.progress(tenantsTable([{ ...row, rounds: row.rounds.slice(-1) }], false));
    }
  } finally {
    for (const application of applications) await application.stop();
  }
}

/** A new node is slow while it compiles its code, which would raise the undisturbed latency and flatter the ratios. */
async function warmUp(cluster: PaxlockCluster): Promise<void> {
  const endMs = performance.now() + WARM_UP_MS;
  await Promise.all(
    cluster.ids.map(async (id) => {
      const client = await logIn(cluster, id, "quiet");
      while (performance.now() < endMs) {
        const key = randomUUID();
        await client.call("SET", key, "me", "NX", "PX", 50);
        await client.call("EVAL", LOCKING, 1, key);
      }
      client.close();
    }),
  );
}

/** Starts the noisy tenant, if any, and measures what the quiet one notices. */
async function observe(
  cluster: PaxlockCluster,
  durationMs: number,
  noisy?: ManagedProcess,
): Promise<Omit<Round, "undisturbedMs" | "noisyRequests" | "noisyWorkMs">> {
  const connect = async (): Promise<RespClient[]> =>
    Promise.all(cluster.ids.map(async (id) => logIn(cluster, id, "quiet")));
  const [probers, holders] = [await connect(), await connect()];
  const [changesBefore, cpuBeforeMs] = [leaderChanges(cluster), cpuMs(cluster)];
  const holds = holders.map(async (client) => hold(client, durationMs));
  noisy?.signal("SIGUSR2");
  const [{ timesMs, failures }, kept] = await Promise.all([
    probe(probers, durationMs),
    Promise.all(holds),
  ]);
  for (const client of [...probers, ...holders]) client.close();
  return {
    p99Ms: quantile(timesMs.slice(OPENING_PART * timesMs.length), 0.99),
    longestMs: quantile(timesMs, 1),
    errors: failures,
    lostLocks: kept.filter((isKept) => !isKept).length,
    elections: leaderChanges(cluster) - changesBefore,
    cpuMs: cpuMs(cluster) - cpuBeforeMs,
  };
}

/** Takes a lock, renews it and releases it. Returns false if any of these steps fails. */
async function hold(client: RespClient, durationMs: number): Promise<boolean> {
  const key = randomUUID();
  const endMs = performance.now() + durationMs;
  let reply = await client.call("SET", key, "me", "NX", "PX", LEASE_MS);
  while (reply === "OK" && performance.now() < endMs) {
    await sleep(Math.min(LEASE_MS / 3, Math.max(1, endMs - performance.now())));
    reply = await client.call("SET", key, "me", "IFEQ", "me", "PX", LEASE_MS);
  }
  return reply === "OK" && (await client.call("DELEX", key, "IFEQ", "me")) === 1;
}

/** Creates a tenant with the data of a workload, and starts its client process, which waits for a signal. */
async function prepareNoisy(
  cluster: PaxlockCluster,
  admin: RespClient,
  { workload: name, hasRate, user }: TenantRow & { readonly user: string },
): Promise<ManagedProcess> {
  await addTenant(admin, user);
  const client = await logIn(cluster, 1, user);
  const replies = await client.pipeline(WORKLOADS.get(name)?.setUp?.() ?? [["PING"]]);
  client.close();
  const error = replies.find((reply) => reply instanceof RespError);
  if (error !== undefined) throw new Error(`${name}: ${error.message}`);
  const ports = cluster.ids.map((id) => String(cluster.clientPort(id)));
  const args = ["--import", "tsx", NOISY_CLIENT, name, user, ...ports];
  const noisy = new ManagedProcess({ command: process.execPath, args });
  await noisy.until(() => (noisy.stdout.includes("ready") ? true : null));
  if (hasRate) await command(admin, "TENANT", "SET", user, "RATE", RATE);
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
      found.timesMs[sent] = performance.now() - dueMs;
    });
  }
  await Promise.all(answered);
  return found;
}

async function addTenant(
  admin: RespClient,
  name: string,
  limits: readonly (string | number)[] = LIMITS,
): Promise<void> {
  await command(admin, "TENANT", "SET", name, ...limits);
  await command(
    admin,
    "ACL",
    "SETUSER",
    name,
    "on",
    `>${name}`,
    "~*",
    "&*",
    "+@all",
    `tenant=${name}`,
  );
}

async function logIn(cluster: PaxlockCluster, id: number, user: string): Promise<RespClient> {
  const client = await RespClient.connect({ port: cluster.clientPort(id), timeoutMs: TIMEOUT_MS });
  await command(client, "AUTH", user, user);
  return client;
}

/** Retries while a new cluster starts. */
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

/**
 * Fairness for unmodified lock libraries: 20 workers compete for one key, on one Redis server and on three Paxlock nodes
 * with `--nx-wait`. Cases that need a long run for their shares run at the same time, each on its own key.
 */
import { randomUUID } from "node:crypto";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { NX_WAIT_RECOMMENDED_MS } from "../../src/base/limits.ts";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { LockServer, redisSystem } from "../lock-server.ts";
import { table } from "../report.ts";
import type { LibraryName, Selection } from "./cases.ts";
import { selected } from "./cases.ts";
import { LIBRARIES } from "./libraries.ts";
import type { Workers, Workload } from "./workers.ts";
import { KEY_PREFIX, redisSemaphore, redlock5 } from "./workers.ts";

type Load = Pick<Workload, "mode" | "holdMs" | "retriesForever" | "durationMs">;

interface Case extends Load {
  readonly library: LibraryName;
  readonly waitMs: number;
}

interface Result {
  readonly grants: number;
  readonly grantsLeast: number;
  readonly grantsMost: number;
  readonly gaveUp: number;
  readonly timeouts: number;
  readonly slowestUnlockMs: number;
  /** True if the lock had a holder that no worker knew of. */
  readonly wasOrphaned: boolean;
}

export interface FairnessRow extends Case {
  readonly redis: Result;
  readonly paxlock: Result;
  /** The targets that were not reached. Null in a short run. */
  readonly missed: readonly string[] | null;
}

const WORKERS = 20;
const LEASE_MS = 10_000;
const LONG_HOLD_MS = 300;
const LONG_WAIT_MS = 1_000;

/** Grants at the start are not counted, because no lock is kept for a worker until it has retried. */
const UNCOUNTED_MS = 500;

const NODE_WARM_UP_MS = 6_000;
const CLIENT_WARM_UP_MS = 500;

/** Only these keys queue. Clients warm up on another key, so that they need not wait for a queue to drain. */
const QUEUED_PREFIX = `${KEY_PREFIX}queued:`;

const GRANTS_RATIO_MAX = 1.5;
const THROUGHPUT_LEAST = 0.7;
const UNLOCK_MS_MAX = 200;

/** Returns the groups of cases that run at the same time. */
function batchesOf(library: LibraryName, selection: Selection): Case[][] {
  const { hasNoPool, givesUpEarly, changesValue } = LIBRARIES[library];
  const modes = selected(selection, "mode").filter((mode) => mode !== "pooled" || !hasNoPool);
  const batches = selected(selection, "hold")
    .map(Number)
    .flatMap((holdMs): Case[][] => {
      const common = { library, holdMs, waitMs: NX_WAIT_RECOMMENDED_MS, retriesForever: false };
      const lasting = (durationMs: number): Case[] =>
        modes.map((mode) => ({ ...common, mode, durationMs }));
      if (holdMs === LONG_HOLD_MS) {
        // Workers with long, random sleeps miss some turns, so their shares need more rounds to settle.
        const sharesMs = givesUpEarly ? 48_000 : 24_000;
        const cases = lasting(changesValue ? 12_000 : sharesMs);
        const patient = givesUpEarly ? cases.map((one) => ({ ...one, retriesForever: true })) : [];
        return [[...cases, ...patient]];
      }
      const long = lasting(3_000).filter(({ mode }) => mode === "separate" && !changesValue);
      return [
        // Libraries that give up early also sleep longest, so they cause little load and collect grants slowly.
        ...(givesUpEarly ? [lasting(20_000)] : lasting(8_000).map((one) => [one])),
        long.map((one) => ({ ...one, waitMs: LONG_WAIT_MS })),
      ];
    });
  return batches.filter((batch) => batch.length > 0);
}

export async function measureFairness(run: {
  /** An empty directory for the servers' data. */
  readonly directory: string;
  readonly short: boolean;
  readonly selection: Selection;
  readonly progress: (line: string) => void;
}): Promise<FairnessRow[]> {
  const batches: [Workers, Case[]][] = [];
  for (const library of selected(run.selection, "library")) {
    run.progress(`installing ${library}`);
    const workers = await LIBRARIES[library].install();
    for (const batch of batchesOf(library, run.selection)) batches.push([workers, batch]);
  }
  const scratch = join(run.directory, "fairness");
  mkdirSync(scratch);
  const args = ["--groups", "1", "--nx-wait", "yes", "--nx-wait-keys", `${QUEUED_PREFIX}*`];
  const cluster = await PaxlockCluster.prepare({ args }, scratch);
  const server = await LockServer.start(redisSystem(), scratch);
  try {
    await cluster.startAll();
    const ports = cluster.ids.map((id) => cluster.clientPort(id));
    if (!run.short) await warmUpNodes(ports);
    const compare = async (workers: Workers, planned: Case): Promise<FairnessRow> => {
      const one = run.short ? { ...planned, durationMs: 1_000 } : planned;
      run.progress(`${nameOf(one)}, ${one.mode}, ${one.holdMs} ms holds`);
      for (const port of ports) await call(port, "CONFIG", "SET", "nx-wait", `${one.waitMs}`);
      const [redis, paxlock] = await Promise.all([
        measure(workers, one, [server.port]),
        measure(workers, one, ports),
      ]);
      return {
        ...one,
        redis,
        paxlock,
        missed: run.short ? null : missedTargets(one, paxlock, redis),
      };
    };
    const rows: FairnessRow[] = [];
    for (const [workers, batch] of batches) {
      const running = batch.map(async (one) => compare(workers, one));
      // After a failure, the other cases still need the servers, or their workers would retry forever.
      await Promise.allSettled(running);
      rows.push(...(await Promise.all(running)));
    }
    return rows;
  } finally {
    await server.stop("SIGKILL");
    await cluster.destroy();
  }
}

/** Lets the nodes compile the code for SET, scripts, places and blocked attempts. */
async function warmUpNodes(ports: readonly number[]): Promise<void> {
  const load = {
    mode: "separate",
    holdMs: 1,
    retriesForever: false,
    durationMs: NODE_WARM_UP_MS,
  } as const;
  await Promise.all(
    [redisSemaphore, redlock5].map(async (workers) => measure(workers, load, ports)),
  );
}

async function call(port: number, ...command: readonly string[]): Promise<unknown> {
  const client = await RespClient.connect({ port });
  return client.call(...command).finally(() => client.close());
}

async function measure(workers: Workers, one: Load, servers: readonly number[]): Promise<Result> {
  const ports = Array.from({ length: WORKERS }, (_, index) => servers[index % servers.length] ?? 0);
  const key = QUEUED_PREFIX + randomUUID();
  const workload = { ...one, ports, key, leaseMs: LEASE_MS };
  const warmUp = { key: KEY_PREFIX + randomUUID(), holdMs: 0, durationMs: CLIENT_WARM_UP_MS };
  const results = await workers(workload, { ...workload, ...warmUp });
  const grants = results.map(
    ({ grantsMs }) => grantsMs.filter((ms) => ms >= UNCOUNTED_MS && ms < one.durationMs).length,
  );
  const times = [0, one.durationMs, ...results.flatMap(({ grantsMs }) => grantsMs)].sort(
    (a, b) => a - b,
  );
  const hasStalled = times.some((ms, index) => ms - (times[index - 1] ?? 0) > LEASE_MS / 2);
  return {
    grants: grants.reduce((sum, count) => sum + count),
    grantsLeast: Math.min(...grants),
    grantsMost: Math.max(...grants),
    gaveUp: results.reduce((sum, { gaveUp }) => sum + gaveUp, 0),
    timeouts: results.reduce((sum, { timeouts = 0 }) => sum + timeouts, 0),
    slowestUnlockMs: Math.max(...results.map(({ slowestUnlockMs }) => slowestUnlockMs)),
    wasOrphaned: hasStalled || (await call(ports[0] ?? 0, "GET", key)) !== null,
  };
}

/** False if the workers cannot keep a place until their turn. */
function keepsRetrying({ library, holdMs, retriesForever }: Case): boolean {
  const { givesUpEarly, changesValue } = LIBRARIES[library];
  return !changesValue && (retriesForever || !givesUpEarly || holdMs < LONG_HOLD_MS);
}

function missedTargets(one: Case, result: Result, redis: Result): string[] {
  const misses = {
    shares: keepsRetrying(one) && result.grantsMost > GRANTS_RATIO_MAX * result.grantsLeast,
    throughput: one.holdMs === LONG_HOLD_MS && result.grants < THROUGHPUT_LEAST * redis.grants,
    timeouts: result.timeouts > 0,
    "orphaned lock": result.wasOrphaned,
    unlock: result.slowestUnlockMs > UNLOCK_MS_MAX,
  };
  return Object.entries(misses).flatMap(([name, isMissed]) => (isMissed ? [name] : []));
}

function nameOf({ library, retriesForever, waitMs }: Case): string {
  if (waitMs === LONG_WAIT_MS) return `${library}, ${waitMs} ms wait`;
  return retriesForever ? `${library}, unlimited retries` : library;
}

function verdictOf(row: FairnessRow): string {
  if (row.missed === null) return "";
  const verdict = row.missed.length === 0 ? "reached" : `missed: ${row.missed.join(", ")}`;
  return keepsRetrying(row) ? verdict : `${verdict}; shares not judged`;
}

export function fairnessText(rows: readonly FairnessRow[]): string {
  const head = [
    "library",
    "connections",
    "hold, ms",
    "grants per worker",
    "total grants",
    "gave up",
    "slowest unlock, ms",
    "targets",
  ];
  const cells = rows.map((row) => {
    const both = (text: (result: Result) => string): string =>
      `${text(row.paxlock)} (${text(row.redis)})`;
    return [
      ...[nameOf(row), row.mode, `${row.holdMs}`],
      both(({ grantsLeast, grantsMost }) => `${grantsLeast}–${grantsMost}`),
      `${(row.paxlock.grants / row.redis.grants).toFixed(2)}×`,
      both(({ gaveUp }) => `${gaveUp}`),
      both(({ slowestUnlockMs }) => slowestUnlockMs.toFixed(0)),
      verdictOf(row),
    ];
  });
  return [
    `${WORKERS} workers compete for one lock, on Paxlock with --nx-wait yes and, in parentheses, on Redis. Targets: the grants`,
    `of workers that keep retrying with one value differ by at most ${GRANTS_RATIO_MAX}×; with ${LONG_HOLD_MS} ms holds, total grants are at`,
    `least ${THROUGHPUT_LEAST}× those of Redis; no timeouts, no orphaned lock, and no unlock above ${UNLOCK_MS_MAX} ms.`,
    "",
    table(head, cells),
  ].join("\n");
}

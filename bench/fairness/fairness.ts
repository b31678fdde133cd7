/**
 * Fairness for unmodified lock libraries: 20 workers compete for one key, on one Redis server and on three Paxlock nodes
 * with `--nx-wait`. `LOCK.ACQUIRE … WAIT` on the same nodes is the reference for the longest wait.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { LockServer, redisSystem } from "../lock-server.ts";
import { table } from "../report.ts";
import type { Workers } from "./workers.ts";
import { installLibraries, lockAcquire } from "./workers.ts";

export interface FairnessRow {
  readonly client: string;
  readonly server: string;
  readonly grantsLeast: number;
  readonly grantsMost: number;
  readonly gaveUp: number;
  readonly longestMs: number;
  /** The targets that were not reached. Null for rows without targets, and in a short run. */
  readonly missed: readonly string[] | null;
}

const WORKERS = 20;
const HOLD_MS = 20;
const LEASE_MS = 10_000;
const NX_WAIT_MS = 2_000;

const GRANTS_RATIO_MAX = 1.1;
const WAIT_RATIO_MAX = 2;

export async function measureFairness(run: {
  /** An empty directory for the servers' data. */
  readonly directory: string;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}): Promise<FairnessRow[]> {
  run.progress("installing redis-py and redsync");
  const libraries = await installLibraries();
  const durationMs = run.short ? 1_000 : 12_000;
  const measure = async (
    [client, workers]: readonly [string, Workers],
    [server, all]: readonly [string, readonly number[]],
  ): Promise<FairnessRow> => {
    run.progress(`${client} on ${server}`);
    const ports = Array.from({ length: WORKERS }, (_, index) => all[index % all.length] ?? 0);
    const key = `lock:${client}`;
    const results = await workers({ ports, key, durationMs, holdMs: HOLD_MS, leaseMs: LEASE_MS });
    const grants = results.map((result) => result.grants);
    return {
      client,
      server,
      grantsLeast: Math.min(...grants),
      grantsMost: Math.max(...grants),
      gaveUp: results.reduce((sum, { gaveUp }) => sum + gaveUp, 0),
      longestMs: Math.max(...results.map(({ longestMs }) => longestMs)),
      missed: null,
    };
  };
  const scratch = join(run.directory, "fairness");
  mkdirSync(scratch);
  const cluster = await PaxlockCluster.prepare({ args: ["--nx-wait", `${NX_WAIT_MS}`] }, scratch);
  const redis = await LockServer.start(redisSystem(), scratch);
  try {
    await cluster.startAll();
    const ports = cluster.ids.map((id) => cluster.clientPort(id));
    // Without a warm-up, the reference would include the nodes' first, slow requests.
    await lockAcquire({
      ports,
      key: "warm-up",
      durationMs: durationMs / 6,
      holdMs: 0,
      leaseMs: LEASE_MS,
    });
    const reference = await measure(["LOCK.ACQUIRE … WAIT", lockAcquire], ["Paxlock", ports]);
    const rows = [reference];
    for (const library of libraries) {
      rows.push(await measure(library, ["Redis", [redis.port]]));
      const row = await measure(library, ["Paxlock, --nx-wait", ports]);
      rows.push(run.short ? row : { ...row, missed: missedTargets(row, reference) });
    }
    return rows;
  } finally {
    await redis.stop("SIGKILL");
    await cluster.destroy();
  }
}

function missedTargets(row: FairnessRow, reference: FairnessRow): string[] {
  return [
    ...(row.grantsMost > GRANTS_RATIO_MAX * row.grantsLeast ? ["grants"] : []),
    ...(row.gaveUp > 0 ? ["gave up"] : []),
    ...(row.longestMs > WAIT_RATIO_MAX * reference.longestMs ? ["longest wait"] : []),
  ];
}

export function fairnessText(rows: readonly FairnessRow[]): string {
  const head = ["client", "server", "grants per worker", "gave up", "longest wait, ms", "targets"];
  const cells = rows.map(
    ({ client, server, grantsLeast, grantsMost, gaveUp, longestMs, missed }) => {
      const verdict = missed?.length === 0 ? "reached" : `missed: ${missed?.join(", ") ?? ""}`;
      const numbers = [`${grantsLeast}–${grantsMost}`, String(gaveUp), longestMs.toFixed(0)];
      return [client, server, ...numbers, missed === null ? "" : verdict];
    },
  );
  return [
    `${WORKERS} workers, each with its own connection, hold one lock for ${HOLD_MS} ms at a time. Paxlock runs with`,
    `--nx-wait ${NX_WAIT_MS}. Targets: grants per worker within 10 % of each other, no worker gives up, and the`,
    "longest wait is at most twice that of LOCK.ACQUIRE.",
    "",
    table(head, cells),
  ].join("\n");
}

/** The time to back up and to restore a million locks, and the latency that a backup adds for the cluster's clients. */
import { mkdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { PaxlockCluster } from "../test/support/paxlock-cluster.ts";
import { runPaxlock } from "../test/support/paxlock-process.ts";
import { fillLocks, uniqueOwner } from "./fill.ts";
import type { MovesRun } from "./moves/moves.ts";
import { row } from "./moves/moves.ts";
import { Workers } from "./moves/workers.ts";
import type { LoadRow, Target } from "./report.ts";
import { quantile } from "./statistics.ts";

const FULL = { held: 1_000_000, workers: 500, restMsMax: 200, calmMs: 3_000 };
const SHORT = { held: 10_000, workers: 30, restMsMax: 20, calmMs: 200 };

const LEASE_MS = 24 * 3_600_000;
const COMMAND_LIMIT_MS = 600_000;

const DURATION: Target = { relation: "at most", bound: 30 };
const ADDED_WAIT: Target = { relation: "at most", bound: 50 };
const NONE_FAILS: Target = { relation: "at most", bound: 0 };

interface Round {
  readonly seconds: number;
  /** The latencies in ms before and during the backup. */
  readonly calm: number[];
  readonly during: number[];
}

export async function measureBackup(run: MovesRun): Promise<LoadRow[]> {
  const { held } = run.short ? SHORT : FULL;
  const file = join(run.directory, "backup.plxb");
  const { rounds, failed } = await withCluster(run, [], (cluster) => backUp(run, cluster, file));
  const restoreSeconds: number[] = [];
  while (restoreSeconds.length < run.rounds) {
    const args = ["--cluster-id", "restored", "--bootstrap", "restore"];
    restoreSeconds.push(await withCluster(run, args, (cluster) => restore(cluster, file, held)));
    run.progress(`restored in ${restoreSeconds.at(-1)?.toFixed(1)} s`);
  }
  const p99 = (waits: readonly number[]): number => quantile(waits, 0.99);
  const added = rounds.map(({ calm, during }) => Math.max(0, p99(during) - p99(calm)));
  const locks = `${held.toLocaleString("en-US")} locks`;
  const megabytes = (statSync(file).size / 1e6).toFixed(1);
  return [
    row(run, [
      `backup of ${locks} (${megabytes} MB)`,
      "s",
      rounds.map((one) => one.seconds),
      DURATION,
    ]),
    row(run, ["- p99 before the backup", "ms", rounds.map(({ calm }) => p99(calm))]),
    row(run, ["- p99 during the backup", "ms", rounds.map(({ during }) => p99(during))]),
    row(run, ["- p99, added by the backup", "ms", added, ADDED_WAIT]),
    row(run, [
      "- longest wait before the backup",
      "ms",
      rounds.map(({ calm }) => quantile(calm, 1)),
    ]),
    row(run, [
      "- longest wait during the backup",
      "ms",
      rounds.map(({ during }) => quantile(during, 1)),
    ]),
    row(run, ["- failed requests", "times", [failed], NONE_FAILS]),
    row(run, [`restore of ${locks}`, "s", restoreSeconds, DURATION]),
  ];
}

async function withCluster<T>(
  { directory }: MovesRun,
  args: readonly string[],
  body: (cluster: PaxlockCluster) => Promise<T>,
): Promise<T> {
  const scratch = join(directory, "cluster");
  mkdirSync(scratch);
  const cluster = await PaxlockCluster.prepare({ args }, scratch);
  try {
    await cluster.startAll();
    return await body(cluster);
  } finally {
    await cluster.destroy();
    rmSync(scratch, { recursive: true });
  }
}

/** The command contacts a follower, so each block passes through two nodes. */
async function backUp(
  run: MovesRun,
  cluster: PaxlockCluster,
  file: string,
): Promise<{ readonly rounds: readonly Round[]; readonly failed: number }> {
  const { held, workers: count, restMsMax, calmMs } = run.short ? SHORT : FULL;
  const ports = cluster.ids.map((id) => cluster.clientPort(id));
  await fillLocks({
    port: cluster.clientPort(1),
    count: held,
    leaseMs: LEASE_MS,
    owner: uniqueOwner,
  });
  await cluster.untilWell();
  const leader = (await cluster.status(1))?.groups[0]?.leader;
  const port = cluster.clientPort(leader === 1 ? 2 : 1);
  const workers = await Workers.start(ports, { workers: count, connections: count, restMsMax });
  const rounds: Round[] = [];
  try {
    while (rounds.length < run.rounds) {
      rmSync(file, { force: true });
      const [calm, during]: [number[], number[]] = [[], []];
      await sleep(calmMs);
      await workers.during(calm, () => sleep(calmMs));
      const seconds = await workers.during(during, () => timed(["backup", file], port));
      rounds.push({ seconds, calm, during });
      run.progress(`backed up in ${seconds.toFixed(1)} s`);
    }
  } finally {
    await workers.stop();
  }
  return { rounds, failed: workers.failed };
}

async function restore(cluster: PaxlockCluster, file: string, held: number): Promise<number> {
  // Locks that would expire during the freeze are not loaded, so the freeze must be shorter than their leases.
  const seconds = await timed(
    ["restore", file, "--hold", "1s", "--force-hold"],
    cluster.clientPort(1),
  );
  await sleep(1_200);
  const keys = await (await cluster.node(1).client()).call("DBSIZE");
  if (typeof keys === "number" && keys >= held) return seconds;
  throw new Error(`DBSIZE after the restore of ${held} locks: ${JSON.stringify(keys)}`);
}

/** Runs a command of `paxlock`, and returns its duration in seconds. */
async function timed(args: readonly string[], port: number): Promise<number> {
  const startMs = performance.now();
  const { code, stderr } = await runPaxlock([...args, "--port", String(port)], {
    limitMs: COMMAND_LIMIT_MS,
  });
  if (code !== 0) throw new Error(`paxlock ${args[0]} failed: ${stderr}`);
  return (performance.now() - startMs) / 1000;
}

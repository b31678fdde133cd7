/**
 * Measures client latency on three nodes while half of all hash slots move to another group and back, compared with the
 * same load before each move.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { move, openGroups } from "../../test/support/moves.ts";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import type { RespClient } from "../../test/support/resp-client.ts";
import { fillLocks, uniqueOwner } from "../fill.ts";
import { loadTable, reached, type LoadRow, type Target, type Unit } from "../report.ts";
import { median, quantile, summarize } from "../statistics.ts";
import { measureMachineMove } from "./machine-move.ts";
import { Workers, type WorkerLoad } from "./workers.ts";

export interface MovesRun {
  /** An empty directory for the data of the nodes. */
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

/** One move and the move back. Latencies are in ms. */
interface Round {
  readonly calm: number[];
  readonly moving: number[];
  readonly pausesMs: number[];
  readonly elapsedMs: number[];
}

const FULL = { workers: 2_000, held: 1_000_000, packets: 100, settleMs: 1_000, calmMs: 2_000 };
const SHORT = { workers: 60, held: 10_000, packets: 3, settleMs: 50, calmMs: 100 };
const LEASE_MS = 3_600_000;
const ADDED_WAIT: Target = { relation: "at most", bound: 200 };
const MOVE_SECONDS: Target = { relation: "at most", bound: 20 };
const NONE_FAILS: Target = { relation: "at most", bound: 0 };

const counted = (value: number): string => value.toLocaleString("en-US");

export async function measureMoves(run: MovesRun): Promise<LoadRow[]> {
  const { workers, held } = run.short ? SHORT : FULL;
  const loads = {
    intermittent: { workers, connections: workers, restMsMax: run.short ? 20 : 2_000 },
    busy: { workers, connections: 3, restMsMax: 0 },
  };
  const scratch = join(run.directory, "moves");
  mkdirSync(scratch);
  const cluster = await PaxlockCluster.prepare({}, scratch);
  const rows: LoadRow[] = [];
  try {
    await cluster.startAll();
    const admin = await cluster.node(1).client();
    await openGroups(admin, 2);
    for (const count of [0, held]) {
      const port = cluster.clientPort(1);
      if (count > 0) await fillLocks({ port, count, leaseMs: LEASE_MS, owner: uniqueOwner });
      // With a million locks, one move is 500 packets.
      const rounds = count > 0 ? 1 : run.rounds;
      for (const [manner, load] of Object.entries(loads)) {
        await cluster.untilWell();
        const name = `${counted(workers)} ${manner} workers, ${counted(count)} held`;
        const found = await measureLoad({ ...run, rounds }, { cluster, admin, name, load });
        run.progress(loadTable(found));
        rows.push(...found);
      }
    }
  } finally {
    await cluster.destroy();
  }
  return [...rows, ...machineRows(run)];
}

async function measureLoad(
  run: MovesRun,
  of: { cluster: PaxlockCluster; admin: RespClient; name: string; load: WorkerLoad },
): Promise<LoadRow[]> {
  const { cluster, admin, name, load } = of;
  const ports = cluster.ids.map((id) => cluster.clientPort(id));
  const workers = await Workers.start(ports, load);
  const rounds: Round[] = [];
  try {
    while (rounds.length < run.rounds) {
      rounds.push(await thereAndBack(run, workers, admin));
    }
  } finally {
    await workers.stop();
  }
  const { calmMs } = run.short ? SHORT : FULL;
  const tail = (waits: readonly number[]): number => quantile(waits, 0.999);
  const lines: readonly (readonly [string, Unit, (round: Round) => number, Target?])[] = [
    ["- requests without a move", "per second", ({ calm }) => (calm.length * 1000) / (2 * calmMs)],
    ["- p99.9 without a move", "ms", ({ calm }) => tail(calm)],
    ["- p99.9 during the moves", "ms", ({ moving }) => tail(moving)],
    [
      "- p99.9, added by them",
      "ms",
      ({ calm, moving }) => Math.max(0, tail(moving) - tail(calm)),
      ADDED_WAIT,
    ],
    ["- longest wait without a move", "ms", ({ calm }) => quantile(calm, 1)],
    ["- longest wait during the moves", "ms", ({ moving }) => quantile(moving, 1)],
    ["- longest pause of a packet", "ms", ({ pausesMs }) => Math.max(...pausesMs)],
    ["- time of a move", "s", ({ elapsedMs }) => median(elapsedMs) / 1000, MOVE_SECONDS],
  ];
  return [
    row(run, [`${name}: failed requests`, "times", [workers.failed], NONE_FAILS]),
    ...lines.map(([what, unit, value, target]) =>
      row(run, [what, unit, rounds.map(value), target]),
    ),
  ];
}

async function thereAndBack(run: MovesRun, workers: Workers, admin: RespClient): Promise<Round> {
  const { settleMs, calmMs } = run.short ? SHORT : FULL;
  const round: Round = { calm: [], moving: [], pausesMs: [], elapsedMs: [] };
  for (const to of [1, 0]) {
    await sleep(settleMs);
    await workers.during(round.calm, async () => sleep(calmMs));
    const ended = await workers.during(round.moving, async () =>
      move(admin, "SLOTS", "8192-16383", "TO", to),
    );
    round.pausesMs.push(ended["longest-pause-ms"]);
    round.elapsedMs.push(ended["elapsed-ms"]);
  }
  return round;
}

function machineRows(run: MovesRun): LoadRow[] {
  const { held, packets } = run.short ? SHORT : FULL;
  const { rows, leaveMs, enterMs } = measureMachineMove(held, packets);
  run.progress(`machine alone: packets of ${median(rows)} rows`);
  return [
    row(run, [`machine alone: a packet out of ${counted(held)} locks`, "ms", leaveMs]),
    row(run, ["machine alone: that packet into another group", "ms", enterMs]),
  ];
}

export function row(
  { short }: MovesRun,
  [name, unit, values, target]: readonly [string, Unit, readonly number[], (Target | undefined)?],
): LoadRow {
  const value = summarize(values);
  const verdict = {
    target: target ?? null,
    reached: reached(value.median, target ?? null, !short),
  };
  return { name, unit, value, ...verdict, serverMicros: null, clientMicros: null };
}

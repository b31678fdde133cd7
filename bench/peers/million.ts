/**
 * The latency of one node and of three nodes that hold a million locks, under the load of `million-load.ts`.
 *
 * The two systems run one after the other, because an idle node would merge its state file while the other system is
 * measured.
 */
import { mkdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { fillLocks, uniqueOwner } from "../fill.ts";
import { show, table } from "../report.ts";
import { HELD_LEASE_MS, HeldLocksLoad, type LoadLatency } from "./million-load.ts";

/**
 * Under this load, a node merges its state file about every 100 s. The renewals before the measurement move a merge
 * into the measured time.
 */
const FULL = {
  held: 1_000_000,
  renewedBefore: 700_000,
  schedule: {
    renewalsPerSecond: 10_000,
    pairsPerSecond: 2_000,
    warmUpMs: 5_000,
    measureMs: 50_000,
  },
};
const SHORT: typeof FULL = {
  held: 1_000,
  renewedBefore: 700,
  schedule: { renewalsPerSecond: 500, pairsPerSecond: 100, warmUpMs: 50, measureMs: 200 },
};

export interface MillionRun {
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

export interface MillionRow extends LoadLatency {
  /** The number of nodes that completed a merge of their state file under the load. */
  readonly merged: number;
}

export interface Million {
  readonly title: string;
  readonly one: MillionRow;
  readonly three: MillionRow;
}

export async function measureMillion(run: MillionRun): Promise<Million> {
  const { held, schedule } = run.short ? SHORT : FULL;
  const count = (value: number): string => value.toLocaleString("en-US");
  return {
    title:
      `${count(held)} held locks, ${count(schedule.renewalsPerSecond)} renewals and ` +
      `${count(schedule.pairsPerSecond)} lock/unlock pairs per second`,
    one: await measureNodes(run, 1),
    three: await measureNodes(run, 3),
  };
}

async function measureNodes(run: MillionRun, nodes: number): Promise<MillionRow> {
  const { held, renewedBefore, schedule } = run.short ? SHORT : FULL;
  const scratch = join(run.directory, `million-${nodes}`);
  mkdirSync(scratch);
  const cluster = await PaxlockCluster.prepare({ nodes }, scratch);
  let load: HeldLocksLoad | null = null;
  try {
    await cluster.startAll();
    const port = cluster.clientPort(1);
    await fillLocks({ port, count: held, leaseMs: HELD_LEASE_MS, owner: uniqueOwner });
    // Both systems get three connections, so that their requests arrive in batches of the same size.
    const ports = [0, 1, 2].map((index) => cluster.clientPort(1 + (index % nodes)));
    load = await HeldLocksLoad.connect(ports, held);
    await load.renew(renewedBefore);
    const before = stateFileInodes(cluster);
    const latency = await load.run({ ...schedule, rounds: run.rounds });
    const merged = stateFileInodes(cluster).filter((inode, at) => inode !== before[at]).length;
    run.progress(
      `${held} held locks, cluster of ${nodes}: p99 ${show(latency.overall.p99Ms, "ms")}`,
    );
    return { ...latency, merged };
  } finally {
    load?.close();
    await cluster.destroy();
    rmSync(scratch, { recursive: true });
  }
}

/** A merge replaces the state file, which changes its inode. */
function stateFileInodes(cluster: PaxlockCluster): number[] {
  return cluster.ids.map((id) => statSync(join(cluster.directory(id), "state.plx")).ino);
}

export function millionSection({ title, one, three }: Million): string {
  const row = (name: string, { overall, rounds, merged }: MillionRow): string[] => [
    name,
    ...[overall.p50Ms, overall.p99Ms, overall.p999Ms, overall.maxMs].map((ms) => show(ms, "ms")),
    rounds.map(({ p99Ms }) => show(p99Ms, "ms")).join(", "),
    String(merged),
  ];
  const head = ["system", "p50", "p99", "p99.9", "longest", "p99 of each round", "merges"];
  return `### ${title}\n\n${table(head, [row("one node", one), row("three nodes", three)])}`;
}

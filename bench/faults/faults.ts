/** Measures what the clients of healthy servers notice while another server is slow or broken. */
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import { table } from "../report.ts";
import { etcdProgram } from "../go-programs.ts";
import { longestGapMs, p99Ms, sendPairs, type Pair } from "./load.ts";
import { SCENES, type Scene, type Stage } from "./scenes.ts";
import { ETCD, PAXLOCK, type Member, type System } from "./systems.ts";
import { Testbed } from "./testbed.ts";

const FULL = { warmUpMs: 10_000, normalMs: 15_000, faultMs: 120_000, settleMs: 10_000 };
const SHORT = { warmUpMs: 1_000, normalMs: 1_000, faultMs: 8_000, settleMs: 5_000 };
const WATCH_MS = 500;

export interface FaultRow {
  readonly fault: string;
  readonly system: System["name"];
  readonly pairs: number;
  readonly errors: number;
  readonly gapMs: number;
  readonly normalP99Ms: number;
  /** From ten seconds after the start of the fault. */
  readonly p99Ms: number;
  readonly leaderChanges: number;
  /** The time until the status named the node and the cause, or null. */
  readonly namedMs: number | null;
  readonly remark: string;
  /** Null if no targets apply. */
  readonly missed: readonly string[] | null;
}

interface Options {
  readonly directory: string;
  readonly short: boolean;
  readonly faults?: readonly string[];
  readonly progress: (line: string) => void;
}

export async function measureFaults(options: Options): Promise<FaultRow[]> {
  etcdProgram();
  const rows: FaultRow[] = [];
  for (const scene of SCENES.filter(({ name }) => options.faults?.includes(name) ?? true)) {
    options.progress(`fault ${scene.name}`);
    // The load is light, so both systems run at once, and meet the same disturbances of the machine.
    rows.push(...(await Promise.all([PAXLOCK, ETCD].map((one) => play(scene, one, options)))));
  }
  return rows;
}

async function play(scene: Scene, system: System, options: Options): Promise<FaultRow> {
  const { warmUpMs, normalMs, faultMs, settleMs } = options.short ? SHORT : FULL;
  await using testbed = new Testbed(system, options.directory);
  await testbed.startAll();
  await load(system, testbed.members, warmUpMs);
  const leader = await testbed.leader();
  const follower = present(
    testbed.members.find((one) => one !== leader),
    "there are three",
  );
  const end = new AbortController();
  const stage = { testbed, leader, follower, signal: end.signal };
  const healthy = testbed.members.filter((one) =>
    scene.victims.every((role) => stage[role] !== one),
  );
  const normal = await load(system, healthy, normalMs);
  await scene.prepare?.(stage);

  let startMs = 0;
  let effects: Promise<[Watched, string | void]> | undefined;
  const byServer = await load(system, healthy, faultMs, async () => {
    const first = (await system.state(leader))?.leader ?? null;
    startMs = performance.now();
    setTimeout(() => end.abort(), faultMs);
    effects = Promise.all([watch(scene, stage, healthy, first), scene.inject(stage)]);
  });
  const [watched, remark] = await present(effects, "the fault has started");
  const pairs = byServer.flat();
  const row = {
    fault: scene.name,
    system: system.name,
    pairs: pairs.length,
    errors: pairs.filter(({ isReleased }) => !isReleased).length,
    gapMs: Math.max(...byServer.map(longestGapMs)),
    normalP99Ms: p99Ms(normal.flat()),
    p99Ms: p99Ms(pairs.filter((pair) => pair.startMs > startMs + settleMs)),
    ...watched,
    remark: remark ?? "",
  };
  const isJudged = system === PAXLOCK && scene.victims.length === 1 && !options.short;
  return { ...row, missed: isJudged ? missedTargets(row) : null };
}

/** Returns the pairs of each member's client. */
async function load(
  system: System,
  members: readonly Member[],
  forMs: number,
  onConnected?: () => Promise<void>,
): Promise<Pair[][]> {
  const ports = members.map(({ clientPort }) => clientPort);
  const client = await system.openClient(ports);
  const connections = await Promise.all(
    ports.map((port) => client.connect({ ports: [port], contended: false, disturbed: true })),
  );
  await onConnected?.();
  const pairs = await Promise.all(connections.map((connection) => sendPairs(connection, forMs)));
  await Promise.allSettled([client, ...connections].map((one) => one.close()));
  return pairs;
}

type Watched = Pick<FaultRow, "leaderChanges" | "namedMs">;

async function watch(
  { victims: [role = "leader"], cause }: Scene,
  stage: Stage,
  healthy: readonly Member[],
  firstLeader: string | null,
): Promise<Watched> {
  const { system, members } = stage.testbed;
  const [observer, victim] = [present(healthy[0], "a member is healthy"), stage[role]];
  const startMs = performance.now();
  const leaders = [firstLeader];
  let namedMs: number | null = null;
  const names = (text: string): boolean => text.includes(`node ${victim.id}`) && cause.test(text);
  while (!stage.signal.aborted) {
    await sleep(WATCH_MS);
    const leader = (await system.state(observer))?.leader ?? null;
    if (leader !== null && leader !== leaders.at(-1)) leaders.push(leader);
    if (namedMs === null && (await system.findings?.(observer, members))?.some(names))
      namedMs = performance.now() - startMs;
  }
  return { leaderChanges: leaders.length - 1, namedMs };
}

function missedTargets(row: Omit<FaultRow, "missed">): string[] {
  const targets = {
    errors: row.errors === 0,
    gap: row.gapMs <= 1_500,
    p99: row.p99Ms <= 3 * row.normalP99Ms,
    "leader changes": row.leaderChanges <= 2,
    status: (row.namedMs ?? Infinity) <= 15_000,
  };
  return Object.entries(targets).flatMap(([name, isMet]) => (isMet ? [] : [name]));
}

export function faultsTable(rows: readonly FaultRow[]): string {
  const ms = (value: number): string => (value === Infinity ? "failed" : value.toFixed(0));
  return table(
    [
      ...["fault", "system", "failed pairs", "longest gap, ms", "p99 before, ms", "p99, ms"],
      ...["leader changes", "named after, s", "missed targets", "remark"],
    ],
    rows.map((row) => [
      row.fault,
      row.system,
      `${row.errors} of ${row.pairs}`,
      ...[row.gapMs, row.normalP99Ms, row.p99Ms].map(ms),
      `${row.leaderChanges}`,
      row.namedMs === null ? "" : (row.namedMs / 1_000).toFixed(1),
      row.missed === null ? "" : row.missed.join(", ") || "none",
      row.remark,
    ]),
  );
}

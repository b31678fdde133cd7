/**
 * Lock libraries as teams have them. A language has a file, `*.clients.ts`, which brings the libraries from
 * their registry into an ignored cache, and runs their own tests, or programs beside the file, on three
 * nodes: calm, and while leaders are killed. Each run is a test, and a row in `results.tsv`.
 */
import { mkdir } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import {
  environmentWith,
  scaleOutAndIn,
  STABLE_NODE,
  type Load,
  type Login,
} from "../cluster/scaling.ts";
import { scaleOutAndSplit } from "../cluster/split/splitting.ts";
import { ManagedProcess, type SpawnOptions } from "../support/managed-process.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import type { Program } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { writeResult, type Mode } from "./results.ts";
import { until } from "./support.ts";

export type { Mode };

export interface Place {
  /** Where `install` has put the libraries; stays from run to run. */
  readonly cache: string;
  /** On 127.0.0.1, one of each node; a client of one address takes the first. */
  readonly ports: readonly number[];
  /** An empty folder for this run: whoever has the lock creates a file in it that must not exist yet. */
  readonly scratch: string;
}

export interface LibraryRun {
  readonly library: string;
  readonly version: string;
  readonly mode: Mode;
  /** For the table: `its own tests of locks`, `a user's walk`, `contention`. */
  readonly what: string;
  /** A leader is killed every few seconds, and started again. */
  readonly leadersDie?: boolean;
  /** The program runs repeatedly while the cluster grows to six nodes, and then shrinks or splits. Only for `one address`. */
  readonly scales?: "out and in" | "out and split";
  /** 0 for a program that starts its own. @default 3 */
  readonly nodes?: 0 | 3 | 5;
  /** So many of the last nodes are dead before the program starts, and stay so. */
  readonly down?: 0 | 1 | 2;
  readonly command: (place: Place) => SpawnOptions;
  /** How many tests or steps of the output passed; none is a failure, as is an exit code other than 0. */
  readonly passed: (output: string) => number;
  /** Acts on the cluster while the program runs, before any leader is killed. */
  readonly prelude?: (cluster: PaxlockCluster, program: ManagedProcess) => Promise<void>;
  /** More options of each node. */
  readonly args?: readonly string[];
}

export interface Language {
  /** As in the table. */
  readonly name: string;
  readonly needs: readonly Program[];
  /** Brings libraries of pinned versions; quick when they are there. */
  readonly install?: (cache: string) => Promise<void>;
  readonly runs: readonly LibraryRun[];
}

/** Compilers and registries are slow at times; a library's own tests may wait for minutes. */
const LIMIT_MS = 900_000;
const KILL_EVERY_MS = 4_000;

const DOORS = {
  "one address": null,
  Redlock: "redlock",
  Sentinel: "sentinel",
  cluster: "cluster",
} as const;

/** Declares the tests of a language. */
export function language({ name, needs, install, runs }: Language): void {
  const cache = fileURLToPath(
    new URL(`../../.tmp/clients/${name.toLowerCase()}/`, import.meta.url),
  );
  suite(
    `clients in ${name}`,
    (test) => {
      let installed: Promise<void> | null = null;
      /** Once, also when `ONLY` leaves the first test out; if it fails, all do. */
      const withLibraries = async (): Promise<void> =>
        (installed ??= mkdir(cache, { recursive: true }).then(async () => install?.(cache)));
      if (install !== undefined) test("the libraries come from their registry", withLibraries);
      for (const run of runs) {
        const { library, version, mode } = run;
        const row = { library, language: name, version, mode, what: titleOf(run) };
        test(`${library} ${version}, ${mode}: ${row.what}`, async () => {
          writeResult({ ...row, passed: null });
          await withLibraries();
          const passed = await runLibrary(run, cache);
          writeResult({ ...row, passed });
        });
      }
    },
    { timeoutMs: LIMIT_MS, needs },
  );
}

/** A run of a Redlock client on three and on five nodes, with each number of them down that leaves a majority. */
export function withMinoritiesDown(run: LibraryRun): LibraryRun[] {
  return [run, { ...run, down: 1 }, { ...run, nodes: 5, down: 1 }, { ...run, nodes: 5, down: 2 }];
}

/** The tests of an `*.e2e.ts` beside this file, as a row. */
export function endToEnd(library: string, version: string, file: string): LibraryRun {
  const path = fileURLToPath(new URL(`${file}.e2e.ts`, import.meta.url));
  // The runner counts the row, not the tests in it, and `ONLY` chooses among rows.
  const env = { ...process.env, PAXLOCK_TEST_RESULTS: undefined, ONLY: undefined };
  return {
    ...{ library, version, mode: "one address", nodes: 0 },
    what: `\`${file}.e2e.ts\``,
    command: () => ({ command: process.execPath, args: ["--import", "tsx", path], env }),
    passed: sumOf(/^ *Passed: +(\d+)/gm),
  };
}

function titleOf({ what, leadersDie = false, nodes = 3, down = 0 }: LibraryRun): string {
  const dead = (["", ", one node down", ", two nodes down"] as const)[down];
  return `${what}${nodes === 5 ? ", five endpoints" : ""}${dead}${leadersDie ? ", while leaders are killed" : ""}`;
}

async function runLibrary(run: LibraryRun, cache: string): Promise<number> {
  const { nodes = 3, down = 0 } = run;
  if (nodes === 0) {
    return withTemporaryDirectory(async (scratch) =>
      passedOf(run, new ManagedProcess(run.command({ cache, ports: [], scratch }))),
    );
  }
  if (run.scales !== undefined) return runWhileScaling(run, cache);
  const door = DOORS[run.mode];
  const options = { nodes, doors: door === null ? [] : [door], args: run.args ?? [] };
  return withPaxlockCluster(options, async (cluster, scratch) => {
    const ports = cluster.ids.map((id) =>
      door === null ? cluster.clientPort(id) : cluster.doorPort(id, door),
    );
    for (const id of cluster.ids.slice(nodes - down)) await cluster.node(id).kill();
    // A walk does not ask again, so it begins after the election.
    if (down > 0)
      await until(
        "the remaining nodes serve",
        async () => isServedByFirst(cluster, nodes - down),
        LIMIT_MS,
      );
    const guarded = `${scratch}/guard`;
    await mkdir(guarded);
    const program = new ManagedProcess(run.command({ cache, ports, scratch: guarded }));
    await run.prelude?.(cluster, program).catch(async (thrown: unknown) => {
      await program.end("SIGKILL");
      throw thrown;
    });
    const killing = run.leadersDie === true ? killLeaders(cluster, program) : null;
    await program.waitForExit(LIMIT_MS);
    const killed = await killing;
    const passed = await passedOf(run, program);
    if (killed !== null) assert.ok(killed > 0, "it ended before a leader was killed");
    return passed;
  });
}

async function runWhileScaling(run: LibraryRun, cache: string): Promise<number> {
  let total = 0;
  const loadOn = (port: number, scratch: string, login?: Login): Load[] => {
    const command = {
      ...run.command({ cache, ports: [port], scratch }),
      env: environmentWith(login),
    };
    let passed = 0;
    const end = new AbortController();
    let failure: string | null = null;
    const running = (async () => {
      while (!end.signal.aborted) passed += await passedOf(run, new ManagedProcess(command));
    })().catch((thrown: unknown) => (failure = String(thrown)));
    const load: Load = {
      // The program reports its turns only when it ends.
      progress: async () => {
        await until("the program makes progress", () => passed > 0 || failure !== null, LIMIT_MS);
      },
      stop: async () => {
        end.abort();
        await running;
        total += passed;
        return failure === null ? [] : [failure];
      },
    };
    return [load];
  };
  if (run.scales === "out and in") {
    await scaleOutAndIn((cluster, scratch) => loadOn(cluster.clientPort(STABLE_NODE), scratch));
  } else {
    await scaleOutAndSplit((cluster, { stableNode, scratch, login }) =>
      loadOn(cluster.clientPort(stableNode), scratch, login),
    );
  }
  return total;
}

async function passedOf(run: LibraryRun, program: ManagedProcess): Promise<number> {
  const { code } = await program.waitForExit(LIMIT_MS);
  assert.is(code, 0, program.describe());
  const passed = run.passed(`${program.stdout}\n${program.stderr}`);
  assert.ok(passed > 0, program.describe());
  return passed;
}

/** True when each group is led by one of the first `count` nodes. */
async function isServedByFirst(cluster: PaxlockCluster, count: number): Promise<boolean> {
  const alive = new Set<unknown>(cluster.ids.slice(0, count));
  return (await cluster.status(1))?.groups.every(({ leader }) => alive.has(leader)) ?? false;
}

/** Kills the leader every few seconds for as long as the program runs, and starts it again. */
async function killLeaders(cluster: PaxlockCluster, program: ManagedProcess): Promise<number> {
  for (let killed = 0; ; killed += 1) {
    await Promise.race([sleep(KILL_EVERY_MS), program.exited]);
    if (program.exit !== null) return killed;
    const view = await cluster.view();
    const leader = view?.groups[0]?.leader;
    // 0 stands for none, during an election.
    if (typeof leader !== "number" || leader === 0) continue;
    await cluster.node(leader).kill();
    await sleep(500);
    await cluster.node(leader).restart();
    await cluster.untilWell();
  }
}

/** Runs a step of an installation, which must end well. */
export async function installing(command: SpawnOptions): Promise<void> {
  const program = new ManagedProcess(command);
  const { code } = await program.waitForExit(LIMIT_MS);
  if (code !== 0) throw new Error(program.describe());
}

/** The number that a pattern finds in the output, all of its matches added up. */
export function sumOf(pattern: RegExp): (output: string) => number {
  return (output) =>
    [...output.matchAll(pattern)].reduce((sum, [, digits]) => sum + Number(digits ?? 0), 0);
}

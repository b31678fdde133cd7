/**
 * Harness for unmodified lock libraries. Each language has a `*.clients.ts` file that installs its libraries
 * into a git-ignored cache. The file runs the libraries' own tests, or our programs, against three nodes, both
 * without faults and while leaders are killed. Each run is one test and one row in `results.tsv`.
 */
import { appendFile, mkdir, writeFile } from "node:fs/promises";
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
import { withAgent } from "../support/agent-process.ts";
import { ManagedProcess, type SpawnOptions } from "../support/managed-process.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import type { Program } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { withApplication } from "./application.ts";
import { contendOnAllPorts } from "./mixed-ports.ts";
import { isRepeatedThroughAgent, readResults, writeResult, type Mode } from "./results.ts";
import { until } from "./support.ts";

export type { Mode };

export interface Place {
  /** The directory where `install` put the libraries. It is kept between runs. */
  readonly cache: string;
  /** One port per node, on 127.0.0.1. A single-address client uses the first. */
  readonly ports: readonly number[];
  /** An empty directory for this run. To detect double grants, each lock holder exclusively creates a file in it. */
  readonly scratch: string;
}

export interface LibraryRun {
  readonly library: string;
  readonly version: string;
  readonly mode: Mode;
  /** The title in the results table, such as `its own tests of locks`, `a user's walk` or `contention`. */
  readonly what: string;
  /** A leader is killed every few seconds, and started again. The file `leaders-die` in `scratch` precedes the first kill. */
  readonly leadersDie?: boolean;
  /** The program runs repeatedly while the cluster grows to six nodes, and then shrinks or splits. Only for `one address`. */
  readonly scales?: "out and in" | "out and split";
  /** The program runs with each list of `mixed-ports.ts`, beside the Node.js libraries. Only for `Redlock`. */
  readonly mixesPorts?: boolean;
  /** The number of nodes, or 0 for a program that starts its own servers. @default 3 */
  readonly nodes?: 0 | 3 | 5;
  /** The number of nodes, counted from the last, that are down for the whole run. */
  readonly down?: 0 | 1 | 2;
  readonly command: (place: Place) => SpawnOptions;
  /** Counts the passed tests or steps in the output. The run fails if the count is 0 or the exit code is not 0. */
  readonly passed: (output: string) => number;
  /** Acts on the cluster while the program runs, before any leader is killed. */
  readonly prelude?: (cluster: PaxlockCluster, program: ManagedProcess) => Promise<void>;
  /** Additional options for each node. */
  readonly args?: readonly string[];
}

export interface Language {
  /** The language's name in the results table. */
  readonly name: string;
  readonly needs: readonly Program[];
  /** Installs the pinned library versions. Returns quickly if they are cached. */
  readonly install?: (cache: string) => Promise<void>;
  readonly runs: readonly LibraryRun[];
}

/** Compilers and registries are slow at times; a library's own tests may wait for minutes. */
const LIMIT_MS = 900_000;
const KILL_EVERY_MS = 4_000;

/** Set by `newest.ts`, which selects fewer runs. It adds the lines of this file to its result. */
const NEWEST_NOTES = process.env["NEWEST_RELEASES"];
const IS_NEWEST = NEWEST_NOTES !== undefined;

const omitted = new Set<LibraryRun>();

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
      /** Installs once, even if `ONLY` skips the first test. If the installation fails, all tests fail. */
      const withLibraries = async (): Promise<void> =>
        (installed ??= mkdir(cache, { recursive: true }).then(async () => install?.(cache)));
      if (install !== undefined) test("the libraries come from their registry", withLibraries);
      for (const run of runs) {
        const { library, version, mode } = run;
        const row = { library, language: name, version, mode, what: titleOf(run) };
        if (run === applicationRunOf(run, runs)) {
          test(`${library} ${version}, as an application: ${run.what}`, async () => {
            await withLibraries();
            await runAsApplication(run, cache);
          });
        }
        if (IS_NEWEST && !isForNewRelease(run)) continue;
        test(`${library} ${version}, ${mode}: ${row.what}`, async () => {
          writeResult({ ...row, passed: null });
          await withLibraries();
          if (omitted.has(run)) return;
          const passed = await runLibrary(run, cache);
          writeResult({ ...row, passed });
        });
        if (isRepeatedThroughAgent(row) && !IS_NEWEST) {
          test(`${library} ${version}, through an agent: ${row.what}`, async () => {
            await withLibraries();
            await runLibrary(run, cache, true).catch((thrown: unknown) => {
              writeResult({ ...row, passed: null });
              throw thrown;
            });
          });
        }
      }
    },
    { timeoutMs: LIMIT_MS, needs },
  );
}

/** Leaves out a run of a newest release, and reports that in the stage's result. For a pinned release, it throws. */
export async function omitForLackOf(dependency: string, run: LibraryRun): Promise<void> {
  const note = `${run.library} ${run.version}, ${run.what}: not run, because the registry lacks ${dependency}`;
  if (NEWEST_NOTES === undefined) throw new Error(note);
  omitted.add(run);
  await appendFile(NEWEST_NOTES, `${note}\n`);
}

/** Returns variants of a Redlock run on three and five nodes, with every size of minority down. */
export function withMinoritiesDown(run: LibraryRun): LibraryRun[] {
  return [run, { ...run, down: 1 }, { ...run, nodes: 5, down: 1 }, { ...run, nodes: 5, down: 2 }];
}

/** Returns a Redlock run under contention, and its variant with different lists and the main port. */
export function withMixedPorts(run: LibraryRun): LibraryRun[] {
  return [run, { ...run, what: "contention with other lists and the main port", mixesPorts: true }];
}

/** Runs an `*.e2e.ts` file of this directory as one row of the results. */
export function endToEnd(library: string, version: string, file: string): LibraryRun {
  const path = fileURLToPath(new URL(file, import.meta.url));
  // The runner counts the whole file as one test, and `ONLY` must not filter the tests inside it.
  const env = { ...process.env, PAXLOCK_TEST_RESULTS: undefined, ONLY: undefined };
  return {
    ...{ library, version, mode: "one address", nodes: 0 },
    what: `\`${file}\``,
    command: () => ({ command: process.execPath, args: ["--import", "tsx", path], env }),
    passed: sumOf(/^ *Passed: +(\d+)/gm),
  };
}

function titleOf({ what, leadersDie = false, nodes = 3, down = 0 }: LibraryRun): string {
  const dead = (["", ", one node down", ", two nodes down"] as const)[down];
  return `${what}${nodes === 5 ? ", five endpoints" : ""}${dead}${leadersDie ? ", while leaders are killed" : ""}`;
}

async function runLibrary(run: LibraryRun, cache: string, hasAgent = false): Promise<number> {
  const { nodes = 3, down = 0 } = run;
  assert.ok(!hasAgent || (nodes > 0 && run.scales === undefined), "this run cannot have an agent");
  if (nodes === 0) {
    return withTemporaryDirectory(async (scratch) =>
      passedOf(run, new ManagedProcess(run.command({ cache, ports: [], scratch }))),
    );
  }
  if (run.scales !== undefined) return runWhileScaling(run, cache);
  if (run.mixesPorts === true) {
    return contendOnAllPorts(async (ports, scratch) =>
      passedOf(run, new ManagedProcess(run.command({ cache, ports, scratch }))),
    );
  }
  const door = DOORS[run.mode];
  const options = { nodes, doors: door === null ? [] : [door], args: run.args ?? [] };
  return withPaxlockCluster(options, async (cluster, scratch) => {
    const ports = cluster.ids.map((id) =>
      door === null ? cluster.clientPort(id) : cluster.doorPort(id, door),
    );
    for (const id of cluster.ids.slice(nodes - down)) await cluster.node(id).kill();
    // The basic lock scenario does not retry, so it must start after the election.
    if (down > 0)
      await until(
        "the remaining nodes serve",
        async () => isServedByFirst(cluster, nodes - down),
        LIMIT_MS,
      );
    const place = { cache, ports, scratch: `${scratch}/guard` };
    await mkdir(place.scratch);
    if (!hasAgent) return runProgram(run, cluster, place);
    return withAgent({ nodes: ports }, async ({ port }) =>
      runProgram(run, cluster, { ...place, ports: ports.map(() => port) }),
    );
  });
}

async function runProgram(run: LibraryRun, cluster: PaxlockCluster, place: Place): Promise<number> {
  const program = new ManagedProcess(run.command(place));
  await run.prelude?.(cluster, program).catch(async (thrown: unknown) => {
    await program.end("SIGKILL");
    throw thrown;
  });
  const killing = run.leadersDie === true ? killLeaders(cluster, program, place) : null;
  await program.waitForExit(LIMIT_MS);
  const killed = await killing;
  const passed = await passedOf(run, program);
  if (killed !== null) assert.ok(killed > 0, "it ended before a leader was killed");
  return passed;
}

/** True for a run with one address and without faults, if its release has no recorded result. */
function isForNewRelease({ library, version, mode, leadersDie, scales }: LibraryRun): boolean {
  if (mode !== "one address" || leadersDie === true || scales !== undefined) return false;
  return !readResults().some((result) => result.library === library && result.version === version);
}

/** Returns the run of the same library that is repeated with an application's URL. */
function applicationRunOf(
  { library, version }: LibraryRun,
  runs: readonly LibraryRun[],
): LibraryRun | undefined {
  const own = runs.filter(
    (run) => run.library === library && run.version === version && run.mode === "one address",
  );
  return (
    own.find(({ what }) => what.includes("walk")) ?? own.find(({ what }) => what === "contention")
  );
}

async function runAsApplication(run: LibraryRun, cache: string): Promise<void> {
  await withApplication(run.args ?? [], async ({ port, scratch, variables, unknownScripts }) => {
    const { env = process.env, ...program } = run.command({ cache, ports: [port], scratch });
    await passedOf(run, new ManagedProcess({ ...program, env: { ...env, ...variables } }));
    assert.equal(unknownScripts(), [], "src/machine/script/libraries lacks these scripts");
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
      // The program reports its number of grants only when it ends.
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
async function killLeaders(
  cluster: PaxlockCluster,
  program: ManagedProcess,
  { scratch }: Place,
): Promise<number> {
  for (let killed = 0; ; killed += 1) {
    await Promise.race([sleep(KILL_EVERY_MS), program.exited]);
    if (program.exit !== null) return killed;
    const view = await cluster.view();
    const leader = view?.groups[0]?.leader;
    // The leader id is 0 during an election.
    if (typeof leader !== "number" || leader === 0) continue;
    await writeFile(`${scratch}/leaders-die`, "");
    await cluster.node(leader).kill();
    await sleep(500);
    await cluster.node(leader).restart();
    await cluster.untilWell();
  }
}

/** Runs an installation step and asserts that it succeeds. */
export async function installing(command: SpawnOptions): Promise<void> {
  const program = new ManagedProcess(command);
  const { code } = await program.waitForExit(LIMIT_MS);
  if (code !== 0) throw new Error(program.describe());
}

/** Returns a function that sums the numbers that `pattern` captures in the output. */
export function sumOf(pattern: RegExp): (output: string) => number {
  return (output) =>
    [...output.matchAll(pattern)].reduce((sum, [, digits]) => sum + Number(digits ?? 0), 0);
}

/**
 * Builds the simulator with each planted bug, requires it to fail, and prints what caught the bug. A bug that
 * random runs rarely expose must fail a specific test instead. `MUTANT=regex` selects bugs by title.
 * `MUTANT_SHARES=3` selects a third of them by commit ID.
 */
// runner: release
import { execFile } from "node:child_process";
import { symlinkSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { bundle } from "../support/bundle.ts";
import { checkoutNumber } from "../support/checkout.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import type { Mutant } from "./mutants.ts";
import { MUTANTS } from "./mutants.ts";
import { SIMULATOR_NODE } from "./simulator-node.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const RUNS = 60;
/** Exit codes of the simulator for correctness, liveness and crashes. */
const FAILURES: readonly (number | null)[] = [10, 11, 12];
/** A timeout for hangs. Most bugs take seconds. */
const MUTANT_MS_MAX = 600_000;
const wanted = new RegExp(process.env["MUTANT"] ?? "");
const shares = Number(process.env["MUTANT_SHARES"] ?? "1");
const share = shares === 1 ? 0 : checkoutNumber(root) % shares;

interface Caught {
  readonly caught: boolean;
  /** The run or test that caught the bug. */
  readonly where: string;
  readonly reason: string;
}

/** Bundles `entry` with one planted bug, and returns the bundle's path. */
async function plant(directory: string, mutant: Mutant, entry: string): Promise<string> {
  const unplanted = new Set([mutant, ...(mutant.also ?? [])]);
  const edit = (source: string, path: string): string => {
    let text = source;
    for (const one of unplanted) {
      if (path !== join(root, "src", one.file)) continue;
      const places = text.split(one.find).length - 1;
      assert.is(places, 1, `the text to replace is ${places} times in ${one.file}`);
      unplanted.delete(one);
      text = text.replace(one.find, () => one.replace);
    }
    return text;
  };
  const outfile = join(directory, "planted.mjs");
  await bundle({ entry, outfile, edit });
  for (const { file } of unplanted) assert.unreachable(`${entry} does not use ${file}`);
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"), "dir");
  return outfile;
}

/** Runs the simulator or a test with one planted bug. */
async function runMutant(directory: string, mutant: Mutant): Promise<Caught> {
  if (mutant.scenario !== undefined) return runScenario(directory, mutant, mutant.scenario);
  const program = await plant(directory, mutant, "test/sim/main.ts");
  const { runs = RUNS, seed = "mutant", known } = mutant;
  const soon = known === undefined ? null : await search(program, mutant, { seed: known, runs: 1 });
  return soon?.caught === true ? soon : search(program, mutant, { seed, runs });
}

async function search(
  program: string,
  { flags: given = [] }: Mutant,
  { seed, runs }: { readonly seed: string; readonly runs: number },
): Promise<Caught> {
  const flags = [`--seed=${seed}`, `--runs=${runs}`, "--no-minimise", ...given];
  // Bugs outside the lock engine are found faster without lock clients.
  if (!given.some((flag) => flag.startsWith("--lock-clients"))) flags.push("--lock-clients=0");
  if (!given.includes("--moves")) flags.push("--no-moves");
  if (!given.includes("--empty-disks")) flags.push("--no-empty-disks");
  if (!given.includes("--redlock")) flags.push("--no-redlock");
  // The known seeds were found with leases, unless a planted bug names another mode.
  if (!given.some((flag) => flag.startsWith("--reads"))) flags.push("--reads=lease");
  const startedMs = performance.now();
  const { exit, stdout, stderr } = await execute([program, ...flags]);
  assertRuns(stdout + stderr);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(0);
  const caught = FAILURES.includes(exit);
  const reason = /^FAILED (.*)$/m.exec(stdout)?.[1] ?? (stderr.slice(0, 400) || "not caught");
  const run = /^replay: .*--seed=([a-z]+-\d+)/m.exec(stdout)?.[1] ?? `all ${runs} runs`;
  return { caught, where: `${run}, ${seconds} s`, reason };
}

/** Runs only the test that the planted bug names. */
async function runScenario(
  directory: string,
  mutant: Mutant,
  { file, title }: NonNullable<Mutant["scenario"]>,
): Promise<Caught> {
  const program = await plant(directory, mutant, join("test", file));
  const { exit, stdout } = await execute([program], { ONLY: title });
  assertRuns(stdout);
  const failures = stdout.split("\n").filter((line) => /^ +FAIL +/.test(line));
  const reason = failures.find((line) => line.includes(title))?.trim();
  return {
    caught: exit === 1 && reason !== undefined,
    where: file,
    reason: reason ?? "not caught",
  };
}

/** A replacement that uses an undefined name would fail any test, so its failure proves nothing. */
function assertRuns(output: string): void {
  assert.not.match(
    output,
    /\w+ is not defined/,
    "the replacement uses a name that is not in scope",
  );
}

interface Executed {
  readonly exit: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

function execute(args: readonly string[], given: NodeJS.ProcessEnv = {}): Promise<Executed> {
  const env = { ...process.env };
  delete env["ONLY"];
  // ONLY is rejected when CI is set.
  delete env["CI"];
  // The results of a scenario's tests must not count towards this test run.
  delete env["PAXLOCK_TEST_RESULTS"];
  const options = {
    env: { ...env, ...given },
    timeout: MUTANT_MS_MAX,
    maxBuffer: 64 * 1024 * 1024,
  };
  return new Promise((resolve) => {
    const child = execFile(SIMULATOR_NODE, args, options, (_, stdout, stderr) => {
      resolve({ exit: child.exitCode, stdout, stderr });
    });
  });
}

/** Runs the planted bugs in separate processes, one per core at a time. */
function runAll(mutants: readonly Mutant[]): ReadonlyMap<Mutant, Promise<Caught>> {
  const lanes = Array.from({ length: availableParallelism() }, () => Promise.resolve());
  const results = new Map<Mutant, Promise<Caught>>();
  for (const [index, mutant] of mutants.entries()) {
    const lane = index % lanes.length;
    const result = (lanes[lane] ?? Promise.resolve()).then(() =>
      withTemporaryDirectory((directory) => runMutant(directory, mutant)),
    );
    results.set(mutant, result);
    lanes[lane] = result.then(
      () => undefined,
      () => undefined,
    );
  }
  return results;
}

suite(
  "sim/mutation",
  (test) => {
    const mutants = MUTANTS.filter(
      ({ title }, index) => wanted.test(title) && index % shares === share,
    );
    let results: ReadonlyMap<Mutant, Promise<Caught>> | null = null;
    for (const mutant of mutants) {
      test(`catches it when ${mutant.title}`, async () => {
        results ??= runAll(mutants);
        const caught = await results.get(mutant);
        assert.ok(caught);
        const { where, reason } = caught;
        console.log(`summary: ${where}: ${mutant.title} (${reason.slice(0, 60)})`);
        assert.ok(caught.caught, `${where}: ${reason}`);
      });
    }
  },
  { timeoutMs: 3 * MUTANT_MS_MAX },
);

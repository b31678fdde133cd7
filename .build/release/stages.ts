/** Runs the stages of a release one at a time, and records their results. A stage is never retried unchanged. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

/** Digests of the files under test. */
export interface Sources {
  /** The files that users run. A pass is valid until they change. */
  readonly product: string;
  /** All files. A failure is final until they change. */
  readonly checkout: string;
}

export interface StageRun extends Sources {
  readonly stage: string;
  readonly passed: boolean;
  readonly seconds: number;
}

/** These variables would select fewer tests, skip the build or overwrite the expected results. */
const TEST_VARIABLES =
  /^(ONLY|REWRITE|SEED|NODES|(MUTANT|PAXLOCK_|CHAOS_|CRASH_|HEAVY_|\w+_TWIN_).*)$/;

/** Returns true if a shell command succeeds. With `CI`, a missing tool fails its tests instead of skipping them. */
export function succeeds(command: string): boolean {
  const inherited = Object.entries(process.env).filter(([name]) => !TEST_VARIABLES.test(name));
  const env = { ...Object.fromEntries(inherited), CI: "true" };
  return spawnSync(command, { shell: true, stdio: "inherit", env }).status === 0;
}

/** Runs the stages that have not passed for this product, and throws at the first failure. Returns all recorded runs. */
export function runStages(
  commands: ReadonlyMap<string, string>,
  resultsFile: string,
  readSources: () => Sources,
): StageRun[] {
  const sources = readSources();
  const runs = existsSync(resultsFile)
    ? (JSON.parse(readFileSync(resultsFile, "utf8")) as StageRun[])
    : [];
  mkdirSync(dirname(resultsFile), { recursive: true });
  for (const [stage, command] of commands) {
    const earlier = runs.filter((run) => run.stage === stage && run.product === sources.product);
    if (earlier.some(({ passed }) => passed)) continue;
    if (earlier.some(({ checkout }) => checkout === sources.checkout))
      throw new Error(`stage ${stage} has already failed with these files; commit a fix first`);
    console.log(`== ${stage}: ${command}`);
    const startMs = performance.now();
    const passed = succeeds(command);
    if (readSources().checkout !== sources.checkout)
      throw new Error(`the checkout changed during stage ${stage}`);
    const seconds = Math.round((performance.now() - startMs) / 1000);
    runs.push({ stage, passed, seconds, ...sources });
    writeFileSync(resultsFile, JSON.stringify(runs, null, 2));
    if (!passed)
      throw new Error(`stage ${stage} failed; fix the cause, and run npm run release again`);
  }
  return runs;
}

/** Runs the long stages of a release, and remembers which have passed, so that a failed release can resume. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { JOURNAL_VARIABLE, readJournal, secondRuns } from "../../test/support/runner/journal.ts";

/** These variables would select fewer tests, skip the build or overwrite the expected results. */
const TEST_VARIABLES =
  /^(ONLY|REWRITE|SEED|NODES|(MUTANT|PAXLOCK_|CHAOS_|CRASH_|HEAVY_|\w+_TWIN_).*)$/;

/** Runs a shell command, which must succeed. With `CI`, a missing tool fails its tests instead of skipping them. */
export function run(command: string, journal = ""): void {
  const inherited = Object.entries(process.env).filter(([name]) => !TEST_VARIABLES.test(name));
  const env = { ...Object.fromEntries(inherited), CI: "true", [JOURNAL_VARIABLE]: journal };
  const { status } = spawnSync(command, { shell: true, stdio: "inherit", env });
  if (status !== 0) throw new Error(`${command} failed; run npm run release again to resume`);
}

/**
 * `sourceId` identifies the files under test. A stage counts only for the files with which it began and ended. Within
 * a stage, the test runner resumes by file. Returns a line for each test file that needed a second run.
 */
export function runStages(
  commands: Readonly<Record<string, string>>,
  directory: string,
  sourceId: () => string,
): string[] {
  const id = sourceId();
  const journal = resolve(directory, "journal.jsonl");
  mkdirSync(directory, { recursive: true });
  for (const [name, command] of Object.entries(commands)) {
    const mark = join(directory, `${id}-${name}`);
    console.log(`== ${command}${existsSync(mark) ? " (passed earlier)" : ""}`);
    if (existsSync(mark)) continue;
    const before = existsSync(journal) ? readFileSync(journal) : "";
    try {
      run(command, journal);
    } finally {
      // It is unknown which sources the tests of this stage have seen.
      if (sourceId() !== id) writeFileSync(journal, before);
    }
    if (sourceId() !== id) throw new Error(`the checkout changed during ${command}`);
    writeFileSync(mark, "");
  }
  return secondRuns(readJournal(journal));
}

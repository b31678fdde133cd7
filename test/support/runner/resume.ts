/** Lets a release skip the test files that have already passed with the same inputs. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectFiles } from "../../tidy/project-files.ts";
import { inputDigests } from "./inputs.ts";
import { appendToJournal, findPass, JOURNAL_VARIABLE, readJournal } from "./journal.ts";
import type { Plan } from "./plan.ts";
import { progress } from "./progress.ts";
import { root, type TestFile } from "./test-files.ts";

/** In a release, returns the rest of the plan, counts the earlier passes, and records the results from now on. */
export function resume(plan: Plan): Plan {
  const journal = process.env[JOURNAL_VARIABLE];
  if (!journal) return plan;
  // Some tests start a runner of their own.
  process.env[JOURNAL_VARIABLE] = "";
  const entries = readJournal(journal);
  const digestOf = inputDigests(
    new Map(projectFiles(root).map((path) => [path, readFileSync(join(root, path), "latin1")])),
  );
  const files = [...plan.unit, ...plan.endToEnd, ...plan.background];
  // A static check depends on every file, as a unit test does.
  const inputsOf = (name: string): string =>
    digestOf(files.find((file) => file.name === name) ?? { name, kind: "test" });
  progress.onEnd = (name, { passed, failed, skipped }) => {
    appendToJournal(journal, { name, inputs: inputsOf(name), passed, failed, skipped });
  };

  const done = new Set<TestFile>();
  for (const file of files) {
    const pass = findPass(entries, file.name, digestOf(file));
    if (pass === undefined) continue;
    done.add(file);
    progress.total.passed += pass.passed;
    progress.total.skipped += pass.skipped;
  }
  console.log(`${done.size} of ${files.length} files passed earlier`);
  const rest = (all: readonly TestFile[]): TestFile[] => all.filter((file) => !done.has(file));
  return {
    ...plan,
    unit: rest(plan.unit),
    endToEnd: rest(plan.endToEnd),
    background: rest(plan.background),
  };
}

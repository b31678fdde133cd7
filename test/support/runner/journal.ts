/** The result of every test file and check in the attempts at one release, as one line of JSON each. */
import { appendFileSync, existsSync, readFileSync } from "node:fs";

/** Names the journal's file. `npm run release` sets it. */
export const JOURNAL_VARIABLE = "RELEASE_JOURNAL";

export interface JournalEntry {
  readonly name: string;
  /** See `inputs.ts`. */
  readonly inputs: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export function readJournal(path: string): JournalEntry[] {
  const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n") : [];
  return lines.filter(Boolean).map((line) => JSON.parse(line) as JournalEntry);
}

export function appendToJournal(path: string, entry: JournalEntry): void {
  appendFileSync(path, `${JSON.stringify(entry)}\n`);
}

export function findPass(
  entries: readonly JournalEntry[],
  name: string,
  inputs: string,
): JournalEntry | undefined {
  return entries.find((one) => one.name === name && one.inputs === inputs && one.failed === 0);
}

/** Describes each file that has failed. A pass with the same inputs points to a race in the test or in the product. */
export function secondRuns(entries: readonly JournalEntry[]): string[] {
  const failures = entries.filter(({ failed }) => failed > 0);
  return [...new Set(failures.map(({ name }) => name))].map((name) => {
    const own = failures.filter((one) => one.name === name);
    const isFlaky = own.some(({ inputs }) => findPass(entries, name, inputs) !== undefined);
    const times = own.length === 1 ? "once" : `${own.length} times`;
    return `${name} failed ${times}${isFlaky ? ", and passed without a change" : ""}`;
  });
}

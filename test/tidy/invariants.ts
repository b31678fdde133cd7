/** Finds the definitions and citations of invariant labels such as `[P1]`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { projectFiles } from "./project-files.ts";

/** File contents by path. */
export type Files = ReadonlyMap<string, string>;

export interface Definition {
  readonly label: string;
  readonly path: string;
}

/** The subject of each letter. */
export const INVARIANT_SUBJECTS: Readonly<Record<string, string>> = {
  A: "abandoning a group",
  B: "balancing",
  C: "the cluster map",
  D: "data directories and verdicts",
  E: "events",
  F: "event feeds of remote groups",
  G: "hosted and remote groups",
  H: "lock history",
  K: "the keyspace",
  L: "locks",
  M: "slot moves",
  P: "Paxos",
  Q: "replica checks",
  R: "restore",
  S: "streams and receipts",
  T: "a tenant's move from Redis",
  U: "migration of old states",
  V: "Redlock votes",
  W: "`WATCH` of missing keys",
  X: "cluster splits",
};

const root = fileURLToPath(new URL("../../", import.meta.url));

export function readSources(): Files {
  const paths = projectFiles(root).filter(
    (path) => /^(src|test)\/.*\.ts$/.test(path) && !path.startsWith("test/tidy/invariants"),
  );
  return new Map(paths.map((path) => [path, readFileSync(join(root, path), "utf8")]));
}

/** The labels that a file cites, as `[P1]` or `[P1 P2]`. An array of the file's own constants is no citation. */
export function citedIn(text: string): string[] {
  return [...text.matchAll(/\[([A-Z]\d+(?: [A-Z]\d+)*)\]/g)]
    .flatMap(([, labels = ""]) => labels.split(" "))
    .filter((label) => !text.includes(`const ${label} =`));
}

function matchesIn(files: Files, pattern: RegExp): Definition[] {
  return [...files].flatMap(([path, text]) =>
    [...text.matchAll(pattern)].map(([, label = ""]) => ({ label, path })),
  );
}

/**
 * A page defines a label with a list item that starts with it in bold. A comment line that starts with a label defines
 * it only if no page lists labels with that letter, so that a page's list must be complete.
 */
export function definitionsIn(sources: Files, pages: Files): Definition[] {
  const listed = matchesIn(pages, /^- \*\*\[([A-Z]\d+)\]/gm);
  const letters = new Set(listed.map(({ label }) => label.charAt(0)));
  const inComments = matchesIn(sources, /^ \* \[([A-Z]\d+)\] \w/gm);
  return [...listed, ...inComments.filter(({ label }) => !letters.has(label.charAt(0)))];
}

/** Returns a row for each letter: its subject, and links from `src/README.md` to the files that define its labels. */
export function invariantRows(definitions: readonly Definition[]): string[][] {
  const letters = [...new Set(definitions.map(({ label }) => label.charAt(0)))].sort();
  return letters.map((letter) => {
    const subject = INVARIANT_SUBJECTS[letter];
    if (subject === undefined) throw new Error(`add the letter ${letter} to INVARIANT_SUBJECTS`);
    const own = definitions.filter(({ label }) => label.startsWith(letter));
    const paths = [...new Set(own.map(({ path }) => path.replace(/^src\//, "")))].sort();
    return [letter, subject, paths.map((path) => `[\`${path}\`](${path})`).join(", ")];
  });
}

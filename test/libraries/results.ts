/**
 * The recorded result of each library run, in `results.tsv`. `npm run docs` summarises the file in
 * `docs/reference/libraries.md`.
 */
import { readFileSync, writeFileSync } from "node:fs";

const file = new URL("results.tsv", import.meta.url);
const HEADER = "language\tlibrary\tversion\tmode\trun\tpassed";
const FAILED = "failed";

/** The ports that a library is given: the main port of one node, or the named port of every node. */
export type Mode = "one address" | "Redlock" | "Sentinel" | "cluster";

export interface Result {
  readonly language: string;
  readonly library: string;
  readonly version: string;
  readonly mode: Mode;
  /** The title of the run. */
  readonly what: string;
  /** The number of tests or steps that passed; null if the run failed. */
  readonly passed: number | null;
}

export function readResults(): Result[] {
  const [, ...lines] = readFileSync(file, "utf8").trimEnd().split("\n");
  return lines.map((line) => {
    const [language = "", library = "", version = "", mode, what = "", passed] = line.split("\t");
    const count = passed === FAILED ? null : Number(passed);
    return { language, library, version, mode: mode as Mode, what, passed: count };
  });
}

/** Replaces the result of the same run and major version. `redlock` is tested in two major versions. */
export function writeResult(result: Result): void {
  const lines = [...readResults().filter((other) => keyOf(other) !== keyOf(result)), result]
    .sort((left, right) => (keyOf(left) < keyOf(right) ? -1 : 1))
    .map(({ language, library, version, mode, what, passed }) =>
      [language, library, version, mode, what, passed ?? FAILED].join("\t"),
    );
  writeFileSync(file, `${[HEADER, ...lines].join("\n")}\n`);
}

function keyOf({ language, library, version, mode, what }: Result): string {
  return [language, library, version.split(".")[0], mode, what].join("\0").toLowerCase();
}

/** The kinds of test that the reference page explains, by the titles of their runs. The first match applies. */
const KINDS: readonly (readonly [RegExp, string])[] = [
  [/^fencing/, "fencing"],
  [/leaders are killed/, "failover"],
  [/raises for dead servers/, "errors"],
  [/nodes? down/, "degraded"],
  [/walk/, "basic"],
  [/^contention/, "contention"],
  [/\.e2e\.ts/, "integration"],
  [/^its (?:own|default) tests/, "upstream"],
];

/** True if the run is repeated through an agent. The others start their own servers, or change the cluster's size. */
export function isRepeatedThroughAgent(run: Omit<Result, "passed">): boolean {
  return run.mode === "one address" && !["integration", "contention"].includes(kindOf(run));
}

export function kindOf({ what }: Pick<Result, "what">): string {
  const kind = KINDS.find(([pattern]) => pattern.test(what))?.[1];
  if (kind === undefined) throw new Error(`no kind of test matches the run "${what}"`);
  return kind;
}

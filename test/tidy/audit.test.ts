/**
 * Keeps the audit list true. It is complete if every source file that cites one of its invariants, or in which the
 * simulator plants a bug, is either listed or excluded with a reason. `docs.test.ts` checks the generated text.
 */
import { posix } from "node:path";
import * as assert from "uvu/assert";
import { MUTANTS } from "../sim/mutants.ts";
import { suite } from "../support/suite.ts";
import type { Exclusion, Part } from "./audit-list.ts";
import { CORE_PARTS, EXCLUSIONS, FEATURE_PARTS, SIMULATOR } from "./audit-list.ts";
import { pathsOf } from "./audit.ts";
import type { Files } from "./invariants.ts";
import { citedIn, definitionsIn, readSources } from "./invariants.ts";
import { readPages } from "./pages.ts";

const PARTS = [...CORE_PARTS, ...FEATURE_PARTS];
const sources = readSources();
const defined = new Set(definitionsIn(sources, readPages()).map(({ label }) => label));
const planted = new Set(
  MUTANTS.flatMap((bug) => [bug, ...(bug.also ?? [])]).map(({ file }) => posix.join("src", file)),
);

/** Returns what a part names wrongly. */
function mistakesOf({ labels, files, test, bug }: Part): string[] {
  const paths = pathsOf(files);
  const mutant = MUTANTS.find(({ title, file }) => title === bug && paths.includes(`src/${file}`));
  const isCaught = mutant !== undefined && (mutant.scenario?.file ?? SIMULATOR) === test;
  return [
    ...[...paths, `test/${test}`].filter((path) => !sources.has(path)),
    ...labels.split(" ").filter((label) => !defined.has(label)),
    ...(isCaught ? [] : [bug]),
  ];
}

/** Returns the files that need a decision, and the entries that contradict each other or exclude nothing. */
function gapsOf(files: Files, parts: readonly Part[], exclusions: readonly Exclusion[]): string[] {
  const labels = new Set(parts.flatMap((part) => part.labels.split(" ")));
  const listed = parts.flatMap((part) => pathsOf(part.files));
  const excluded = exclusions.flatMap((exclusion) => pathsOf(exclusion.files));
  const entries = [...listed, ...excluded];
  const due = [...files]
    .filter(([path]) => path.startsWith("src/"))
    .filter(([path, text]) => planted.has(path) || citedIn(text).some((one) => labels.has(one)))
    .map(([path]) => path);
  const countEntries = (path: string): number =>
    entries.filter((entry) => path.startsWith(entry)).length;
  return [
    ...due.filter((path) => countEntries(path) === 0).map((path) => `list or exclude ${path}`),
    ...[...new Set(entries)]
      .filter((path) => countEntries(path) > 1)
      .map((path) => `two entries for ${path}`),
    ...excluded
      .filter((entry) => !due.some((path) => path.startsWith(entry)))
      .map((entry) => `needless exclusion of ${entry}`),
  ];
}

const SAMPLE: Part = {
  title: "Sample",
  claim: "",
  labels: "P1",
  files: { paxos: "acceptor" },
  test: SIMULATOR,
  bug: "an acceptor takes part in ballots below its promise",
};

suite("tidy/audit", (test) => {
  test("each part's files, invariants and test exist, and the test catches a bug in those files", () => {
    assert.equal(PARTS.flatMap(mistakesOf), []);
  });

  test("audit-list.ts lists or excludes each file that cites its invariants or has a planted bug", () => {
    assert.equal(gapsOf(sources, PARTS, EXCLUSIONS), []);
  });

  test("[planted] a missing file, an unknown label and a bug of another part or test are found", () => {
    assert.equal(mistakesOf(SAMPLE), []);
    assert.equal(mistakesOf({ ...SAMPLE, labels: "P1 P99" }), ["P99"]);
    assert.equal(mistakesOf({ ...SAMPLE, files: { paxos: "gone" } }), [
      "src/paxos/gone.ts",
      SAMPLE.bug,
    ]);
    assert.equal(mistakesOf({ ...SAMPLE, test: "sim/gone.ts" }), ["test/sim/gone.ts", SAMPLE.bug]);
  });

  test("[planted] an unlisted file, a listed file that is excluded and a needless exclusion are found", () => {
    const files = new Map([
      ["src/paxos/acceptor.ts", ""],
      ["src/replica/group-time.ts", ""],
      ["src/new/cites.ts", "// [P1]"],
      ["src/new/other.ts", "// [H1]"],
    ]);

    assert.equal(gapsOf(files, [SAMPLE], [{ reason: "", files: { paxos: "*", new: "other" } }]), [
      "list or exclude src/replica/group-time.ts",
      "list or exclude src/new/cites.ts",
      "two entries for src/paxos/acceptor.ts",
      "needless exclusion of src/new/other.ts",
    ]);
  });
});

/** Which test files a release runs again, and which it reports. */
// runner: slow
import * as assert from "uvu/assert";
import { suite } from "../suite.ts";
import { inputDigests } from "./inputs.ts";
import { secondRuns } from "./journal.ts";
import { parseTestFile } from "./test-files.ts";

const TESTS = ["test/a.e2e.ts", "test/b.e2e.ts", "test/c.long.ts", "test/d.test.ts"] as const;
const [A, B, C, D] = TESTS;
const SOURCES = new Map<string, string>([
  [A, 'import "./fixture.ts"; import "./ports.ts"; import "./schedule.ts";'],
  [B, 'import "./tidy/pages.ts";'],
  [C, 'import "./sim/bugs.ts";'],
  [D, ""],
  ["test/fixture.ts", 'read("../docs/named.md");'],
  ["test/sim/bugs.ts", 'run("d.test.ts");'],
  ["test/unnamed.ts", 'import "./ports.ts";'],
  ["test/support/run.ts", 'import "../schedule.ts";'],
  ["package.json", '"bench": "node --import tsx bench/main.ts"'],
  ...["test/tidy/pages.ts", "test/ports.ts", "test/schedule.ts", "bench/main.ts"].map(
    (path) => [path, ""] as const,
  ),
]);

function affectedBy(path: string): string[] {
  const changed = new Map(SOURCES).set(path, `${SOURCES.get(path) ?? ""} // new`);
  const [before, after] = [inputDigests(SOURCES), inputDigests(changed)];
  return TESTS.filter((name) => {
    const file = { ...parseTestFile(name, ""), name };
    return before(file) !== after(file);
  });
}

suite("support/resume", (test) => {
  test("a change to test code or a page repeats the unit tests and the files that use it", () => {
    assert.equal(affectedBy(A), [A, D]);
    assert.equal(affectedBy(D), [C, D]);
    assert.equal(affectedBy("docs/page.md"), [B, D]);
    assert.equal(affectedBy("docs/named.md"), [A, B, D]);
    assert.equal(affectedBy("test/libraries/results.tsv"), []);
    assert.equal(affectedBy("test/fixture.ts"), [A, D]);
    assert.equal(affectedBy("test/sim/bugs.ts"), [C, D]);
    assert.equal(affectedBy("bench/main.ts"), [B, D]);
  });

  test("a change to the product, the runner, data or a program with unknown users repeats all", () => {
    const testCode = ["test/schedule.ts", "test/unnamed.ts", "test/ports.ts"];
    for (const path of ["src/a.ts", "package-lock.json", "test/data.json", ...testCode])
      assert.equal(affectedBy(path), TESTS);
  });

  test("the report tells a repaired file from one that passed without a change", () => {
    const run = (name: string, inputs: string, failed: number) => ({
      name,
      inputs,
      failed,
      passed: 1,
      skipped: 0,
    });
    const entries = [
      run(A, "1", 1),
      run(B, "1", 1),
      run(C, "1", 0),
      run(A, "1", 0),
      run(B, "2", 0),
    ];
    assert.equal(secondRuns(entries), [
      `${A} failed once, and passed without a change`,
      `${B} failed once`,
    ]);
  });
});

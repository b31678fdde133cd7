/** Which test files a release runs again, and which it reports. */
import * as assert from "uvu/assert";
import { suite } from "../suite.ts";
import { inputDigests } from "./inputs.ts";
import { secondRuns } from "./journal.ts";
import { parseTestFile } from "./test-files.ts";

const TESTS = ["test/a.e2e.ts", "test/b.e2e.ts", "test/c.long.ts", "test/d.test.ts"] as const;
const [A, B, C, D] = TESTS;
const SOURCES = new Map<string, string>([
  ...TESTS.map((name) => [name, name === B ? 'import "./page.ts";' : ""] as const),
  ["test/page.ts", 'read("docs/page.md");'],
]);

function affectedBy(path: string): string[] {
  const [before, after] = [inputDigests(SOURCES), inputDigests(new Map(SOURCES).set(path, "new"))];
  return TESTS.filter((name) => {
    const file = { ...parseTestFile(name, ""), name };
    return before(file) !== after(file);
  });
}

suite("support/resume", (test) => {
  test("a change to a test file or a page repeats few files, and any other change repeats all", () => {
    assert.equal(affectedBy(A), [A, D]);
    assert.equal(affectedBy(D), [C, D]);
    assert.equal(affectedBy("docs/page.md"), [B, D]);
    assert.equal(affectedBy("test/clients/results.tsv"), []);
    for (const path of ["src/a.ts", "test/page.ts", "package-lock.json"])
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

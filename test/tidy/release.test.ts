/** What stops a release, and which stages it repeats. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { releaseProblems } from "../../.build/release/checks.ts";
import { runStages } from "../../.build/release/stages.ts";

const READY = {
  version: "0.10.0",
  lockfileVersion: "0.10.0",
  changelog: "# Changelog\r\n\r\n## 0.10.0\r\n\r\n- New.\r\n\r\n## 0.9.0\r\n\r\n- Old.\r\n",
  released: ["0.9.0"],
  uncommitted: [],
  isShallow: false,
  missingPrograms: [],
};

suite("release", (test) => {
  test("each unmet condition is named", () => {
    assert.equal(releaseProblems(READY), []);
    for (const [change, expected] of [
      [{ version: "0.10" }, "not of the form"],
      [{ released: ["0.10.0"] }, "already released"],
      [{ released: ["0.11.0"] }, "already released"],
      [{ lockfileVersion: "0.9.0" }, "package-lock.json"],
      [{ changelog: "## 0.9.0\n\n- Old.\n" }, "changelog"],
      [{ changelog: "## 0.10.0\n\n## 0.9.0\n\n- Old.\n" }, "changelog"],
      [{ uncommitted: ["src/a.ts"] }, "src/a.ts"],
      [{ isShallow: true }, "full history"],
      [{ missingPrograms: ["php is not installed"] }, "php is not installed"],
    ] as const) {
      assert.match(releaseProblems({ ...READY, ...change }).join(), expected);
    }
  });

  test("a failed stage needs a fix, and only a change of the product repeats the passed stages", () =>
    withTemporaryDirectory((directory) => {
      const [log, fixed] = [join(directory, "log"), join(directory, "fixed")];
      const stages = { a: `printf a >>'${log}'`, b: `printf b >>'${log}'; test -e '${fixed}'` };
      const ran = () => readFileSync(log, "utf8");
      const release = (product: string, checkout: () => string) =>
        runStages(new Map(Object.entries(stages)), join(directory, "results"), () => ({
          product,
          checkout: checkout(),
        }));

      assert.throws(() => release("one", () => "flaky test"), /stage b failed/);
      writeFileSync(fixed, "");
      assert.throws(() => release("one", () => "flaky test"), /already failed/);
      assert.is(ran(), "ab");
      const runs = release("one", () => "fixed test");
      assert.is(ran(), "abb");
      assert.equal(
        runs.map(({ passed }) => passed),
        [true, false, true],
      );
      release("two", () => "fixed product");
      assert.is(ran(), "abbab");
      assert.throws(() => release("three", ran), /changed during/);
    }));
});

/** The manual's benchmark tables come from reports, and name their origin. */
// runner: slow
import * as assert from "uvu/assert";
import { withResults } from "../../bench/manual/page.ts";
import type { Report } from "../../bench/results.ts";
import { suite } from "../support/suite.ts";

const PAGE = ["memory", "tenants", "isolation"]
  .map((name) => `<!-- bench: ${name} -->\n<!-- /bench -->\n`)
  .join("Text.\n");

const report = (results: object): Report =>
  ({
    date: "2026-01-02T03:04:05Z",
    command: "npm run bench -- memory --json /private/file.json",
    machine: { processor: "CPU", cores: 2, memoryGigabytes: 8 },
    versions: { node: "v20.1.0", paxlock: "0.9.0", commit: "0123abcd" },
    ...results,
  }) as Report;

const memory = [{ name: "memory of an empty node", unit: "MB", value: 120.4 }];
const counts = {
  errors: 1,
  lostLocks: 0,
  elections: 0,
  cpuMs: 0,
  noisyRequests: 7,
  noisyWorkMs: 20,
};
const rounds = [3, 9, 4].map((p99Ms) => ({
  p99Ms,
  undisturbedMs: 2,
  longestMs: 10 * p99Ms,
  ...counts,
}));
const tenants = [{ workload: "scans", groups: 8, hasRate: false, rounds }];
const filled = (): string => withResults(PAGE, [report({ memory }), report({ tenants })]);

suite("bench/manual", (test) => {
  test("a table has its values, command, versions, commit and date, but no path", () => {
    assert.match(
      filled(),
      "| 120 MB |\n\n`npm run bench -- memory`, Paxlock 0.9.0 (commit 0123abcd) on Node.js 20.1.0, 2026-01-02",
    );
    assert.match(
      filled(),
      "| scans, 8 groups | none | 7 | 20 ms/s | 4 ms | 2.0 times | 90 ms | 3 | 0 | 0 |",
    );
    assert.match(filled(), "| has no `RATE` | 4; 9 ms | 40; 90 ms | 3 | 0 | 0 |");
  });

  test("a table without new results keeps its version, and each table names its machine", () => {
    assert.is(withResults(filled(), [report({ memory })]), filled());
    const newer = report({
      memory,
      versions: { node: "v20.1.0", paxlock: "0.10.0", commit: "4567cdef" },
    });
    assert.is(
      withResults(filled(), [newer]),
      filled().replace("0.9.0 (commit 0123abcd)", "0.10.0 (commit 4567cdef)"),
    );
    const larger = report({ memory, machine: { processor: "CPU", cores: 4, memoryGigabytes: 8 } });
    assert.is(withResults(filled(), [larger]), filled().replace("2 cores (CPU)", "4 cores (CPU)"));
  });

  test("short, failed and cold runs, and those of uncommitted source, are rejected", () => {
    const versions = { node: "v20.1.0", paxlock: "0.9.0", commit: null };
    assert.throws(() => withResults(PAGE, [report({ versions })]), /committed version/);
    assert.throws(() => withResults(PAGE, [report({ short: true })]), /short run/);
    assert.throws(() => withResults(PAGE, [report({ peers: { failures: ["x"] } })]), /failed/);
    const deployments = { stillRising: ["x"] };
    assert.throws(() => withResults(PAGE, [report({ deployments })]), /still rising/);
  });
});

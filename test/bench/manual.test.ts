/** The manual's benchmark tables come from reports, and name their origin. */
// runner: slow
import * as assert from "uvu/assert";
import { withResults } from "../../bench/manual/page.ts";
import type { Report } from "../../bench/results.ts";
import { summarize } from "../../bench/statistics.ts";
import { suite } from "../support/suite.ts";

const PAGE = ["memory", "isolation"]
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

const COMPARISON = ["closed-loop", "open-loop", "failover", "comparison"]
  .map((name) => `<!-- bench: ${name} -->\n<!-- /bench -->\n`)
  .join("");
const deployed = {
  system: "paxlock-deployed",
  pairsPerSecond: summarize([6_585]),
  medianMs: summarize([7.5]),
  p99Ms: 21.5,
  serverMicros: 143,
  agentMicros: 26,
  residentBytes: 549e6,
  remarks: [],
};
const deploymentsOf = (row: object, proxyReason: string | null = null) => ({
  deployments: { rows: [{ ...deployed, ...row }], proxyReason, stillRising: [], failures: [] },
});
const closed = deploymentsOf({ topology: "machine", load: { lock: "simple", workers: 100 } });
const regions = {
  topology: "regions",
  load: { lock: "simple", rate: 500 },
  hosts: [33.5, 35.5, 34.5].map((medianMs) => ({ medianMs, p99Ms: medianMs + 10 })),
};
const gapsOf = (...gapsMs: number[]) => [
  { system: "paxlock", title: "Paxlock", worstMs: summarize(gapsMs), failedAttempts: 0 },
];
const peers = { failures: [], failover: gapsOf(50, 80, 120), frozenFailover: gapsOf(790) };
const compared = (...results: object[]): string => withResults(COMPARISON, results.map(report));

suite("bench/manual", (test) => {
  test("each median has its p99, and the README repeats the manual's results", () => {
    const page = compared(closed, deploymentsOf(regions), { peers });
    for (const text of [
      "| simple lock, 100 workers | Paxlock, deployed | 6,585 | 7.50 (21.5) | 143 + 26 | 549 |",
      "| regions, 500 | Paxlock, deployed | 33.5 (43.5) | 35.5 (45.5) | 34.5 (44.5) |",
      "| Paxlock | 80 (120) ms; 0 | 790 (790) ms; 0 |",
      "as recommended | 6,585 | not measured |",
      "regions 30 ms apart | 33.5–35.5 (43.5–45.5) ms | not measured |",
      "leader killed | 80 (120) ms |",
      "leader frozen | 790 (790) ms |",
      "of 0.9.0 (commit 0123abcd)",
    ])
      assert.match(page, text);
    assert.not.match(page, "proxy");
  });

  test("the README has a row for Redisson's lock", () => {
    const redisson = deploymentsOf({
      topology: "machine",
      load: { lock: "Redisson", workers: 100 },
    });
    const page = compared(redisson, deploymentsOf(regions), { peers });
    assert.match(page, "`Mutex`, with TLS | 6,585 | not measured |");
  });

  test("the pauses have a row for each fault and a column for each role", () => {
    const agent = ["leader cut off", "follower cut off"].map((name, index) => ({
      name: `longest pause, ${name}`,
      unit: "ms",
      value: 900 - 500 * index,
    }));
    const page = withResults("<!-- bench: pauses -->\n<!-- /bench -->\n", [report({ agent })]);
    assert.match(page, "| leader | follower |\n|---|--:|--:|\n| cut off | 900 ms | 400 ms |");
  });

  test("the manual and the README both say if a proxy delayed the links", () => {
    const page = compared(closed, deploymentsOf(regions, "no root"), { peers });
    assert.is(page.match(/A proxy/g)?.length, 2);
  });

  test("the README's comparison needs all its runs, from one commit and machine", () => {
    const open = deploymentsOf(regions);
    assert.throws(() => compared(closed, open), /name their files together/);
    const versions = { node: "v20.1.0", paxlock: "0.9.0", commit: "4567cdef" };
    assert.throws(() => compared(closed, open, { peers, versions }), /one commit and machine/);
    const machine = { processor: "CPU", cores: 4, memoryGigabytes: 8 };
    assert.throws(() => compared(closed, open, { peers, machine }), /one commit and machine/);
    assert.is(compared({ memory }), COMPARISON);
  });

  test("a table has its values, command, versions, commit and date, but no path", () => {
    assert.match(
      filled(),
      "| 120 MB |\n\n`npm run bench -- memory`, Paxlock 0.9.0 (commit 0123abcd) on Node.js 20.1.0, 2026-01-02",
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

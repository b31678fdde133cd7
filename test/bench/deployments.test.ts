/** The options and the arithmetic of the deployments benchmark. */
// runner: slow
import * as assert from "uvu/assert";
import { deployedCostTable, summarizeCosts } from "../../bench/cost/deployed-results.ts";
import type { Sample } from "../../bench/deployments/load.ts";
import { planError, readPlan } from "../../bench/deployments/plan.ts";
import { recordingOf } from "../../bench/deployments/redisson.ts";
import { deploymentsText, loadName, summarizeSamples } from "../../bench/deployments/results.ts";
import { isTrendFlat } from "../../bench/peers/warm-up.ts";
import { readRecordings } from "../corpus/recording.ts";
import { requestsOf } from "../corpus/replay.ts";
import { suite } from "../support/suite.ts";

function sample(arrived: number, completed = arrived, succeeded = arrived): Sample {
  return {
    arrived,
    completed,
    acquireMs: Array.from({ length: succeeded }, () => 5),
    error: "",
    seconds: 1,
    serverCpuSeconds: 1,
    leaderCpuSeconds: 0.5,
    agentCpuSeconds: 0.25,
    clientCpuSeconds: 0,
    residentBytes: 0,
    parts: [],
    roundTripsMs: [2.5],
    hasRemoteAgent: false,
    hasLeaderChanged: false,
  };
}

const EMPTY = { titles: [], rows: [], proxyReason: null, stillRising: [], failures: [] };
const AT_ALL = { lock: "simple", at: "all", rate: 500 } as const;

/** Each host has 500 pairs: ten take its p99, and the others its median. */
function hostsRow(system: string, ...hosts: (readonly [medianMs: number, p99Ms: number])[]) {
  const parts = hosts.map(([medianMs, p99Ms]) => ({
    ...sample(500),
    acquireMs: Array.from({ length: 500 }, (_, index) => (index < 10 ? p99Ms : medianMs)),
  }));
  const result = summarizeSamples([{ ...sample(1_500), parts }]);
  return { topology: "regions", system, load: AT_ALL, ...result } as const;
}

suite("bench/deployments", (test) => {
  test("the verdict compares the median and the p99 at each host", () => {
    const etcd = hostsRow("etcd-tls", [33, 40], [65, 80], [65, 80]);
    const textWith = (p99Ms: number): string => {
      const ours = hostsRow("paxlock-deployed", [33, p99Ms], [34, 45], [35, 46]);
      return deploymentsText({ ...EMPTY, rows: [ours, etcd] }, 0);
    };
    assert.match(textWith(40), "33.0, p99 40.0; 34.0, p99 45.0; 35.0, p99 46.0");
    assert.match(textWith(40), "is no worse than etcd-tls at any host");
    assert.match(textWith(41), "WORSE than etcd-tls: p99 at the leader's host (41.0 and 40.0 ms).");
    const overloaded = { ...etcd, remarks: ["overloaded in 2 of 3 rounds"] };
    const rows = [{ ...etcd, system: "paxlock-deployed" }, overloaded];
    assert.match(deploymentsText({ ...EMPTY, rows }, 0), "no verdict");
  });

  test("the report says why a proxy delayed the links", () => {
    assert.not.match(deploymentsText(EMPTY, 0), "proxy");
    assert.match(deploymentsText({ ...EMPTY, proxyReason: "no root" }, 0), /a proxy.*no root/);
  });

  test("--lock and --workers select cases of the closed loop", () => {
    const { stages } = readPlan({
      loop: ["closed"],
      lock: ["queued", "Redisson"],
      workers: ["500"],
    });
    assert.equal(
      stages.flatMap(({ loads }) => loads.map(loadName)),
      ["queued lock, 500 workers"],
    );
  });

  test("the replay has the commands that Redisson sends to Redis for one pair", () => {
    const steps = readRecordings().find(({ name }) => name === "redisson-lock")?.steps ?? [];
    const pair = steps.filter(({ verb, hasSucceeded }) => verb !== "start" && hasSucceeded);
    const commands = requestsOf(pair.slice(2, 4).flatMap(({ lines }) => lines));
    const { acquire, release, cleanup } = recordingOf(
      commands.map(({ args }) => args),
      "order:2",
    );
    const latch = "redisson_unlock_latch:{<key>}:<request>";
    assert.equal(acquire.slice(2, 4), ["1", "<key>"]);
    assert.equal(release.slice(2, 6), ["3", "<key>", "redisson_lock__channel:{<key>}", latch]);
    assert.equal(cleanup, ["DEL", latch]);
    assert.match(acquire.at(-1) ?? "", /:<thread>$/);
    assert.is(release[8], acquire.at(-1));
  });

  test("the closed loop runs only on one machine", () => {
    assert.equal(
      readPlan({}).stages.map(({ loads }) => loads.length),
      [14, 9, 9],
    );
    assert.match(planError({ loop: ["closed"], topology: ["zones"] }, true) ?? "", "machine");
  });

  test("invalid options are rejected", () => {
    assert.is(planError({ system: ["etcd"], seconds: "2" }, true), null);
    assert.match(planError({ system: ["consul"] }, true) ?? "", "not one of");
    assert.match(planError({ seconds: "2s" }, true) ?? "", "--seconds");
    assert.match(planError({ seconds: "2" }, false) ?? "", "deployments");
  });

  test("a growing backlog is overload, but a few pairs in flight are not", () => {
    const { remarks } = summarizeSamples([sample(20, 17), sample(500, 490), sample(500, 400)]);
    assert.equal(remarks, ["overloaded in 1 of 3 rounds"]);
  });

  test("unfinished pairs count as infinitely slow", () => {
    const { p99Ms, remarks } = summarizeSamples([sample(500, 490, 490)]);
    assert.equal([p99Ms, remarks], [Infinity, ["10 of 500 failed or unfinished"]]);
  });

  test("the p99 needs 500 samples over all rounds", () => {
    assert.is(summarizeSamples([sample(250)]).p99Ms, null);
    assert.is(summarizeSamples([sample(250), sample(250)]).p99Ms, 5);
  });

  test("costs are divided within rounds, and the nodes' cost excludes the agents", () => {
    const costs = summarizeCosts([
      {
        name: "first",
        reference: null,
        samples: [1_000, 2_000, 4_000].map((pairs) => sample(pairs)),
      },
      { name: "other", reference: 0, samples: [1, 1, 1].map((pairs) => sample(pairs)) },
      { name: "third", reference: 0, samples: [500, 2_000, 2_000].map((pairs) => sample(pairs)) },
    ]);
    assert.is(
      deployedCostTable(costs).rows[2]?.join(" "),
      "third 2,000 125 250 500 first 2.00 (1.00–2.00)",
    );
  });

  test("a warm-up continues through a slow rise with one fast window", () => {
    const rates = [75, 86, 84, 100, 86, 97, 96, 98, 95];
    assert.equal(
      [5, 6, 9].map((count) => isTrendFlat(rates.slice(0, count))),
      [false, false, true],
    );
  });

  test("the limit at a follower is one configured round trip and one fsync", () => {
    const load = { lock: "simple", at: "followers", rate: 20 } as const;
    const row = {
      topology: "zones",
      system: "etcd",
      load,
      ...summarizeSamples([sample(20)]),
    } as const;
    const report = { ...EMPTY, rows: [row] };
    assert.match(deploymentsText(report, 0.25), /2\.50, p99 2\.50 \| +3\.25 \| +5\.00/);
  });
});

/** The options and the arithmetic of the deployments benchmark. */
// runner: slow
import * as assert from "uvu/assert";
import { deployedCostTable, summarizeCosts } from "../../bench/cost/deployed-results.ts";
import type { Sample } from "../../bench/deployments/load.ts";
import { planError, readPlan } from "../../bench/deployments/plan.ts";
import { deploymentsText, summarizeSamples } from "../../bench/deployments/results.ts";
import { isTrendFlat } from "../../bench/peers/warm-up.ts";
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
    roundTripMs: 2.5,
    hasLeaderChanged: false,
  };
}

suite("bench/deployments", (test) => {
  test("the closed loop runs only on one machine", () => {
    assert.equal(
      readPlan({}).stages.map(({ loads }) => loads.length),
      [17, 12, 12],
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
      "third 2,000 125 250 500 2.00 (1.00–2.00) 1",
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
    const report = { titles: [], rows: [row], stillRising: [], failures: [] };
    assert.match(deploymentsText(report, 0.25), /2\.50 \| +3\.25 \| +5\.00/);
  });
});

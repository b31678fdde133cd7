/** Enforces the budget of function calls per lock/unlock pair. Unlike CPU time, the count repeats on a busy machine. */
// runner: release
// runner: same-node (call counts depend on the Node version)
import * as assert from "uvu/assert";
import { countCalls } from "../../bench/cost/cost.ts";
import { sum } from "../../bench/cost/probed-cluster.ts";
import { WORKLOADS } from "../../bench/cost/workloads.ts";
import { suite } from "../support/suite.ts";

/** A count below this share of the budget means that the budget is outdated, or that the probe misses calls. */
const USED_SHARE_MIN = 0.85;

suite(
  "bench/cost",
  (test) => {
    for (const workload of WORKLOADS) {
      const { name, callsMax } = workload;
      if (callsMax === null) continue;
      test(`the workload "${name}" stays within its budget of function calls`, async () => {
        const nodes = await countCalls({ workload });
        // Timers add fractions of a call per pair, and more of them on a slow machine.
        const counts = nodes.flatMap(({ callsByFunction }) => callsByFunction);
        const calls = sum(counts.map(([, count]) => Math.round(count)));
        const result = `${name}: ${calls} calls per pair, budget ${callsMax}`;
        console.log(`summary: ${result}`);
        const frequent = (nodes.find(({ isLeader }) => isLeader)?.callsByFunction ?? [])
          .filter(([, count]) => count >= 1)
          .map(([called, count]) => `${called} ${count.toFixed(0)}`);
        assert.ok(calls <= callsMax, `${result}; the leader calls ${frequent.join(", ")}`);
        assert.ok(calls >= USED_SHARE_MIN * callsMax, `${result}; lower the budget`);
      });
    }
  },
  { timeoutMs: 180_000 },
);

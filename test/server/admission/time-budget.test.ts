/** The turns of the queues on a node that always has work for them. */
import * as assert from "uvu/assert";
import { TimeBudget, TURN_MS } from "../../../src/server/admission/time-budget.ts";
import { suite } from "../../support/suite.ts";

suite("server/admission/time-budget", (test) => {
  test("a flood in the intake does not use up the time of the fair queue", () => {
    let nowMs = 0;
    const budget = new TimeBudget({
      clock: { monotonicMs: () => nowMs },
      scheduler: { defer: () => undefined },
    });
    const turnMs = (queue: "intake" | "fair"): number => {
      const startMs = nowMs;
      budget.spend(queue, () => {
        while (budget.hasTime()) nowMs += 1;
      });
      return nowMs - startMs;
    };

    for (let iteration = 0; iteration < 3; iteration += 1) {
      nowMs += TURN_MS.most.intake;
      assert.equal({ intake: turnMs("intake"), fair: turnMs("fair") }, TURN_MS.most);
    }
  });
});

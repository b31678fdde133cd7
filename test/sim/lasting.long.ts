/** Simulates each lasting fault with a few seeds. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { runOnce } from "./outcome.ts";
import { options } from "./short-runs.ts";
import { LASTING_KINDS } from "./swarm.ts";

const RUNS = 4;

suite(
  "sim/lasting",
  (test) => {
    for (const lasting of LASTING_KINDS) {
      test(`the cluster makes progress in the scene "${lasting}"`, () => {
        for (let run = 1; run <= RUNS; run += 1) {
          const seed = `${lasting}-${run}`;
          const outcome = runOnce({ ...options(seed), given: { lasting } });
          if (outcome.kind === "failed")
            throw new Error(
              `${outcome.reason}\nreplay: npm run sim -- --seed=${seed} --lasting=${lasting}`,
            );
          assert.ok(outcome.tally.of("grants") > 0, seed);
        }
      });
    }

    for (const [seed, title, lasting = "any"] of [
      ["slow-4109", "a pre-vote that a slow link has delayed for half a minute deposes no leader"],
      ["new-31d7d186-59", "a former leader does not take its own delay for that of its peers"],
      ["new-8af51f5b-90", "a leader that only receives slowly gives up its group"],
      ["sweep-362", "old reports of degraded peers do not keep a failing node ready", "link"],
      ["other-8", "pages stay small on a link that is half full of other traffic"],
      ["l-160", "a node whose votes arrive late causes only one more election", "link"],
    ] as const) {
      test(title, () => {
        const outcome = runOnce({ ...options(seed), given: { lasting } });

        assert.is(outcome.kind === "failed" ? outcome.reason : "", "");
      });
    }
  },
  { timeoutMs: 120_000 },
);

/** Runs the Node.js recipes of `docs/without-an-agent.md` while their node fails. */
// runner: release
// runner: timed-light (holders must renew their leases in time)
import * as assert from "uvu/assert";
import { overlapping } from "../sdk/overlap.ts";
import { suite } from "../support/suite.ts";
import { loseReplies } from "./lost-replies.ts";
import { FAULTS, ROLES, survive, withTestbed } from "./node-faults.ts";
import { both, nodeClusterRecipe, nodeRecipes } from "./programs.ts";

suite(
  "without-agent/node",
  (test) => {
    // Two clusters run in step, so that they start their programs before either fails a node.
    const group = () => overlapping<null>(test, async (use) => use(null));
    const [first, second] = [group(), group()];

    for (const [index, fault] of FAULTS.entries()) {
      const inGroup = index < FAULTS.length / 2 ? first : second;
      inGroup(
        `holders keep their locks and acquisitions resume when their node is ${fault}`,
        async () => {
          await withTestbed(async (testbed) => {
            const programs = await both(nodeRecipes, nodeClusterRecipe)(
              testbed.scratch,
              testbed.ports,
            );
            for (const role of ROLES) await survive(testbed, programs, { fault, role, victim: 1 });
          });
        },
      );
    }

    first("lost replies and late requests have the documented effects", async () => {
      assert.equal(await loseReplies(nodeRecipes), {
        redlock5: { acquire: "fails", unlock: "fails" },
        redlock4: { acquire: "succeeds", unlock: "fails" },
        "redis-semaphore": { acquire: "waits for its own lease", unlock: "succeeds" },
      });
    });
  },
  { timeoutMs: 180_000 },
);

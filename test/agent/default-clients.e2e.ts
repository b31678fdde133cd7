/** The Node.js libraries behind `paxlock agent`, with each fault in each role. `all-default-clients.e2e.ts` has all combinations. */
// runner: timed (nodes under load must reply within the libraries' timeouts)
import * as assert from "uvu/assert";
import { FAULTS, ROLES } from "../without-agent/node-faults.ts";
import { suite } from "../support/suite.ts";
import { nodeDefaults, surviveBehindAgent } from "./default-clients.ts";
import { loseMajority, stopRedis } from "./lost-majority.ts";

suite(
  "agent/default-clients",
  (test) => {
    test("Node.js libraries with default settings notice no failure of their agent's node", async () => {
      const scenes = ROLES.flatMap((role, row) =>
        FAULTS.map((fault, column) => ({
          ...{ fault, role },
          movesSlots: (row + column) % 2 === 1,
          // A repeated request is most likely after a kill, and the counters at full speed would find it.
          hasLimits: fault !== "killed",
        })),
      );
      await surviveBehindAgent(nodeDefaults, scenes);
    });

    test("a lost majority of 8 s looks like a stopped Redis: health checks fail, and releases run afterwards", async () => {
      const [control, found] = await Promise.all([stopRedis(), loseMajority()]);
      assert.equal(control, { passedChecks: [], errors: [], heldLocks: [] });
      assert.equal(found, control);
    });
  },
  { timeoutMs: 300_000, needs: ["openssl", "redis-server"] },
);

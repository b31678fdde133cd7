/** Node.js libraries behind `paxlock agent`, in an outage that outlasts the agent's wait for the cluster. */
// runner: release
// runner: timed (the agent must notice the outage before the release is sent)
import * as assert from "uvu/assert";
import { AGENT_OUTAGE_MS } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";
import type { Plan } from "./lost-majority.ts";
import { loseMajority, stopRedis } from "./lost-majority.ts";

/** No release is sent before the agent notices the outage, because it may have run and would get `UNKNOWN`. */
const PLAN: Plan = {
  outageMs: AGENT_OUTAGE_MS + 10_000,
  releaseAtMs: { ioredis: 6_000, "node-redis": AGENT_OUTAGE_MS + 9_500 },
  mustReconnect: true,
};

suite(
  "agent/long-outage",
  (test) => {
    test("a lost majority of 20 s looks like a stopped Redis: ioredis reconnects, and its release runs afterwards", async () => {
      const [control, found] = await Promise.all([stopRedis(PLAN), loseMajority(PLAN)]);
      assert.equal(control, { passedChecks: [], errors: [], heldLocks: [] });
      assert.equal(found, control);
    });
  },
  { timeoutMs: 300_000, needs: ["openssl", "redis-server"] },
);

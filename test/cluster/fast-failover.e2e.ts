/** Followers replace a leader whose connections have closed, without waiting for the election timeout. */
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

/** The election timeout is four times the hang limit, so it cannot cause the election. */
const SLOW_TIMEOUT = ["--election-timeout", "1m"];
const HANG_LIMIT_MS = 15_000;

suite(
  "cluster/fast-failover",
  (test) => {
    test("a killed leader is replaced long before the election timeout", () =>
      withPaxlockCluster({}, async (cluster) => {
        // The first election does wait for the timeout, so the followers get the long one afterwards.
        for (const id of [2, 3]) {
          await cluster.node(id).restart(undefined, SLOW_TIMEOUT);
          await cluster.untilWell();
        }
        await until("node 1 leads", async () => (await cluster.leader()) === 1);
        const client = await cluster.node(2).client();
        assert.is(await client.call("SET", "lock", "me", "NX", "PX", 600_000), "OK");

        await cluster.node(1).kill("SIGKILL");

        const isServed = async () => (await client.call("SET", "other", "me")) === "OK";
        await until("a new leader accepts writes", isServed, HANG_LIMIT_MS);
        assert.is(await client.call("GET", "lock"), "me");
      }));
  },
  { timeoutMs: 120_000 },
);

/** Keyspace notifications on three nodes: every subscriber, on any node, is notified exactly once. */
// runner: release
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";

suite(
  "cluster/key-events",
  (test) => {
    test("expiries and releases are published once on each node that enables notifications", async () => {
      const args = ["--notify-keyspace-events", "Egx"];
      await withPaxlockCluster({ args }, async (cluster) => {
        const [writer, ...others] = await Promise.all(
          [1, ...cluster.ids].map((id) => cluster.node(id).client()),
        );
        if (writer === undefined) throw new Error("there are three nodes");
        for (const client of others) {
          await client.hello3();
          await client.send("PSUBSCRIBE __key*@0__:*\r\n");
          await client.push();
        }
        await writer.call("SET", "left", "me", "PX", "150");
        await writer.call("SET", "freed", "me");
        await writer.call("DEL", "freed");
        await writer.call("SET", "last", "me", "PX", "600");
        for (const client of others) {
          const heard = [];
          for (let count = 0; count < 5; count += 1)
            heard.push((await client.push()).slice(2).join(" "));
          assert.equal(heard.sort(), [
            "__keyevent@0__:del freed",
            "__keyevent@0__:expire last",
            "__keyevent@0__:expire left",
            "__keyevent@0__:expired last",
            "__keyevent@0__:expired left",
          ]);
        }
        // CONFIG SET disables notifications on this node only, until the setting is restored.
        const [first, second] = others;
        await first?.call("CONFIG", "SET", "notify-keyspace-events", "");
        await writer.call("DEL", "nosuch");
        await writer.call("SET", "k", "me");
        await writer.call("DEL", "k");
        assert.equal((await second?.push())?.slice(2), ["__keyevent@0__:del", "k"]);
        assert.equal(await first?.call("PING"), "PONG");
      });
    });
  },
  { timeoutMs: 90_000 },
);

/** The commands behind `paxlock migrate` on three nodes with several groups. */
// runner: release
import * as assert from "uvu/assert";
import {
  decodeKeyRecords,
  encodeKeyRecord,
  MIGRATION_CHANNEL,
  reportChannel,
} from "../../src/base/migration.ts";
import { fieldsOf, move, taken, textOf } from "../support/moves.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const KEYS = 10_000;

suite("cluster/tenant migration", (test) => {
  test("a tenant's keys are loaded and dumped, and the move of a dead command returns", async () => {
    await withPaxlockCluster({ args: ["--groups", "3"] }, async (cluster) => {
      const admin = await cluster.node(1).client();
      await taken(admin, "TENANT", "SET", "app", "RATE", 5);
      await taken(admin, "ACL", "SETUSER", "u", "on", ">x", "~*", "&*", "+@all", "tenant=app");
      const login = async (node: number): Promise<RespClient> => {
        const client = await cluster.node(node).client();
        await until("the user logs in", async () => (await client.call("AUTH", "u", "x")) === "OK");
        return client;
      };
      const [relay, steps] = [await login(2), await login(3)];
      const reports = await cluster.node(3).client();
      await steps.call("SUBSCRIBE", MIGRATION_CHANNEL);
      await reports.call("SUBSCRIBE", reportChannel("app"));
      const migrate = (...words: readonly (string | number)[]) =>
        taken(admin, "TENANT", "MIGRATE", "app", ...words);
      const set = (step: number, phase: string, patienceMs = 600_000) =>
        migrate("SET", step, phase, "me", "l-", "", patienceMs, 0);

      assert.is(await set(0, "redis"), 1);
      assert.equal(await steps.reply(), ["message", MIGRATION_CHANNEL, "1"]);
      assert.match(textOf(await relay.call("GET", "k0")), /^CLOSED /);
      for (let count = 0; count < 20; count += 1)
        assert.equal(await relay.call("TENANT", "SIDE"), ["app", "u", 1, "redis", "me", "l-"]);
      assert.is(await relay.call("TENANT", "REPORT", "drained"), "OK");
      assert.equal(await reports.reply(), ["message", reportChannel("app"), "drained"]);

      await set(1, "leaving-redis");
      const keys = Array.from({ length: KEYS }, (_, index) => `k${index}`);
      const texts = keys.map((key) =>
        encodeKeyRecord({ key, ttl: "600000", command: "set", args: ["me"], fieldTtls: [] }),
      );
      while (texts.length > 0) await migrate("LOAD", 2, ...texts.splice(0, 1000).flat());
      await set(2, "paxlock");
      await move(admin, "SLOTS", "0-3000", "TENANT", "app", "TO", 2);

      await set(3, "draining");
      await set(4, "leaving-paxlock");
      const dumped: string[] = [];
      for (let cursor = "0", isFirst = true; isFirst || cursor !== "0"; isFirst = false) {
        const [next, page] = (await migrate("DUMP", 5, cursor)) as [string, string[]];
        for (const { key } of decodeKeyRecords(page) ?? []) dumped.push(key);
        cursor = next;
      }
      assert.equal(dumped.sort(), keys.sort());

      await set(5, "paxlock");
      await set(6, "draining");
      await set(7, "leaving-paxlock", 100);
      await until("the move returns", async () => {
        const { phase, owner } = fieldsOf(await taken(admin, "TENANT", "MIGRATION", "app"));
        return phase === "paxlock" && owner === "";
      });
      await until("the keys are open", async () => (await relay.call("DBSIZE")) === KEYS);
    });
  });
});

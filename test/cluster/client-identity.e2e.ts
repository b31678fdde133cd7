/** The client of a write reaches the log and the inspection commands, whichever node it connects to. */
// runner: release
import * as assert from "uvu/assert";
import { Client } from "../../src/client/client.ts";
import { fieldsOf } from "../support/moves.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import type { RespValue } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const ALICE = ["ACL", "SETUSER", "alice", "on", ">secret", "~*", "+@all"];
const SET_IN_LUA = "return redis.call('set', KEYS[1], 'v' .. 1, 'nx', 'px', 60000)";
const HASH_IN_LUA = "redis.call('hincrby', KEYS[1], 'v', 1) redis.call('pexpire', KEYS[1], 60000)";

/** The ways to take a lock, each as the commands for a key. */
const WAYS: Readonly<Record<string, (key: string) => (string | number)[][]>> = {
  set: (key) => [["SET", key, "v", "NX", "PX", 60_000]],
  lua: (key) => [["EVAL", SET_IN_LUA, 1, key]],
  hash: (key) => [["EVAL", HASH_IN_LUA, 1, key]],
  multi: (key) => [["MULTI"], ["SETNX", key, "v"], ["EXEC"]],
  acquire: (key) => [["LOCK.ACQUIRE", key, "v", 60_000, "WAIT", 1_000]],
};

async function holderOf(client: RespClient, key: string): Promise<RespValue[]> {
  const [holder = null] = fieldsOf(await client.call("LOCK.INFO", key))["holders"] as RespValue[];
  const fields = fieldsOf(holder);
  return ["address", "client-name", "user"].map((name) => fields[name] ?? null);
}

async function addressOf(client: RespClient): Promise<string> {
  return /\baddr=(\S+)/.exec(String(await client.call("CLIENT", "INFO")))?.[1] ?? "";
}

suite(
  "cluster/client-identity",
  (test) => {
    test("every kind of lock shows its client at the leader and at followers, after the connection has closed", async () => {
      await withPaxlockCluster({ doors: ["http"], args: ["--groups", "2"] }, async (cluster) => {
        const admin = await cluster.node(1).client();
        assert.is(await admin.call(...ALICE), "OK");
        for (const id of cluster.ids) {
          const client = await cluster.node(id).client();
          assert.is(await client.call("AUTH", "alice", "secret"), "OK");
          const address = await addressOf(client);
          // One pipeline, so that each write must keep the name that was set when it was read.
          await client.pipeline(
            Object.entries(WAYS).flatMap(([way, take]) => [
              ["CLIENT", "SETNAME", way],
              ...take(`${way}:${id}`),
            ]),
          );
          client.close();
          for (const way of Object.keys(WAYS)) {
            assert.equal(await holderOf(admin, `${way}:${id}`), [address, way, "alice"]);
          }
        }

        const response = await fetch(
          `http://127.0.0.1:${cluster.doorPort(2, "http")}/v1/locks/http`,
          {
            method: "POST",
            headers: {
              "content-type": "application/json",
              authorization: `Basic ${btoa("alice:secret")}`,
            },
            body: JSON.stringify({ owner: "v", ttlMs: 60_000 }),
          },
        );
        assert.ok(response.ok, await response.text());
        assert.equal((await holderOf(admin, "http")).slice(1), ["", "alice"]);
        const shown = await fetch(`http://127.0.0.1:${cluster.doorPort(2, "http")}/v1/locks/set:1`);
        assert.match(await shown.text(), '"clientName":"set","user":"alice"');

        const address = `127.0.0.1:${cluster.clientPort(3)}`;
        const { stdout } = await runPaxlock(["locks", "--address", address, "--match", "lua:1"]);
        assert.match(stdout, /127\.0\.0\.1:\d+ \(lua, user alice\)/);
        const library = new Client({ addresses: [address] });
        try {
          const [holder] = (await library.info("multi:2"))?.holders ?? [];
          assert.equal([holder?.clientName, holder?.user], ["multi", "alice"]);
        } finally {
          await library.close();
        }
      });
    });

    test("the log names the user of administrative commands, and a restart keeps a waiting SET's client", async () => {
      const attempt = (): Promise<true | null> =>
        withPaxlock({ args: ["--groups", "2", "--nx-wait", "5000"] }, async (paxlock) => {
          const client = await paxlock.client();
          const commands = [
            ALICE,
            ["AUTH", "alice", "secret"],
            ["CLIENT", "SETNAME", "ops"],
            ["ACL", "SETUSER", "bob"],
            ["TENANT", "SET", "orders"],
            ["FLUSHALL"],
            ["SET", "k", "first", "PX", "50"],
            ["SET", "k", "second", "NX", "PX", "60000"],
          ];
          for (const command of commands)
            assert.is(await client.call(...command), "OK", command.join(" "));
          await client.call("PAXOS.MOVE", "SLOTS", "0-0", "TO", "1");
          const address = await addressOf(client);
          await paxlock.kill();

          const { stdout } = await runPaxlock(["log", "dump", "--dir", paxlock.directory]);
          await paxlock.restart();
          assert.equal(await holderOf(await paxlock.client(), "k"), [address, "ops", "alice"]);
          const named = stdout
            .split("\n")
            .filter((line) => line.endsWith('name "ops", user "alice"'));
          for (const part of ['"bob"', '"orders"', "flush", "map-move"]) {
            // Once a second, an idle node replaces its log with a checkpoint. One before the commands does no harm.
            if (stdout.includes("checkpoint at index") && !stdout.includes(part)) return null;
            assert.ok(
              named.some((line) => line.includes(part)),
              `${part} in ${stdout}`,
            );
          }
          return true;
        });
      await until("the commands are still in the log when the node is killed", attempt);
    });
  },
  { timeoutMs: 120_000 },
);

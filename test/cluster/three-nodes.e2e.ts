/** Three `paxlock serve` processes on loopback act as one lock service, which survives the loss of any one of them. */
// runner: smoke
import * as assert from "uvu/assert";
import { withUnstartedCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import type { RespClient } from "../support/resp-client.ts";
import { encodeCommand } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { shareCluster } from "../support/shared-cluster.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const RETRY_MS = 50;

const GROUPS = 4;

/** Requests may arrive before the first election. Every node must then stop cleanly. */
async function withCluster(body: (cluster: PaxlockCluster) => Promise<void>): Promise<void> {
  await withUnstartedCluster({ args: ["--groups", String(GROUPS)] }, async (cluster) => {
    await cluster.start([1, 2, 3]);
    await body(cluster);
    for (const id of cluster.ids) await cluster.node(id).stop();
  });
}

/** Allows for an election and for delays on a busy machine. */
const LIMIT_MS = 30_000;

/** Repeats a command until the reply is not a retryable error. */
async function insist(client: RespClient, ...args: readonly string[]): Promise<unknown> {
  const endMs = performance.now() + LIMIT_MS;
  for (;;) {
    const reply = await client.call(...args);
    const again = reply instanceof RespError && /^(TRYAGAIN|CLUSTERDOWN) /.test(reply.message);
    if (!again || performance.now() > endMs) return reply;
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** Waits until every group has a leader, and returns one of the leaders. */
async function someLeader(client: RespClient): Promise<number> {
  let info = "";
  return until(
    () => `every group has a leader: ${info}`,
    async () => {
      info = String(await client.call("INFO", "paxlock"));
      const leader = Number(/group3:leader=(\d+)/.exec(info)?.[1] ?? 0);
      return leader !== 0 && info.includes("groups_without_leader:0") && leader;
    },
    LIMIT_MS,
  );
}

suite(
  "cluster/three nodes",
  (test) => {
    test("what one node locked, every node sees at once", async () => {
      await withCluster(async (cluster) => {
        const clients = [];
        for (const id of [1, 2, 3]) clients.push(await cluster.node(id).client());
        const [one, two, three] = clients;
        if (one === undefined || two === undefined || three === undefined) throw new Error("three");

        for (let index = 0; index < 20; index += 1) {
          const key = `lock${index}`;
          assert.is(await insist(one, "SET", key, "me", "NX", "PX", "30000"), "OK");
          assert.is(await two.call("GET", key), "me");
          assert.is(await three.call("SET", key, "you", "NX", "PX", "30000"), null);
        }
        assert.is(await two.call("DBSIZE"), 20);
        assert.is(await three.call("FLUSHALL"), "OK");
        assert.is(await one.call("DBSIZE"), 0);
      });
    });

    test("scripts that one node loads run through every other", async () => {
      await withCluster(async (cluster) => {
        const one = await cluster.node(1).client();
        const two = await cluster.node(2).client();
        const sha = String(
          await insist(one, "SCRIPT", "LOAD", "return redis.call('GET', KEYS[1])"),
        );
        await insist(one, "SET", "a", "value");

        assert.is(await two.call("EVALSHA", sha, "1", "a"), "value");
      });
    });

    test("kill -9 of the leader: its locks stay, another leads, and the dead one comes back", async () => {
      await withCluster(async (cluster) => {
        const one = await cluster.node(1).client();
        assert.is(await insist(one, "SET", "lock", "me", "NX", "PX", "60000"), "OK");
        const leader = await someLeader(one);
        const others = [1, 2, 3].filter((id) => id !== leader);
        const client = await cluster.node(others[0] ?? 0).client();

        await cluster.node(leader).kill("SIGKILL");
        for (let index = 0; index < 40; index += 1) {
          assert.is(await insist(client, "SET", `after${index}`, "me", "PX", "60000"), "OK");
        }

        assert.is(await insist(client, "GET", "lock"), "me");
        assert.is(await insist(client, "SET", "lock", "you", "NX", "PX", "60000"), null);

        await cluster.node(leader).restart();
        const back = await cluster.node(leader).client();
        assert.is(await insist(back, "GET", "lock"), "me");
        assert.is(await insist(back, "GET", "after39"), "me");
      });
    });

    test("without a majority no write is acknowledged, and existing data survives", async () => {
      await withCluster(async (cluster) => {
        const one = await cluster.node(1).client();
        assert.is(await insist(one, "SET", "lock", "me", "PX", "60000"), "OK");
        await cluster.node(2).kill("SIGKILL");
        await cluster.node(3).kill("SIGKILL");
        const patient = await cluster.node(1).client();

        await patient.send(encodeCommand(["SET", "lock", "you", "PX", "60000"]));
        await new Promise((resolve) => setTimeout(resolve, 1_500));
        const reply = await patient.reply();
        assert.ok(reply instanceof RespError);
        assert.match(reply.message, /^(UNKNOWN|CLUSTERDOWN) /);

        await cluster.node(2).restart();
        await cluster.node(3).restart();
        const two = await cluster.node(2).client();
        const found = await insist(two, "GET", "lock");
        // A write that returned UNKNOWN may have taken effect. A rejected write must not have.
        const possible = reply.message.startsWith("UNKNOWN") ? ["me", "you"] : ["me"];
        assert.ok(possible.includes(String(found)), String(found));
      });
    });
  },
  { timeoutMs: 120_000 },
);

/** A pipelined read can fail when its leader changes, so the groups must first reach their preferred leaders. */
const settledCluster = shareCluster({ args: ["--groups", String(GROUPS)] });

suite(
  "cluster/three settled nodes",
  (test) => {
    test("a pipeline through one node keeps its order over groups led elsewhere", async () => {
      const cluster = await settledCluster();
      const client = await cluster.node(2).client();
      const commands: string[][] = [];
      for (let index = 0; index < 200; index += 1) {
        commands.push(["INCR", `counter${index % 5}`], ["GET", `counter${index % 5}`]);
      }

      const replies = await client.pipeline(commands);

      for (let index = 0; index < 200; index += 1) {
        const expected = Math.floor(index / 5) + 1;
        assert.is(replies[index * 2], expected);
        assert.is(replies[index * 2 + 1], String(expected));
      }
    });

    test("SCRIPT EXISTS immediately reflects loads, evaluations and flushes on another node", async () => {
      const cluster = await settledCluster();
      const [one, two] = [await cluster.node(1).client(), await cluster.node(2).client()];
      for (let round = 0; round < 50; round += 1) {
        const body = `return ${round}`;
        const sha = String(await insist(one, "SCRIPT", "LOAD", body));
        assert.equal(await insist(two, "SCRIPT", "EXISTS", sha.toUpperCase(), "no"), [1, 0]);
        await insist(one, "SCRIPT", "FLUSH");
        assert.equal(await insist(two, "SCRIPT", "EXISTS", sha), [0]);
        await insist(one, "EVAL", body, "1", `key${round}`);
        assert.equal(await insist(two, "SCRIPT", "EXISTS", sha), [1]);
      }
    });
  },
  { timeoutMs: 120_000 },
);

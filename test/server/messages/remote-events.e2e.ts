/** Clients of a node without a replica receive the events of a group, starting with the first after their command. */
// runner: release
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { RespClient } from "../../support/resp-client.ts";
import type { RespValue } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";

/** Group 1 owns the hash tag `{a}`. It runs on nodes 1, 2 and 4. */
const [HOST, REMOTE] = [2, 3];

function fieldsOf(reply: RespValue): Record<string, RespValue> {
  const items = reply as RespValue[];
  return Object.fromEntries(
    items.flatMap((name, at) => (at % 2 === 0 ? [[name, items[at + 1]]] : [])),
  );
}

suite(
  "server/remote-events",
  (test) => {
    test("channels, tracking, watches, tickets and pushes work on a node that does not host the group", async () => {
      const args = ["--groups", "2", "--replicas", "3"];
      await withPaxlockCluster({ nodes: 4, args }, async (cluster) => {
        const clients: RespClient[] = [];
        const connect = async (id: number, protocol: 2 | 3): Promise<RespClient> => {
          const client = await RespClient.connect({ port: cluster.clientPort(id) });
          clients.push(client);
          if (protocol === 3) await client.hello3();
          return client;
        };
        try {
          const hasDropped = (): boolean =>
            cluster
              .node(REMOTE)
              .log.some((line) => JSON.stringify(line).includes("deleted the local replica"));
          await cluster.until("node 3 has dropped group 1", () =>
            hasDropped() ? null : "it has not",
          );
          const writer = await connect(HOST, 2);
          const remote = await connect(REMOTE, 2);

          const subscriber = await connect(REMOTE, 3);
          await subscriber.send("SUBSCRIBE __lock@0__:{a}1 __keyspace@0__:{a}2 news\r\n");
          for (let channel = 0; channel < 3; channel += 1) await subscriber.push();
          await writer.call("LOCK.ACQUIRE", "{a}1", "alice", 60_000);
          assert.match(String((await subscriber.push())[2]), '"event":"acquired"');
          assert.is(await remote.call("CONFIG", "SET", "notify-keyspace-events", "K$"), "OK");
          await writer.call("SET", "{a}2", "1");
          assert.equal(await subscriber.push(), ["message", "__keyspace@0__:{a}2", "set"]);
          await writer.call("EVAL", "return redis.call('PUBLISH', 'news', 'hello')", 1, "{a}");
          assert.equal(await subscriber.push(), ["message", "news", "hello"]);

          const tracker = await connect(REMOTE, 3);
          const replies = await tracker.pipeline([
            ["CLIENT", "TRACKING", "ON"],
            ["GET", "{a}2"],
          ]);
          assert.equal(replies, ["OK", "1"]);
          await writer.call("SET", "{a}2", "2");
          assert.equal(await tracker.push(), ["invalidate", ["{a}2"]]);

          const holder = await connect(REMOTE, 3);
          await holder.call("LOCK.ACQUIRE", "{a}3", "bob", 60_000);
          const queued = await remote.call("LOCK.ACQUIRE", "{a}3", "carol", 60_000, "ASYNC");
          const ticket = remote.call("LOCK.TICKET", String(queued), "WAIT", 60_000);
          await writer.call("LOCK.BREAK", "{a}3");
          assert.equal((await holder.push()).slice(0, 3), ["lock-lost", "{a}3", "bob"]);
          assert.is(fieldsOf(await ticket)["state"], "claimed");

          const watch = async (version: RespValue, waitMs: number): Promise<RespValue> =>
            remote.call("LOCK.WATCH", "{a}1", String(version), "WAIT", waitMs);
          // A watch may return early while the feed of its key starts.
          let version: RespValue = 0;
          for (let reply = await watch(0, 1); reply !== null; reply = await watch(version, 1)) {
            [version = 0] = reply as RespValue[];
          }
          const changed = watch(version, 60_000);
          await writer.call("LOCK.BREAK", "{a}1");
          assert.ok(Number(((await changed) as RespValue[])[0]) > Number(version));
        } finally {
          for (const client of clients) client.close();
        }
      });
    });
  },
  { timeoutMs: 120_000 },
);

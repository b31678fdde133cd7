/** On the Cluster port each node reports only its advertised slots, so that the replies of all masters add up. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { hashSlot } from "../../src/base/slots/hash-slot.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

const KEYS = Array.from({ length: 30 }, (_, index) => `key${index}`);
const LEASED = KEYS.slice(0, 10);
const EXPIRED = "__keyevent@0__:expired";

interface Master {
  readonly client: RespClient;
  readonly port: number;
  /** Returns the names that hash to this master's advertised slots. */
  readonly own: (names: readonly string[]) => string[];
}

/** Connects to each node's Cluster port, once every node advertises all the nodes. */
async function masters(cluster: PaxlockCluster, ids: readonly number[]): Promise<Master[]> {
  const connect = async (id: number): Promise<Master> => {
    const port = cluster.doorPort(id, "cluster");
    const client = await RespClient.connect({ port });
    for (;;) {
      const slots = (await client.call("CLUSTER", "SLOTS")) as [number, number, [string, number]][];
      // While the first node is not ready, the last one has two ranges.
      const ports = new Set(slots.map(([, , node]) => node[1]));
      if (slots.length === ids.length && ports.size === ids.length && ports.has(port)) {
        const [first = 0, last = 0] = slots.find(([, , node]) => node[1] === port) ?? [];
        const isOwn = (name: string): boolean => hashSlot(name) >= first && hashSlot(name) <= last;
        return { client, port, own: (names) => names.filter(isOwn).sort() };
      }
      await sleep(20);
    }
  };
  return Promise.all(ids.map(connect));
}

async function scanAll(client: RespClient): Promise<string[]> {
  const keys = new Set<string>();
  let cursor = "0";
  do {
    const [next, page] = (await client.call("SCAN", cursor, "COUNT", 7)) as [string, string[]];
    for (const key of page) keys.add(key);
    cursor = next;
  } while (cursor !== "0");
  return [...keys].sort();
}

async function assertOwnKeys({ client, own }: Master): Promise<void> {
  const keys = own(KEYS);
  assert.is(await client.call("DBSIZE"), keys.length);
  assert.equal(((await client.call("KEYS", "*")) as string[]).sort(), keys);
  assert.equal(await scanAll(client), keys);
  for (let round = 0; round < 5; round += 1) {
    assert.ok(keys.includes((await client.call("RANDOMKEY")) as string));
  }
  const line = `db0:keys=${keys.length},expires=${own(LEASED).length},`;
  assert.match((await client.call("INFO", "keyspace")) as string, line);
}

/** The messages that a subscriber gets before the one that says `end`. */
async function messagesOf(subscriber: RespClient): Promise<string[]> {
  const messages: string[] = [];
  for (;;) {
    const message = (await subscriber.push()).at(-1) as string;
    if (message === "end") return messages.sort();
    messages.push(message);
  }
}

async function subscribe(port: number, ...command: string[]): Promise<RespClient> {
  const client = await RespClient.connect({ port });
  await client.hello3();
  await client.send(`${command.join(" ")}\r\n`);
  for (let count = 1; count < command.length; count += 1) await client.push();
  return client;
}

async function assertOwnEvents(cluster: PaxlockCluster, all: readonly Master[]): Promise<void> {
  const admin = await cluster.node(1).client();
  const onAll = async (...command: string[]): Promise<RespClient[]> =>
    Promise.all(all.map(({ port }) => subscribe(port, ...command)));
  const byEvent = await onAll("SUBSCRIBE", EXPIRED, "control");
  const byKey = await onAll("PSUBSCRIBE", "__keyspace@0__:lease*", "contro?");
  const plain = await subscribe(cluster.clientPort(2), "SUBSCRIBE", EXPIRED, "control");

  let patterns = 0;
  for (const { client, own } of all) {
    const count = own([EXPIRED]).length === 1 ? all.length + 1 : 0;
    assert.equal(await client.call("PUBSUB", "NUMSUB", EXPIRED), [EXPIRED, count]);
    const channels = (await client.call("PUBSUB", "CHANNELS")) as string[];
    assert.equal(channels.sort(), own([EXPIRED, "control"]));
    patterns += (await client.call("PUBSUB", "NUMPAT")) as number;
  }
  assert.is(patterns, 2);

  const leases = KEYS.map((key) => `lease-${key}`);
  await admin.pipeline(leases.map((key) => ["SET", key, "x", "PX", 1]));
  while ((await admin.call("EXISTS", ...leases)) !== 0) await sleep(5);
  // A script's message passes through the log, so it arrives behind the events on every node.
  await admin.call("EVAL", "redis.call('publish', 'control', 'end')", 0);
  assert.equal(await messagesOf(plain), [...leases].sort());
  const expected = all.map(({ own }) => own(leases));
  assert.equal(await Promise.all(byEvent.map(messagesOf)), expected);
  const events = expected.map((keys) => keys.map(() => "expired"));
  assert.equal(await Promise.all(byKey.map(messagesOf)), events);
  for (const client of [...byEvent, ...byKey, plain]) client.close();
}

suite(
  "cluster/cluster-port",
  (test) => {
    test("keys, subscribers and events are reported once over all masters, also after a node is lost", async () => {
      const args = ["--notify-keyspace-events", "KEx"];
      await withPaxlockCluster({ doors: ["cluster"], args }, async (cluster) => {
        const admin = await cluster.node(1).client();
        const three = await masters(cluster, cluster.ids);
        const lease = (key: string): string[] => (LEASED.includes(key) ? ["EX", "600"] : []);
        await admin.pipeline(KEYS.map((key) => ["SET", key, "x", ...lease(key)]));

        for (const master of three) {
          await assertOwnKeys(master);
          const replies = await master.client.pipeline([["MULTI"], ["DBSIZE"], ["EXEC"]]);
          assert.equal(replies.at(-1), [master.own(KEYS).length]);
        }
        assert.is(await admin.call("DBSIZE"), KEYS.length);
        await assertOwnEvents(cluster, three);

        await cluster.node(3).stop();
        const two = await masters(cluster, [1, 2]);
        for (const master of two) await assertOwnKeys(master);
        for (const { client } of [...three, ...two]) client.close();
      });
    });
  },
  { timeoutMs: 120_000 },
);

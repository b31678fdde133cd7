/**
 * Pub/sub with unmodified clients: ioredis 5 (RESP2), ioredis 6 (RESP3) and node-redis 6. The subscriber
 * connects to one of three nodes, and the commands go to the other two.
 */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Redis } from "ioredis";
import { Cluster, Redis as Ioredis6 } from "ioredis";
import { Redis as Ioredis5 } from "ioredis5";
import { createClient, createCluster } from "redis";
import * as assert from "uvu/assert";
import { groupOfHashSlot, hashSlot } from "../../src/base/slots/hash-slot.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import type { RedisClass } from "./ioredis-rules.ts";
import { RECONNECT_MS, until } from "./support.ts";

/** The channels and messages that a subscriber received, decoded as Latin-1. */
type Heard = (readonly [channel: string, message: string])[];

/** A subscriber of any library. */
interface Subscriber {
  readonly heard: Heard;
  subscribe(channel: string): Promise<void>;
  unsubscribe(channel: string): Promise<void>;
  psubscribe(pattern: string): Promise<void>;
  close(): void;
}

interface Library {
  readonly name: string;
  open(port: number): Promise<Subscriber>;
}

function ioredis(name: string, Client: RedisClass): Library {
  return {
    name,
    open: async (port) => {
      const client: Redis = new Client({ port, retryStrategy: () => 100 });
      client.on("error", () => undefined);
      await once(client, "ready");
      const heard: Heard = [];
      client.on("messageBuffer", (channel: Buffer, message: Buffer) => {
        heard.push([channel.toString("latin1"), message.toString("latin1")]);
      });
      client.on("pmessageBuffer", (_: string, channel: Buffer, message: Buffer) => {
        heard.push([channel.toString("latin1"), message.toString("latin1")]);
      });
      return {
        heard,
        subscribe: async (channel) => void (await client.subscribe(channel)),
        unsubscribe: async (channel) => void (await client.unsubscribe(channel)),
        psubscribe: async (pattern) => void (await client.psubscribe(pattern)),
        close: () => {
          client.disconnect();
        },
      };
    },
  };
}

const nodeRedis: Library = {
  name: "node-redis",
  open: async (port) => {
    const client = createClient({
      socket: { port, host: "127.0.0.1", reconnectStrategy: () => 100 },
    });
    client.on("error", () => undefined);
    await client.connect();
    const heard: Heard = [];
    const listener = (message: Buffer, channel: Buffer): void => {
      heard.push([channel.toString("latin1"), message.toString("latin1")]);
    };
    return {
      heard,
      subscribe: (channel) => client.subscribe(channel, listener, true),
      unsubscribe: (channel) => client.unsubscribe(channel),
      psubscribe: (pattern) => client.pSubscribe(pattern, listener, true),
      close: () => {
        client.destroy();
      },
    };
  },
};

const LIBRARIES: readonly Library[] = [
  ioredis("ioredis 5", Ioredis5 as unknown as RedisClass),
  ioredis("ioredis 6", Ioredis6),
  nodeRedis,
];

/** Runs `body` with a subscriber of each library in turn. */
async function withEach(
  port: () => number,
  body: (subscriber: Subscriber, name: string) => Promise<void>,
): Promise<void> {
  for (const library of LIBRARIES) {
    const subscriber = await library.open(port());
    try {
      await body(subscriber, library.name);
    } catch (error) {
      throw new Error(`${library.name}: ${String(error)}`, { cause: error });
    } finally {
      subscriber.close();
    }
  }
}

async function publishers(cluster: PaxlockCluster): Promise<RespClient[]> {
  return Promise.all(cluster.ids.map((id) => cluster.node(id).client()));
}

/** Publishes until a subscriber on another node receives the message, because subscriptions take time to propagate. */
async function heardFrom(
  client: RespClient,
  subscriber: Subscriber,
  channel: string,
): Promise<void> {
  await until("the subscriptions are counted", async () => {
    await client.call("PUBLISH", channel, "are you there");
    return subscriber.heard.length > 0;
  });
}

interface Told {
  readonly event: string;
  readonly owner: string;
  readonly token?: string;
  readonly slot: number;
  readonly reason?: string;
}

function told(heard: Heard): readonly Told[] {
  return heard.map(([, message]) => JSON.parse(message) as Told);
}

const brief = ({ event, owner }: Told): string => `${event} ${owner}`;

suite(
  "libraries/pubsub",
  (test) => {
    test("a lock's events reach channel and pattern subscribers on another node, in order", () =>
      withPaxlockCluster({}, async (cluster) => {
        const [one, two] = await publishers(cluster);
        if (one === undefined || two === undefined) throw new Error("there are three nodes");
        for (const by of ["channel", "pattern"] as const) {
          await withEach(
            () => cluster.node(3).port,
            async ({ heard, subscribe, psubscribe }, name) => {
              const key = `life:${by}:${name}`;
              if (by === "channel") await subscribe(`__lock@0__:${key}`);
              else await psubscribe("__lock@0__:life:*");

              assert.is(await one.call("SET", key, "me\xff", "NX", "PX", "60000"), "OK");
              const waiting = two.call("LOCK.ACQUIRE", key, "you", "60000", "WAIT", "30000");
              // Awaited below, unless something before that fails.
              waiting.catch(() => undefined);
              await until("both messages arrive", () => heard.length === 2);
              await one.call("LOCK.RENEW", key, "me\xff", "50000");
              await one.call("LOCK.REVOKE", key, "REASON", 'please "go"');
              assert.is(await one.call("LOCK.RELEASE", key, "me\xff"), 1);
              const grant = (await waiting) as string[];
              await one.call("LOCK.BREAK", key, "REASON", "over");
              await two.call("SET", key, "brief", "PX", "200");

              const expected = [
                "acquired me\xff",
                "queued you",
                "renewed me\xff",
                "revoked me\xff",
                "released me\xff",
                "acquired you",
                "broken you",
                "acquired brief",
                "expired brief",
              ];
              await until("all messages arrive", () => heard.length >= expected.length).catch(
                () => undefined,
              );
              const events = told(heard);
              assert.equal(events.map(brief), expected);
              for (const [channel] of heard) assert.is(channel, `__lock@0__:${key}`);
              const slots = events.map(({ slot }) => slot);
              assert.equal(
                slots,
                [...slots].sort((left, right) => left - right),
              );
              const tokens = events.filter(({ event }) => event === "acquired");
              assert.is(tokens[1]?.token, grant[0]);
              assert.ok(Number(tokens[0]?.token) < Number(tokens[1]?.token));
              assert.ok(Number(tokens[1]?.token) < Number(tokens[2]?.token));
              assert.is(events[1]?.token, undefined);
              assert.is(events[3]?.reason, 'please "go"');
              assert.is(events[6]?.reason, "over");
            },
          );
        }
      }));

    test("messages reach other nodes in order, and PUBLISH counts only local subscribers", () =>
      withPaxlockCluster({}, async (cluster) => {
        const clients = await publishers(cluster);
        await withEach(
          () => cluster.node(2).port,
          async ({ heard, subscribe, psubscribe }, name) => {
            await subscribe(`news:${name}\0`);
            await psubscribe(`n?ws:${name}*`);
            for (const client of clients) {
              const counted = await client.call("PUBSUB", "NUMSUB", `news:${name}\0`);
              assert.equal(counted, [`news:${name}\0`, 1]);
            }
            const messages: string[] = [];
            for (let count = 0; count < 100; count += 1) {
              const message = `\xff\0${count}`;
              messages.push(message, message);
              assert.is(await clients[0]?.call("PUBLISH", `news:${name}\0`, message), 0);
            }
            await until("all messages arrive", () => heard.length === messages.length);
            assert.equal(
              heard.map(([, message]) => message),
              messages,
            );
            heard.length = 0;
            assert.is(await clients[1]?.call("PUBLISH", `news:${name}\0`, "x"), 2);
            await until("both messages arrive", () => heard.length === 2);
          },
        );
      }));

    test("a script's messages reach every node once and in order, also across a failover", () =>
      withPaxlockCluster({ args: ["--groups", "3"] }, async (cluster) => {
        const script =
          "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('del', KEYS[1]) " +
          "redis.call('publish', KEYS[2], ARGV[1]) return 1";
        const { groups } = await cluster.until("node 3 leads a group", (view) =>
          view.groups.some(({ leader }) => leader === 3) ? null : "not yet",
        );
        const key = Array.from({ length: 1_000 }, (_, at) => `k${at}`).find((name) => {
          const group = groups[groupOfHashSlot(hashSlot(name), groups.length)];
          return group?.leader === 3;
        });
        if (key === undefined) throw new Error("no key is in a group of node 3");
        const channel = `unlocked:{${key}}`;
        const unlock = async (client: RespClient | undefined, owner: string): Promise<unknown> => {
          assert.is(await client?.call("SET", key, owner, "NX", "PX", "60000"), "OK");
          return client?.call("EVAL", script, "2", key, channel, owner);
        };
        const subscribers = await Promise.all(
          cluster.ids.flatMap((id) => LIBRARIES.map(({ open }) => open(cluster.node(id).port))),
        );
        try {
          for (const { subscribe } of subscribers) await subscribe(channel);
          const clients = await publishers(cluster);
          const owners: string[] = [];
          for (let count = 0; count < 60; count += 1) {
            const owner = `\xff\0${count}`;
            owners.push(owner);
            assert.is(await unlock(clients[count % clients.length], owner), 1);
            if (count === 30) await cluster.node(3).kill();
            if (count === 30) clients.splice(2);
          }
          await until("all messages arrive", () =>
            subscribers.slice(0, 6).every(({ heard }) => heard.length >= 60),
          );
          assert.is(await clients[0]?.call("EVAL", script, "2", key, channel, "x"), 0);
          for (const { heard } of subscribers.slice(0, 6)) {
            assert.equal(
              heard.map(([, message]) => message),
              owners,
            );
          }
        } finally {
          for (const { close } of subscribers) close();
        }
      }));

    test("in cluster mode, shard messages from clients and scripts on any node are delivered once", () =>
      withPaxlockCluster({ doors: ["cluster"] }, async (cluster) => {
        const places = cluster.ids.map((id) => ({
          host: "127.0.0.1",
          port: cluster.doorPort(id, "cluster"),
        }));
        const heard: (readonly [string, string, string])[] = [];
        // Both clients need the same slot map, but a node omits peers that are slow to report their status.
        const ioredisCluster = await until("ioredis knows every node", async () => {
          const client = new Cluster(places, { shardedSubscribers: true });
          await once(client, "ready");
          if (client.nodes("master").length === places.length) return client;
          client.disconnect();
          return sleep(100, null);
        });
        ioredisCluster.on("smessage", (channel: string, message: string) => {
          heard.push(["ioredis", channel, message]);
        });
        const nodeCluster = await until("node-redis knows every node", async () => {
          const client = createCluster({
            rootNodes: places.map(({ host, port }) => ({ url: `redis://${host}:${port}` })),
          });
          client.on("error", () => undefined);
          await client.connect();
          if (client.masters.length === places.length) return client;
          client.destroy();
          return sleep(100, null);
        });
        try {
          const channels = Array.from({ length: 6 }, (_, index) => `unlocked:{k${index}}`);
          for (const channel of channels) {
            await ioredisCluster.ssubscribe(channel);
            await nodeCluster.sSubscribe(channel, (message) => {
              heard.push(["node-redis", channel, message]);
            });
          }
          const clients = await publishers(cluster);
          for (const [index, channel] of channels.entries()) {
            const client = clients[index % clients.length];
            const counted = await client?.call("PUBSUB", "SHARDNUMSUB", channel);
            assert.equal(counted, [channel, 2]);
            heard.length = 0;
            await client?.call("SPUBLISH", channel, "from a client");
            // The reply counts only this node's subscribers, and both clients are subscribed on this node.
            assert.is(await nodeCluster.sPublish(channel, "in cluster mode"), 2);
            const script = "return redis.call(ARGV[1], KEYS[1], ARGV[2])";
            await client?.call("EVAL", script, "1", channel, "SPUBLISH", "from a script");
            await until("all messages arrive", () => heard.length >= 6);
            const messages = ["from a client", "from a script", "in cluster mode"];
            assert.equal(
              heard.map((frame) => frame.join(" ")).sort(),
              ["ioredis", "node-redis"].flatMap((name) =>
                messages.map((message) => `${name} ${channel} ${message}`),
              ),
            );
          }
          const all = (await clients[0]?.call("PUBSUB", "SHARDCHANNELS")) as string[];
          assert.equal(all.sort(), channels);
        } finally {
          ioredisCluster.disconnect();
          nodeCluster.destroy();
        }
      }));

    test("a client receives no messages from a channel after unsubscribing from it", () =>
      withPaxlock({}, async (paxlock) => {
        const client = await paxlock.client();
        await withEach(
          () => paxlock.port,
          async ({ heard, subscribe, unsubscribe }) => {
            await subscribe("a");
            await subscribe("b");
            await unsubscribe("a");
            assert.is(await client.call("PUBLISH", "a", "x"), 0);
            assert.is(await client.call("PUBLISH", "b", "y"), 1);
            await until("the message arrives", () => heard.length === 1);
            assert.equal(heard, [["b", "y"]]);
          },
        );
        await until("no channel is left", async () => {
          const channels = (await client.call("PUBSUB", "CHANNELS")) as readonly string[];
          return channels.length === 0;
        });
      }));

    test("clients subscribe again by themselves when their node comes back", () =>
      withPaxlock({}, async (paxlock) => {
        const subscribers = await Promise.all(LIBRARIES.map(({ open }) => open(paxlock.port)));
        try {
          for (const { subscribe, psubscribe } of subscribers) {
            await subscribe("a");
            await psubscribe("__lock@0__:*");
          }
          await paxlock.restart();
          const client = await paxlock.client();
          await until(
            "all clients have subscribed again",
            async () => {
              const [, count] = (await client.call("PUBSUB", "NUMSUB", "a")) as [string, number];
              return count === LIBRARIES.length;
            },
            RECONNECT_MS,
          );
          for (const subscriber of subscribers) await heardFrom(client, subscriber, "a");
        } finally {
          for (const { close } of subscribers) close();
        }
      }));
  },
  { timeoutMs: 90_000 },
);

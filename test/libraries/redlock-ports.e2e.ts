/** How a lock that redlock takes through the Redlock ports appears on a running cluster. */
import { Redis } from "ioredis";
import Redlock from "redlock5";
import * as assert from "uvu/assert";
import { createClient } from "../../src/client/index.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { until } from "./support.ts";

/** With placement, some of these nodes have no replica of the lock's group. */
const CLUSTER = {
  nodes: 4,
  doors: ["redlock", "http"],
  args: ["--replicas", "3", "--groups", "2"],
} as const;

suite(
  "libraries/redlock-ports",
  (test) => {
    test("every node shows one lock, which excludes the main port", () =>
      withPaxlockCluster(CLUSTER, async (cluster) => {
        const { ids } = cluster;
        const connections: Redis[] = [];
        const connect = (port: number): Redis => {
          connections.unshift(new Redis(port, "127.0.0.1", { protocol: 2 }));
          return connections[0] as Redis;
        };
        const onRedlockPort = (id: number): Redis => connect(cluster.doorPort(id, "redlock"));
        const onMainPort = (id: number): Redis => connect(cluster.clientPort(id));
        const http = async (id: number, path: string): Promise<string> =>
          (await fetch(`http://127.0.0.1:${cluster.doorPort(id, "http")}${path}`)).text();
        try {
          const observers = [...ids.map(onMainPort), ...ids.map(onRedlockPort)];
          const main = onMainPort(1);
          const events = await Promise.all(ids.map(onMainPort).map(lockEvents));
          const redlock = new Redlock([1, 2, 3].map(onRedlockPort), { retryCount: 0 });
          const lock = await redlock.acquire(["job"], 60_000);
          // The third vote would take the lock again if it arrived after the break.
          for (const id of [1, 2, 3]) {
            const redis = onRedlockPort(id);
            await until("the vote arrives", async () => (await redis.get("job")) !== null);
          }

          const tokens = await Promise.all(
            observers.map((redis) => redis.call("LOCK.TOKEN", "job", "OWNER", lock.value)),
          );
          assert.type(tokens[0], "string");
          assert.is(new Set(tokens).size, 1);
          const { locks } = JSON.parse(await http(4, "/v1/locks")) as {
            locks: { holders: { owner: string; address: string }[] }[];
          };
          const holders = locks.flatMap((each) => each.holders);
          assert.equal(
            holders.map(({ owner }) => owner),
            [lock.value],
          );
          assert.match(holders[0]?.address ?? "", /^127\.0\.0\.1:\d+$/);

          const [version] = (await main.call("LOCK.WATCH", "job", 0)) as [number];
          const watches = observers.map((redis) => watchUntilBroken(redis, version));
          assert.is(await main.call("LOCK.BREAK", "job"), 1);
          await Promise.all(watches);
          const next = await redlock.acquire(["job"], 60_000);
          await until("the events arrive", () => events.every(({ length }) => length >= 3));
          for (const kinds of events) assert.equal(kinds, ["acquired", "broken", "acquired"]);

          assert.is(await main.set("job", "other", "NX"), null);
          const waiter = onMainPort(4).call("LOCK.ACQUIRE", "job", "other", 60_000, "WAIT", 60_000);
          await until("the request is queued", () => events[0]?.includes("queued") === true);
          await next.release();
          assert.ok(Array.isArray(await waiter));
          assert.is(await onRedlockPort(4).set("job", "third", "PX", 60_000, "NX"), null);
        } finally {
          for (const connection of connections) connection.disconnect();
        }
      }));

    test("exec and acquireAll fail on a Redlock port that is one of several addresses", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--redlock-port", String(port)] }, async (node) => {
        const addresses = [port, node.port].map((each) => `127.0.0.1:${each}`);
        const exec = async (list: readonly string[]) =>
          runPaxlock(["exec", "--address", list.join(","), "job", "--", "echo", "ran"]);
        const { code, stdout, stderr } = await exec(addresses);
        assert.equal([code, stdout], [1, ""]);
        assert.match(stderr, "cannot use a Redlock port");
        assert.is((await exec(addresses.slice(0, 1))).stdout, "ran\n");

        const client = createClient({ addresses });
        const outcome = await client.acquireAll(["a", "b"]).then(() => "granted", String);
        await client.close();
        assert.match(outcome, /RefusedError.*cannot use a Redlock port/);
      });
    });
  },
  { timeoutMs: 90_000 },
);

/** Subscribes to the lock's channel. Returns the list to which the kinds of its events are appended. */
async function lockEvents(redis: Redis): Promise<string[]> {
  const kinds: string[] = [];
  redis.on("message", (_channel: string, message: string) => {
    kinds.push((JSON.parse(message) as { event: string }).event);
  });
  await redis.subscribe("__lock@0__:job");
  return kinds;
}

/** A node that has no history of the lock replies at once, so the watch is repeated until the state differs. */
async function watchUntilBroken(redis: Redis, version: number): Promise<void> {
  const reply = await redis.call("LOCK.WATCH", "job", version, "WAIT", 20_000);
  assert.ok(reply !== null, "the watch missed the break");
  const [next, state] = reply as [number, unknown[]];
  if (!state.includes("free")) await watchUntilBroken(redis, next);
}

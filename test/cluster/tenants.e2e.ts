/** Two tenants on three nodes: key isolation, and a tenant that sends ten times its rate limit. */
// runner: release
// runner: timed (measures rates and latency)
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { quantile } from "../../bench/statistics.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const RATE = 200;
const MEASURED_MS = 10_000;

/** Creates a tenant and a user, and returns that user's connection to each node. */
async function tenant(
  cluster: PaxlockCluster,
  name: string,
  limits: readonly (string | number)[] = [],
): Promise<readonly RespClient[]> {
  const admin = await cluster.node(1).client();
  // Retry until all groups know that every node supports tenants.
  const endMs = performance.now() + 10_000;
  let made = await admin.call("TENANT", "SET", name, ...limits);
  while (made instanceof RespError && performance.now() < endMs) {
    assert.match(made.message, /^(TRYAGAIN|UNKNOWN) /);
    await sleep(50);
    made = await admin.call("TENANT", "SET", name, ...limits);
  }
  assert.is(made, "OK");
  const rules = ["on", ">x", "~*", "&*", "+@all", `tenant=${name}`];
  assert.is(await admin.call("ACL", "SETUSER", name, ...rules), "OK");
  return Promise.all(
    cluster.ids.map(async (id) => {
      const client = await cluster.node(id).client();
      assert.is(await client.call("AUTH", name, "x"), "OK");
      return client;
    }),
  );
}

/** Sends requests at a steady rate. Returns how many were accepted. */
async function flood(client: RespClient, rate: number, endsMs: number): Promise<number> {
  const startMs = performance.now();
  let sent = 0;
  let taken = 0;
  while (performance.now() < endsMs) {
    const due = Math.floor(((performance.now() - startMs) * rate) / 1000) - sent;
    if (due > 0) {
      const replies = await client.pipeline(Array.from({ length: due }, () => ["GET", "lock"]));
      for (const reply of replies) {
        if (!(reply instanceof RespError)) taken += 1;
        else assert.match(reply.message, /^QUOTA tenant loud .* come back in \d+ ms$/);
      }
      sent += due;
    }
    await sleep(5);
  }
  return taken;
}

/** Repeatedly acquires a lock on one node and releases it on the next. */
async function takeTurns(
  clients: readonly RespClient[],
  endsMs: number,
): Promise<{ pairs: number; p99Ms: number }> {
  const times: number[] = [];
  for (let beganMs = performance.now(); beganMs < endsMs; beganMs = performance.now()) {
    const [one, other] = [clients[times.length % 3], clients[(times.length + 1) % 3]];
    assert.is(await one?.call("SET", "lock", "quiet", "NX", "PX", 10_000), "OK");
    assert.is(await other?.call("DEL", "lock"), 1);
    times.push(performance.now() - beganMs);
    // The tenant stays below its own rate on a fast machine, too.
    await sleep(4);
  }
  return { pairs: times.length, p99Ms: quantile(times, 0.99) };
}

suite(
  "tenants on three nodes",
  (test) => {
    test("a tenant that sends ten times its rate is limited to it, and another tenant is unaffected", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const loud = await tenant(cluster, "loud", ["RATE", RATE]);
        const quiet = await tenant(cluster, "quiet", ["RATE", 1000]);
        assert.is(await loud[0]?.call("SET", "lock", "loud", "NX"), "OK");

        const calm = await takeTurns(quiet, performance.now() + MEASURED_MS / 4);
        const startMs = performance.now();
        const endsMs = startMs + MEASURED_MS;
        const floods = loud.map((client) => flood(client, (10 * RATE) / 3, endsMs));
        const { pairs, p99Ms } = await takeTurns(quiet, endsMs);
        const taken = (await Promise.all(floods)).reduce((total, one) => total + one, 0);

        // A stall lowers the count, so only virtual time can show that a tenant gets all of its rate.
        // The bucket starts with one second's requests.
        const allowed = RATE + (RATE * (performance.now() - startMs)) / 1000;
        assert.ok(taken > RATE && taken <= 1.05 * allowed, `${taken} of ${allowed} were taken`);
        assert.ok(pairs > 50, `${pairs} pairs of the other one`);
        const times = `p99 of its pairs ${p99Ms.toFixed(1)} ms, before the flood ${calm.p99Ms.toFixed(1)} ms`;
        console.log(`summary: the other tenant: ${times}`);
      });
    });

    test("a tenant with a backlog of messages on another node loses none of them, and keeps its lock", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const [publisher, holder, subscriber] = await tenant(cluster, "loud");
        assert.ok(publisher && holder && subscriber);
        const patterns = [...Array.from({ length: 2_000 }, (_, n) => `*[b]${n}`), "*"];
        await subscriber.pipeline(patterns.map((pattern) => ["PSUBSCRIBE", pattern]));
        await tenant(cluster, "loud", ["RATE", 1_000]);
        assert.is(await holder.call("HSET", "lock", "me", 1), 1);
        const [channel, count] = ["a".repeat(100), 100];
        const script = `for n = 1, ${count} do redis.call('publish', ARGV[1], n) end`;
        const renew =
          "return redis.call('hexists', KEYS[1], 'me') == 1 and redis.call('pexpire', KEYS[1], 60000)";
        let heard = 0;
        const hearAll = async (): Promise<void> => {
          while (heard < count) {
            const [, , name, message] = (await subscriber.reply()) as unknown[];
            if (name === channel) assert.is(message, String((heard += 1)));
          }
        };

        assert.is(await publisher.call("EVAL", script, 0, channel), null);
        const hearing = hearAll();
        assert.is(await holder.call("EVAL", renew, 1, "lock"), 1);
        await hearing;
      });
    });

    test("a renewal overtakes the endless scripts of a user without a tenant", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const [, holder] = await tenant(cluster, "quiet");
        assert.is(await holder?.call("SET", "lock", "me", "NX", "PX", 60_000), "OK");
        const workers = await Promise.all(
          Array.from({ length: 40 }, () => cluster.node(1).client()),
        );
        let answered = 0;
        const calls = workers.map(async (worker) => {
          await worker.call("EVAL", "while true do end", 0).catch(() => null);
          answered += 1;
        });

        await Promise.race(calls);
        assert.is(await holder?.call("SET", "lock", "me", "IFEQ", "me", "PX", 60_000), "OK");
        assert.ok(answered < workers.length / 2, `${answered} scripts ran first`);
        for (const worker of workers) worker.close();
        await Promise.all(calls);
      });
    });

    test("messages reach subscribers of the same tenant on all nodes, and nobody else", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const one = await tenant(cluster, "one");
        const two = await tenant(cluster, "two");
        const plain = await Promise.all(cluster.ids.map((id) => cluster.node(id).client()));
        const subscribers: RespClient[] = [];
        for (const name of ["one", "two", "default"]) {
          const client = await cluster.node(3).client();
          await client.hello3(...(name === "default" ? [] : ["AUTH", name, "x"]));
          for (const verb of ["SUBSCRIBE", "SSUBSCRIBE"]) {
            await client.send(`*2\r\n$${verb.length}\r\n${verb}\r\n$4\r\nnews\r\n`);
            assert.equal((await client.push()).slice(0, 2), [verb.toLowerCase(), "news"]);
          }
          subscribers.push(client);
        }
        const senders = [one[0], two[0], plain[0]];
        for (const [index, sender] of senders.entries()) {
          await sender?.call("PUBLISH", "news", `of ${index}`);
          await sender?.call("SPUBLISH", "news", `of ${index}`);
          const script = "return redis.call('publish', 'news', ARGV[1])";
          await sender?.call("EVAL", script, 0, `script of ${index}`);
        }
        for (const [index, subscriber] of subscribers.entries()) {
          const heard = [await subscriber.push(), await subscriber.push(), await subscriber.push()];
          assert.equal(heard.map(String).sort(), [
            `message,news,of ${index}`,
            `message,news,script of ${index}`,
            `smessage,news,of ${index}`,
          ]);
          assert.is(subscriber.pendingPushes, 0);
        }
        for (const sender of senders) {
          assert.equal(await sender?.call("PUBSUB", "CHANNELS"), ["news"]);
          assert.equal(await sender?.call("PUBSUB", "NUMSUB", "news"), ["news", 1]);
        }
      });
    });

    test("a tenant's limits hold over all nodes, and one group may use all of them", async () => {
      await withPaxlockCluster({ args: ["--groups", "4"] }, async (cluster) => {
        const clients = await tenant(cluster, "orders", ["LOCKS", 40]);
        let taken = 0;
        for (let index = 0; index < 200; index += 1) {
          const reply = await clients[index % 3]?.call("SET", `{lock}-${index}`, "me", "NX");
          if (reply === "OK") taken += 1;
          else
            assert.match(
              JSON.stringify(reply),
              /QUOTA tenant orders holds 40 locks, all that its limit LOCKS allows;/,
              JSON.stringify(reply),
            );
        }
        assert.is(taken, 40);
        for (const key of ["a", "b", "c", "d"]) {
          await until(`${key} is refused`, async () => {
            await clients[0]?.call("SET", key, "me");
            return (await clients[0]?.call("DEL", key)) === 0;
          });
        }
        const admin = await cluster.node(2).client();
        // A node reports its applied state, which may briefly lag behind another node's replies.
        const used = async (): Promise<string> =>
          JSON.stringify(await admin.call("TENANT", "USAGE", "orders"));
        const endMs = performance.now() + 10_000;
        while (!(await used()).includes('"locks",40') && performance.now() < endMs) await sleep(10);
        assert.match(await used(), '"locks",40');
        const port = String(cluster.clientPort(2));
        const shown = await runPaxlock(["tenants", "--port", port]);
        assert.match(shown.stdout, /tenant +requests\/s +locks .*\n +orders +\d+ +40 of 40 +0 /);
        const json = await runPaxlock(["tenants", "--port", port, "--json"]);
        const { name, use, limit } = JSON.parse(json.stdout) as Record<string, { locks: number }>;
        assert.equal([name, use?.locks, limit?.locks], ["orders", 40, 40]);

        for (const client of clients) client.close();
        assert.is(await admin.call("ACL", "DELUSER", "orders"), 1);
        assert.is(await admin.call("TENANT", "DEL", "orders"), 1);
        const next = await tenant(cluster, "billing");
        assert.is(await next[2]?.call("DBSIZE"), 0);
      });
    });
  },
  { timeoutMs: 120_000 },
);

/** Clients that poll under `--nx-wait` keep their places on real nodes. */
// runner: release
import * as assert from "uvu/assert";
import { clientScripts } from "../../machine/script/client-scripts.ts";
import { untilQueued } from "../../support/lock-queue.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

/** A lock that went to an absent client would outlast the test. */
const TTL_MS = 600_000;

const REDLOCK = clientScripts.find(({ client }) => client === "redlock 5 acquire")?.body ?? "";

type Command = (string | number)[];

const setNx = (key: string, value: string): Command => ["SET", key, value, "NX", "PX", TTL_MS];
const redlock = (key: string, value: string): Command => ["EVAL", REDLOCK, 1, key, value, TTL_MS];

async function queueOf(client: RespClient, key: string, field = "owner"): Promise<unknown[]> {
  const waiters = (await client.call("LOCK.QUEUE", key)) as unknown[][];
  return waiters.map((waiter) => waiter[waiter.indexOf(field) + 1]);
}

/** The second command keeps the attempt from blocking, as on a connection that workers share. */
async function poll(client: RespClient, command: Command): Promise<unknown> {
  return (await client.pipeline([command, ["PING"]]))[0];
}

type Connect = (node: number) => Promise<RespClient>;

const RULES: Record<string, (connect: Connect) => Promise<void>> = {
  async "yes means 50 ms, and no turns the wait off"(connect) {
    const client = await connect(1);
    const get = ["CONFIG", "GET", "nx-wait"];
    const set = (word: string): Command => ["CONFIG", "SET", "nx-wait", word];
    const replies = await client.pipeline([get, set("no"), get, set("yes"), get]);
    assert.is(replies.join(" "), "nx-wait,50 OK nx-wait,0 OK nx-wait,50");
  },

  async "a client keeps its place on other connections and nodes, and its own command takes the lock"(
    connect,
  ) {
    const [one, two, three] = [await connect(1), await connect(2), await connect(3)];
    for (const [key, command, granted, mayBlock] of [
      ["set", setNx, "OK", true],
      ["script", redlock, 1, true],
      ["shared", setNx, "OK", false],
    ] as const) {
      await one.call(...command(key, "holder"));
      await (mayBlock ? two.call(...command(key, "first")) : poll(two, command(key, "first")));
      const native = two.call("LOCK.ACQUIREALL", 2, key, "gate", "native", TTL_MS, "WAIT", 60_000);
      // A failed assertion closes the connection, and that rejection must not hide the cause.
      native.catch(() => undefined);
      await untilQueued(one, key, 2);
      await poll(three, command(key, "first"));
      // A multi-key request that waits for the lock "gate" reserves the free key for the rest of the test.
      const replies = await one.pipeline([
        ["DEL", key],
        command(key, "late"),
        command(key, "first"),
        ["GET", key],
      ]);
      assert.equal(replies.slice(2), [granted, "first"]);
      await one.call("DEL", key, "gate");
      assert.instance(await native, Array);
      await one.call("SET", "gate", "closed");
    }
  },

  async "a client that gave up gets no lock, and is forgotten"(connect) {
    const client = await connect(2);
    await client.call(...setNx("gone", "holder"));
    for (let count = 0; count < 3; count += 1)
      assert.is(await client.call(...setNx("gone", "me")), null);
    await client.call("DEL", "gone");
    await untilQueued(client, "gone", 0);
    assert.is(await client.call("GET", "gone"), null);
  },

  async "places count towards a tenant's waiters"(connect) {
    const client = await connect(2);
    await client.call("TENANT", "SET", "team", "WAITERS", 2);
    await client.call("ACL", "SETUSER", "member", "on", ">secret", "~*", "+@all", "tenant=team");
    await client.call("AUTH", "member", "secret");
    const replies = await client.pipeline(
      ["holder", "a", "b", "c"].map((value) => setNx("k", value)),
    );
    assert.equal(replies, ["OK", null, null, null]);
    await untilQueued(client, "k", 2);
    assert.equal(await queueOf(client, "k", "polling"), ["idle", "idle"]);
  },
};

suite(
  "server/nx-places",
  (test) => {
    test("polling clients keep their queue positions, and those of a killed node get no lock", async () => {
      await withPaxlockCluster({ args: ["--nx-wait", "yes", "--groups", "1"] }, async (cluster) => {
        const clients: RespClient[] = [];
        const connect: Connect = async (node) => {
          const client = await RespClient.connect({
            port: cluster.clientPort(node),
            timeoutMs: 20_000,
          });
          clients.push(client);
          return client;
        };
        try {
          const live = await connect(1);
          await live.call("MSET", "gate", "closed", "job", "holder");
          for (const [title, check] of Object.entries(RULES)) {
            await check(connect).catch((cause: unknown) => {
              throw new Error(`${title}: ${String(cause)}`, { cause });
            });
          }
          await (await connect(3)).call("CONFIG", "SET", "nx-wait", 60_000);
          const lost = Promise.allSettled(
            ["a", "b", "c"].map(async (value) => (await connect(3)).call(...setNx("job", value))),
          );
          await untilQueued(live, "job", 3);
          await cluster.node(3).kill();
          await lost;
          await live.call("DEL", "job");
          while ((await live.call(...setNx("job", "live"))) !== "OK")
            assert.is(await live.call("GET", "job"), null);
        } finally {
          for (const client of clients) client.close();
        }
      });
    });
  },
  { timeoutMs: 120_000 },
);

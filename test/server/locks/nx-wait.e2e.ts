/** `--nx-wait` on real nodes. Waits last for many seconds here, so a command that must not wait would time out. */
// runner: release
import * as assert from "uvu/assert";
import { clientScripts } from "../../machine/script/client-scripts.ts";
import { untilQueued } from "../../support/lock-queue.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { encodeCommand, RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

const TTL_MS = 600_000;

const script = (name: string): string =>
  clientScripts.find(({ client }) => client === `redlock 5 ${name}`)?.body ?? "";

function setNx(key: string, value: string, ttlMs = TTL_MS): (string | number)[] {
  return ["SET", key, value, "NX", "PX", ttlMs];
}

interface Place {
  /** A client of the first node. */
  readonly admin: RespClient;
  /** Connects to the second node, or to the given port. */
  readonly connect: (port?: number) => Promise<RespClient>;
  readonly redlockPort: number;
}

const RULES: Record<string, (place: Place) => Promise<void>> = {
  async "SET, scripts and LOCK.ACQUIRE share one queue, and get their own replies"({
    admin,
    connect,
  }) {
    const [set, redlock, native] = [await connect(), await connect(), await connect()];
    await admin.call(...setNx("lock:a", "holder"));
    const bySet = set.call("SET", "lock:a", "set", "EX", 600, "NX");
    await untilQueued(admin, "lock:a", 1);
    const byLock = native.call("LOCK.ACQUIRE", "lock:a", "native", TTL_MS, "WAIT", 60_000);
    await untilQueued(admin, "lock:a", 2);
    const keys = [2, "lock:a", "lock:b"];
    const byScript = redlock.call("EVAL", script("acquire"), ...keys, "script", TTL_MS);
    await untilQueued(admin, "lock:a", 3);
    await admin.call("DEL", "lock:a");
    assert.equal([await bySet, await set.call("GET", "lock:a")], ["OK", "set"]);
    assert.ok(Number(await set.call("PTTL", "lock:a")) > TTL_MS - 60_000);
    assert.is(await set.call("EVAL", script("release"), 1, "lock:a", "set"), 1);
    assert.instance(await byLock, Array);
    await native.call("PEXPIRE", "lock:a", 1);
    assert.is(await byScript, 2);
    redlock.close();
    assert.is(await admin.call("EVAL", script("extend"), ...keys, "script", TTL_MS), 2);
  },

  async "a grant publishes the keyspace notifications of SET"({ admin, connect }) {
    const [waiter, listener] = [await connect(), await connect()];
    await waiter.call(...setNx("lock:events", "holder"));
    const reply = waiter.call(...setNx("lock:events", "me"));
    await untilQueued(admin, "lock:events", 1);
    await listener.call("CONFIG", "SET", "notify-keyspace-events", "KA");
    await listener.call("SUBSCRIBE", "__keyspace@0__:lock:events");
    await admin.call("DEL", "lock:events");
    assert.is(await reply, "OK");
    const events: unknown[] = [];
    while (events.length < 3) events.push(((await listener.reply()) as unknown[])[2]);
    assert.equal(events, ["del", "set", "expire"]);
  },

  async "the wait ends after a quarter of the TTL"({ admin, connect }) {
    const client = await connect();
    await admin.call(...setNx("lock:short", "holder"));
    const startMs = performance.now();
    assert.is(await client.call(...setNx("lock:short", "me", 400)), null);
    assert.ok(performance.now() - startMs >= 90);
    assert.is(await client.call("EVAL", script("acquire"), 1, "lock:short", "me", 100), 0);
  },

  async "a shared connection never blocks its own unlock"({ admin, connect }) {
    const client = await connect();
    await client.call(...setNx("lock:shared", "first"));
    await client.send(encodeCommand(setNx("lock:shared", "second").map(String)));
    await untilQueued(admin, "lock:shared", 1);
    await client.send(encodeCommand(["DEL", "lock:shared"]));
    assert.equal([await client.reply(), await client.reply()], [null, 1]);
    assert.is(await admin.call("GET", "lock:shared"), null);
    const pipeline = [setNx("lock:shared", "a"), setNx("lock:shared", "b"), ["DEL", "lock:shared"]];
    assert.equal(await client.pipeline(pipeline), ["OK", null, 1]);
  },

  async "a disconnect or CLIENT UNBLOCK ends the wait"({ admin, connect }) {
    const [leaving, unblocked, operator] = [await connect(), await connect(), await connect()];
    await admin.call(...setNx("lock:left", "holder"));
    const id = Number(await unblocked.call("CLIENT", "ID"));
    await leaving.send(encodeCommand(setNx("lock:left", "a")));
    const reply = unblocked.call(...setNx("lock:left", "b"));
    await untilQueued(admin, "lock:left", 2);
    leaving.close();
    assert.equal([await operator.call("CLIENT", "UNBLOCK", id), await reply], [1, null]);
    await untilQueued(admin, "lock:left", 0);
  },

  async "other forms of SET, other keys, MULTI and the Redlock port do not wait"(place) {
    const client = await place.connect();
    await client.pipeline([setNx("lock:now", "holder"), setNx("job:now", "holder")]);
    assert.is(await client.call(...setNx("job:now", "me")), null);
    assert.is(
      await client.call("EVAL", script("acquire"), 2, "lock:now", "job:x", "me", TTL_MS),
      0,
    );
    assert.is(await client.call("SET", "lock:now", "me", "NX"), null);
    assert.is(await client.call("SET", "lock:now", "me", "NX", "PXAT", Date.now() + TTL_MS), null);
    assert.is(await client.call(...setNx("lock:now", "me"), "GET"), "holder");
    assert.is(await client.call(...setNx("lock:now", "x".repeat(2_000))), null);
    const transaction = await client.pipeline([["MULTI"], setNx("lock:now", "me"), ["EXEC"]]);
    assert.equal(transaction[2], [null]);
    const voter = await place.connect(place.redlockPort);
    assert.is(await voter.call(...setNx("lock:vote", "a")), "OK");
    assert.is(await voter.call(...setNx("lock:vote", "b")), null);
  },

  async "another type or a full queue means nil"({ admin, connect }) {
    const [first, second] = [await connect(), await connect()];
    await admin.call("HSET", "lock:hash", "field", 1);
    assert.is(await first.call(...setNx("lock:hash", "me")), null);
    await admin.call("LOCK.SETOPTIONS", "lock:full", "MAXWAITERS", 1);
    await admin.call(...setNx("lock:full", "holder"));
    await first.send(encodeCommand(setNx("lock:full", "first")));
    await untilQueued(admin, "lock:full", 1);
    assert.is(await second.call(...setNx("lock:full", "second")), null);
  },

  async "a user without permission for SET gets no lock from the queue"({ admin, connect }) {
    const [operator, client] = [await connect(), await connect()];
    await operator.call("ACL", "SETUSER", "worker", "on", ">secret", "~*", "+@all");
    await client.call("AUTH", "worker", "secret");
    await admin.call(...setNx("lock:acl", "holder"));
    const call = ["EVAL", script("acquire"), 1, "lock:acl", "me", TTL_MS];
    const reply = client.call(...call);
    await untilQueued(admin, "lock:acl", 1);
    await operator.call("ACL", "SETUSER", "worker", "-set");
    assert.equal([await reply, await client.call(...call)], [0, 0]);
  },

  async "a tenant's settings replace those of the node"({ connect }) {
    const [operator, holder, client] = [await connect(), await connect(), await connect()];
    await operator.call("TENANT", "SET", "team", "NXWAIT", -1, "NXWAITKEYS", "team:*");
    await operator.call("ACL", "SETUSER", "member", "on", ">secret", "~*", "+@all", "tenant=team");
    for (const one of [holder, client]) await one.call("AUTH", "member", "secret");
    await holder.pipeline([setNx("team:k", "holder"), setNx("lock:k", "holder")]);
    assert.is(await client.call(...setNx("team:k", "me")), null);
    await operator.call("TENANT", "SET", "team", "NXWAIT", 50_000);
    const shown = (await operator.call("TENANT", "GET", "team")) as unknown[];
    assert.equal(shown.slice(-4), ["nxwait", 50_000, "nxwaitkeys", "team:*"]);
    assert.is(await client.call(...setNx("lock:k", "me")), null);
    const reply = client.call(...setNx("team:k", "me"));
    await untilQueued(holder, "team:k", 1);
    await holder.call("DEL", "team:k");
    assert.is(await reply, "OK");
  },

  async "CONFIG SET turns the wait off"({ connect }) {
    const client = await connect();
    assert.equal(await client.call("CONFIG", "GET", "nx-wait*"), [
      "nx-wait",
      "60000",
      "nx-wait-keys",
      "lock:*",
    ]);
    await client.call("CONFIG", "SET", "nx-wait", 0);
    await client.call(...setNx("lock:off", "holder"));
    assert.is(await client.call(...setNx("lock:off", "me")), null);
  },
};

suite(
  "server/nx-wait",
  (test) => {
    test("polling commands wait in the lock's queue", async () => {
      const args = ["--nx-wait", "60s", "--nx-wait-keys", "lock:*", "--groups", "2"];
      await withPaxlockCluster({ args, doors: ["redlock"] }, async (cluster) => {
        const clients: RespClient[] = [];
        const connect = async (port = cluster.clientPort(2)): Promise<RespClient> => {
          const client = await RespClient.connect({ port, timeoutMs: 20_000 });
          clients.push(client);
          return client;
        };
        const admin = await connect(cluster.clientPort(1));
        try {
          for (const [title, check] of Object.entries(RULES)) {
            await check({ admin, connect, redlockPort: cluster.doorPort(2, "redlock") }).catch(
              (cause: unknown) => {
                throw new Error(`${title}: ${String(cause)}`, { cause });
              },
            );
          }
        } finally {
          for (const client of clients) client.close();
        }
      });
    });
  },
  { timeoutMs: 120_000 },
);

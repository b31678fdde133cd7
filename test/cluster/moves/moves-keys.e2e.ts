/** Commands with keys of several groups, commands over all keys during a move, and a tenant that moves. */
import { Redis } from "ioredis";
import Redlock4 from "redlock4";
import Redlock5 from "redlock5";
import * as assert from "uvu/assert";
import { fillLocks, lockKey } from "../../../bench/fill.ts";
import { beginMove, followMove, groupOf, groupsOf, keyIn } from "../../support/moves.ts";
import { move, openGroups, taken, textOf } from "../../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import type { RespClient } from "../../support/resp-client.ts";
import type { RespValue } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";

const LEASE_MS = 300_000;
const HELD = 12_000;

/** Returns keys for one test case: the first in group 1 of 8, and the others in later groups. */
function apart(name: string): readonly [string, string, string] {
  const inGroup = (group: number): string => keyIn(name, group * 2048, group * 2048 + 2047);
  return [inGroup(1), inGroup(4), inGroup(7)];
}

async function redlockWithTwoResources(port: number, other: RespClient): Promise<void> {
  const redis = new Redis({ port, host: "127.0.0.1" });
  try {
    const five = apart("redlock5").slice(0, 2);
    const lock = await new Redlock5([redis], { retryCount: 0 }).acquire(five, LEASE_MS);
    assert.is(await other.call("EXISTS", ...five), 2);
    await (await lock.extend(LEASE_MS)).release();
    const four = apart("redlock4").slice(1);
    const old = await new Redlock4([redis as never], { retryCount: 0 }).lock(four, LEASE_MS);
    assert.is(await other.call("EXISTS", ...four), 2);
    await old.unlock();
    assert.is(await other.call("EXISTS", ...five, ...four), 0);
  } finally {
    redis.disconnect();
  }
}

async function strings(client: RespClient): Promise<void> {
  const [a, b, c] = apart("split");
  await client.pipeline([a, c].map((key) => ["SET", key, key]));
  assert.equal(await client.call("MGET", c, b, a), [c, null, a]);
  assert.is(await client.call("DEL", a, b, c), 2);
  assert.is(await groupOf(client, c), 7, "what can be split moves nothing");

  const [d, e, f] = apart("mset");
  assert.is(await client.call("MSET", d, 1, e, 2, f, 3), "OK");
  assert.equal(await client.call("MGET", d, e, f), ["1", "2", "3"]);
  assert.is(await groupOf(client, f), 1);

  const [to, from, copy] = apart("rename");
  await client.call("SET", from, "value", "PX", LEASE_MS);
  assert.is(await client.call("RENAME", from, to), "OK");
  assert.is(await client.call("COPY", to, copy), 1);
  assert.equal(await client.call("MGET", from, to, copy), [null, "value", "value"]);
  assert.ok(Number(await client.call("PTTL", to)) > 0);
}

async function transactions(client: RespClient, other: RespClient): Promise<void> {
  for (const isChanged of [false, true]) {
    const [a, b, watched] = apart(`multi-${isChanged}`);
    await client.call("SET", watched, "before");
    assert.is(await client.call("WATCH", watched), "OK");
    if (isChanged) await other.call("SET", watched, "after");
    const replies = await client.pipeline([["MULTI"], ["INCR", a], ["INCR", b], ["EXEC"]]);
    assert.equal(replies.at(-1), isChanged ? null : [1, 1], `changed: ${isChanged}`);
  }
}

async function waits(client: RespClient, other: RespClient): Promise<void> {
  const [to, from] = apart("blmove");
  const popped = client.call("BLMOVE", from, to, "LEFT", "RIGHT", 0);
  await until("the lists are together", async () => (await groupOf(other, from)) === 1);
  await other.call("RPUSH", from, "job");
  assert.is(await popped, "job");
  assert.equal(await other.call("LRANGE", to, 0, -1), ["job"]);

  const keys = apart("all");
  await other.call("LOCK.ACQUIRE", keys[2], "other", LEASE_MS);
  const all = client.call("LOCK.ACQUIREALL", 3, ...keys, "me", LEASE_MS, "WAIT", LEASE_MS);
  await until("it waits", async () =>
    String(await other.call("LOCK.QUEUE", keys[2])).includes("me"),
  );
  // Moving one of the lock's slots also moves its other slots.
  await move(other, "KEY", keys[0], "TO", 5);
  assert.is(await other.call("EXISTS", ...keys), 1);
  assert.is(await other.call("LOCK.RELEASE", keys[2], "other"), 1);
  assert.ok(Array.isArray(await all));
  assert.equal(await other.call("MGET", ...keys), ["me", "me", "me"]);
}

async function scripts(client: RespClient): Promise<void> {
  const [named, ...others] = apart("script");
  const script = "for _, key in ipairs{KEYS[1], ARGV[1], ARGV[2]} do redis.call('incr', key) end";
  assert.is(await client.call("EVAL", script, 1, named, ...others), null);
  assert.equal(await client.call("MGET", named, ...others), ["1", "1", "1"]);
}

/** Each command reads what the one before has written, in another group. */
async function pipelines(client: RespClient): Promise<void> {
  const keys = Array.from({ length: 24 }, (_, index) => {
    const group = 7 - (index % 8);
    return keyIn(`chain-${index}`, group * 2048, group * 2048 + 2047);
  });
  const replies = await client.pipeline(
    keys.flatMap((key, index) => [
      index === 0 ? ["SET", key, 0] : ["RENAME", keys[index - 1] ?? "", key],
      ["INCR", key],
      ["GET", key],
    ]),
  );
  assert.equal(
    replies,
    keys.flatMap((_, index) => ["OK", index + 1, String(index + 1)]),
  );
}

/** Repeats `step` until the move has finished, and runs it at least once. */
async function during(admin: RespClient, id: number, step: () => Promise<void>): Promise<void> {
  const end = new AbortController();
  const ended = followMove(admin, id).finally(() => {
    end.abort();
  });
  do await step();
  while (!end.signal.aborted);
  assert.is((await ended).state, "done");
}

async function scanAll(client: RespClient): Promise<ReadonlySet<string>> {
  const found = new Set<string>();
  let cursor = "0";
  do {
    const [next, keys] = (await taken(client, "SCAN", cursor, "COUNT", 200)) as [string, string[]];
    for (const key of keys) found.add(key);
    cursor = next;
  } while (cursor !== "0");
  return found;
}

async function overAllKeys(cluster: PaxlockCluster, admin: RespClient): Promise<void> {
  const [scanner, counter] = [await cluster.node(2).client(), await cluster.node(3).client()];
  await fillLocks({ port: cluster.clientPort(1), count: HELD, leaseMs: LEASE_MS });
  const keys = Array.from({ length: HELD }, (_, index) => lockKey(index));
  const counted = Array.from({ length: 16 }, (_, index) => `counter:${index}`);
  let rounds = 0;
  for (const to of [1, 0]) {
    await during(admin, await beginMove(admin, "SLOTS", "0-16383", "TO", to), async () => {
      const [found] = await Promise.all([scanAll(scanner), count(counter, counted, rounds++)]);
      assert.equal(keys.filter((key) => !found.has(key)).slice(0, 10), []);
      assert.is(await scanner.call("DBSIZE"), HELD + counted.length);
    });
  }
  const id = await beginMove(admin, "SLOTS", "0-16383", "TO", 1);
  await followMove(admin, id, ({ arrived }) => arrived > 0);
  assert.is(await scanner.call("FLUSHALL"), "OK");
  await followMove(admin, id);
  assert.is(await counter.call("DBSIZE"), 0);
}

/** Sends a long pipeline over moving keys. Each command must run exactly once, in order. */
async function count(client: RespClient, keys: readonly string[], round: number): Promise<void> {
  const steps = Array.from({ length: 200 }, (_, index) => 200 * round + index + 1);
  const replies = await client.pipeline(steps.flatMap(() => keys.map((key) => ["INCR", key])));
  assert.equal(
    replies,
    steps.flatMap((step) => keys.map(() => step)),
  );
}

async function tenantMoves(cluster: PaxlockCluster, admin: RespClient): Promise<void> {
  await taken(admin, "TENANT", "SET", "orders", "LOCKS", 20);
  await taken(admin, "ACL", "SETUSER", "orders", "on", ">x", "~*", "+@all", "tenant=orders");
  const user = await cluster.node(2).client();
  assert.is(await user.call("AUTH", "orders", "x"), "OK");
  const take = async (from: number, count: number): Promise<RespValue[]> =>
    user.pipeline(Array.from({ length: count }, (_, at) => ["SET", `k${from + at}`, "me", "NX"]));
  await admin.call("SET", "k0", "nobody's");
  assert.equal(new Set(await take(0, 15)), new Set(["OK"]));

  await openGroups(admin, 3);
  const { slots, arrived } = await move(admin, "TENANT", "orders", "TO", 2);

  assert.equal([slots, arrived], [16_384, 16_384]);
  const last = (await groupsOf(admin))[2];
  assert.equal([last?.slots, last?.["tenant-slots"]], [0, ["orders", 16_384]]);
  assert.equal([await user.call("GET", "k0"), await admin.call("GET", "k0")], ["me", "nobody's"]);
  const more = await take(15, 6);
  assert.equal(more.slice(0, 5), ["OK", "OK", "OK", "OK", "OK"]);
  assert.match(textOf(more[5]), /QUOTA tenant orders holds 20 locks/);
  await taken(admin, "TENANT", "SET", "orders", "LOCKS", 21);
  assert.equal(await take(20, 1), ["OK"]);
  assert.is(await user.call("DBSIZE"), 21);
}

suite(
  "cluster/keys of several groups",
  (test) => {
    test("redlock, MSET, RENAME, transactions, waits, scripts and pipelines take keys of any of 8 groups", async () => {
      await withPaxlockCluster({ args: ["--groups", "8"] }, async (cluster) => {
        const [client, other] = [await cluster.node(1).client(), await cluster.node(2).client()];
        await redlockWithTwoResources(cluster.clientPort(3), other);
        await strings(client);
        await transactions(client, other);
        await waits(client, other);
        await scripts(client);
        await pipelines(client);
      });
    });

    test("during a move SCAN misses no key, pipelines keep their order, FLUSHALL spares none; a tenant takes its limits along", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const admin = await cluster.node(1).client();
        await openGroups(admin, 2);
        await overAllKeys(cluster, admin);
        await tenantMoves(cluster, admin);
      });
    });
  },
  { timeoutMs: 120_000 },
);

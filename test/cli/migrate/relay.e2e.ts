/** The connections of an application while `paxlock migrate` moves its locks. */
import * as assert from "uvu/assert";
import { textOf } from "../../support/moves.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { expectExit } from "../import/import-setup.ts";
import { withSetup } from "./setup.ts";

const BINARY = "lock:\xff\x00,\r\n";
const READS = [
  ["GET", "lock:string"],
  ["GET", BINARY],
  ["GET", "lock:counter"],
  ["HMGET", "lock:hash", "owner", "mode"],
  ["ZRANGE", "lock:zset", 0, -1, "WITHSCORES"],
  ["LRANGE", "lock:list", 0, -1],
  ["SMISMEMBER", "lock:set", "a", "b"],
];

suite(
  "cli/migrate/relay",
  (test) => {
    test("keys, scripts, settings, subscriptions and blocked commands follow each move", () =>
      withSetup({ redis: { program: "redis-server-8" } }, async ({ redis, connect, act }) => {
        assert.match(textOf(await (await connect()).call("SET", "lock:early", 1)), "migration");
        expectExit(await act("prepare", "--match", "lock:*"), 0, "is prepared");
        const [app, other, blocked] = [await connect(), await connect(1, false), await connect(1)];
        assert.is(await other.call("AUTH", "s3cret"), "OK");
        await app.pipeline([
          ["CLIENT", "SETNAME", "worker"],
          ["SELECT", 0],
          ["SET", "lock:string", "me", "PX", 600_000],
          ["SET", BINARY, "\x00\xfe"],
          ["INCRBY", "lock:counter", 7],
          ["HSET", "lock:hash", "owner", 1, "mode", "read"],
          ["HPEXPIRE", "lock:hash", 600_000, "FIELDS", 1, "owner"],
          ["ZADD", "lock:zset", 1.5, "a"],
          ["RPUSH", "lock:list", "message", "b", "c"],
          ["SADD", "lock:set", "a"],
        ]);
        const sha = textOf(await app.call("SCRIPT", "LOAD", "return redis.call('get', KEYS[1])"));
        const values = await redis.pipeline(READS);
        assert.equal(values.slice(0, 3), ["me", "\x00\xfe", "7"]);
        assert.match(textOf(await app.call("GET", "cache:1")), /^NOPERM/);
        await redis.call("ACL", "LOG", "RESET");
        const [resp2, resp3] = [await connect(), await connect(1, false)];
        await resp2.send(encodeCommand(["SUBSCRIBE", "a", "b"]));
        assert.equal(
          [await resp2.reply(), await resp2.reply()],
          [
            ["subscribe", "a", 1],
            ["subscribe", "b", 2],
          ],
        );
        await resp3.hello3("AUTH", "billing", "s3cret");
        await resp3.send(encodeCommand(["PSUBSCRIBE", "a*"]));
        await resp3.push();

        for (const [action, side] of [
          ["move", "Paxlock"],
          ["back", "Redis"],
          ["move", "Paxlock"],
        ] as const) {
          const popped = blocked.call("BLPOP", "lock:signal", 0);
          expectExit(await act(action), 0, `Moved 7 keys to ${side}.`, "Paused 2 agents.");
          assert.equal(await other.pipeline(READS), values);
          const [ttl, fieldTtls, counterTtl] = await other.pipeline([
            ["PTTL", "lock:string"],
            ["HPTTL", "lock:hash", "FIELDS", 2, "owner", "mode"],
            ["PTTL", "lock:counter"],
          ]);
          const [fieldTtl, modeTtl] = fieldTtls as number[];
          for (const each of [ttl, fieldTtl])
            assert.ok(Number(each) > 400_000 && Number(each) < 605_000, String(each));
          assert.equal([modeTtl, counterTtl], [-1, -1]);
          assert.equal(
            await app.pipeline([
              ["EVALSHA", sha, 1, "lock:string"],
              ["CLIENT", "GETNAME"],
            ]),
            ["me", "worker"],
          );
          await app.pipeline([
            ["PUBLISH", "a", action],
            ["RPUSH", "lock:signal", action],
          ]);
          assert.equal(await resp2.reply(), ["message", "a", action]);
          assert.equal(await resp3.push(), ["pmessage", "a*", "a", action]);
          assert.equal(await popped, ["lock:signal", action]);
          assert.is(await blocked.call("BLPOP", "lock:signal", 0.05), null);
          // The fence stands exactly while the locks are in Paxlock.
          assert.match(
            textOf(await redis.call("PERSIST", "lock:none")),
            side === "Redis" ? /^0$/ : /^NOPERM/,
          );
          for (const key of ["cache:1", "l", "lock", "lockx", "redisson_map"])
            assert.is(await redis.call("SET", key, 1), "OK");
        }

        await app.call("LOCK.ACQUIRE", "lock:native", "me", 60_000);
        expectExit(await act("back"), 1, "lock:native");
        await app.call("LOCK.RELEASE", "lock:native", "me");
        expectExit(await act("back"), 1, "uses LOCK.* commands", "The locks are in Paxlock");
        expectExit(await act("finish"), 0, "Deleted 7 keys");
        expectExit(await act("finish"), 0, "is finished");
        expectExit(await act("back"), 1, "cannot move back");
        assert.equal(
          [await redis.call("ACL", "USERS"), await redis.call("DBSIZE")],
          [["default"], 5],
        );
        assert.equal(await (await connect()).pipeline(READS), values);
        assert.equal(await app.pipeline(READS), values);
      }));

    test("an open transaction is closed without effect, and a client-side cache is invalidated", () =>
      withSetup({}, async ({ connect, act, agents }) => {
        expectExit(await act("prepare", "--match", "lock:*"), 0);
        for (const action of ["move", "back"]) {
          const [watching, queuing, caching] = [await connect(), await connect(), await connect(1)];
          await watching.call("WATCH", "lock:a");
          await queuing.pipeline([["MULTI"], ["SET", "lock:a", 1]]);
          await caching.hello3();
          await caching.pipeline([
            ["CLIENT", "TRACKING", "ON"],
            ["GET", "lock:a"],
          ]);
          expectExit(await act(action), 0);
          await Promise.all([watching.untilClosed(), queuing.untilClosed()]);
          assert.equal(await caching.push(), ["invalidate", null]);
          assert.is(await caching.call("GET", "lock:a"), null);
          // Each group sends one too, if it deletes the keys before the relay has left.
          while (caching.pendingPushes > 0)
            assert.equal(await caching.push(), ["invalidate", null]);
          await (
            await connect()
          ).pipeline([
            ["SET", "lock:a", 1],
            ["DEL", "lock:a"],
          ]);
          assert.equal(await caching.push(), ["invalidate", ["lock:a"]]);
          caching.close();
        }
        assert.match(agents[0]?.closings.join() ?? "", "a transaction was still open");
      }));

    test("nothing reaches Redis without a login, in another database, or for a client that has left", () =>
      withSetup({}, async ({ redis, connect, act, agents }) => {
        expectExit(await act("prepare", "--match", "lock:*"), 0);
        for (const opening of [["PING"], ["AUTH", "billing", "wrong"]]) {
          const client = await connect(0, false);
          const [, reply] = await client.pipeline([opening, ["SET", "lock:a", 1]]);
          assert.match(textOf(reply), "tenant");
        }
        assert.match(textOf(await (await connect()).call("SELECT", 1)), "only database 0");
        const reset = await connect();
        assert.equal(
          (await reset.pipeline([["GET", "lock:a"], ["RESET"], ["SET", "lock:a", 1]]))
            .map(textOf)
            .slice(0, 2),
          ["null", "RESET"],
        );
        assert.not.match(textOf(await redis.call("INFO", "keyspace")), "db");

        const [leaving, last] = [await connect(), await connect()];
        const relayed = async (pattern: RegExp) =>
          pattern.test(textOf(await redis.call("CLIENT", "LIST")));
        await leaving.send(encodeCommand(["BLPOP", "lock:signal", 0]));
        await until("the pop", async () => (await relayed(/cmd=blpop/)) || null);
        leaving.close();
        await until("the end of the pop", async () => !(await relayed(/cmd=blpop/)) || null);
        await last.send(encodeCommand(["RPUSH", "lock:signal", 1]));
        last.endWriting();
        assert.is(await last.reply(), 1);
        await last.untilClosed();
        assert.is(await redis.call("LLEN", "lock:signal"), 1);

        await (await connect()).call("GET", "lock:a");
        assert.is((await agents[0]?.end("SIGTERM"))?.code, 0);
      }));
  },
  { timeoutMs: 180_000, needs: ["redis-server", "redis-server-8"] },
);

/**
 * Tests shared by all ioredis versions. The versions differ in their handshake (RESP3 or RESP2), but must
 * behave the same for an application.
 */
import { createHash } from "node:crypto";
import { once } from "node:events";
import type { Redis, RedisOptions } from "ioredis";
import * as assert from "uvu/assert";
import type { Paxlock, PaxlockOptions } from "../support/paxlock-process.ts";
import { withReusedPaxlock } from "../support/reused-paxlock.ts";
import { suite } from "../support/suite.ts";
import { EXTEND, RECONNECT_MS, rejection, SEVERAL_GROUPS, TAG, UNLOCK, until } from "./support.ts";

export type RedisClass = new (options: RedisOptions) => Redis;

export interface IoredisVersion {
  /** The version that the client reports, such as `6.0.0`. */
  readonly version: string;
  readonly protocol: 2 | 3;
}

/** Commands that an application adds with `defineCommand`. */
interface LockCommands {
  unlock(key: string, owner: string): Promise<number>;
  extend(key: string, owner: string, leaseMs: number): Promise<number>;
  tag(keyCount: number, ...keysAndArguments: (string | number)[]): Promise<string>;
}

interface Connections {
  readonly paxlock: Paxlock;
  /** A client with the library's defaults, closed at the end. */
  readonly connect: (options?: RedisOptions) => Redis;
}

export function withIoredis(
  Client: RedisClass,
  options: PaxlockOptions,
  body: (connections: Connections) => Promise<void>,
): Promise<void> {
  return withReusedPaxlock(options, async (paxlock) => {
    const clients: Redis[] = [];
    const connect = (clientOptions: RedisOptions = {}): Redis => {
      const client = new Client({ port: paxlock.port, ...clientOptions });
      // Without a listener the library prints the errors that the tests provoke.
      client.on("error", () => undefined);
      clients.push(client);
      return client;
    };
    try {
      await body({ paxlock, connect });
    } finally {
      for (const client of clients) client.disconnect();
    }
  });
}

/** Defines the lock scripts as custom commands of the client. */
function withCommands(client: Redis): Redis & LockCommands {
  client.defineCommand("unlock", { numberOfKeys: 1, lua: UNLOCK });
  client.defineCommand("extend", { numberOfKeys: 1, lua: EXTEND });
  client.defineCommand("tag", { lua: TAG });
  return client as Redis & LockCommands;
}

export function ioredisSuite(
  name: string,
  Client: RedisClass,
  { version, protocol }: IoredisVersion,
): void {
  const session = (
    body: (connections: Connections) => Promise<void>,
    options: PaxlockOptions = {},
  ): Promise<void> => withIoredis(Client, options, body);

  suite(
    name,
    (test) => {
      test("the client connects with its defaults, and reports its library name and version", () =>
        session(async ({ connect }) => {
          const redis = connect();
          await once(redis, "ready");

          assert.is(await redis.ping(), "PONG");
          // The client sends its library name and version without waiting for the reply.
          await until("the library version is set", async () =>
            /lib-ver=\d/.test(String(await redis.client("INFO"))),
          );
          const info = String(await redis.client("INFO"));
          assert.match(info, / lib-name=ioredis /);
          assert.match(info, new RegExp(` lib-ver=${version.replaceAll(".", "\\.")}\\b`));
          assert.match(info, new RegExp(` resp=${protocol}\\b`));
          assert.is(await redis.quit(), "OK");
          await until("the connection ends", () => redis.status === "end");
        }));

      test("logs in, names itself and chooses a database in its handshake", () =>
        session(
          async ({ connect }) => {
            for (const username of [undefined, "default"]) {
              const redis = connect({
                ...(username !== undefined && { username }),
                password: "s3 cret",
                db: 3,
                connectionName: "worker-7",
              });

              assert.is(await redis.client("GETNAME"), "worker-7");
              assert.match(String(await redis.client("INFO")), / db=3 /);
              assert.is(await redis.set("lock", username ?? "nobody"), "OK");
            }
            const other = connect({ password: "s3 cret" });
            assert.is(await other.exists("lock"), 0);
            await other.select(3);
            assert.is(await other.get("lock"), "default");
          },
          { args: ["--requirepass", "s3 cret"] },
        ));

      test("a wrong or missing password is reported to the application", () =>
        session(
          async ({ connect }) => {
            const missing = connect();
            assert.match((await rejection(missing.get("lock"))).message, /^NOAUTH /);
            const said: string[] = [];
            const listened = connect({ password: "wrong" });
            listened.on("error", (error: Error) => said.push(error.message));
            await until("the password is rejected", () =>
              said.some((message) => message.startsWith("WRONGPASS ")),
            );
          },
          { args: ["--requirepass", "right"] },
        ));

      test("of many connections that want a lock, one gets it, and the next after the release", () =>
        session(async ({ connect }) => {
          const workers = Array.from({ length: 20 }, () => connect());

          for (let round = 0; round < 5; round += 1) {
            const answers = await Promise.all(
              workers.map((redis, index) => redis.set("lock", `w${index}`, "PX", 30_000, "NX")),
            );

            assert.equal(answers.filter((answer) => answer !== null).sort(), ["OK"]);
            const winner = answers.indexOf("OK");
            const redis = workers[(winner + 1) % workers.length] ?? connect();
            assert.is(await redis.get("lock"), `w${winner}`);
            assert.is(await redis.eval(UNLOCK, 1, "lock", "nobody"), 0);
            assert.is(await redis.eval(UNLOCK, 1, "lock", `w${winner}`), 1);
          }
        }));

      test("a lease ends by itself, and not before its time", () =>
        session(async ({ connect }) => {
          const [holder, other] = [connect(), connect()];
          await Promise.all([holder.ping(), other.ping()]);
          const startedMs = performance.now();
          assert.is(await holder.set("lock", "me", "PX", 400, "NX"), "OK");

          const leftMs = await other.pttl("lock");
          const isOver = performance.now() - startedMs >= 400;
          assert.ok(leftMs <= 400 && (leftMs > 0 || isOver), `${leftMs} ms left`);
          await until(
            "the lease ends",
            async () => (await other.set("lock", "you", "PX", 30_000, "NX")) === "OK",
          );

          assert.ok(performance.now() - startedMs >= 400, "the lease was cut short");
          assert.is(await holder.get("lock"), "you");
        }));

      test("custom commands load their scripts when the node lacks them", () =>
        session(async ({ connect }) => {
          const [redis, other] = [withCommands(connect()), connect()];
          assert.is(await redis.set("lock", "me", "PX", 30_000, "NX"), "OK");

          assert.is(await redis.extend("lock", "you", 60_000), 0);
          assert.is(await redis.extend("lock", "me", 60_000), 1);
          assert.ok((await redis.pttl("lock")) > 30_000);
          assert.is(await redis.tag(1, "key", 41, "x"), "key:2:42");
          assert.is(await redis.unlock("lock", "you"), 0);
          assert.is(await other.script("FLUSH"), "OK");
          assert.is(await redis.tag(1, "key", 1), "key:1:2");
          assert.is(await redis.unlock("lock", "me"), 1);
          assert.is(await other.exists("lock"), 0);
        }));

      test("scripts are loaded, known and run by their digest; an unknown one is NOSCRIPT", () =>
        session(async ({ connect }) => {
          const redis = connect();
          const absent = "f".repeat(40);
          const digest = String(await redis.script("LOAD", TAG));

          assert.equal(await redis.script("EXISTS", digest, absent), [1, 0]);
          assert.is(await redis.evalsha(digest, 1, "key", 7), "key:1:8");
          const error = await rejection(redis.evalsha(absent, 1, "key"));
          assert.is(error.name, "ReplyError");
          assert.is(error.message, "NOSCRIPT No matching script. Please use EVAL.");
          // EVAL caches the script for EVALSHA.
          const body = "return #KEYS .. ARGV[1]";
          assert.is(await redis.eval(body, 1, "key", "a"), "1a");
          const bodyDigest = createHash("sha1").update(body).digest("hex");
          assert.is(await redis.evalsha(bodyDigest, 1, "other", "b"), "1b");
        }));

      test("pipelined commands reply in order, and an error affects only its own command", () =>
        session(async ({ connect }) => {
          const redis = connect();

          const replies = await redis
            .pipeline()
            .set("n", "1")
            .get("n")
            .set("n", "2")
            .incr("n")
            .get("n")
            .set("n", "x", "PX", 0)
            .set("n", "you", "NX")
            .eval(UNLOCK, 1, "n", "3")
            .exists("n")
            .exec();

          const shown = replies?.map(([error, reply]) => error?.message ?? reply);
          assert.equal(shown, [
            "OK",
            "1",
            "OK",
            3,
            "3",
            "ERR invalid expire time in 'set' command",
            null,
            1,
            0,
          ]);
        }));

      test("a lock is extended by WATCH and MULTI, unless somebody else has it by then", () =>
        session(async ({ connect }) => {
          const [redis, other] = [connect(), connect()];
          const extend = async (between: () => Promise<unknown>) => {
            await redis.watch("lock");
            if ((await redis.get("lock")) !== "me") return "not mine";
            await between();
            return redis.multi().pexpire("lock", 60_000).pttl("lock").exec();
          };
          await redis.set("lock", "me", "PX", 30_000);

          const [expired, left] = (await extend(async () => other.get("lock"))) ?? [];
          assert.equal(expired, [null, 1]);
          assert.ok(Number(left?.[1]) > 30_000);
          assert.is(await extend(async () => other.set("lock", "you")), null);
          assert.is(await extend(async () => undefined), "not mine");
          assert.is(await redis.pttl("lock"), -1);
        }));

      test("a pipeline of thousands of commands and auto-pipelining both work", () =>
        session(async ({ connect }) => {
          const redis = connect();
          const pipeline = redis.pipeline();
          for (let index = 0; index < 3_000; index += 1) {
            pipeline.set(`lock:${index}`, `owner-${index}`, "PX", 60_000, "NX");
            pipeline.get(`lock:${index}`);
          }
          const replies = (await pipeline.exec()) ?? [];
          assert.is(replies.length, 6_000);
          replies.forEach(([error, reply], index) => {
            assert.is(error, null);
            assert.is(reply, index % 2 === 0 ? "OK" : `owner-${(index - 1) / 2}`);
          });

          const automatic = connect({ enableAutoPipelining: true });
          const owners = await Promise.all(
            Array.from({ length: 1_000 }, (_, index) => automatic.get(`lock:${index}`)),
          );
          owners.forEach((owner, index) => {
            assert.is(owner, `owner-${index}`);
          });
        }));

      test("a pipeline loads the scripts that its custom commands need", () =>
        session(async ({ connect }) => {
          const redis = withCommands(connect());
          const pipeline = redis.pipeline() as unknown as {
            unlock(key: string, owner: string): void;
            set(key: string, owner: string): void;
            exec(): Promise<[Error | null, unknown][]>;
          };
          pipeline.set("lock", "me");
          pipeline.unlock("lock", "you");
          pipeline.unlock("lock", "me");

          assert.equal(await pipeline.exec(), [
            [null, "OK"],
            [null, 0],
            [null, 1],
          ]);
        }));

      test("keys and values may hold any bytes", () =>
        session(async ({ connect }) => {
          const redis = connect();
          const bytes = Buffer.from(Array.from({ length: 256 }, (_, index) => index));
          const key = Buffer.concat([Buffer.from("\r\n$1\r\n"), bytes]);

          assert.is(await redis.set(key, bytes, "PX", 30_000, "NX"), "OK");
          assert.ok((await redis.getBuffer(key))?.equals(bytes));
          assert.is(await redis.eval(UNLOCK, 1, key, bytes.subarray(1)), 0);
          assert.is(await redis.eval(UNLOCK, 1, key, bytes), 1);
        }));

      test("a scan finds every key, of its own database only", () =>
        session(async ({ connect }) => {
          const redis = connect();
          const keys = Array.from({ length: 300 }, (_, index) => `lock:${index}`);
          await Promise.all(keys.map((key) => redis.set(key, "me", "PX", 60_000)));
          await connect({ db: 1 }).set("lock:elsewhere", "me");
          await redis.set("other", "me");

          const found = new Set<string>();
          for await (const page of redis.scanStream({ match: "lock:*", count: 50 })) {
            for (const key of page as string[]) found.add(key);
          }

          assert.equal([...found].sort(), [...keys].sort());
        }));

      test("the client reconnects after kill -9 and a restart, and the lock is still held", () =>
        session(async ({ paxlock, connect }) => {
          const redis = withCommands(connect({ maxRetriesPerRequest: null }));
          assert.is(await redis.set("lock", "me", "PX", 60_000, "NX"), "OK");
          assert.is(await redis.tag(1, "key", 1), "key:1:2");

          await paxlock.kill();
          await until("the client disconnects", () => redis.status !== "ready");
          // The node is down, so the client queues this command until it reconnects.
          const contended = redis.set("lock", "you", "PX", 60_000, "NX");
          // The promise is awaited below. Its rejection must not hide an earlier failure.
          contended.catch(() => undefined);
          await paxlock.restart();

          assert.is(await contended, null);
          assert.is(await redis.get("lock"), "me");
          const left = await redis.pttl("lock");
          assert.ok(left > 30_000 && left <= 60_000, `${left} ms left`);
          assert.is(await redis.tag(1, "key", 2), "key:1:3");
          assert.is(await redis.unlock("lock", "me"), 1);
        }));

      test("the node's refusals reach the application as ReplyErrors", () =>
        session(async ({ connect }) => {
          const redis = connect();
          await redis.set("text", "abc");
          const refused: [Promise<unknown>, RegExp][] = [
            [redis.call("SET", "k", "v", "PX", "soon"), /^ERR value is not an integer or out of/],
            [redis.call("SET", "k", "v", "NX", "XX"), /^ERR syntax error$/],
            [redis.call("SET", "k"), /^ERR wrong number of arguments for 'set' command$/],
            [redis.incr("text"), /^ERR value is not an integer or out of range$/],
            [redis.eval("return nosuch", 0), /nonexistent global variable 'nosuch'/],
            [redis.eval("return (", 0), /^ERR Error compiling script/],
            [redis.call("NOSUCH", "k"), /^ERR unknown command 'NOSUCH', with args beginning/],
            [redis.select(16), /^ERR DB index is out of range$/],
          ];

          for (const [answer, expected] of refused) {
            const error = await rejection(answer);
            assert.is(error.name, "ReplyError");
            assert.match(error.message, expected);
          }
          assert.equal(await redis.mget("a", "b"), [null, null]);
          assert.is(await redis.exists("k"), 0);
        }));

      test("with several groups and --ties no, keys without a common hash tag are refused", () =>
        session(async ({ connect }) => {
          const redis = connect();
          const refusal = /^CROSSSLOT Keys in request don't hash to the same slot/;
          assert.match((await rejection(redis.mget("{a}1", "{b}1"))).message, refusal);
          assert.match(
            (await rejection(redis.eval(UNLOCK, 2, "{a}1", "{b}1", "x"))).message,
            refusal,
          );
          assert.equal(await redis.mget("{a}1", "{a}2"), [null, null]);
        }, SEVERAL_GROUPS));
    },
    { timeoutMs: 2 * RECONNECT_MS + 20_000 },
  );
}

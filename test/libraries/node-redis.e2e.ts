/** node-redis 6, unmodified. It uses RESP3 with no fallback, and requests maintenance notifications. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import {
  BasicClientSideCache,
  createClient,
  createClientPool,
  defineScript,
  ErrorReply,
  RESP_TYPES,
  WatchError,
} from "redis";
import * as assert from "uvu/assert";
import type { Paxlock, PaxlockOptions } from "../support/paxlock-process.ts";
import { withReusedPaxlock } from "../support/reused-paxlock.ts";
import { suite } from "../support/suite.ts";
import { EXTEND, RECONNECT_MS, rejection, SEVERAL_GROUPS, TAG, UNLOCK, until } from "./support.ts";

const clientPath = createRequire(import.meta.url).resolve("redis/package.json");
const { version } = JSON.parse(readFileSync(clientPath, "utf8")) as { version: string };

const scripts = {
  unlock: defineScript({
    SCRIPT: UNLOCK,
    NUMBER_OF_KEYS: 1,
    parseCommand(parser, key: string, owner: string) {
      parser.pushKey(key);
      parser.push(owner);
    },
    transformReply: (reply: unknown) => reply as number,
  }),
  extend: defineScript({
    SCRIPT: EXTEND,
    NUMBER_OF_KEYS: 1,
    parseCommand(parser, key: string, owner: string, leaseMs: number) {
      parser.pushKey(key);
      parser.push(owner, String(leaseMs));
    },
    transformReply: (reply: unknown) => reply as number,
  }),
  tag: defineScript({
    SCRIPT: TAG,
    NUMBER_OF_KEYS: 1,
    parseCommand(parser, key: string, number: number) {
      parser.pushKey(key);
      parser.push(String(number));
    },
    transformReply: (reply: unknown) => reply as string,
  }),
};

type ClientOptions = Omit<NonNullable<Parameters<typeof createClient>[0]>, "RESP" | "scripts">;

/** A client with the library's defaults and the scripts as its own commands. */
function newClient(port: number, options: ClientOptions = {}) {
  const client = createClient({
    ...options,
    // The default command timeout of 5 s is too short for a node restart on a busy machine.
    commandOptions: { timeout: RECONNECT_MS },
    socket: { port, host: "127.0.0.1", ...options.socket },
    scripts,
  });
  // Without a listener an error ends the process.
  client.on("error", () => undefined);
  return client;
}

type Client = ReturnType<typeof newClient>;

/** A client or pool that can be closed. */
interface Ended {
  readonly isOpen: boolean;
  destroy(): void;
}

interface Connections {
  readonly paxlock: Paxlock;
  /** Connects a client, which is closed after the test. */
  readonly connect: (options?: ClientOptions) => Promise<Client>;
  /** Registers another kind of client to be closed after the test. */
  readonly ending: <T extends Ended>(client: T) => T;
}

function session(
  body: (connections: Connections) => Promise<void>,
  options: PaxlockOptions = {},
): Promise<void> {
  return withReusedPaxlock(options, async (paxlock) => {
    const clients: Ended[] = [];
    const connect = async (clientOptions: ClientOptions = {}): Promise<Client> => {
      const client = newClient(paxlock.port, clientOptions);
      clients.push(client);
      await client.connect();
      return client;
    };
    try {
      await body({ paxlock, connect, ending: (client) => (clients.push(client), client) });
    } finally {
      for (const client of clients) if (client.isOpen) client.destroy();
    }
  });
}

const lease = (ms: number) => ({ type: "PX", value: ms }) as const;

suite(
  "libraries/node-redis",
  (test) => {
    test("the client connects with its defaults, and reports its library name and version", () =>
      session(async ({ connect }) => {
        const client = await connect();

        assert.is(await client.ping(), "PONG");
        const info = await client.clientInfo();
        assert.is(info.libName, "node-redis");
        assert.is(info.libVer, version);
        assert.is(info.resp, 3);
        assert.is(client.isReady, true);
        await client.close();
        assert.is(client.isOpen, false);
      }));

    test("logs in, names itself and chooses a database in its handshake", () =>
      session(
        async ({ paxlock, connect, ending }) => {
          const client = await connect({ password: "s3 cret", database: 5, name: "worker-7" });
          const { name, db, user } = await client.clientInfo();
          assert.equal({ name, db, user }, { name: "worker-7", db: 5, user: "default" });
          assert.is(await client.set("lock", "me"), "OK");

          const byAddress = ending(
            createClient({
              url: `redis://default:s3%20cret@127.0.0.1:${paxlock.port}/5`,
            }),
          );
          await byAddress.connect();
          assert.is(await byAddress.get("lock"), "me");
          const other = await connect({ password: "s3 cret" });
          assert.is(await other.exists("lock"), 0);
        },
        { args: ["--requirepass", "s3 cret"] },
      ));

    test("a wrong or missing password is reported to the application", () =>
      session(
        async ({ connect }) => {
          // By default the client retries forever.
          const socket = { reconnectStrategy: false } as const;
          const wrong = await rejection(connect({ socket, password: "wrong" }));
          const missing = await rejection(connect({ socket }));

          assert.match(wrong.message, /^WRONGPASS /);
          assert.match(
            missing.message,
            /^NOAUTH HELLO must be called with the client already auth/,
          );
        },
        { args: ["--requirepass", "right"] },
      ));

    test("speaks RESP2 when asked", () =>
      session(async ({ paxlock, ending }) => {
        const client = ending(createClient({ RESP: 2, socket: { port: paxlock.port } }));
        await client.connect();

        assert.is((await client.clientInfo()).resp, 2);
        assert.is(
          await client.set("lock", "me", { condition: "NX", expiration: lease(9_000) }),
          "OK",
        );
        assert.is(await client.set("lock", "you", { condition: "NX" }), null);
        assert.equal({ ...(await client.configGet("databases")) }, { databases: "16" });
      }));

    test("of many connections that want a lock, one gets it, and the next after the release", () =>
      session(async ({ paxlock, connect, ending }) => {
        const pool = ending(
          createClientPool({ socket: { port: paxlock.port } }, { minimum: 10, maximum: 10 }),
        );
        await pool.connect();
        const watcher = await connect();
        for (let round = 0; round < 5; round += 1) {
          const answers = await Promise.all(
            Array.from({ length: 30 }, (_, index) =>
              pool.set("lock", `w${index}`, { condition: "NX", expiration: lease(30_000) }),
            ),
          );

          assert.equal(
            answers.filter((answer) => answer !== null),
            ["OK"],
          );
          const winner = answers.indexOf("OK");
          assert.is(await watcher.get("lock"), `w${winner}`);
          assert.is(await watcher.unlock("lock", "nobody"), 0);
          assert.is(await watcher.unlock("lock", `w${winner}`), 1);
        }
      }));

    test("a lease ends by itself, and not before its time", () =>
      session(async ({ connect }) => {
        const [holder, other] = [await connect(), await connect()];
        const startedMs = performance.now();
        await holder.set("lock", "me", { condition: "NX", expiration: lease(400) });

        const leftMs = await other.pTTL("lock");
        const isOver = performance.now() - startedMs >= 400;
        assert.ok(leftMs <= 400 && (leftMs > 0 || isOver), `${leftMs} ms left`);
        await until(
          "the lease ends",
          async () => (await other.set("lock", "you", { condition: "NX" })) === "OK",
        );

        assert.ok(performance.now() - startedMs >= 400, "the lease was cut short");
        assert.is(await holder.pTTL("lock"), -1);
      }));

    test("the compare-and-set commands of Redis 8.4 work", () =>
      session(async ({ connect }) => {
        const client = await connect();
        await client.set("lock", "me", { expiration: lease(30_000) });
        const renewal = { condition: "IFEQ", expiration: lease(60_000) } as const;

        assert.is(await client.set("lock", "you", { ...renewal, matchValue: "you" }), null);
        assert.is(await client.set("lock", "me", { ...renewal, matchValue: "me" }), "OK");
        assert.ok((await client.pTTL("lock")) > 30_000);
        assert.is(await client.delEx("lock", { condition: "IFEQ", matchValue: "you" }), 0);
        assert.is(await client.delEx("lock", { condition: "IFEQ", matchValue: "me" }), 1);
      }));

    test("a transaction is done as a whole, or not at all when a watched key has changed", () =>
      session(async ({ connect }) => {
        const [client, other] = [await connect(), await connect()];

        assert.equal(await client.multi().set("a", "1").incr("a").exec(), ["OK", 2]);
        await client.watch("a");
        await other.set("a", "5");
        const thrown = await rejection(client.multi().set("a", "mine").exec());
        assert.instance(thrown, WatchError);
        assert.is(await client.get("a"), "5");
      }));

    test("custom commands load their scripts when the node lacks them", () =>
      session(async ({ connect }) => {
        const [client, other] = [await connect(), await connect()];
        await client.set("lock", "me", { expiration: lease(30_000) });

        assert.is(await client.extend("lock", "you", 60_000), 0);
        assert.is(await client.extend("lock", "me", 60_000), 1);
        assert.ok((await client.pTTL("lock")) > 30_000);
        assert.is(await client.tag("key", 41), "key:1:42");
        assert.is(await other.scriptFlush(), "OK");
        assert.is(await client.tag("key", 1), "key:1:2");
        assert.is(await client.unlock("lock", "you"), 0);
        assert.is(await client.unlock("lock", "me"), 1);
        const digest = await client.scriptLoad(TAG);
        assert.equal(await client.scriptExists([digest, "f".repeat(40)]), [1, 0]);
        assert.is(await other.evalSha(digest, { keys: ["a"], arguments: ["1"] }), "a:1:2");
        const absent = await rejection(other.evalSha("f".repeat(40), { keys: ["a"] }));
        assert.is(absent.message, "NOSCRIPT No matching script. Please use EVAL.");
      }));

    test("commands issued in one event loop iteration are pipelined and get their replies in order", () =>
      session(async ({ connect }) => {
        const client = await connect();
        // If the script were not loaded, the client would resend it after the rest of the pipeline.
        assert.is(await client.scriptLoad(UNLOCK), scripts.unlock.SHA1);
        const replies = await Promise.allSettled([
          client.set("n", "1"),
          client.get("n"),
          client.incr("n"),
          client.unlock("n", "1"),
          client.sendCommand(["NOSUCH"]),
          client.unlock("n", "2"),
          client.get("n"),
        ]);

        const shown = replies.map((reply) =>
          reply.status === "fulfilled" ? reply.value : String(reply.reason),
        );
        assert.equal(shown, [
          "OK",
          "1",
          2,
          0,
          "Error: ERR unknown command 'NOSUCH', with args beginning with: ",
          1,
          null,
        ]);
        const pipeline = client.multi();
        for (let index = 0; index < 2_000; index += 1) pipeline.incr("counter");
        const counts = await pipeline.execAsPipeline();
        assert.equal(
          counts,
          Array.from({ length: 2_000 }, (_, index) => index + 1),
        );
      }));

    test("keys and values may hold any bytes", () =>
      session(async ({ connect }) => {
        const client = await connect();
        const bytes = Buffer.from(Array.from({ length: 256 }, (_, index) => index));

        assert.is(await client.set(bytes, bytes, { condition: "NX" }), "OK");

        const binary = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
        assert.ok(bytes.equals((await binary.get(bytes)) ?? Buffer.alloc(0)));
        assert.equal(await binary.keys("*"), [bytes]);
      }));

    test("a scan finds every key", () =>
      session(async ({ connect }) => {
        const client = await connect();
        const keys = Array.from({ length: 300 }, (_, index) => `lock:${index}`);
        await Promise.all(keys.map(async (key) => client.set(key, "me")));
        await client.set("other", "me");

        const found = new Set<string>();
        for await (const page of client.scanIterator({ MATCH: "lock:*", COUNT: 50 })) {
          for (const key of page) found.add(key);
        }

        assert.equal([...found].sort(), keys.sort());
      }));

    test("the client reconnects after kill -9 and a restart, and the lock is still held", () =>
      session(async ({ paxlock, connect }) => {
        const client = await connect();
        await client.set("lock", "me", { condition: "NX", expiration: lease(60_000) });
        assert.is(await client.tag("key", 1), "key:1:2");

        await paxlock.kill();
        await until("the client disconnects", () => !client.isReady);
        // The node is down, so the client queues this command until it reconnects.
        const contended = client.set("lock", "you", { condition: "NX" });
        // The promise is awaited below. Its rejection must not hide an earlier failure.
        contended.catch(() => undefined);
        await paxlock.restart();

        assert.is(await contended, null);
        assert.is(await client.get("lock"), "me");
        const left = await client.pTTL("lock");
        assert.ok(left > 30_000 && left <= 60_000, `${left} ms left`);
        assert.is(await client.tag("key", 2), "key:1:3");
        assert.is(await client.unlock("lock", "me"), 1);
      }));

    test("the client-side cache serves a key until another client changes it", () =>
      session(async ({ paxlock, connect, ending }) => {
        const cache = new BasicClientSideCache({ ttl: 0, maxEntries: 100 });
        const caching = ending(
          createClient({ RESP: 3, socket: { port: paxlock.port }, clientSideCache: cache }),
        );
        await caching.connect();
        const other = await connect();
        await other.set("k", "one");

        assert.equal([await caching.get("k"), await caching.get("k")], ["one", "one"]);
        assert.is(cache.stats().hitCount, 1);

        await other.set("k", "two");
        await until("the cache has the new value", async () => (await caching.get("k")) === "two");
        await other.set("k", "three", { expiration: lease(100) });
        await until("the cache drops the key", async () => (await caching.get("k")) === null);
      }));

    test("the node's refusals reach the application as ErrorReplies", () =>
      session(async ({ connect }) => {
        const client = await connect();
        await client.set("text", "abc");
        const refused: [Promise<unknown>, RegExp][] = [
          [client.sendCommand(["SET", "k", "v", "PX", "soon"]), /^ERR value is not an integer or/],
          [client.set("k", "v", { expiration: lease(0) }), /^ERR invalid expire time in 'set' com/],
          [client.sendCommand(["SET", "k"]), /^ERR wrong number of arguments for 'set' command$/],
          [client.incr("text"), /^ERR value is not an integer or out of range$/],
          [client.eval("return nosuch"), /nonexistent global variable 'nosuch'/],
          [client.select(16), /^ERR DB index is out of range$/],
        ];

        for (const [answer, expected] of refused) {
          const error = await rejection(answer);
          assert.instance(error, ErrorReply);
          assert.match(error.message, expected);
        }
        assert.is(await client.exists(["k", "l"]), 0);
      }));

    test("with several groups and --ties no, keys without a common hash tag are refused", () =>
      session(async ({ connect }) => {
        const client = await connect();
        const refusal = /^CROSSSLOT Keys in request don't hash to the same slot/;
        assert.match((await rejection(client.mGet(["{a}1", "{b}1"]))).message, refusal);
        assert.is(await client.exists(["{k}", "k"]), 0);
      }, SEVERAL_GROUPS));
  },
  { timeoutMs: 2 * RECONNECT_MS + 20_000 },
);

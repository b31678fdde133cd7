/** One short use of each feature. The replies must not depend on whether the node hosts the group of the keys. */
import { createHash } from "node:crypto";
import { fieldsOf, taken, textOf, type Words } from "../../support/moves.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import type { RespValue } from "../../support/resp3-reader.ts";
import { until } from "../../support/until.ts";

export interface Stage {
  /** Connects to the node under test. */
  readonly connect: () => Promise<RespClient>;
  /** A connection to the node under test. */
  readonly here: RespClient;
  /** A connection to another node, which hosts the group of {@link key}. */
  readonly host: RespClient;
  /** Returns a key that is unique to this run. */
  readonly key: (name: string) => string;
  /** Like {@link key}, but the key is in the other group. */
  readonly farKey: (name: string) => string;
  /** A word that is unique to this run, and part of every key. */
  readonly run: string;
  readonly http: (method: string, path: string, body?: object) => Promise<Response>;
}

export interface Scenario {
  readonly name: string;
  readonly play: (stage: Stage) => Promise<readonly unknown[]>;
  readonly expected: readonly unknown[];
}

const LONG_MS = 60_000;

function item(reply: RespValue, index: number): RespValue {
  return Array.isArray(reply) ? (reply[index] ?? null) : reply;
}

/** Returns the hold count of a grant, or the error code. */
function grantOf(reply: RespValue): RespValue {
  return Array.isArray(reply) ? item(reply, 2) : (textOf(reply).split(" ")[0] ?? "");
}

function shaOf(body: string): string {
  return createHash("sha1").update(body).digest("hex");
}

async function untilQueued(client: RespClient, key: string): Promise<void> {
  await until(`a request waits for ${key}`, async () =>
    item(await client.call("LOCK.QUEUE", key), 0) === null ? null : true,
  );
}

async function subscribed({ connect }: Stage, channel: string): Promise<RespClient> {
  const client = await connect();
  await client.hello3();
  await client.send(encodeCommand(["SUBSCRIBE", channel]));
  await client.push();
  return client;
}

async function allPages(
  client: RespClient,
  words: (cursor: string) => Words,
): Promise<RespValue[]> {
  const found: RespValue[] = [];
  let cursor = "0";
  do {
    const page = await taken(client, ...words(cursor));
    cursor = String(item(page, 0));
    found.push(...(item(page, 1) as RespValue[]));
  } while (cursor !== "0");
  return found;
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: "a pipeline sees its own writes",
    expected: ["OK", "1", 2, "2", 1],
    play: async ({ here, key }) =>
      here.pipeline([
        ["SET", key("k"), 1],
        ["GET", key("k")],
        ["INCR", key("k")],
        ["GET", key("k")],
        ["DEL", key("k")],
      ]),
  },
  {
    name: "a queued request is granted",
    expected: [1, true],
    play: async ({ here, host, key }) => {
      const first = await host.call("LOCK.ACQUIRE", key("k"), "a", LONG_MS);
      const waiting = here.call("LOCK.ACQUIRE", key("k"), "b", LONG_MS, "WAIT", LONG_MS);
      await untilQueued(host, key("k"));
      await host.call("LOCK.RELEASE", key("k"), "a");
      const second = await waiting;
      return [grantOf(second), Number(item(second, 0)) > Number(item(first, 0))];
    },
  },
  {
    name: "a ticket is claimed",
    expected: ["claimed"],
    play: async ({ here, host, key }) => {
      await host.call("LOCK.ACQUIRE", key("k"), "a", LONG_MS);
      const ticket = await here.call(
        "LOCK.ACQUIRE",
        key("k"),
        "b",
        LONG_MS,
        "WAIT",
        LONG_MS,
        "ASYNC",
      );
      const waiting = here.call("LOCK.TICKET", String(ticket), "WAIT", LONG_MS);
      await host.call("LOCK.RELEASE", key("k"), "a");
      return [fieldsOf(await waiting)["state"]];
    },
  },
  {
    name: "LOCK.WATCH sees a change",
    expected: [true],
    play: async ({ here, host, key }) => {
      const version = Number(item(await here.call("LOCK.WATCH", key("k"), 0), 0));
      const waiting = here.call("LOCK.WATCH", key("k"), version, "WAIT", LONG_MS);
      await host.call("LOCK.ACQUIRE", key("k"), "a", LONG_MS);
      return [Number(item(await waiting, 0)) > version];
    },
  },
  {
    name: "a bound lock ends with its connection",
    expected: [1, 1],
    play: async ({ here, host, key }) => {
      const bound = await here.call("LOCK.ACQUIRE", key("k"), "a", 0, "BIND");
      here.close();
      return [bound, await host.call("LOCK.ACQUIRE", key("k"), "b", LONG_MS, "WAIT", LONG_MS)].map(
        grantOf,
      );
    },
  },
  {
    name: "a deadlock across groups is broken",
    expected: ["DEADLOCK", 1],
    play: async ({ here, host, connect, key, farKey, run }) => {
      const [ann, ben, other] = [`ann-${run}`, `ben-${run}`, await connect()];
      await here.call("LOCK.ACQUIRE", key("k"), ann, LONG_MS);
      await here.call("LOCK.ACQUIRE", farKey("k"), ben, LONG_MS);
      const first = other.call("LOCK.ACQUIRE", farKey("k"), ann, LONG_MS, "WAIT", LONG_MS);
      await untilQueued(host, farKey("k"));
      const second = here.call("LOCK.ACQUIRE", key("k"), ben, LONG_MS, "WAIT", LONG_MS);
      const victim = await Promise.race([first, second]);
      await host.call("LOCK.RELEASE", key("k"), ann);
      await host.call("LOCK.RELEASE", farKey("k"), ben);
      return [
        victim,
        (await Promise.all([first, second])).find((reply) => reply !== victim) ?? null,
      ].map(grantOf);
    },
  },
  {
    name: "BLPOP receives an element",
    expected: ["x"],
    play: async ({ here, host, key }) => {
      const waiting = here.call("BLPOP", key("k"), 60);
      await host.call("EXISTS", key("k"));
      await host.call("RPUSH", key("k"), "x");
      return [item(await waiting, 1)];
    },
  },
  {
    name: "a lock channel reports events in order",
    expected: ["acquired", "released"],
    play: async (stage) => {
      const { host, key } = stage;
      const client = await subscribed(stage, `__lock@0__:${key("k")}`);
      await host.call("LOCK.ACQUIRE", key("k"), "a", LONG_MS);
      await host.call("LOCK.RELEASE", key("k"), "a");
      const messages = [await client.push(), await client.push()];
      return messages.map(([, , text]) => (JSON.parse(String(text)) as { event: string }).event);
    },
  },
  {
    name: "keyspace notifications and messages of scripts arrive",
    expected: ["set", "hello"],
    play: async (stage) => {
      const { here, host, key } = stage;
      await here.call("CONFIG", "SET", "notify-keyspace-events", "K$");
      const channel = `__keyspace@0__:${key("k")}`;
      const client = await subscribed(stage, channel);
      await host.call("SET", key("k"), 1);
      await host.call("EVAL", "redis.call('publish', ARGV[1], 'hello')", 1, key("k"), channel);
      return [(await client.push())[2], (await client.push())[2]];
    },
  },
  {
    name: "client tracking invalidates a key",
    expected: ["invalidate", true],
    play: async ({ here, host, key }) => {
      await here.hello3();
      await here.call("CLIENT", "TRACKING", "ON");
      await here.call("GET", key("k"));
      await host.call("SET", key("k"), 1);
      const [kind, keys] = await here.push();
      return [kind, String(keys) === key("k")];
    },
  },
  {
    name: "WATCH aborts a transaction",
    expected: [null],
    play: async ({ here, host, key }) => {
      await here.call("WATCH", key("k"));
      await host.call("SET", key("k"), 1);
      return (await here.pipeline([["MULTI"], ["SET", key("k"), 2], ["EXEC"]])).slice(2);
    },
  },
  {
    name: "EVALSHA finds a script of EVAL in any group and in MULTI, until SCRIPT FLUSH",
    expected: [1, 1, [2, [1, 0]], "NOSCRIPT"],
    play: async ({ here, host, key, farKey, run }) => {
      const [one, two, three] = [`return 1 -- ${run}`, `return 2 -- ${run}`, `return 3 -- ${run}`];
      for (const body of [one, two, three]) await host.call("EVAL", body, 1, key("k"));
      await until(
        "the last script is applied",
        async () => (await here.call("EVALSHA_RO", shaOf(one), 1, key("k"))) === 1,
      );
      await host.call("SCRIPT", "LOAD", "return 0");
      const replies = await here.pipeline([
        ["EVALSHA", shaOf(one), 1, farKey("k")],
        ["EVALSHA", shaOf(one), 1, key("k")],
        ["MULTI"],
        ["EVALSHA", shaOf(two), 1, farKey("k")],
        ["SCRIPT", "EXISTS", shaOf(three), shaOf("")],
        ["EXEC"],
      ]);
      await host.call("SCRIPT", "FLUSH");
      // A node looks scripts up in its own replicas, which may lag.
      await until("the flush is applied", async () =>
        /number_of_cached_scripts:0\b/.test((await here.call("INFO", "memory")) as string),
      );
      const flushed = await here.call("EVALSHA", shaOf(three), 1, key("k"));
      return [replies[0], replies[1], replies[5], grantOf(flushed)];
    },
  },
  {
    name: "SCAN, KEYS, LOCK.LIST, DBSIZE and FLUSHALL cover all groups",
    expected: [20, 20, 20, 20, "OK", 0],
    play: async ({ here, host, key, farKey }) => {
      await host.call("FLUSHALL");
      const keys = Array.from({ length: 10 }, (_, at) => [key(`${at}`), farKey(`${at}`)]).flat();
      await host.pipeline(keys.map((name) => ["LOCK.ACQUIRE", name, "a", LONG_MS]));
      const locks = await allPages(here, (cursor) => [
        "LOCK.LIST",
        "CURSOR",
        cursor,
        "HELD",
        "COUNT",
        3,
      ]);
      return [
        new Set(await allPages(here, (cursor) => ["SCAN", cursor, "COUNT", 3])).size,
        ((await here.call("KEYS", "*")) as RespValue[]).length,
        new Set(locks.map((lock) => fieldsOf(lock)["key"])).size,
        await here.call("DBSIZE"),
        await here.call("FLUSHALL"),
        await host.call("EXISTS", key("0")),
      ];
    },
  },
  {
    name: "a tenant's limit and usage cover remote groups",
    expected: [1, 1, "QUOTA"],
    play: async ({ here, key, run }) => {
      await taken(here, "TENANT", "SET", run, "LOCKS", 2);
      await taken(here, "ACL", "SETUSER", run, "on", ">secret", "~*", "+@all", `tenant=${run}`);
      const replies = await here.pipeline([
        ["AUTH", run, "secret"],
        ...["a", "b", "c"].map((name) => ["LOCK.ACQUIRE", key(name), "a", LONG_MS]),
      ]);
      await until("the usage shows two locks", async () =>
        String(await here.call("INFO", "keyspace")).includes("keys=2,"),
      );
      return replies.slice(1).map(grantOf);
    },
  },
  {
    name: "the HTTP API acquires, shows and releases a lock",
    expected: [200, 200, 409, 200, 404],
    play: async ({ http, key }) => {
      const path = `/v1/locks/${encodeURIComponent(key("k"))}`;
      return [
        await http("POST", path, { owner: "a", ttlMs: LONG_MS }),
        await http("GET", path),
        await http("POST", path, { owner: "b", ttlMs: LONG_MS, waitMs: 20 }),
        await http("DELETE", `${path}?owner=a`),
        await http("GET", path),
      ].map(({ status }) => status);
    },
  },
];

/** Compares the hash-field commands with Redis 8: replies, resulting TTLs, notifications and metadata. */
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { hashExpirySpecs } from "../../src/commands/data/hash-expiry.ts";
import { HASH_FIELDS, HASH_KEYS, randomFieldCommand } from "../machine/field-commands.ts";
import { withRedisServer } from "../support/redis-server.ts";
import { RespClient } from "../support/resp-client.ts";
import type { RespValue } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { withPaxlockPort } from "./both-servers.ts";

const COMMANDS = Number(process.env["HASH_COMMANDS"] ?? 3_000);
const NAMES = hashExpirySpecs.map(({ name }) => name);
const TTL_READS = ["httl", "hpttl", "hexpiretime", "hpexpiretime"];

/** All TTLs are different multiples of this, so that no result depends on how long the test takes. */
const STEP_MS = 1_000_000;

const STRAY = "fields nx gt fnx fxx keepttl persist x -1 0 1.5 99999999999999999".split(" ");

type Scene = (client: RespClient, subscriber: RespClient) => Promise<readonly unknown[]>;

/** Runs the scene on both servers, and compares the results one by one. */
async function compare(scene: Scene): Promise<void> {
  const run = async ({ port }: { readonly port: number }): Promise<readonly unknown[]> => {
    const client = await RespClient.connect({ port });
    const subscriber = await RespClient.connect({ port });
    try {
      await client.hello3();
      await client.call("CONFIG", "SET", "notify-keyspace-events", "KA");
      await subscriber.call("PSUBSCRIBE", "__keyspace@0__:*");
      return await scene(client, subscriber);
    } finally {
      client.close();
      subscriber.close();
    }
  };
  const theirs = await withRedisServer({ program: "redis-server-8" }, run);
  const ours = await withPaxlockPort(["--groups", "1"], async (port) => run({ port }));
  for (const [index, result] of theirs.entries()) {
    assert.equal(
      ours[index],
      result,
      JSON.stringify(theirs.slice(Math.max(0, index - 5), index + 1)),
    );
  }
}

/** Returns the keys and names of the notifications up to the first one with the name `last`. */
async function eventsUntil(subscriber: RespClient, last: string): Promise<string[]> {
  const events: string[] = [];
  for (;;) {
    const [, , channel, name] = (await subscriber.reply()) as string[];
    events.push(`${channel} ${name}`);
    if (name === last) return events;
  }
}

function randomCommands(startMs: number): string[][] {
  const random = new Prng("hash fields");
  const steps = random.shuffle(Array.from({ length: COMMANDS }, (_, index) => index + 1));
  return steps.flatMap((step) => {
    const args = randomFieldCommand(random, (option) => {
      const timeMs = step * STEP_MS + (option.endsWith("at") ? startMs : 0);
      return random.chance(1, 8) ? 0 : timeMs / (option.startsWith("e") ? 1000 : 1);
    });
    if (NAMES.includes(args[0] ?? "") && random.chance(1, 4)) {
      if (random.chance(1, 8)) args[1] = "string";
      const at = random.between(2, args.length);
      if (random.chance(1, 4)) args.length = at;
      else args.splice(at, random.below(2), random.pick(STRAY));
    }
    const reads = HASH_KEYS.flatMap((key) => [
      ["hmget", key, ...HASH_FIELDS],
      [
        random.pick(TTL_READS),
        key,
        "fields",
        random.pick(["4", "4", "4", "4", "0", "3"]),
        ...HASH_FIELDS,
      ],
    ]);
    return [args, ...reads];
  });
}

function inSteps(name: string, reply: RespValue | undefined, startMs: number): unknown {
  if (!TTL_READS.includes(name) || !Array.isArray(reply)) return reply;
  return reply.map(Number).map((time) => {
    const leftMs =
      time * (name.startsWith("hp") ? 1 : 1000) - (name.endsWith("time") ? startMs : 0);
    return time < 0 ? time : Math.round(leftMs / STEP_MS);
  });
}

suite(
  "differential/hash-expiry",
  (test) => {
    test("random commands have the same replies, TTLs and notifications as in Redis", async () => {
      const startMs = 1000 * Math.floor(Date.now() / 1000);
      const commands = randomCommands(startMs);
      await compare(async (client, subscriber) => {
        await client.call("SET", "string", "x");
        const results: unknown[] = [];
        for (let start = 0; start < commands.length; start += 100) {
          const batch = commands.slice(start, start + 100);
          const replies = await client.pipeline([...batch, ["INCR", "batches"]]);
          results.push(
            ...batch.map((args, at) => [
              args.join(" "),
              inSteps(args[0] ?? "", replies[at], startMs),
            ]),
          );
          results.push(await eventsUntil(subscriber, "incrby"));
        }
        return results;
      });
    });

    test("fields expire without a request, and the key goes with the last one", () =>
      compare(async (client, subscriber) => [
        await client.call("HSETEX", "h", "PX", 1_500, "FIELDS", 2, "a", 1, "b", 2),
        await client.call("OBJECT", "ENCODING", "h"),
        await client.call("CLIENT", "TRACKING", "ON", "BCAST"),
        await eventsUntil(subscriber, "del"),
        await client.push(),
        await client.call("EXISTS", "h"),
      ]));

    test("the commands have the same arity, flags, keys and ACL categories as in Redis", () =>
      compare(async (client) => {
        const rows = (await client.call("COMMAND", "INFO", ...NAMES)) as RespValue[][];
        const keys = NAMES.map((name) => ["COMMAND", "GETKEYSANDFLAGS", name, "k", 1, 2, 3, 4]);
        return [...rows.map((row) => row.slice(0, 8)), ...(await client.pipeline(keys))];
      }));
  },
  { needs: "redis-server-8", timeoutMs: 120_000 },
);

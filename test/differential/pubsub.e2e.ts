/**
 * Compares pub/sub with Redis 7.0 on three connections. After every step, each connection must have received
 * the same bytes from both servers. Only Redis's hash table order is ignored, which affects matching patterns
 * and unsubscribing from all channels.
 */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { encodeCommand, RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withBothServers } from "./both-servers.ts";
import { chosenSeed, programCount, timeLimit } from "./compare-random.ts";
import { RawConnection } from "./raw-connection.ts";
import type { Args, Side, Step } from "./several-connections.ts";
import { CONNECTIONS, firstDifference, program, withSides } from "./several-connections.ts";

/** The time limit for shrinking a failing program. */
const SHRINKING_MS = 30_000;

const channel = fc.constantFrom("a", "ab", "b", "", "\xff\0\r\n", "__lock@0__:k", "x".repeat(100));
const pattern = fc.constantFrom("a*", "*", "?", "[ab]", "\\a", "", "\xff*", "a", "__lock@*");
const message = fc.constantFrom("", "m", "\xff\0\r\n", "y".repeat(300));
const published = channel.filter((name) => !name.startsWith("__lock@"));

const words = (...lines: readonly string[]): fc.Arbitrary<Args> =>
  fc.constantFrom(...lines).map((line) => line.split(" "));

function call(name: string, args: fc.Arbitrary<string>, minLength: number): fc.Arbitrary<Args> {
  return fc.array(args, { minLength, maxLength: 3 }).map((list) => [name, ...list]);
}

const command: fc.Arbitrary<Args> = fc.oneof(
  { weight: 5, arbitrary: call("SUBSCRIBE", channel, 0) },
  { weight: 5, arbitrary: call("psubscribe", pattern, 0) },
  { weight: 3, arbitrary: call("UNSUBSCRIBE", channel, 0) },
  { weight: 3, arbitrary: call("punsubscribe", pattern, 0) },
  { weight: 4, arbitrary: call("SSUBSCRIBE", channel, 0) },
  { weight: 3, arbitrary: call("sunsubscribe", channel, 0) },
  {
    weight: 10,
    arbitrary: fc.tuple(published, message).map(([name, text]) => ["PUBLISH", name, text]),
  },
  {
    weight: 5,
    arbitrary: fc.tuple(channel, message).map(([name, text]) => ["SPUBLISH", name, text]),
  },
  {
    weight: 2,
    arbitrary: call("PUBSUB", channel, 0).map((args) => args.toSpliced(1, 0, "NUMSUB")),
  },
  {
    weight: 2,
    arbitrary: call("PUBSUB", channel, 0).map((args) => args.toSpliced(1, 0, "shardnumsub")),
  },
  {
    weight: 8,
    arbitrary: words(
      "HELLO 2",
      "HELLO 3",
      "HELLO 3",
      "RESET",
      "PING",
      "PING x",
      "PING x y",
      "GET k",
      "SET k v",
      "GET",
      "nosuch a",
      "CLIENT INFO",
      "CLIENT GETNAME",
      "PUBSUB",
      "PUBSUB NUMPAT",
      "PUBSUB NUMPAT x",
      "PUBSUB nosuch",
      "PUBSUB CHANNELS",
      "pubsub channels a*",
      "PUBSUB CHANNELS a b",
      "PUBSUB SHARDCHANNELS",
      "pubsub shardchannels a*",
      "PUBSUB SHARDCHANNELS a b",
      "PUBLISH a",
      "SPUBLISH a",
      "COMMAND GETKEYS SPUBLISH a b",
      "SELECT 1",
    ),
  },
);

const PUBLISHING = [
  "return redis.call('publish', ARGV[1], ARGV[2])",
  "redis.call('PUBLISH', ARGV[1], ARGV[2]) redis.call('publish', ARGV[2], 'second') return 'both'",
  "return type(redis.pcall('publish', ARGV[1], ARGV[2]))",
  "redis.call('publish', ARGV[1], ARGV[2]) redis.call('set', 'k', 'w') error('too late')",
  "redis.call('publish', ARGV[1], 7) return redis.error_reply('MINE too late')",
  "return redis.call('publish', ARGV[1])",
  "redis.call('spublish', ARGV[1], ARGV[2]) redis.call('publish', ARGV[1], ARGV[2]) return 'both'",
  "return redis.pcall('SPUBLISH', ARGV[1], ARGV[2])",
  "if redis.call('get', 'nosuch') then redis.call('publish', ARGV[1], ARGV[2]) end return 'none'",
];

/** A script gets its own step. In a pipeline, its messages would interleave with the replies of other commands. */
const script: fc.Arbitrary<Args> = fc
  .tuple(
    fc.constantFrom("EVAL", "EVAL", "EVAL_RO"),
    fc.constantFrom(...PUBLISHING),
    published,
    message,
  )
  .map(([name, body, ...args]) => [name, body, "0", ...args]);

const silenced: fc.Arbitrary<readonly Args[]> = fc.oneof(
  command.map((inner) => [["CLIENT", "REPLY", "SKIP"], inner]),
  // RESP2 rejects CLIENT REPLY ON while subscribed, so RESET restores the reply mode.
  fc
    .array(command, { maxLength: 3 })
    .map((inner) => [["CLIENT", "REPLY", "OFF"], ...inner, ["RESET"], ["CLIENT", "REPLY", "ON"]]),
);

const step: fc.Arbitrary<Step> = fc.record({
  by: fc.nat(CONNECTIONS - 1),
  commands: fc.oneof(
    { weight: 6, arbitrary: command.map((one) => [one]) },
    { weight: 2, arbitrary: fc.array(command, { minLength: 2, maxLength: 5 }) },
    { weight: 1, arbitrary: script.map((one) => [one]) },
    { weight: 1, arbitrary: silenced },
  ),
});

suite(
  "differential/pubsub",
  (test) => {
    test("random Pub/Sub commands on three connections behave as in Redis", async () => {
      await withSides(async (sides) => {
        let shrinksUntil = Infinity;
        const steps = fc.array(step, { minLength: 3, maxLength: 25 });
        const property = fc.asyncProperty(steps, async (program) => {
          if (performance.now() > shrinksUntil) return;
          const difference = await firstDifference(sides, program).catch(String);
          if (difference === null) return;
          shrinksUntil = Math.min(shrinksUntil, performance.now() + SHRINKING_MS);
          // Reconnect, so that unread replies do not reach the next program.
          await Promise.all([sides.redis.reconnect(), sides.paxlock.reconnect()]);
          throw new Error(difference);
        });
        await fc.assert(property, {
          seed: chosenSeed(),
          numRuns: programCount(250),
          includeErrorInReport: true,
        });
      });
    });

    test("common Pub/Sub command sequences behave as in Redis", async () => {
      await withSides(async (sides) => {
        for (const steps of [
          program("SUBSCRIBE a a | GET k | PING | PING x | UNSUBSCRIBE a | PING", "1:PUBLISH a x"),
          program("HELLO 3 | SUBSCRIBE a | PUBLISH a x | GET k | CLIENT INFO", "1:PUBLISH a y"),
          program("HELLO 3 | SUBSCRIBE a", "HELLO 2", "GET k", "1:PUBLISH a y", "RESET", "GET k"),
          program("PSUBSCRIBE * a? | SUBSCRIBE ab", "1:PUBLISH ab x", "RESET", "1:PUBLISH ab x"),
          program("HELLO 3 | CLIENT REPLY OFF | SUBSCRIBE a | PING | CLIENT REPLY ON"),
          program("HELLO 3 | SUBSCRIBE a | CLIENT REPLY SKIP | PUBLISH a x | PING"),
          program("CLIENT REPLY OFF | SUBSCRIBE a | GET k | RESET | PING"),
          program("UNSUBSCRIBE | PUNSUBSCRIBE | UNSUBSCRIBE a b | HELLO 3 | UNSUBSCRIBE"),
          program(
            "SSUBSCRIBE a b a | SUBSCRIBE a | GET k | PING",
            "1:SPUBLISH a x",
            "1:PUBLISH a x",
          ),
          program("SSUBSCRIBE a | PSUBSCRIBE *", "1:SPUBLISH a x", "SUNSUBSCRIBE | PUNSUBSCRIBE"),
          program("HELLO 3 | SSUBSCRIBE a | SPUBLISH a x | CLIENT INFO | SUNSUBSCRIBE | RESET"),
          program(
            "SUNSUBSCRIBE | SUNSUBSCRIBE a b | SSUBSCRIBE a",
            "RESET | GET k",
            "1:SPUBLISH a x",
          ),
          program(
            "SSUBSCRIBE a",
            "1:SSUBSCRIBE a | SUBSCRIBE a",
            "2:SPUBLISH a x | PUBSUB SHARDNUMSUB a b | PUBSUB SHARDCHANNELS | PUBSUB CHANNELS",
          ),
          program(
            "SUBSCRIBE a",
            "1:SUBSCRIBE a",
            "2:PUBLISH a x | PUBSUB NUMSUB a b | PUBLISH b x",
          ),
        ]) {
          assert.is(await firstDifference(sides, steps), null);
        }
      });
    });

    test("a script's messages are delivered as in Redis, including to its caller", async () => {
      await withSides(async (sides) => {
        const [one, two, , , failing] = PUBLISHING;
        const publish = (by: number, body = ""): Step => ({
          by,
          commands: [["EVAL", body, "0", "a", "x"]],
        });
        for (const steps of [
          [
            ...program("HELLO 3 | SUBSCRIBE a x", "1:PSUBSCRIBE *"),
            publish(0, two),
            publish(2, two),
          ],
          [...program("SUBSCRIBE a", "1:SUBSCRIBE a"), publish(2, one), publish(2, failing)],
        ]) {
          assert.is(await firstDifference(sides, steps), null);
        }
      });
    });

    test("a difference in one frame of one connection is noticed", async () => {
      await withSides(async ({ redis, paxlock }) => {
        const steps = program("SUBSCRIBE a", "1:PSUBSCRIBE a", "2:PUBLISH a message");
        for (const change of ["message", "pmessage", ":1\r\n", ":2\r\n"]) {
          const planted = Object.create(paxlock) as Side;
          planted.take = async (current) =>
            (await paxlock.take(current)).map((frames) =>
              frames.map((frame) => frame.replace(change, "changed")),
            );
          assert.is.not(await firstDifference({ redis, paxlock: planted }, steps), null, change);
        }
      });
    });

    test("a subscriber that quits is counted no more, and its connection is closed after OK", async () => {
      await withBothServers({}, async ({ ports }) => {
        for (const port of [ports.redis, ports.paxlock]) {
          const other = await RespClient.connect({ port });
          const connection = await RawConnection.open(port);
          const bytes = [["SUBSCRIBE", "a"], ["QUIT"]].map(encodeCommand).join("");
          const { frames, closed } = await connection.exchange([bytes], "never");
          assert.equal(frames.slice(1), ["+OK\r\n"]);
          assert.ok(closed);
          while ((await other.call("PUBLISH", "a", "x")) !== 0);
          other.close();
        }
      });
    });

    test("CONFIG knows the limits of subscribers by Redis's names", async () => {
      await withBothServers({}, async ({ ports }) => {
        const [redis, paxlock] = await Promise.all(
          [ports.redis, ports.paxlock].map((port) => RespClient.connect({ port })),
        );
        const name = "client-output-buffer-limit";
        const subscribers = (reply: unknown): string =>
          /pubsub \d+ \d+ \d+/.exec(JSON.stringify(reply))?.[0] ?? "";
        for (const value of [null, "pubsub 2mb 1mb 3", "normal 0 0 0 PUBSUB 0 0 0", "pubsub 1"]) {
          const answers = await Promise.all(
            [redis, paxlock].map(async (client) => {
              const set = value === null ? null : await client?.call("CONFIG", "SET", name, value);
              return [set, subscribers(await client?.call("CONFIG", "GET", name))];
            }),
          );
          assert.equal(answers[1], answers[0]);
        }
        redis?.close();
        paxlock?.close();
      });
    });
  },
  { needs: "redis-server", timeoutMs: timeLimit(120_000) },
);

/**
 * Compares client-side caching with Redis 7.0 on three connections that read, write and track. After every
 * step, each connection must have received the same bytes from both servers. With BCAST, the timing of Redis's
 * invalidations is unspecified.
 */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { chosenSeed, programCount, timeLimit } from "./compare-random.ts";
import type { Args, Step } from "./several-connections.ts";
import { CONNECTIONS, firstDifference, program, withSides } from "./several-connections.ts";

/** The time limit for shrinking a failing program. */
const SHRINKING_MS = 30_000;

const words = (...lines: readonly string[]): fc.Arbitrary<Args> =>
  fc.constantFrom(...lines).map((line) => line.split(" "));

const tracking = words(
  "CLIENT TRACKING ON",
  "CLIENT TRACKING ON",
  "CLIENT TRACKING ON NOLOOP",
  "client tracking on optin",
  "CLIENT TRACKING ON OPTOUT",
  "CLIENT TRACKING ON OPTOUT NOLOOP",
  "CLIENT TRACKING ON OPTIN OPTOUT",
  "CLIENT TRACKING ON BCAST OPTIN",
  "CLIENT TRACKING ON PREFIX k",
  "CLIENT TRACKING ON PREFIX",
  "CLIENT TRACKING ON REDIRECT 999999999",
  "CLIENT TRACKING ON REDIRECT x",
  "CLIENT TRACKING ON nosuch",
  "CLIENT TRACKING maybe",
  "CLIENT TRACKING OFF nosuch",
  "CLIENT TRACKING OFF",
  "CLIENT CACHING YES",
  "CLIENT CACHING NO",
  "CLIENT CACHING maybe",
  "CLIENT GETREDIR",
  "CLIENT TRACKINGINFO",
  "HELLO 2",
  "HELLO 3",
  "RESET",
);

const reading = words(
  "GET k1",
  "GET k1",
  "GET l",
  "MGET k1 k2 l",
  "EXISTS k1 k2",
  "TTL k1",
  "STRLEN k2",
  "TYPE k1",
  "LRANGE list 0 -1",
  "SMEMBERS set",
  "HGETALL hash",
  "GETRANGE k1 0 1",
  "EVAL_RO return(redis.call('get',KEYS[1])) 1 k1",
  "EVAL return(redis.call('get',KEYS[1])) 1 k1",
  "EVAL return(redis.call('append',KEYS[1],'s')) 1 k1",
  "EVAL redis.call('get',KEYS[1])return(redis.call('del',KEYS[1])) 1 k2",
  "EVAL redis.call('append',KEYS[1],1)return(redis.call('get',KEYS[1])) 1 k1",
);

const writing = words(
  "SET k1 c NX",
  "DEL k1",
  "DEL k1 k2",
  "INCR k2",
  "APPEND k1 x",
  "EXPIRE k1 1000",
  "PERSIST l",
  "GETDEL k1",
  "RENAME k1 k2",
  "COPY k1 l REPLACE",
  "RPUSH list x y",
  "LPOP list",
  "SADD set x",
  "SREM set x",
  "HSET hash f v",
  "HDEL hash f",
  "FLUSHDB",
  "FLUSHALL",
);

/** Each write uses a new value, because Paxlock treats rewriting a value as no change (see `meant-differences.ts`). */
const setting = fc
  .tuple(fc.constantFrom("SET k1", "SET k1", "SET k2", "SET l", "MSET k2 x k1"), fc.nat())
  .map(([line, value]): Args => [...line.split(" "), String(value)]);

const step: fc.Arbitrary<Step> = fc.record({
  by: fc.nat(CONNECTIONS - 1),
  commands: fc
    .oneof(
      { weight: 3, arbitrary: tracking },
      { weight: 5, arbitrary: reading },
      { weight: 3, arbitrary: setting },
      { weight: 3, arbitrary: writing },
    )
    .map((one) => [one]),
});

const BEGIN = program("HELLO 3", "1:HELLO 3", "FLUSHALL");

suite(
  "differential/tracking",
  (test) => {
    test("common CLIENT TRACKING sequences behave as in Redis", async () => {
      await withSides(async (sides) => {
        for (const steps of [
          program("CLIENT TRACKING ON", "GET k1", "1:SET k1 a", "1:SET k1 b", "GET k1", "DEL k1"),
          program("CLIENT TRACKING ON", "GET k1 | GET k2", "1:FLUSHDB", "FLUSHALL", "1:SET k1 a"),
          program("CLIENT TRACKING ON NOLOOP", "GET k1", "SET k1 a", "GET k1", "1:SET k1 b"),
          program(
            "CLIENT TRACKING ON OPTIN",
            "GET k1",
            "1:SET k1 a",
            "CLIENT CACHING YES | GET k1",
          ),
          program(
            "CLIENT TRACKING ON OPTOUT",
            "CLIENT CACHING NO | GET k1 | GET k2",
            "1:MSET k1 a k2 b",
          ),
          program("CLIENT TRACKING ON", "SELECT 1", "GET k1", "1:SET k1 a"),
          // The command sequence of the Go library rueidislock.
          program(
            "CLIENT TRACKING ON OPTOUT",
            "EVAL local(r)=redis.call('SET',KEYS[1],'me','NX','PX',90000)redis.call('GET',KEYS[1])return(r) 1 lock",
            "EVAL redis.call('GET',KEYS[1])local(r)=redis.call('PEXPIRE',KEYS[1],80000)redis.call('GET',KEYS[1])return(r) 1 lock",
            "1:DEL lock",
          ),
          program("CLIENT TRACKING ON", "MULTI | GET k1 | SET k2 a | EXEC", "1:SET k1 a"),
          program("CLIENT TRACKING ON BCAST PREFIX k | CLIENT TRACKING ON BCAST PREFIX kk"),
          program(
            "CLIENT TRACKING ON BCAST PREFIX b PREFIX a",
            "CLIENT TRACKINGINFO",
            "CLIENT INFO",
          ),
          program("CLIENT TRACKING ON BCAST", "CLIENT TRACKING ON", "CLIENT TRACKINGINFO"),
          program(
            "CLIENT TRACKING ON",
            "GET k1",
            "CLIENT REPLY SKIP | GET k2",
            "1:SET k1 a",
            "RESET",
          ),
        ]) {
          assert.is(await firstDifference(sides, [...BEGIN, ...steps]), null);
        }
      });
    });

    test("random commands on three connections cause the same invalidations as in Redis", async () => {
      await withSides(async (sides) => {
        let shrinksUntil = Infinity;
        const steps = fc.array(step, { minLength: 5, maxLength: 30 });
        const property = fc.asyncProperty(steps, async (random) => {
          if (performance.now() > shrinksUntil) return;
          const difference = await firstDifference(sides, [...BEGIN, ...random]).catch(String);
          if (difference === null) return;
          shrinksUntil = Math.min(shrinksUntil, performance.now() + SHRINKING_MS);
          await Promise.all([sides.redis.reconnect(), sides.paxlock.reconnect()]);
          throw new Error(difference);
        });
        await fc.assert(property, {
          seed: chosenSeed(),
          numRuns: programCount(200),
          includeErrorInReport: true,
        });
      });
    });
  },
  { needs: "redis-server", timeoutMs: timeLimit(120_000) },
);

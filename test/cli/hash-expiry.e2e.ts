/** `paxlock break` and `paxlock import` with hashes whose fields have TTLs. */
import * as assert from "uvu/assert";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { withRedisServer } from "../support/redis-server.ts";
import { suite } from "../support/suite.ts";
import { expectExit, TTL } from "./import/import-setup.ts";

const WIDE = Array.from({ length: 9_000 }, (_, index) => [index, 1]);

suite(
  "cli/hash-expiry",
  (test) => {
    test("break takes every field with a TTL, and keeps the other fields", () =>
      withPaxlock({}, async (node) => {
        const client = await node.client();
        await client.call("HSET", "h", "data", 1, "a", 1, "b", 1);
        await client.call("HPEXPIRE", "h", TTL, "FIELDS", 2, "a", "b");
        const args = ["break", "h", "--yes", "--address", `127.0.0.1:${node.port}`];

        expectExit(await runPaxlock(args), 0, "its 2 holders");
        assert.equal(await client.call("HKEYS", "h"), ["data"]);
      }));

    test("imported fields keep their TTLs, and a repeat tells an ended lease from a new one", () =>
      withRedisServer({ program: "redis-server-8" }, (server) =>
        withPaxlock({}, async (node) => {
          const [redis, paxlock] = [await server.client(), await node.client()];
          const args = [
            "import",
            "--allow-unsaved-block",
            `redis://127.0.0.1:${server.port}`,
            "--address",
            `127.0.0.1:${node.port}`,
          ];
          const unblock = ["CONFIG", "SET", "min-replicas-to-write", 0];
          await redis.pipeline([
            ["HSET", "h", "data", "lock"],
            ["HSETEX", "h", "PX", TTL, "FIELDS", 2, "lock", 1, "ended", 1],
            ["HSETEX", "wide", "PX", TTL, "FIELDS", WIDE.length, ...WIDE.flat()],
            ["HSETEX", "wide", "PX", TTL / 2, "FIELDS", 1, "ended", 1],
          ]);

          expectExit(await runPaxlock(args), 0, "Copied: 2 keys, 1 without a TTL");
          for (const [key = "", field = ""] of [
            ["h", "lock"],
            ["wide", "8999"],
          ]) {
            const ours = Number(await paxlock.call("HPTTL", key, "FIELDS", 1, field));
            const theirs = Number(await redis.call("HPTTL", key, "FIELDS", 1, field));
            assert.ok(ours >= theirs - 1 && ours <= TTL, key);
          }
          assert.equal(await paxlock.call("HPTTL", "h", "FIELDS", 1, "data"), [-1]);

          await redis.pipeline([unblock, ["HPEXPIRE", "h", 0, "FIELDS", 1, "ended"]]);
          await redis.call("HPEXPIRE", "wide", 0, "FIELDS", 1, "ended");
          expectExit(await runPaxlock(args), 0, "Copied earlier: 2 keys");

          await redis.pipeline([unblock, ["HPEXPIRE", "h", 2 * TTL, "FIELDS", 1, "lock"]]);
          expectExit(await runPaxlock(args), 1, "also exists in Paxlock");

          await redis.pipeline([
            unblock,
            ["DEL", "h"],
            ["HPEXPIRE", "wide", 2 * TTL, "FIELDS", 1, 7],
          ]);
          expectExit(await runPaxlock(args), 1, "also exists in Paxlock");
        }),
      ));
  },
  { needs: "redis-server-8", timeoutMs: 90_000 },
);

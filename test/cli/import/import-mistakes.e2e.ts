/** `paxlock import` with wrong patterns, lost connections, a node without a majority, and Redis modules. */
// runner: release
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../../support/managed-process.ts";
import { textOf } from "../../support/moves.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { withRedisServer } from "../../support/redis-server.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { expectExit, isBlocked, TTL, withBoth, type Setup } from "./import-setup.ts";

/** A module without commands. Like every module, it refuses to be loaded twice. */
const MODULE_SOURCE = `
static int loads;
int RedisModule_OnLoad(void **ctx) {
  void (*setAttribs)(void *, const char *, int, int);
  if (loads++ > 0) return 1;
  ((int (*)(const char *, void *))ctx[0])("RedisModule_SetModuleAttribs", &setAttribs);
  setAttribs(ctx, "idle", 1, 1);
  return 0;
}`;

/** Runs an import on a terminal, calls `meanwhile` before it confirms, and returns the output. */
async function confirmAfter(
  { url, port }: Setup,
  meanwhile: () => Promise<unknown>,
  {
    options = [],
    answers = [],
    lateAnswer,
  }: { options?: string[]; answers?: string[]; lateAnswer?: string } = {},
): Promise<string> {
  const { command, args = [] } = paxlockCommand([
    "import",
    url,
    "--port",
    String(port),
    "--match",
    "lock:*",
    ...options,
  ]);
  const line = [command, ...args].map((word) => `'${word}'`).join(" ");
  const child = spawn("script", ["-qfec", line, "/dev/null"], {
    env: { PATH: process.env["PATH"] },
  });
  const closed = once(child, "close");
  let output = "";
  child.stdout.on("data", (chunk: Buffer) => (output += chunk.toString()));
  try {
    for (const [index, answer] of answers.entries()) {
      await until("a doubt", async () => output.split("[copy/skip]").length > index + 1 || null);
      child.stdin.write(`${answer}\n`);
    }
    await until("the question", () => Promise.resolve(output.includes("[y/N]") || null));
    await meanwhile();
    child.stdin.write("y\n");
    if (lateAnswer !== undefined) {
      const isAsked = (): boolean => /\[y\/N\].*\[copy\/skip\]/s.test(output);
      await until("a late doubt", async () => isAsked() || child.exitCode !== null || null);
      if (isAsked()) child.stdin.write(`${lateAnswer}\n`);
    }
    await closed;
    return output;
  } finally {
    child.kill();
  }
}

suite(
  "cli/import-mistakes",
  (test) => {
    test("a pattern that selects nothing stops the import, and the report shows the missed locks", () =>
      withBoth([], async ({ redis, paxlock, url, run }) => {
        const cache = Array.from({ length: 2_000 }, (_, index) => `cache:${index}`);
        await redis.pipeline(
          [...cache, "lock:a", "mutex:b"].map((key) => ["SET", key, "me", "PX", TTL]),
        );
        await redis.pipeline([
          ["SET", "config:c", "x"],
          ["SELECT", 2],
          ["SET", "lock:d", "me", "PX", TTL],
        ]);
        const match = (list: string) => run(`${url}/0`, "--block-other-data", "--match", list);
        const report = [
          'Pattern "lock:*": 1 key',
          '"mutx:*" selects no key',
          'key "mutex:b"',
          "database 2: 1 key",
        ];
        const first = await match("lock:*,mutx:*");
        expectExit(first, 1, ...report);
        assert.equal(first.stdout.match(/cache:|config:/g), ["cache:"]);
        assert.equal([await isBlocked(redis), await paxlock.call("DBSIZE")], [false, 0]);

        expectExit(await match("lock:*, mutex:*"), 0, "Copied: 2 keys");
        assert.is(await paxlock.call("GET", "mutex:b"), "me");
        const repeated = await match("lock:*,mutx:*");
        expectExit(repeated, 1, ...report, "Redis still rejects writes");
        assert.not.match(repeated.stdout, "Switch your clients");
      }));

    test("on a terminal, the import asks about each pattern that may be a lock", () =>
      withBoth([], async (setup) => {
        const keys = ["lock:a", "once:1", "mutex:1", "semaphore:1"];
        await setup.redis.pipeline(keys.map((key) => ["SET", key, "me", "PX", TTL]));
        const output = await confirmAfter(setup, async () => undefined, {
          options: ["--unsure", "once:*", "--block-other-data"],
          answers: ["copy", "skip", "c"],
        });
        assert.match(output, "The import is complete");
        assert.equal(
          await setup.paxlock.pipeline(keys.map((key) => ["EXISTS", key])),
          [1, 1, 0, 1],
        );
      }));

    test("the import asks about an unselected lock that was taken after the check", () =>
      withBoth([], async (setup) => {
        await setup.redis.call("MSET", "lock:a", "me", "config", "x");
        const take = () => setup.redis.call("SET", "mutex:1", "me", "PX", TTL);
        const output = await confirmAfter(setup, take, {
          options: ["--block-other-data"],
          lateAnswer: "copy",
        });
        assert.match(output, "The import is complete");
        assert.is(await setup.paxlock.call("GET", "mutex:1"), "me");
      }));

    test("a counter is not listed as a lock, but keeps its value and cannot be acquired", () =>
      withBoth([], async ({ redis, paxlock, url, run, port }) => {
        const values = {
          "n:zero": "0",
          "n:min": String(-(2n ** 63n)),
          "n:max": String(2n ** 63n - 1n),
          "l:huge": String(2n ** 63n),
          "l:padded": "007",
          "l:ttl": "1",
        };
        await redis.call("MSET", ...Object.entries(values).flat());
        await redis.call("PEXPIRE", "l:ttl", TTL);
        expectExit(await run(url), 0, "Copied: 6 keys");
        const { stdout } = await runPaxlock(["locks", "--port", String(port)]);
        assert.equal(stdout.match(/\b[nl]:\w+/g), ["l:huge", "l:padded", "l:ttl"]);
        for (const [key, value] of Object.entries(values)) {
          assert.is(await paxlock.call("SET", key, "other", "NX"), null);
          await paxlock.call("LOCK.ACQUIRE", key, "other", TTL);
          assert.is(await paxlock.call("GET", key), value);
        }
      }));

    test("after a slow confirmation, the import reports the real state of Redis", () =>
      withBoth([], async (setup) => {
        const { redis, server } = setup;
        await redis.call("SET", "lock:a", "me", "PX", TTL);
        const killed = await confirmAfter(setup, () =>
          redis.call("CLIENT", "KILL", "TYPE", "normal"),
        );
        assert.match(killed, "lost the connection");
        assert.not.match(killed, /rejects writes|To undo/);
        assert.is(await isBlocked(redis), false);

        const late = await confirmAfter(setup, async () => {
          await redis.call("SET", "late:1", "me", "PX", TTL);
          await (await server.client()).call("CLIENT", "SETNAME", "witness");
          await redis.call("CONFIG", "SET", "timeout", 3);
          await until(
            "the idle timeout",
            async () => !textOf(await redis.call("CLIENT", "LIST")).includes("witness") || null,
          );
        });
        assert.match(
          late,
          /"late:1".*Copied: 1 key.*appeared after the check.*still rejects writes/s,
        );

        const repeat = (...options: readonly string[]) =>
          setup.run(setup.url, "--match", "lock:*", ...options);
        const unchanged = await repeat();
        expectExit(unchanged, 1, '"late:1"', "--block-other-data");
        assert.not.match(unchanged.stdout, "Switch your clients");
        expectExit(await repeat("--dry-run"), 1, "--block-other-data");
        expectExit(await repeat("--block-other-data"), 0, "Switch your clients");
        expectExit(await repeat("--match", "late:*"), 0, "Copied: 1 key");
      }));

    test("the import fails over from a node without a majority, but not to a server that is not Paxlock", () =>
      withBoth([], async ({ redis, paxlock, url, run, port }) => {
        await redis.pipeline([
          ["SELECT", 3],
          ["SET", "lock:a", "me", "PX", TTL],
        ]);
        const peers = `1=127.0.0.1:${await freePort()},2=127.0.0.1:${await freePort()}`;
        await withPaxlock(
          { args: ["--node-id", "1", "--peers", peers, "--request-timeout", "500ms"] },
          async (alone) => {
            const via = (next: string) => run(url, "--address", `127.0.0.1:${alone.port},${next}`);
            expectExit(await via(url), 1, "is not a Paxlock node");
            expectExit(await via(`127.0.0.1:${port}`), 0, "Copied: 1 key");
          },
        );
        await paxlock.call("SELECT", 3);
        assert.is(await paxlock.call("GET", "lock:a"), "me");
      }));

    test("the block survives a restart, and a block that cannot be saved is refused", () =>
      withBoth(
        ["--repl-diskless-sync-delay", "0"],
        async ({ server, redis, paxlock, url, run }) => {
          const refusal = ["will grant locks again", "--allow-unsaved-block"];
          await redis.call("SET", "lock", "me", "PX", TTL);
          await withRedisServer({}, async (bare) => {
            const [bareUrl, other] = [`redis://127.0.0.1:${bare.port}`, await bare.client()];
            for (const options of [[], ["--dry-run"]])
              expectExit(await run(bareUrl, ...options), 1, "no configuration file", ...refusal);
            assert.not(await isBlocked(other));

            await other.call("REPLICAOF", "127.0.0.1", server.port);
            await until("it is a replica", async () =>
              /link_status:up/.test(textOf(await other.call("INFO"))),
            );
            expectExit(await run(url), 1, `:${bare.port} restarts`, ...refusal);
          });
          await until("it has left", async () =>
            /connected_slaves:0/.test(textOf(await redis.call("INFO"))),
          );
          await redis.call("ACL", "SETUSER", "default", "-config|rewrite");
          expectExit(await run(url), 1, "writes were not blocked", ...refusal);
          assert.equal([await isBlocked(redis), await paxlock.call("DBSIZE")], [false, 0]);

          await redis.call("ACL", "SETUSER", "default", "+@all");
          expectExit(await run(url), 0, "Copied: 1 key");
          await server.whileStopped(async () => undefined);
          assert.ok(await isBlocked(await server.client()));
        },
      ));

    test("a Redis that was started with --loadmodule starts again after an import", () =>
      withBoth([], async ({ server: { directory }, run }) => {
        const [library, file] = [join(directory, "idle.so"), join(directory, "modules.conf")];
        execFileSync("cc", ["-shared", "-fPIC", "-xc", "-o", library, "-"], {
          input: MODULE_SOURCE,
        });
        const port = await freePort();
        await writeFile(
          file,
          `port ${port}\nbind 127.0.0.1\ndir ${directory}\nrequirepass s3cret\n`,
        );
        for (const options of [[], ["--dry-run"]]) {
          const redis = new ManagedProcess({
            command: "redis-server",
            args: [file, "--loadmodule", library],
          });
          try {
            await redis.until(() =>
              Promise.resolve(redis.stdout.includes("Ready to accept") || null),
            );
            const url = `redis://s3cret@127.0.0.1:${port}`;
            expectExit(await run(url, ...options), 1, "nothing was changed", "it has modules");
            const result = await run(url, "--allow-unsaved-block", ...options);
            expectExit(result, 0, "it has modules", "add min-replicas-to-write 1000000");
            assert.not.match(result.stdout, "REWRITE");
          } finally {
            await redis.end("SIGKILL");
          }
        }
      }));
  },
  { needs: ["redis-server", "script", "cc"], timeoutMs: 120_000 },
);

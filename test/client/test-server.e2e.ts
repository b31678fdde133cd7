/** Tests the built `paxlock/testing`. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import type { Lock } from "../../src/client/index.ts";
import type * as Testing from "../../src/testing/index.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { untilFree } from "../support/ports.ts";
import { ReleasingClient } from "../support/releasing-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { readMarkdown } from "../tidy/markdown.ts";

const load = createRequire(import.meta.url);
const { startPaxlock } = load("paxlock/testing") as typeof Testing;
const HOUR = { ttlMs: 3_600_000 } as const;

async function failureOf(promise: Promise<unknown>): Promise<string> {
  return promise.then(() => "no error", String);
}

async function untilLost(lock: Lock): Promise<void> {
  await until(`${lock.key} is lost`, () => lock.signal.aborted);
}

/** Starts a user's test process in its own process group. It runs `script` when its standard input ends. */
async function startUser(env: NodeJS.ProcessEnv, script: string) {
  const program = `require(${JSON.stringify(load.resolve("paxlock/testing"))}).startPaxlock().then((server) => {
    console.log(String(server.port));
    process.stdin.resume().on("end", async () => { ${script} });
  });`;
  const child = spawn(process.execPath, ["-e", program], {
    env: { ...process.env, ...env },
    detached: true,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(child, "exit");
  return { child, exited, port: Number(String(await once(child.stdout, "data"))) };
}

suite(
  "client/test-server",
  (test) => {
    test("expire ends every kind of hold as an expiry, and spares the next holder", async () => {
      await using server = await startPaxlock();
      await using client = new ReleasingClient({ addresses: [server.url] });
      const events: string[] = [];
      const subscriber = new Redis(server.url);
      subscriber.on("message", (_, text: string) => events.push(text));
      await subscriber.subscribe("__lock@0__:key");
      const nested = { ...HOUR, owner: "nested", reentrant: true };
      const permit = { ...HOUR, mode: { permits: 1, limit: 2 } };
      const shared = { ...nested, mode: "shared" } as const;
      for (const requests of [
        [HOUR],
        [{ ttlMs: 0, bind: true }],
        [nested, nested],
        [shared, shared, { ...shared, owner: "other" }],
        [permit, permit],
      ]) {
        const locks: Lock[] = [];
        for (const options of requests) locks.push(await client.acquire("key", options));
        const terms = requests[0] === permit ? permit : HOUR;
        const waiter = client.acquire("key", { ...terms, waitMs: 60_000 });
        await until("it waits", async () => (await client.queue("key"))[0] ?? null);

        await server.expire("key");

        for (const lock of locks) {
          assert.is(await client.check("key", lock.token), false);
          await untilLost(lock);
          const expiry = new RegExp(`"expired".*"token":"${lock.token}"`);
          await until("the event arrives", () => events.some((text) => expiry.test(text)));
        }
        assert.is(await (await waiter).release(), true);
      }
      subscriber.disconnect();
    });

    test("expire outlasts a shared hold whose session is disconnected", async () => {
      await using server = await startPaxlock();
      await using client = new ReleasingClient({ addresses: [server.url] });
      const [holder, observer] = [new Redis(server.url), new Redis(server.url)];
      const [token] = (await holder.call("LOCK.ACQUIRE", "key", "me", 0, "SHARED", "BIND")) as [
        string,
      ];
      holder.disconnect();
      const check = async () => observer.call("LOCK.CHECK", "key", token).catch(String);
      await until("the session is disconnected", async () => (await check()) !== 1);
      observer.disconnect();

      // After a stall, the grace period is already over.
      assert.match(await failureOf(server.expire("key")), /^no error$|is not held/);
      assert.is(await client.check("key", BigInt(token)), false);
    });

    test("the options apply, and locks of Redis libraries and other databases can be lost", async () => {
      await using server = await startPaxlock({ password: "p@ss /ü", nxWaitMs: 20_000 });
      await using client = new ReleasingClient({ addresses: [server.url], db: 2 });
      await using stranger = new ReleasingClient({ addresses: [`127.0.0.1:${server.port}`] });
      assert.match(await failureOf(stranger.acquire("key")), "NOAUTH");
      const redis = new Redis(`${server.url}/2`);
      const lock = await client.acquire("key", HOUR);
      const waiter = redis.set("key", "library", "PX", HOUR.ttlMs, "NX");
      await until("it waits", async () => (await client.queue("key"))[0] ?? null);
      for (const action of ["expire", "break"] as const) {
        assert.match(await failureOf(server[action]("key")), '"key" is not held in database 0');
      }

      await server.break("key", { db: 2 });
      await untilLost(lock);
      assert.is(await waiter, "OK");
      await server.expire("key", { db: 2 });
      assert.is(await redis.get("key"), null);
      redis.disconnect();
    });

    test("large tokens pass the manual's Lua fence, and expose a fence that rounds them", async () => {
      const page = readFileSync(new URL("../../docs/fencing-tokens.md", import.meta.url), "utf8");
      const exact =
        readMarkdown(page).blocks.find(({ language }) => language === "lua")?.text ?? "";
      const rounding = exact.replace("= ARGV[1],", "= tonumber(ARGV[1]),");
      for (const largeTokens of [false, true]) {
        await using server = await startPaxlock(largeTokens ? { largeTokens, password: "x" } : {});
        await using client = new ReleasingClient({ addresses: [server.url] });
        const redis = new Redis(server.url);
        assert.is(await redis.set("first", "owner", "NX"), "OK");
        const former = await client.acquire("key", HOUR);
        await server.expire("key");
        const current = await client.acquire("key", HOUR);
        const writes = async (script: string, key: string) =>
          Promise.all(
            [former, current, current, former].map(async ({ token }) =>
              redis.eval(script, 1, key, String(token), "value"),
            ),
          );

        assert.is(former.token, largeTokens ? 8_912_345_678_901_202n : 2n);
        assert.equal(await writes(exact, "exact"), [1, 1, 1, 0]);
        assert.equal(await writes(rounding, "rounding"), [1, 1, 1, largeTokens ? 1 : 0]);
        redis.disconnect();
      }
    });

    test("invalid options are rejected, including any that would select another server", async () => {
      for (const name of ["port", "dir", "peers"]) {
        assert.match(await failureOf(startPaxlock({ [name]: 1 })), `no option "${name}"`);
      }
      assert.match(await failureOf(startPaxlock({ nxWaitMs: -5 })), "--nx-wait");
    });

    test("another server keeps its leases, even if it reuses the port or the environment names it", async () => {
      const stopped = await startPaxlock();
      await Promise.all([stopped.stop(), stopped.stop()]);
      await withPaxlock({ port: stopped.port }, async (other) => {
        const client = await other.client();
        await client.call("SET", "key", "me", "NX", "PX", HOUR.ttlMs);

        assert.match(await failureOf(stopped.expire("key")), "the server has stopped");
        const { child, exited, port } = await startUser(
          { PAXLOCK_PORT: String(other.port), PAXLOCK_DIR: other.directory },
          'await server.expire("key").catch(() => (process.exitCode = 7)); await server.stop();',
        );
        child.stdin.end();

        assert.equal(await exited, [7, null]);
        assert.is.not(port, other.port);
        assert.is(await client.call("GET", "key"), "me");
      });
    });

    for (const [ending, script] of [
      ["stops the server", "await server.stop();"],
      ["forgets to stop the server", ""],
      ["is killed with its process group", 'process.kill(-process.pid, "SIGKILL");'],
    ] as const) {
      test(`nothing is left after a test process that ${ending}`, async () => {
        await withTemporaryDirectory(async (TMPDIR) => {
          const { child, exited, port } = await startUser({ TMPDIR }, script);
          assert.is(readdirSync(TMPDIR).length, 1);

          child.stdin.end();
          await exited;

          await untilFree(port, 30_000);
          await until("the data is deleted", () => readdirSync(TMPDIR).length === 0);
        });
      });
    }
  },
  { timeoutMs: 120_000 },
);

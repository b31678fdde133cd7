/** `paxlock local --history embedded`. The manual's example covers a cluster of three nodes. */
import { execFileSync } from "node:child_process";
import { statSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { PostgresConnection } from "../../src/history/postgres/connection.ts";
import { readAnswer } from "../../src/history/typed-query.ts";
import { digestOf } from "./node-history.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const LIMIT_MS = 120_000;

/** Statements of several connections, some of them failing, must not disturb each other in the single session. */
async function checkSharedSession(directory: string): Promise<void> {
  const host = encodeURIComponent(directory);
  const connection = new PostgresConnection(`postgres://postgres@localhost/postgres?host=${host}`);
  const results = await Promise.all(
    [1, 0, 2, 0, 0, 3, 6].map(async (divisor) =>
      connection
        .query<{ n: number }>("SELECT length($1) / $2::int AS n", ["x".repeat(600_000), divisor])
        .then(([row]) => row?.n, String),
    ),
  );
  await connection.close();
  const failed = "error: division by zero";
  assert.equal(results, [600_000, failed, 300_000, failed, failed, 200_000, 100_000]);
}

/** A limit on the size of files makes the write-ahead log fail, as a full disk does. */
async function checkRestart(local: ManagedProcess, directory: string): Promise<void> {
  const host = encodeURIComponent(directory);
  const connection = new PostgresConnection(`postgres://postgres@localhost/postgres?host=${host}`);
  const write = async (): Promise<unknown[] | null> =>
    connection.query("UPDATE paxlock.clusters SET keep = keep RETURNING id").catch(() => null);
  execFileSync("prlimit", [`--pid=${local.pid}`, "--fsize=1:"]);
  assert.is(await write(), null);
  await local.until(() => /has stopped: could not write/.exec(local.stderr), LIMIT_MS);
  execFileSync("prlimit", [`--pid=${local.pid}`, "--fsize=unlimited:"]);
  assert.is((await local.until(write, LIMIT_MS)).length, 1);
  await connection.close();
}

suite(
  "history/embedded",
  (test) => {
    test("the history survives kill -9 of the launcher and a full disk, and its socket is private", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const port = await freePort();
        const args = ["local", "--nodes", "1", "--port", String(port), "--history", "embedded"];
        for (const [owners, signal] of [
          [["a"], "SIGKILL"],
          [["a", "b"], "SIGTERM"],
        ] as const) {
          const local = new ManagedProcess(paxlockCommand([...args, "--dir", "d"], {}, cwd));
          try {
            await local.until(() => local.stdout.includes('"ready"') || null, LIMIT_MS);
            const client = await RespClient.connect({ port });
            const recorded = async (...query: readonly string[]): Promise<string[] | null> => {
              const reply = await client.call("LOCK.HISTORY", ...query);
              if (typeof reply !== "string") return null;
              const grants = readAnswer(reply).events.filter(({ kind }) => kind === "granted");
              return grants.map(({ owner }) => owner);
            };
            const owner = owners.at(-1) ?? "";
            await client.call("SET", "job", owner, "NX", "PX", 600_000);
            await client.call("DEL", "job");
            await local.until(async () => (await recorded("OWNER", owner))?.[0] ?? null, LIMIT_MS);
            const digests = await Promise.all(owners.map(async (one) => digestOf(client, one)));
            assert.equal(await recorded("KEY", "job"), digests);
            await local.until(async () => {
              const reply = await client.call("LOCK.HISTORY", "KEY", "job");
              return readAnswer(reply as string).warnings.length === 0 || null;
            }, LIMIT_MS);
            client.close();
            assert.is(statSync(join(cwd, "d", "embedded-history")).mode & 0o777, 0o700);
            await checkSharedSession(join(cwd, "d", "embedded-history"));
            if (signal === "SIGKILL") await checkRestart(local, join(cwd, "d", "embedded-history"));
          } finally {
            await local.end(signal, LIMIT_MS);
          }
          if (signal === "SIGTERM") assert.is(local.exit?.code, 0, local.describe());
        }
      });
    });

    test("paxlock serve explains that it has no embedded database", async () => {
      const { code, stderr } = await runPaxlock(["serve", "--history", "embedded"]);
      assert.is(code, 2);
      assert.match(stderr, "works only with paxlock local");
    });
  },
  { timeoutMs: 300_000, needs: "prlimit" },
);

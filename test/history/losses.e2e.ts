/** Real nodes lose no event silently: at the first start, with a wrong URL and on a full disk. */
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { PaxlockOptions, PaxlockResult } from "../support/paxlock-process.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withPostgres } from "../support/postgres.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { digestOf, DRAINED, found, untilInfo, use } from "./node-history.ts";

async function status(port: number): Promise<PaxlockResult> {
  return runPaxlock(["status", "--port", String(port)]);
}

suite(
  "history/losses",
  (test) => {
    test("a wrong URL fails the status and loses nothing, and a database that loses events is reported everywhere", async () => {
      await withPostgres(async (postgres) => {
        const directory = join(postgres.directory, "node");
        await withPaxlock(
          { directory, args: ["--history", postgres.url("misspelled")] },
          async (node) => {
            const client = await node.client();
            await use(client, "job", "secret");
            await untilInfo(client, /status=failing/);
            const { code, stdout } = await status(node.port);
            assert.is(code, 1);
            assert.match(stdout, /! history sink \S+ is failing on node 1: .*misspelled/);
          },
        );
        const args = ["--history", postgres.url()];
        await withPaxlock({ directory, args }, async (node) => {
          const client = await node.client();
          await untilInfo(client, /exported=[1-9]/);
          assert.equal(await found(client, "OWNER", "secret"), [await digestOf(client, "secret")]);
          assert.match((await status(node.port)).stdout, "All is well");

          await postgres.query(
            "TRUNCATE paxlock.lock_events; UPDATE paxlock.streams SET sequence = 0",
          );
          await use(client, "other", "b");
          assert.equal(await found(client, "KEY", "job"), ["gap"]);
          await untilInfo(client, /dropped=4,/);
          assert.match(
            (await status(node.port)).stdout,
            /warning: history sink \S+ has a gap: .*\(4 counted/,
          );
          await until(
            "the loss is logged",
            async () => node.log.find((line) => line["lostEvents"] === 4) ?? null,
          );
        });
      });
    });

    test("a command that arrives before the cluster has formed is recorded", async () => {
      await withTemporaryDirectory(async (scratch) => {
        const path = join(scratch, "history.jsonl");
        const peers = `1=127.0.0.1:${await freePort()},2=127.0.0.1:${await freePort()}`;
        const options = (id: string): PaxlockOptions => ({
          args: ["--node-id", id, "--peers", peers, "--groups", "2", "--history", path],
        });
        await withPaxlock(options("1"), async (node) => {
          const client = await node.client();
          const granted = until("the lock is granted", async () =>
            Array.isArray(await client.call("LOCK.ACQUIRE", "first", "a", 600_000)),
          );
          await withPaxlock(options("2"), async () => {
            await granted;
            await until("the grant is stored", async () =>
              readFileSync(path, "utf8").includes('"key":"first"'),
            );
          });
        });
      });
    });

    test("the events of a tenant's large command are limited and counted", async () => {
      await withTemporaryDirectory(async (scratch) => {
        const path = join(scratch, "later", "history.jsonl");
        await withPaxlock(
          { args: ["--history", path, "--history-buffer", "1mb"] },
          async (node) => {
            const [admin, tenant] = [await node.client(), await node.client()];
            const key = "k".repeat(60_000);
            await use(admin, "neighbour", "a");
            await admin.call("TENANT", "SET", "shop");
            await admin.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "tenant=shop");
            await tenant.call("AUTH", "app", "pw");
            await tenant.pipeline([
              ["ZADD", key, 0, "first"],
              ["PEXPIRE", key, 600_000],
            ]);
            const members = Array.from({ length: 2_999 }, (_, at) => [0, `m${at}`]).flat();
            assert.is(await tenant.call("ZADD", key, ...members), 2_999);
            mkdirSync(join(scratch, "later"));
            await untilInfo(admin, DRAINED);

            const text = readFileSync(path, "utf8");
            const missing =
              3_000 - text.split("\n").filter((line) => line.includes('"key":"kkk')).length;
            assert.match(text, '"key":"neighbour"');
            assert.equal(text.match(/"missing":\d+/g), [`"missing":${missing}`]);
            await untilInfo(admin, new RegExp(`dropped=${missing},`));
          },
        );
      });
    });

    test("a partial write to a file or to redirected standard output is a failure", async () => {
      await withTemporaryDirectory((scratch) => {
        const program = `
          import { FileOutput, standardOutput } from "${new URL("../../src/history/line-output.ts", import.meta.url).href}";
          for (const output of [new FileOutput(process.argv[1] + "/file"), standardOutput(process.stdout)]) {
            await output.append("x".repeat(1_999_999) + "\\n").catch(({ message }) => console.error(message));
          }`;
        const shell =
          'prlimit --fsize=1000000 "$0" --import tsx --input-type=module -e "$1" "$2" 2>&1 >"$2/output"';
        const errors = execFileSync("sh", ["-c", shell, process.execPath, program, scratch], {
          encoding: "utf8",
        });

        assert.is(errors.match(/only 1000000 of 2000000 bytes/g)?.length, 2, errors);
      });
    });
  },
  { needs: ["initdb", "prlimit"], timeoutMs: 120_000 },
);

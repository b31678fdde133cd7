/** `paxlock exec` as a cron job on a real node: minimum hold, maximum hold, and the job's identity in the history. */
// runner: release
import { existsSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { Client } from "../../../src/client/client.ts";
import { freePort } from "../../support/ports.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

const HOUR_MS = 3_600_000;

/** Runs `body` with a node. `exec` has the first arguments of a `paxlock exec` command for that node. */
async function withNode(
  body: (exec: readonly string[], client: Client) => Promise<void>,
  args: readonly string[] = [],
): Promise<void> {
  await withPaxlock({ args }, async ({ port }) => {
    const address = `127.0.0.1:${port}`;
    const client = new Client({ addresses: [address] });
    await body(["exec", "--address", address], client).finally(async () => client.close());
  });
}

/** Checks that the lock "job" expires `holdMs` after its grant. A busy machine may add a few seconds. */
async function assertHeldFor(client: Client, holdMs: number): Promise<void> {
  const holder = (await client.info("job"))?.holders[0];
  assert.ok(holder, "the lock is held");
  const totalMs = holder.sinceMs + holder.remainingMs;
  assert.ok(totalMs >= holdMs - 2 && totalMs < holdMs + 10_000, `held for ${totalMs} ms`);
}

suite(
  "cli/exec-cron",
  (test) => {
    test("with --min-hold, a short job runs on one of three hosts, and no host waits", async () => {
      await withNode(async (exec, client) => {
        const results: string[] = [];
        for (let host = 0; host < 3; host += 1) {
          const { code, stdout } = await runPaxlock([...exec, "--min-hold", "1h", "job", "echo"]);
          results.push(`${code}${stdout}`);
        }

        assert.equal(results, ["0\n", "73", "73"]);
        await assertHeldFor(client, HOUR_MS);
      });
    });

    test("a skipped job is never advised to wait, and is a quiet success with --skip-if-held", async () => {
      await withNode(async ([, , address = ""]) => {
        const dead = `127.0.0.1:${await freePort()}`;
        const run = async (...options: string[]) => {
          const args = ["--address", `${dead},${address}`, "--min-hold=1h", ...options];
          const { code, stdout, stderr } = await runPaxlock([
            "exec",
            ...args,
            "job",
            "echo",
            "ran",
          ]);
          return `${code} ${stdout}${stderr}`;
        };

        assert.is(await run("--skip-if-held"), "0 ran\n");
        assert.is(await run("--skip-if-held"), "0 ");
        assert.match(await run(), /^73 (?!.*--wait).*the job was skipped/);
        assert.match(await run("--skip-if-held", "--wait=1s"), /^2 .*cannot be used together/);
        assert.match(await run("--skip-if-held", "--user=nobody"), /^1 .*WRONGPASS/);
      });
    });

    test("a failed job keeps its lock for --min-hold, and not for a longer --ttl", async () => {
      await withNode(async (exec, client) => {
        const { code } = await runPaxlock([...exec, "--min-hold=1h", "--ttl=2h", "job", "false"]);

        assert.is(code, 1);
        await assertHeldFor(client, HOUR_MS);
      });
    });

    test("a job that outlasts --min-hold releases its lock", async () => {
      await withNode(async (exec, client) => {
        assert.is((await runPaxlock([...exec, "--min-hold=100ms", "job", "sleep", "0.2"])).code, 0);
        assert.is(await client.info("job"), null);
      });
    });

    test("a minimum hold survives the kill of paxlock, and renewals do not prolong it", async () => {
      await withNode(async (exec, client) => {
        const args = [...exec, "--min-hold=1h", "--ttl=300ms", "job", "sleep", "60"];
        const job = new ManagedProcess(paxlockCommand(args));
        const isRenewed = async (): Promise<true | null> => {
          const { sinceMs = 0, remainingMs = 0 } = (await client.info("job"))?.holders[0] ?? {};
          return (sinceMs + remainingMs > HOUR_MS && remainingMs < HOUR_MS - 1_000) || null;
        };
        await job.until(isRenewed).finally(async () => job.end("SIGKILL"));

        await assertHeldFor(client, HOUR_MS);
      });
    });

    test("a minimum hold that cannot work is rejected before the job starts", async () => {
      await withNode(async (exec, client) => {
        await client.setOptions("job", { maxTtlMs: 60_000 });
        for (const [option, code, message] of [
          ["--ttl=30s", 1, "MAXTTL"],
          ["--max-hold=1m", 2, "longer than --max-hold"],
          ["--shared", 2, "--shared cannot be used together"],
          ["--owner=cron", 2, "--owner cannot be used together"],
        ] as const) {
          const result = await runPaxlock([...exec, "--min-hold=1h", option, "job", "echo"]);

          assert.equal([result.code, result.stdout], [code, ""]);
          assert.match(result.stderr, message);
        }
      });
    });

    test("at --max-hold, the job is stopped and its lock is released", async () => {
      await withNode(async (exec, client) => {
        const { code, stderr } = await runPaxlock([...exec, "--max-hold=1s", "job", "sleep", "60"]);

        assert.is(code, 75);
        assert.match(stderr, "maximum hold time");
        assert.is(await client.info("job"), null);
      });
    });

    test("the history records the job's host, process ID and program, but not its arguments", async () => {
      await withTemporaryDirectory(async (directory) => {
        const file = join(directory, "history.jsonl");
        const historyWith = async (text: string): Promise<string> => {
          while (!existsSync(file) || !readFileSync(file, "utf8").includes(text)) await sleep(50);
          return readFileSync(file, "utf8");
        };
        const check = async (exec: readonly string[]): Promise<void> => {
          await historyWith("admin");
          const job = ["/bin/sh", "-c", "echo $PPID", "--password=secret"];
          const pid = (await runPaxlock([...exec, "job", "--", ...job])).stdout.trim();

          const history = await historyWith('"released"');
          assert.match(history, `paxlock-exec:${hostname()}:${pid}:sh`);
          assert.not.match(history, "secret");
        };
        await withNode(check, ["--history", `file:${file}`]);
      });
    });
  },
  { timeoutMs: 60_000 },
);

/** Mistakes around a restore that only real data directories can show. */
import { join } from "node:path";
import * as assert from "uvu/assert";
import { readDirectories } from "../../src/cli/backup/read-directories.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { textOf } from "../support/moves.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";

async function soleMember(): Promise<string[]> {
  return ["--node-id", "1", "--peers", `1=127.0.0.1:${await freePort()}`];
}

suite(
  "backup/mistakes",
  (test) => {
    test("[R1] after an interrupted first start, changing a user does not open a cluster that awaits a restore", async () => {
      await withTemporaryDirectory(async (directory) => {
        const args = [...(await soleMember()), "--bootstrap", "restore"];
        const place = ["--dir", directory, "--port", String(await freePort())];
        const first = new ManagedProcess(
          paxlockCommand(["serve", ...args, ...place, "--bootstrap-wait", "600000"]),
        );
        await first
          .until(() => first.stdout.includes("checking for an existing cluster") || null, 60_000)
          .finally(() => first.end("SIGKILL"));

        await withPaxlock({ args, directory }, async (node) => {
          const client = await node.client();
          for (const rule of ["on", "+@all"]) {
            await until(
              "the user is changed",
              async () => textOf(await client.call("ACL", "SETUSER", "admin", rule)) === "OK",
            );
          }

          assert.match(textOf(await client.call("SET", "k", "owner", "NX")), "TRYAGAIN");
        });
      });
    });

    test("a raised step limit is restored, or reported if the new election timeout is too short for it", () =>
      withTemporaryDirectory(async (directory) => {
        const patient = ["--election-timeout", "2000"];
        await withPaxlock({ args: patient, directory }, async (node) => {
          const client = await node.client();
          await client.call("SET", "k", "v");
          assert.is(await client.call("PAXOS.STEPLIMIT", 60_000_000), "OK");
          await node.stop();
        });
        for (const fits of [true, false]) {
          const args = ["--cluster-id", "new", "--groups", "2", ...(fits ? patient : [])];
          await withPaxlock({ args: [...args, "--bootstrap", "restore"] }, async (node) => {
            const options = ["--hold", "1h", "--port", String(node.port)];
            const { code, stderr } = await runPaxlock(["restore", directory, ...options]);
            assert.is(code, 0, stderr);
            assert.is(/--election-timeout.*PAXOS.STEPLIMIT 60000000/.test(stderr), !fits, stderr);
            const steps = await (await node.client()).call("PAXOS.STEPLIMIT");
            assert.is(steps, fits ? 60_000_000 : 20_000_000);
          });
        }
      }));

    for (const [kind, argsOf] of [
      ["other --peers", soleMember],
      ["the same options", async () => Promise.resolve(["--cluster-id", "locks"])],
    ] as const) {
      test(`the data directories of two clusters with one ID and ${kind} are not combined`, async () => {
        await withTemporaryDirectory(async (scratch) => {
          const directories = [join(scratch, "production"), join(scratch, "staging")];
          for (const directory of directories) {
            await withPaxlock({ args: await argsOf(), directory }, async (node) => {
              await (await node.client()).call("SET", "k", directory);
            });
          }

          const port = String(await freePort());
          const { code, stderr } = await runPaxlock(["restore", ...directories, "--port", port]);

          assert.match(stderr, "staging belongs to another cluster with the same ID");
          assert.is(code, 1);
        });
      });
    }

    test("a survivor is not combined with nodes that lost their data and bootstrapped again", async () => {
      await withTemporaryDirectory(async (scratch) => {
        const peers = `1=127.0.0.1:${await freePort()},2=127.0.0.1:${await freePort()}`;
        for (const cluster of ["old", "new"]) {
          let finish = (): void => undefined;
          const written = new Promise<void>((resolve) => (finish = resolve));
          const options = (id: number) => ({
            args: ["--node-id", String(id), "--peers", peers],
            directory: join(scratch, `${cluster}-${id}`),
          });
          await Promise.all([
            withPaxlock(options(1), async () => written),
            withPaxlock(options(2), async (node) => {
              const client = await node.client();
              await until(
                "the key is written",
                async () => textOf(await client.call("SET", "k", cluster)) === "OK",
              );
            }).finally(finish),
          ]);
        }

        const directories = [join(scratch, "old-1"), join(scratch, "new-2")];
        const port = String(await freePort());
        const { stderr } = await runPaxlock(["restore", ...directories, "--port", port]);

        assert.match(stderr, "new-2 belongs to another cluster with the same ID");
        const survivors = [join(scratch, "old-1"), join(scratch, "old-2")];
        assert.is((await readDirectories(survivors, async (_, read) => read())).members.length, 2);
      });
    });
  },
  { timeoutMs: 120_000 },
);

/** A node starts a new cluster only when it is asked to. */
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../support/managed-process.ts";
import { runPaxlock, withoutBootstrap, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

suite(
  "node/first-start",
  (test) => {
    test("a missing or empty directory is refused and left as it is", async () => {
      await withTemporaryDirectory(async (cwd) => {
        mkdirSync(join(cwd, "unmounted"));
        const member = ["--node-id", "1", "--peers", `1=127.0.0.1:${await freePort()}`];
        for (const args of [
          ["serve", "--port", "0"],
          ["serve", "--port", "0", "--dir", "unmounted", "--history", "file:unmounted/history"],
          ["serve", "--port", "0", "--dir", "a/typo", ...member],
          ["check", "--dir", "unmounted"],
        ]) {
          const node = new ManagedProcess(withoutBootstrap(args, cwd));
          assert.is((await node.waitForExit(30_000)).code, 1);
          assert.match(node.stderr, /^paxlock: .* holds no data\..* --bootstrap yes, this once\n$/);
          assert.equal(readdirSync(cwd, { recursive: true }), ["unmounted"]);
        }
      });
    });

    test("[R5] a node that is created again issues higher tokens than before", async () => {
      const tokens: bigint[] = [];
      for (let life = 0; life < 2; life += 1) {
        await withPaxlock({}, async (paxlock) => {
          const client = await paxlock.client();
          const [token] = (await client.call("LOCK.ACQUIRE", "job", "me", "1000")) as [string];
          assert.match(token, /^\d{16}$/);
          tokens.push(BigInt(token));
        });
      }

      assert.ok((tokens[1] ?? 0n) > (tokens[0] ?? 0n), tokens.join());
    });

    test("the log and the status report --bootstrap yes at a later start", async () => {
      await withPaxlock({}, async (paxlock) => {
        const reports = async (): Promise<boolean[]> => {
          const { code, stdout } = await runPaxlock(["status", "--port", String(paxlock.port)]);
          assert.is(code, 0);
          const log = JSON.stringify(paxlock.log);
          return [log, stdout].map((text) => text.includes("still runs with --bootstrap yes"));
        };

        assert.equal(await reports(), [false, false]);
        await paxlock.restart(undefined, ["--bootstrap", "yes"]);
        assert.equal(await reports(), [true, true]);
        await paxlock.restart();
        assert.equal(await reports(), [false, false]);
      });
    });

    test("only the first start needs --bootstrap yes, even if it is killed", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const port = await freePort();
        const acquire = async (...more: readonly string[]): Promise<unknown> => {
          const args = ["serve", "--port", String(port), ...more];
          const node = new ManagedProcess(withoutBootstrap(args, cwd));
          try {
            await node.until(() => /"ready"/.exec(node.stdout));
            const client = await RespClient.connect({ port });
            return await client.call("SET", "job", "me", "NX").finally(() => client.close());
          } finally {
            await node.end("SIGKILL");
          }
        };

        assert.is(await acquire("--bootstrap", "yes"), "OK");
        assert.is(await acquire(), null);
      });
    });
  },
  { timeoutMs: 120_000 },
);

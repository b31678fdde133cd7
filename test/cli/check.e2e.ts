/** `paxlock check`, and the signal files that allow one bootstrap, on generated configurations. */
import { copyFileSync, existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { runInit } from "../../src/cli/init/init.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";

function emptyWith(directory: string, signal: string): void {
  mkdirSync(directory);
  writeFileSync(join(directory, signal), "");
}

suite("cli/check", (test) => {
  test("it names the cause of a start that would fail, and creates nothing", async () => {
    await withTemporaryDirectory(async (cwd) => {
      await runInit(["10.0.0.1", "db.example.com", "::1", "--dir", cwd]);
      const check = async (file: string, ...args: string[]): Promise<string> => {
        const result = await runPaxlock(["check", "--config", file, "--dir=data", ...args], {
          cwd,
        });
        return `${result.code} ${result.stdout}${result.stderr}`;
      };
      const first = async (id: number): Promise<string> =>
        check(`node-${id}/node.conf`, "--bootstrap=yes");
      const copy = (name: string): void =>
        copyFileSync(join(cwd, "node-2", name), join(cwd, "node-1", name));

      for (const id of [1, 2, 3]) assert.is(await first(id), "0 The configuration is valid.\n");
      assert.not.ok(existsSync(join(cwd, "data")));
      assert.match(await check("node-1/node.conf"), /^1 .*holds no data/);
      assert.match(await check("admin/paxlock.conf"), /^2 .*configures a client/);
      copy("node.pem");
      assert.match(await first(1), /^2 .*node.key does not match/);
      copy("node.key");
      assert.match(await first(1), /^2 .*does not name 10.0.0.1.*DNS:db.example.com/);
      await withPaxlock({ directory: join(cwd, "data") }, async () => {
        assert.match(await first(2), /^1 .*belongs to cluster/);
      });
    });
  });

  test("a signal file allows one bootstrap, and not another after the data is lost", async () => {
    await withTemporaryDirectory(async (cwd) => {
      const directory = join(cwd, "data");
      emptyWith(directory, "bootstrap.signal");
      await withPaxlock({ directory, args: ["--bootstrap=no"] }, async (node) => {
        assert.is(await (await node.client()).call("SET", "job", "me"), "OK");
        await until(
          "the signal is deleted",
          () => !existsSync(join(directory, "bootstrap.signal")),
        );
      });
      for (const name of readdirSync(directory)) {
        if (!name.endsWith(".signal")) rmSync(join(directory, name));
      }

      const again = await runPaxlock(["serve", "--bootstrap=no", "--dir", directory]);

      assert.is(again.code, 1);
      assert.match(again.stderr, "holds no data");
    });
  });

  test("after a restore signal, a node serves no keys, also once the file is gone", async () => {
    await withTemporaryDirectory(async (cwd) => {
      const directory = join(cwd, "data");
      emptyWith(directory, "restore.signal");
      for (let start = 1; start <= 2; start += 1) {
        await withPaxlock({ directory, args: ["--bootstrap=no"] }, async (node) => {
          assert.match(
            JSON.stringify(await (await node.client()).call("SET", "job", "me")),
            "TRYAGAIN",
          );
          await until(
            "the signal is deleted",
            () => !existsSync(join(directory, "restore.signal")),
          );
        });
      }
    });
  });
});

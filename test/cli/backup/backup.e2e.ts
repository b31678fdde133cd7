/** `paxlock backup` against real nodes: the file, standard output, permissions, failures and a survivor's directory. */
import { once } from "node:events";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { readCopy } from "../../../src/cli/backup/read-copy.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { taken, textOf } from "../../support/moves.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import type { PaxlockResult } from "../../support/paxlock-process.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { until } from "../../support/until.ts";

/** Runs a shell command in which `"$@"` is `paxlock`. */
async function shell(script: string, cwd: string): Promise<PaxlockResult> {
  const { command, args = [], ...rest } = paxlockCommand([], {}, cwd);
  const child = new ManagedProcess({
    ...rest,
    command: "sh",
    args: ["-c", script, "sh", command, ...args],
  });
  return { ...(await child.waitForExit(30_000)), stdout: child.stdout, stderr: child.stderr };
}

suite(
  "cli/backup",
  (test) => {
    test("a cluster is backed up by an administrator, and a survivor's directory has later locks", async () => {
      await withPaxlockCluster({ args: ["--groups", "2"] }, async (cluster, cwd) => {
        const port = ["--port", String(cluster.clientPort(3))];
        const run = async (...args: readonly string[]) => runPaxlock(["backup", ...args], { cwd });
        const client = await cluster.node(1).client();
        await taken(client, "TENANT", "SET", "orders", "LEASE", 60_000);
        await taken(
          client,
          "ACL",
          "SETUSER",
          "shop",
          "on",
          "nopass",
          "~*",
          "+@all",
          "tenant=orders",
        );
        await taken(client, "ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "-@admin");
        await taken(client, "ACL", "SETUSER", "cron", "on", ">secret", "+paxos.backup");
        await taken(client, "SCRIPT", "LOAD", "return 1");
        await taken(client, "INCR", "counter");
        for (const key of ["a", "b"]) await taken(client, "LOCK.ACQUIRE", key, "me", 300_000);
        assert.match(textOf(await client.call("INFO", "persistence")), "last_backup_time:0\r");
        // The backups log in at node 3, which must have applied the new users.
        await cluster.untilWell();
        const startMs = Date.now();

        for (const user of ["shop", "app"]) {
          const denied = await run("denied", ...port, "--user", user);
          assert.equal([denied.code, denied.stderr.slice(0, 15)], [1, "paxlock: NOPERM"]);
        }
        const done = await run("one", ...port, "--user", "cron", "--requirepass", "secret");
        assert.equal([done.code, done.stdout], [0, ""], done.stderr);
        assert.match(done.stderr, /^Backed up cluster paxlock to one \(.*\)\.\n$/m);
        assert.not.match(done.stderr, "paxlock:");
        assert.is(statSync(join(cwd, "one")).mode & 0o777, 0o600);
        assert.equal(readdirSync(cwd).sort(), ["node-1", "node-2", "node-3", "one"]);

        const verified = await run("--verify", "one");
        assert.equal([verified.code, verified.stderr], [0, ""]);
        assert.match(
          verified.stdout.replace(/: +/g, ": "),
          "Groups: 2\nKeys: 3\nLocks: 2\nLongest lease: 5m\nUsers: 3\nTenants: 1\nScripts: 1\n",
        );
        const copy = await readCopy([join(cwd, "one")]);
        assert.ok(copy.wallMs >= startMs && copy.wallMs <= Date.now());
        assert.is(copy.tenants.get("orders")?.get("lease"), "60000");
        await until("INFO shows the backup", async () => {
          const info = textOf(await client.call("INFO", "persistence"));
          return info.includes(`last_backup_time:${Math.floor(copy.wallMs / 1000)}\r`);
        });

        // Pause node 3, so that the commit needs node 2. Otherwise node 2 might write the entry only later.
        await cluster.untilWell();
        cluster.node(3).signal("SIGSTOP");
        await taken(client, "LOCK.ACQUIRE", "later", "me", 300_000).finally(() =>
          cluster.node(3).signal("SIGCONT"),
        );
        await cluster.untilWell();
        const directory = cluster.directory(2);
        const refusal = await readCopy([directory]).catch((error: Error) => error.message);
        assert.is(
          refusal,
          `the data directory ${directory} is in use by process ${cluster.node(2).pid}; stop that node first`,
        );
        await cluster.node(2).kill();
        const duringFailover = await run("two", ...port);
        assert.is(duringFailover.code, 0, duringFailover.stderr);
        assert.is((await readCopy([join(cwd, "two")])).contents.get(0)?.locks, 3);
        const survivor = await run("--verify", directory);
        assert.match(survivor.stdout, /^Locks: +3$/m, survivor.stderr);

        await taken(client, "LOCK.ACQUIRE", "latest", "me", 300_000);
        await cluster.node(1).kill();
        const combined = await readCopy([directory, cluster.directory(1)]);
        assert.is(combined.contents.get(0)?.locks, 4);
      });
    });

    test("a pipe carries a backup, and no failure leaves a file behind", async () => {
      await withPaxlock({ args: ["--groups", "3"] }, async (paxlock) => {
        await withTemporaryDirectory(async (cwd) => {
          const backup = `"$@" backup --port ${paxlock.port}`;
          const client = await paxlock.client();
          for (const key of "abcd") await taken(client, "SET", key, "\u00ff".repeat(200_000));

          const piped = await shell(`${backup} - | gzip | "$@" backup --verify -`, cwd);
          assert.is(piped.code, 0, piped.stderr);
          assert.match(piped.stdout, /^Keys: +4$/m);

          const cutOff = createServer((socket) => {
            socket.on("data", () => socket.write("-TRYAGAIN no leader\r\n"));
            socket.on("error", () => undefined);
          });
          await once(cutOff.listen(0, "127.0.0.1"), "listening");
          const ports = [(cutOff.address() as AddressInfo).port, paxlock.port];
          const addresses = ports.map((port) => `127.0.0.1:${port}`).join();
          const second = await shell(
            `"$@" backup - --address ${addresses} > /dev/null`,
            cwd,
          ).finally(() => cutOff.close());
          assert.is(second.code, 0, second.stderr);
          assert.not.match(second.stderr, "has not recorded");

          const full = await shell(`${backup} - > /dev/full`, cwd);
          assert.equal(
            [full.code, full.stderr],
            [1, "paxlock: cannot write to standard output: the disk is full\n"],
          );
          const limited = await shell(`ulimit -f 600; ${backup} big`, cwd);
          assert.equal(
            [limited.code, limited.stderr],
            [1, "paxlock: cannot write big: the file size limit is exceeded\n"],
          );
          assert.equal(readdirSync(cwd), []);

          paxlock.signal("SIGSTOP");
          const start = async (name: string): Promise<ManagedProcess> => {
            const words = ["backup", name, "--port", String(paxlock.port)];
            const child = new ManagedProcess(paxlockCommand(words, {}, cwd));
            const isPartial = (file: string): boolean => file.startsWith(`.${name}.`);
            await until("the temporary file exists", () =>
              Promise.resolve(readdirSync(cwd).find(isPartial) ?? null),
            );
            return child;
          };
          const [interrupted, overtaken] = await Promise.all([start("stopped"), start("taken")]);
          interrupted.signal("SIGINT");
          assert.is((await interrupted.waitForExit(30_000)).code, 130);
          writeFileSync(join(cwd, "taken"), "other data");
          paxlock.signal("SIGCONT");
          assert.is((await overtaken.waitForExit(30_000)).code, 1);
          assert.match(overtaken.stderr, "cannot write taken: it already exists");
          assert.equal(readdirSync(cwd), ["taken"]);
          assert.is(readFileSync(join(cwd, "taken"), "utf8"), "other data");
        });
      });
    });
  },
  { timeoutMs: 120_000 },
);

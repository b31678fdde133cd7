/** `paxlock status` against real nodes: what it prints, and the exit code that goes with it. */
// runner: release
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { readStatus } from "../../../src/admin/status.ts";
import { present } from "../../../src/base/assert.ts";
import type { ClusterView } from "../../../src/commands/paxos/cluster-view.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import {
  Paxlock,
  paxlockCommand,
  runPaxlock,
  withPaxlock,
  type PaxlockResult,
} from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

/**
 * Repeats `paxlock status` until its output matches. On a busy machine it may correctly report that a group
 * briefly has no leader or lease.
 */
async function statusUntil(
  expected: RegExp,
  args: readonly string[],
  options: Parameters<typeof runPaxlock>[1] = {},
): Promise<PaxlockResult> {
  const endMs = performance.now() + 60_000;
  for (;;) {
    const result = await runPaxlock(["status", ...args], options);
    if (expected.test(result.stdout) || performance.now() > endMs) return result;
    await sleep(100);
  }
}

const WELL = /\nAll is well\.\n$/;

suite(
  "cli/status",
  (test) => {
    test("any node reports a healthy cluster, with exit code 0", async () => {
      await withPaxlockCluster({ args: ["--groups", "4"] }, async (cluster) => {
        for (const id of cluster.ids) {
          const port = String(cluster.clientPort(id));
          const { code, stdout, stderr } = await statusUntil(WELL, ["--port", port]);

          assert.equal({ code, stderr }, { code: 0, stderr: "" }, stdout);
          assert.match(stdout, `as seen from node ${id}\n`);
          for (const other of cluster.ids) {
            assert.match(
              stdout,
              new RegExp(`^ {2}${other} +${cluster.peerAddress(other)} +up`, "m"),
            );
          }
          assert.match(stdout, WELL);
          assert.is([...stdout.matchAll(/^ {2}[0-3] +[123] +\d+\.\d+ /gm)].length, 4);
        }
        const port = String(cluster.clientPort(1));
        const { stdout } = await statusUntil(/"problems":\[\]/, ["--port", port, "--json"]);
        const view = JSON.parse(stdout) as ClusterView;
        assert.is(view.groups.length, 4);
        assert.ok(view.groups.every(({ leader, leaseMs }) => leader > 0 && (leaseMs ?? 0) > 0));
      });
    });

    test("a node that is down, and the loss of the majority, are reported with exit code 1", async () => {
      await withPaxlockCluster({ args: ["--groups", "4"] }, async (cluster) => {
        await cluster.node(3).kill();
        await cluster.until("the others lead", ({ groups }) =>
          groups.every(({ leader }) => leader === 1 || leader === 2) ? null : "not yet",
        );
        const port = String(cluster.clientPort(1));
        const alone = /(?<!\n!.*)\n! node 3 \(127\.0\.0\.1:\d+\) is down or cut off\n$/;
        const minority = await statusUntil(alone, ["--port", port]);
        assert.is(minority.code, 1);
        assert.match(minority.stdout, alone);

        await cluster.node(2).kill();
        await cluster.until("nobody leads", ({ groups }) =>
          groups.every(({ leader, leaseMs }) => leader !== 1 || leaseMs === 0) ? null : "not yet",
        );
        const majority = await runPaxlock(["status", "--port", port]);
        assert.is(majority.code, 1);
        assert.match(
          majority.stdout,
          /\n! (groups? .* no leader|group .* led by|.* cannot reach a majority)/,
        );
        await cluster.until("the node knows of no leader", ({ groups }) =>
          groups.every(({ leader }) => leader === 0) ? null : "not yet",
        );
        const lost = await runPaxlock(["status", "--port", port]);
        assert.match(
          lost.stdout,
          "! group 0 has lost its majority: restart or reconnect nodes 2, 3.",
        );
        const quick = await runPaxlock(["status", "--quick", "--port", port]);
        assert.is(quick.code, 1);
        assert.match(quick.stderr, /^paxlock: node 1 cannot reach a leader of group 0, 1, 2, 3: /);
      });
    });

    test("of two --before-stop commands that wait together, one proceeds, with only PAXOS.STATUS permitted", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const user = ["ACL", "SETUSER", "hook", "on", ">secret", "+paxos.status"];
        assert.is(await (await cluster.node(1).client()).call(...user), "OK");
        await cluster.node(2).kill();
        const hooks = [1, 3].map((id) => {
          const address = `redis://hook:secret@127.0.0.1:${cluster.clientPort(id)}`;
          const command = paxlockCommand(["status", "--before-stop", "--address", address]);
          return { id, process: new ManagedProcess(command) };
        });
        try {
          for (const { process } of hooks) await process.until(() => process.stdout || null);
          await cluster.node(2).restart();

          const exits = hooks.map(async (hook) => ({
            ...hook,
            ...(await hook.process.waitForExit(100_000)),
          }));
          const first = await Promise.race(exits);
          const restarted = await (await cluster.node(2).client()).call("PAXOS.STATUS");
          assert.ok((readStatus(restarted)?.uptimeMs ?? 0) >= 5_000, "node 2 has warmed up");
          const second = present(
            hooks.find(({ id }) => id !== first.id),
            "there are two hooks",
          );
          const cause = `because node ${first.id} is about to stop`;
          await second.process.until(() => second.process.stdout.includes(cause) || null);
          const shown = await runPaxlock(["status", "--port", String(cluster.clientPort(2))]);
          assert.match(shown.stdout, `! warning: node ${first.id} is about to stop\n`);

          await cluster.node(first.id).restart();
          assert.equal(
            (await Promise.all(exits)).map(({ code }) => code),
            [0, 0],
          );
        } finally {
          for (const { process } of hooks) await process.end("SIGKILL");
        }
      });
    });

    test("leadership is transferred on request, and impossible admin commands return errors", async () => {
      await withPaxlockCluster({ args: ["--groups", "4"] }, async (cluster) => {
        const client = await cluster.node(1).client();
        const target = ((await cluster.leader()) % 3) + 1;

        assert.is(await client.call("PAXOS.HANDOVER", 0, target), "OK");

        await cluster.until("the new leader leads", ({ groups }) =>
          groups[0]?.leader === target ? null : `node ${groups[0]?.leader} leads`,
        );
        for (const args of [
          ["PAXOS.HANDOVER", 0, 9],
          ["PAXOS.ADDNODE", 2, "127.0.0.1:1"],
          ["PAXOS.REMOVENODE", 9],
          ["PAXOS.STATUS", 9],
        ]) {
          const reply = await client.call(...args);
          assert.instance(reply, RespError, args.join(" "));
        }
        await cluster.untilWell();
      });
    });

    test("status reports a standalone node as a cluster of one", async () => {
      await withPaxlock({ args: ["--groups", "2"] }, async (paxlock) => {
        const { code, stdout } = await statusUntil(WELL, ["--port", String(paxlock.port)]);

        assert.is(code, 0, stdout);
        assert.match(stdout, /^ {2}1 +- +up, asked +yes +groups 0-1 /m);
        assert.match(stdout, "All is well.");
      });
    });

    test("status finds a node through the same config file, password and variables as serve", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const port = await freePort();
        writeFileSync(join(cwd, "secret"), "s3 cret\n");
        writeFileSync(join(cwd, "p.conf"), `port ${port}\nrequirepass-file secret\n`);
        const env = { PAXLOCK_CONFIG: join(cwd, "p.conf") };
        const paxlock = await Paxlock.start({ env, port, directory: join(cwd, "data") }, cwd);
        try {
          const found = await statusUntil(WELL, [], { cwd, env });
          const file = await runPaxlock(["status", "--config", "p.conf", "--quick"], { cwd });
          const without = await runPaxlock(["status", "--port", String(port)], { cwd });

          assert.is(found.code, 0, found.stderr);
          assert.equal([file.code, file.stdout, file.stderr], [0, "", ""]);
          assert.is(without.code, 1);
          assert.match(without.stderr, "NOAUTH");

          // The health check of the Docker image.
          const client = await paxlock.client();
          await client.call("AUTH", "s3 cret");
          assert.is(await client.call("ACL", "SETUSER", "default", "off"), "OK");
          const off = await runPaxlock(["status", "--quick"], { cwd, env });
          assert.equal([off.code, off.stderr], [0, ""]);
          assert.equal(await client.call("ACL", "LOG"), []);
          await paxlock.stop();
        } finally {
          await paxlock.destroy();
        }
      });
    });

    test("an unreachable node gives one line on standard error and exit code 1", async () => {
      const port = String(await freePort());
      for (const more of [[], ["--quick"], ["--json"]]) {
        const { code, stdout, stderr } = await runPaxlock(["status", "--port", port, ...more]);
        assert.equal({ code, stdout }, { code: 1, stdout: "" });
        assert.match(stderr, /^paxlock: no node answers at 127\.0\.0\.1:\d+; [^\n]+\n$/);
      }
    });

    test("--watch goes on until it is stopped, also while the node is away", async () => {
      await withPaxlock({ args: ["--groups", "2"] }, async (paxlock) => {
        const args = ["status", "--watch", "--json", "--port", String(paxlock.port)];
        const watch = new ManagedProcess(paxlockCommand(args));
        const lines = (): string[] => watch.stdout.split("\n").slice(0, -1);
        await watch.until(() => (lines().length >= 2 ? true : null));
        await paxlock.kill();
        await watch.until(() => (/no node answers/.test(watch.stdout) ? true : null));
        await paxlock.restart();
        const count = lines().length;
        await watch.until(() => (lines().length >= count + 3 ? true : null));
        await watch.until(() => (lines().at(-1)?.includes('"problems":[]') ? true : null));

        assert.equal(await watch.end("SIGINT"), { code: 0, signal: null });
      });
    });
  },
  { timeoutMs: 120_000 },
);

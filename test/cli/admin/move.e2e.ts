/** Runs `paxlock move` against real nodes, and checks how other commands and the HTTP port report the new groups. */
// runner: release
import * as assert from "uvu/assert";
import type { Layout, MoveProgress } from "../../../src/cli/admin/layout.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { groupOf, keyIn, openGroups, taken } from "../../support/moves.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { startOnTerminal } from "../../support/terminal.ts";
import { until } from "../../support/until.ts";

/**
 * With two ticks per second and at most one batch of slots per tick, moving the data of {@link fill} takes half a
 * minute.
 */
const SLOW = ["--heartbeat-interval", "1s", "--election-timeout", "6s", "--leader-lease", "6s"];

/** Writes values to group 0, each large enough to fill one batch of a slot move. */
async function fill(client: RespClient): Promise<void> {
  const value = "x".repeat(530_000);
  for (let index = 0; index < 60; index += 1)
    await taken(client, "SET", keyIn("big", 100 * index, 100 * index + 99), value);
}

suite(
  "cli/move",
  (test) => {
    test("a key, slots and a tenant move; status, HTTP and the dump of the log show the new groups", async () => {
      const http = await freePort();
      await withPaxlock({ args: ["--http-port", String(http)] }, async (paxlock) => {
        const run = async (...args: readonly string[]) =>
          runPaxlock([...args, "--port", String(paxlock.port)]);
        const get = async (path: string): Promise<string> =>
          (await fetch(`http://127.0.0.1:${http}${path}`)).text();
        const client = await paxlock.client();
        await taken(client, "TENANT", "SET", "orders");
        await taken(client, "LOCK.ACQUIRE", "hot", "me", 300_000);
        assert.not.match(await get("/metrics"), 'group="1"');
        const alone = await run("move", "--key", "hot");
        assert.equal([alone.code, alone.stdout], [1, ""]);
        assert.match(alone.stderr, /^paxlock: ERR there is no other group .*\n$/);
        await openGroups(client, 3);

        const key = await run("move", "--key", "hot");
        assert.equal([key.code, key.stderr], [0, ""]);
        assert.match(
          key.stdout,
          /^moved 1 slot to group 1 in \d.* \(move 1: key hot \(slot \d+\)\)\n$/m,
        );
        assert.is(await groupOf(client, "hot"), 1);
        const slots = await run("move", "--slots", "0-9,20", "--to", "2", "--json");
        const last = JSON.parse(slots.stdout.trimEnd().split("\n").at(-1) ?? "") as MoveProgress;
        // These eleven slots also move in the tenant's database.
        assert.equal([slots.code, last.state, last.arrived, last.to], [0, "done", 22, 2]);
        assert.is((await run("move", "--tenant", "orders", "--to", "2")).code, 0);
        const late = await run("move", "--cancel", "1");
        assert.is(late.code, 1);
        assert.match(late.stderr, "move 1 has ended (done)");
        assert.match((await run("move", "--follow", "9")).stderr, "move 9 cannot be shown");

        assert.match(
          (await run("status")).stdout,
          /^ {2}2 .* serving +11 \(0-9, 20\); tenant orders 16,384$/m,
        );
        const { layout } = JSON.parse((await run("status", "--json")).stdout) as { layout: Layout };
        assert.equal(
          [layout.groups.map((group) => group.slots), layout.moves.length],
          [[16_372, 1, 11], 3],
        );
        await taken(client, "ACL", "SETUSER", "eye", "on", "nopass", "+paxos.status");
        const limited = await run("status", "--user", "eye");
        assert.equal([limited.code, limited.stderr], [0, ""]);
        assert.match(limited.stdout, / behind\n/);
        assert.match(await get("/metrics"), 'group="2"');
        assert.is((JSON.parse(await get("/v1/cluster")) as { groups: unknown[] }).groups.length, 3);

        await paxlock.kill();
        const { stdout } = await runPaxlock(["log", "dump", "--dir", paxlock.directory]);
        assert.match(stdout, ", 3 groups\n");
        assert.match(stdout, /^group 2: promised \d/m);
      });
    });

    test("a move continues after Ctrl-C, can be followed across a restart and on a terminal, and can be cancelled", async () => {
      await withPaxlock({ args: [...SLOW, "--groups", "2"] }, async (paxlock) => {
        const port = ["--port", String(paxlock.port)];
        await fill(await paxlock.client());
        const begun = new ManagedProcess(
          paxlockCommand(["move", "--slots", "0-16383", "--to", "1", ...port]),
        );
        await begun.until(() => (begun.stdout.includes("\n") ? true : null));

        assert.equal(await begun.end("SIGINT"), { code: 130, signal: null });
        assert.match(begun.stdout, /^moving 16,384 slots from group 0 to 1: \d+ %/);
        assert.match(begun.stderr, /^paxlock: move 1 continues: .*--cancel 1 to stop it\n$/);
        await until("status shows the move", async () => {
          const { stdout } = await runPaxlock(["status", ...port]);
          return /^~ under way: moving 16,384 slots .* s left/m.test(stdout);
        });

        const follower = startOnTerminal(paxlockCommand(["move", "--follow", "1", ...port]));
        await follower.until(() => (follower.stdout.includes("\u001b[0Jmoving") ? true : null));
        await paxlock.restart();
        const cancel = await runPaxlock(["move", "--cancel", "1", ...port]);

        assert.is(cancel.code, 0, cancel.stderr);
        assert.match(cancel.stdout, /^cancelled with [\d,]+ of 16,384 slots moved to group 1/);
        assert.is((await follower.waitForExit(30_000)).code, 1);
        assert.ok(follower.stdout.includes("A\u001b[0Jcancelled"), follower.stdout);
      });
    });

    test("an invalid option exits with code 2, and an unreachable node with code 69", async () => {
      assert.is((await runPaxlock(["move", "--to", "1"])).code, 2);
      const { code, stderr } = await runPaxlock([
        "move",
        "--key",
        "k",
        "--port",
        String(await freePort()),
      ]);
      assert.is(code, 69);
      assert.match(stderr, /^paxlock: no node answers at /);
    });
  },
  { timeoutMs: 120_000, needs: "script" },
);

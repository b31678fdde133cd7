/** Tests recovery from a lost group: a partial backup and its restore, and `paxlock abandon`. */
import { join } from "node:path";
import * as assert from "uvu/assert";
import { groupOfKey } from "../../../src/base/slots/hash-slot.ts";
import { textOf } from "../../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import {
  paxlockCommand,
  runPaxlock,
  withPaxlock,
  type Paxlock,
} from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { answerOnTerminal, startOnTerminal } from "../../support/terminal.ts";
import { until } from "../../support/until.ts";

const IDS = [1, 2, 3, 4, 5, 6];

async function call({ port }: Paxlock, line: string): Promise<string> {
  const client = await RespClient.connect({ port });
  return textOf(await client.call(...line.split(" ")).finally(() => client.close()));
}

function at({ port }: Paxlock): string[] {
  return ["--port", String(port)];
}

/** Nodes 4 to 6 host group 1, which has all hash slots and a lock with a lease of five minutes. */
async function placeGroups(cluster: PaxlockCluster): Promise<Paxlock> {
  const first = cluster.node(1);
  for (const line of [
    "PAXOS.REPLICAS 3",
    "PAXOS.BALANCE OFF",
    `SET ${LOST} owner PX 300000`,
    `SET ${LIVE} kept`,
  ]) {
    await until(line, async () => (await call(first, line)) === "OK");
  }
  await until("group 1 has left nodes 1 to 3", async () => {
    const infos = await Promise.all([1, 2, 3].map((id) => call(cluster.node(id), "INFO paxlock")));
    return infos.every((info) => /hosted_groups:1\b/.test(info));
  });
  return first;
}

const [LIVE = "", LOST = ""] = [0, 1].map((group) =>
  ["a", "b", "c", "d"].find((key) => groupOfKey(key, 2) === group),
);

suite(
  "cli/abandon",
  (test) => {
    test("invalid options and a missing confirmation are rejected before any node is contacted", async () => {
      const port = ["--port", String(await freePort())];
      for (const [args, message] of [
        [["one", "--yes"], '"one" is not a group number'],
        [["1", "--hold", "60", "--yes"], "--hold needs a unit"],
        [["1", "--tokens-above", "x", "--yes"], "is not a fencing token"],
        [["1", "--hold", "60s"], "add --yes to abandon the group"],
      ] as const) {
        const { code, stderr } = await runPaxlock(["abandon", ...args, ...port]);
        assert.is(code, 2);
        assert.match(stderr, message);
      }
    });

    test("a terminal that cannot show the question does not count as confirmation", async () => {
      const args = ["abandon", "1", "--hold", "60s", "--port", String(await freePort())];

      const child = startOnTerminal(paxlockCommand(args), "2>/dev/null");

      assert.is((await child.waitForExit(60_000)).code, 2);
    });

    test("a lost group is left out of a backup, and is abandoned only after its plan is confirmed", async () => {
      await withPaxlockCluster({ nodes: 6, args: ["--groups", "2"] }, async (cluster, scratch) => {
        const first = await placeGroups(cluster);
        const nodes = IDS.map((id) => cluster.node(id));
        const abandon = (line: string): string[] => [
          "abandon",
          "1",
          ...line.split(" "),
          ...at(first),
        ];
        assert.match((await runPaxlock(abandon("--hold 5m --yes"))).stderr, "group 1 has a leader");
        const token = BigInt(await call(first, `LOCK.TOKEN ${LOST}`));
        for (const node of nodes.slice(4)) await node.kill();

        const dryRun = await until("the group is lost", async () => {
          const result = await runPaxlock(abandon("--hold 5m --dry-run"));
          return result.code === 0 ? result : null;
        });
        assert.match(
          dryRun.stderr,
          /Hosts: +4, 5 \(lost\), 6 \(lost\)\n.*replica on node 4.*closed for 5m.*Could not confirm/s,
        );
        const short = await runPaxlock(abandon("--hold 1s --yes"));
        assert.is(short.code, 1);
        assert.match(short.stderr, "use --hold 5m or more, or add --force-hold");
        assert.match(
          await answerOnTerminal(abandon("--hold 5m"), "n"),
          /Plan:.*nothing was changed/s,
        );

        const file = join(scratch, "backup");
        const lacks = "it lacks group 1 and the keys of 8,192 hash slots";
        const backup = await runPaxlock(["backup", "--partial", file, ...at(first)]);
        assert.is(backup.code, 0, backup.stderr);
        assert.match(backup.stderr, lacks);
        assert.match((await runPaxlock(["backup", "--verify", file])).stdout, lacks);
        assert.not.match(await call(first, "INFO persistence"), /last_backup_time:[1-9]/);

        const done = await runPaxlock(abandon("--hold 1s --force-hold --yes"));
        assert.is(done.code, 0, done.stderr);
        assert.match(done.stdout, /Group 1 is abandoned\..*paxlock member remove 5 6\n$/s);
        await until(
          "the write freeze ends",
          async () => (await call(first, `GET ${LOST}`)) === "owner",
        );
        const abandoned = BigInt(await call(first, `LOCK.TOKEN ${LOST}`));
        assert.ok(abandoned > token);
        assert.match(
          await answerOnTerminal(abandon("--hold 5m"), "y"),
          /lengthen the write freeze.*stay closed/s,
        );
        assert.match(await call(first, `GET ${LOST}`), "TRYAGAIN");
        assert.is(await call(first, `GET ${LIVE}`), "kept");

        for (const node of nodes) await node.kill();
        const args = ["--bootstrap", "restore", "--cluster-id", "second"];
        await withPaxlock({ args }, async (second) => {
          const restore = await runPaxlock([
            "restore",
            file,
            "--hold",
            "1s",
            "--old-cluster-stopped",
            ...at(second),
          ]);
          assert.is(restore.code, 0, restore.stderr);
          assert.match(restore.stdout, /all keys of the hash slots that were in groups? 1/);
          await until(
            "the write freeze ends",
            async () => (await call(second, `SET ${LOST} next NX`)) === "OK",
          );
          assert.ok(BigInt(await call(second, `LOCK.TOKEN ${LOST}`)) > abandoned);
          assert.is(await call(second, `GET ${LIVE}`), "kept");
        });
      });
    });
  },
  { timeoutMs: 180_000, needs: "script" },
);

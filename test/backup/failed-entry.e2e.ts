/** Follows "An entry cannot be applied" in `docs/backup.md`, with a build in which creating one key throws [R4]. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { DATA_FILE } from "../../src/storage/format.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { paxlockCommand, type PaxlockResult, withPaxlock } from "../support/paxlock-process.ts";
import { withPlantedBug } from "../support/planted-build.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const BUG = {
  after: "createItem(db, key, value, deadlineMs, content = null) {",
  insert: 'if (key === "poison") throw new TypeError("planted");',
};

const FAILURE = /cannot apply log index \d+ of group 0, operation \d+ of \d+ \(\w+\): planted/;
const RESTORING = ["--cluster-id", "new", "--bootstrap", "restore"];

async function run(root: URL, ...args: string[]): Promise<PaxlockResult> {
  const command = new ManagedProcess(paxlockCommand(args, {}, undefined, root));
  return { ...(await command.waitForExit(60_000)), stdout: command.stdout, stderr: command.stderr };
}

async function acquire(client: RespClient, owner: string, leaseMs: number): Promise<bigint> {
  const [token] = (await client.call("LOCK.ACQUIRE", "lock", owner, `${leaseMs}`)) as [string];
  return BigInt(token);
}

function untilOpen(client: RespClient): Promise<unknown> {
  return until(
    "the write freeze ends",
    async () => (await client.call("GET", "before").catch(() => null)) === "kept",
  );
}

suite(
  "backup/failed-entry",
  (test) => {
    test("a cluster that an entry has stopped is restored with everything before that entry, and no part of it", () =>
      withPlantedBug(BUG, (root) =>
        withPaxlockCluster({ root, args: ["--bootstrap-wait", "0"] }, async (cluster) => {
          const client = await cluster.node(1).client();
          await client.call("EVAL", "redis.call('SET', KEYS[1], 'kept')", "1", "before");
          const script = "redis.call('SET', KEYS[1], 1) redis.call('SET', KEYS[2], 1)";
          void client.call("EVAL", script, "2", "half", "poison").catch(() => null);
          const nodes = cluster.ids.map((id) => cluster.node(id));
          const stopped = (): typeof nodes => nodes.filter(({ exit }) => exit?.code === 70);
          await until("a majority stops", () => stopped().length >= 2);
          for (const { stderr } of stopped()) assert.match(stderr, FAILURE);
          await Promise.all(nodes.map((node) => node.destroy()));

          // A node can apply a committed entry before its own disk has it, but a majority has stored it.
          const directories = nodes.map(({ directory }) => directory);
          let verified = await run(root, "backup", "--verify", cluster.directory(1));
          if (verified.code === 0)
            verified = await run(root, "backup", "--verify", cluster.directory(2));
          assert.is(verified.code, 1, verified.stdout);
          assert.match(verified.stdout, FAILURE);
          assert.not.match(verified.stdout, "intact");
          const dump = /run paxlock (log dump .*)/.exec(verified.stderr)?.[1] ?? "";
          assert.match((await run(root, ...dump.split(" "))).stdout, "poison");

          await withPaxlock({ root, args: RESTORING }, async (node) => {
            const options = ["--hold", "1s", "--port", `${node.port}`];
            const { code, stdout, stderr } = await run(root, "restore", ...directories, ...options);
            assert.is(code, 0, stderr);
            for (const text of [stdout, stderr]) assert.match(text, FAILURE);
            const restored = await node.client();
            await untilOpen(restored);
            assert.equal(await restored.call("KEYS", "*"), ["before"]);
          });
        }),
      ));

    test("a lock that a release without the bug granted after the entry is covered by the freeze and the floor", () =>
      withPlantedBug(BUG, (root) =>
        withPaxlock({}, async (old) => {
          const client = await old.client();
          await client.call("SET", "before", "kept");
          // An idle node makes checkpoints. The state file from before the entry keeps it in the replayed log.
          await old.stop();
          const stateFile = join(old.directory, DATA_FILE);
          const state = readFileSync(stateFile);
          await old.restart();
          const writer = await old.client();
          await writer.call("SET", "poison", "1");
          const token = await acquire(writer, "alice", 3_000);
          await old.kill();
          writeFileSync(stateFile, state);

          await withPaxlock({ root, args: RESTORING }, async (node) => {
            const restore = ["restore", old.directory, "--port", `${node.port}`, "--hold"];
            assert.match(
              (await run(root, ...restore, "1s")).stderr,
              /write freeze is too short.* up to 3s/,
            );
            const { stdout, stderr } = await run(root, ...restore, "3s");
            assert.match(stdout, /log indexes \d+ to \d+ of group 0, with \d+ operations/, stderr);
            const restored = await node.client();
            await untilOpen(restored);
            assert.ok((await acquire(restored, "bob", 3_000)) > token);
          });
        }),
      ));
  },
  { timeoutMs: 180_000 },
);

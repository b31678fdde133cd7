/** A node that was rolled back, removed or replaced stores that fact, exits, and refuses every later start. */
import { cpSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { until as eventually } from "../support/until.ts";
import { until } from "../transport/support.ts";

const VERDICT_EXIT_CODE = 78;
const LIMIT_MS = 60_000;

/** Runs a stopped node of a cluster of three until it exits. */
function run(cluster: PaxlockCluster, id: number): ReturnType<typeof runPaxlock> {
  return runPaxlock(cluster.serveArgs(id, [1, 2, 3]));
}

/** Asserts that the node refuses to start even with all peers stopped, which shows that it stored the reason. */
async function assertFinal(cluster: PaxlockCluster, id: number, verdict: RegExp): Promise<void> {
  assert.match(readFileSync(join(cluster.directory(id), "verdict.txt"), "utf8"), verdict);
  await Promise.all(cluster.ids.map((each) => cluster.node(each).destroy()));
  const { code, stderr } = await run(cluster, id);
  assert.is(code, VERDICT_EXIT_CODE);
  assert.match(stderr, "an earlier start wrote");
  assert.match(stderr, verdict);
}

async function assertStops(cluster: PaxlockCluster, id: number, verdict: RegExp): Promise<void> {
  const { code, stderr } = await run(cluster, id);
  assert.is(code, VERDICT_EXIT_CODE, stderr);
  assert.match(stderr, verdict);
}

/** Copies a data directory, and returns a function that reverts the directory to that copy. */
function copyDirectory(directory: string): () => void {
  const copy = `${directory}-snapshot`;
  cpSync(directory, copy, { recursive: true, filter: (path) => !path.endsWith(".sock") });
  return () => {
    rmSync(directory, { recursive: true });
    cpSync(copy, directory, { recursive: true });
  };
}

async function call(cluster: PaxlockCluster, id: number, ...words: string[]): Promise<unknown> {
  const client = await cluster.node(id).client();
  try {
    return await client.call(...words);
  } finally {
    client.close();
  }
}

const untilLedBy = (cluster: PaxlockCluster, ids: readonly number[]): Promise<unknown> =>
  cluster.until(`one of ${ids.join(", ")} leads`, ({ groups }) =>
    groups.every(({ leader }) => ids.includes(leader)) ? null : "not yet",
  );

suite(
  "cluster/verdicts",
  (test) => {
    test("a node reverted to a copy from before its restart is stopped by a peer that missed all later writes", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        await cluster.node(3).stop();
        const revert = copyDirectory(cluster.directory(3));
        await cluster.node(3).restart();
        await cluster.untilWell();
        await cluster.node(1).stop();
        await untilLedBy(cluster, [2, 3]);
        assert.is(await call(cluster, 2, "SET", "money", "paid"), "OK");
        await Promise.all([cluster.node(2).kill(), cluster.node(3).kill()]);
        revert();

        await cluster.node(1).restart();
        const verdict = /old copy or snapshot.*node 3 has boot counter 2.*--join yes/;
        await assertStops(cluster, 3, verdict);
        await cluster.node(2).restart();
        await untilLedBy(cluster, [1, 2]);
        assert.is(await call(cluster, 1, "GET", "money"), "paid");
        await assertFinal(cluster, 3, verdict);
      });
    });

    test("a node reverted to a live snapshot is stopped, also by restarted peers and after verdict.txt is deleted", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        await cluster.node(1).stop();
        await untilLedBy(cluster, [2, 3]);
        cluster.node(3).signal("SIGSTOP");
        const revert = copyDirectory(cluster.directory(3));
        cluster.node(3).signal("SIGCONT");
        await untilLedBy(cluster, [2, 3]);
        for (const key of ["a", "b", "c", "d"]) {
          assert.is(await call(cluster, 2, "SET", key, "paid"), "OK");
        }
        await cluster.node(3).kill();
        revert();
        await cluster.node(2).restart();

        const verdict = /the log of node 3 ends at write \d+, but the node has acknowledged/;
        await assertStops(cluster, 3, verdict);
        rmSync(join(cluster.directory(3), "verdict.txt"));
        await assertStops(cluster, 3, verdict);
        await assertFinal(cluster, 3, verdict);
      });
    });

    test("a snapshot of the only node, from before the cluster grew, serves no client", async () => {
      await withPaxlockCluster({ nodes: 1 }, async (cluster) => {
        await cluster.node(1).stop();
        const revert = copyDirectory(cluster.directory(1));
        await cluster.node(1).restart();
        for (const id of [2, 3]) {
          await cluster.startJoining(id, [1]);
          const added = await call(cluster, 1, "PAXOS.ADDNODE", `${id}`, cluster.peerAddress(id));
          assert.is(added, "OK");
          await cluster.until(`node ${id} votes`, ({ groups }) =>
            groups[0]?.members.some(({ node, voter }) => node === id && voter) ? null : "not yet",
          );
        }
        await cluster.node(1).stop();
        revert();

        const { code, stdout, stderr } = await run(cluster, 1);
        assert.is(code, VERDICT_EXIT_CODE);
        assert.match(stderr, "is an old copy or snapshot");
        assert.not.match(stdout, '"ready"');
      });
    });

    test("a removed node stops by itself", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        assert.is(await call(cluster, 1, "PAXOS.REMOVENODE", "3"), "OK");
        const node = cluster.node(3);
        await until("the removed node exits", () => node.exit !== null, LIMIT_MS);
        assert.is(node.exit?.code, VERDICT_EXIT_CODE);
        assert.is(await call(cluster, 1, "SET", "lock", "alice", "NX"), "OK");
        await assertFinal(cluster, 3, /node 3 has been removed from its cluster/);
      });
    });

    test("the nodes of a restored cluster stop when they find its successor at a peer's address", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        await cluster.node(1).stop();
        await untilLedBy(cluster, [2, 3]);
        assert.is(await call(cluster, 2, "SET", "lock", "alice", "NX"), "OK");
        const file = `${cluster.directory(2)}.backup`;
        const backup = await runPaxlock(["backup", file, "--port", String(cluster.clientPort(2))]);
        assert.is(backup.code, 0, backup.stderr);
        await Promise.all([cluster.node(2).kill(), cluster.node(3).kill()]);

        const args = ["--node-id", "1", "--peers", `1=${cluster.peerAddress(1)}`];
        const restoring = [...args, "--cluster-id", "new", "--bootstrap", "restore"];
        await withPaxlock({ args: restoring }, async ({ port }) => {
          const restore = await runPaxlock(["restore", file, "--hold", "1s", "--port", `${port}`]);
          assert.is(restore.code, 0, restore.stderr);
          const verdict = /has been replaced: cluster "paxlock" was restored into cluster "new"/;
          await Promise.all([2, 3].map((id) => assertStops(cluster, id, verdict)));
        });
        await assertFinal(cluster, 2, /has been replaced.*as in a drill, keep/);

        // The way back from a wrong verdict.
        for (const id of [2, 3]) rmSync(join(cluster.directory(id), "verdict.txt"));
        const revived = [2, 3].map((id) => run(cluster, id));
        const ask = (id: number, ...words: string[]): Promise<unknown> =>
          call(cluster, id, ...words).catch(() => null);
        await eventually("the lock is back", async () => (await ask(2, "GET", "lock")) === "alice");
        for (const id of [2, 3]) await ask(id, "SHUTDOWN");
        await Promise.all(revived);
      });
    });

    test("a drill stops no node, even at the address of a member", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        // Node 1 may have missed the election, and then stores nothing of group 0 until the first log entry.
        assert.is(await call(cluster, 1, "SET", "before", "kept"), "OK");
        await cluster.untilWell();
        await cluster.node(1).stop();
        await untilLedBy(cluster, [2, 3]);
        const args = ["--node-id", "1", "--peers", `1=${cluster.peerAddress(1)}`];
        const restoring = [...args, "--cluster-id", "drill", "--bootstrap", "restore"];
        await withPaxlock({ args: restoring }, async ({ port }) => {
          const drill = [
            "restore",
            cluster.directory(1),
            "--drill",
            "--hold",
            "1s",
            "--port",
            `${port}`,
          ];
          assert.is((await runPaxlock([...drill, "--old-cluster-stopped"])).code, 2);
          const { code, stderr } = await runPaxlock(drill);
          assert.is(code, 0, stderr);
          assert.match(stderr, "is not recorded as replaced");
          // A restarted node asks at every member's address before it serves.
          await cluster.node(2).restart();
          await untilLedBy(cluster, [2, 3]);
          assert.is(await call(cluster, 2, "SET", "lock", "alice", "NX"), "OK");
        });
      });
    });
  },
  { timeoutMs: 180_000 },
);

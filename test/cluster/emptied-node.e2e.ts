/** A node that restarts with an empty data directory and unchanged options must not serve. */
import { cpSync, existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../support/managed-process.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../transport/support.ts";

const LIMIT_MS = 30_000;

async function loseDisk(cluster: PaxlockCluster, id: number): Promise<void> {
  await cluster.node(id).kill();
  rmSync(cluster.directory(id), { recursive: true });
}

async function addNode(cluster: PaxlockCluster, id: number): Promise<void> {
  await cluster.startJoining(id, [1]);
  const client = await cluster.node(1).client();
  assert.is(await client.call("PAXOS.ADDNODE", id, cluster.peerAddress(id)), "OK");
  await cluster.until(`node ${id} votes`, ({ groups }) =>
    groups[0]?.members.some(({ node, voter }) => node === id && voter) ? null : "not yet",
  );
}

suite(
  "cluster/emptied-node",
  (test) => {
    test("the only initial member of a grown cluster never serves again after losing its disk", async () => {
      await withPaxlockCluster({ nodes: 1 }, async (cluster) => {
        await addNode(cluster, 2);
        await addNode(cluster, 3);
        await cluster.untilWell();
        const client = await cluster.node(3).client();
        assert.is(await client.call("SET", "order", "alice", "NX"), "OK");
        await loseDisk(cluster, 1);
        const args = cluster.serveArgs(1, [1]);

        // A first start that is killed during its wait must not count as a completed one.
        for (const id of [2, 3]) cluster.node(id).signal("SIGSTOP");
        const first = new ManagedProcess(paxlockCommand([...args, "--bootstrap-wait", "60s"]));
        try {
          await first.until(() => /before bootstrapping|"ready"/.exec(first.stdout));
        } finally {
          await first.end("SIGKILL");
        }
        for (const id of [2, 3]) cluster.node(id).signal("SIGCONT");

        const second = await runPaxlock(args);
        assert.is(second.code, 78);
        assert.match(second.stderr, /node 1 has lost its data.*--join yes.*PAXOS\.REMOVENODE/);
        assert.not.match(first.stdout + second.stdout, '"ready"');
        assert.is(await client.call("GET", "order"), "alice");

        // A supervisor restarts the node while all peers that could recognise it are down.
        await Promise.all([cluster.node(2).kill(), cluster.node(3).kill()]);
        const third = await runPaxlock(args);
        assert.is(third.code, 78);
        assert.match(third.stderr, /an earlier start wrote .* node 1 has lost its data/);
      });
    });

    test("after a start on an empty disk, a node serves with its current data copied in, but not with older data", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const [node, directory] = [cluster.node(3), cluster.directory(3)];
        const args = cluster.serveArgs(3, [1, 2, 3]);
        await node.stop();
        cpSync(directory, `${directory}-old`, { recursive: true });
        await node.restart();
        assert.is(await (await node.client()).call("SET", "order", "alice", "NX"), "OK");
        await node.stop();
        renameSync(directory, `${directory}-current`);
        const startEmptyAndCopy = async (name: string): Promise<void> => {
          rmSync(directory, { recursive: true, force: true });
          assert.match((await runPaxlock(args)).stderr, "node 3 has lost its data");
          cpSync(`${directory}-${name}`, directory, { recursive: true });
        };

        await startEmptyAndCopy("old");
        assert.match((await runPaxlock(args)).stderr, "is an old copy or snapshot");

        await startEmptyAndCopy("current");
        await node.restart();
        await cluster.untilWell();
        assert.is(await (await node.client()).call("GET", "order"), "alice");
      });
    });

    test("two emptied nodes that bootstrapped while the survivor was down stop when it returns", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const before = await cluster.node(3).client();
        assert.is(await before.call("SET", "order", "alice", "NX"), "OK");
        await cluster.node(3).kill();
        for (const id of [1, 2]) await loseDisk(cluster, id);

        // The node cannot bootstrap alone, so the files from that start must not bypass `--bootstrap=no`.
        await cluster.node(1).restart();
        await cluster.node(1).stop();
        const forbidden = await runPaxlock([...cluster.serveArgs(1, [1, 2, 3]), "--bootstrap=no"]);
        assert.is(forbidden.code, 1);
        assert.match(forbidden.stderr, "holds no data");

        // With `--bootstrap yes`, this is the same as the first start of a majority of a new cluster.
        await Promise.all([cluster.node(1).restart(), cluster.node(2).restart()]);
        const client = await cluster.node(1).client();
        assert.is(await client.call("SET", "other", "bob", "NX"), "OK");

        await cluster.node(3).restart();
        for (const node of [cluster.node(1), cluster.node(2)]) {
          await until("the emptied node exits", () => node.exit !== null, LIMIT_MS);
          assert.is(node.exit?.code, 78);
          assert.match(node.stderr, "has lost its data: node 3 belongs to an existing cluster");
          assert.ok(existsSync(join(node.directory, "verdict.txt")));
        }
        assert.is(cluster.node(3).exit, null);
      });
    });

    test("the check for an emptied data directory ends although --peers has gained a node since an interrupted first start", async () => {
      await withTemporaryDirectory(async (directory) => {
        const [port, own, other] = [await freePort(), await freePort(), await freePort()];
        const args = ["serve", "--node-id", "1", "--port", String(port), "--dir", directory];
        const runUntil = async (more: readonly string[], line: RegExp): Promise<void> => {
          const node = new ManagedProcess(paxlockCommand([...args, ...more]));
          try {
            await node.until(() => line.exec(node.stdout));
          } finally {
            await node.end("SIGKILL");
          }
        };

        await runUntil([`--peers=1=127.0.0.1:${own}`, "--bootstrap-wait=60s"], /bootstrapping/);
        const peers = `--peers=1=127.0.0.1:${own},2=127.0.0.1:${other}`;
        await runUntil([peers, "--bootstrap-wait=0"], /"ready"/);
      });
    });
  },
  { timeoutMs: 120_000 },
);

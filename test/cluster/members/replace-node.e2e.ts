/**
 * Follows the procedure in `docs/operations.md` for a node that is lost with its disk. An empty node with a new
 * id catches up while the others serve, becomes a voter, and replaces the old node.
 */
import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { runPaxlock } from "../../support/paxlock-process.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { RespClient } from "../../support/resp-client.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";

const LOCKS = 2_000;
const GROUPS = 8;

async function takeLocks(cluster: PaxlockCluster): Promise<void> {
  const client = await cluster.node(1).client();
  const requests = Array.from({ length: LOCKS }, (_, index) => {
    return ["SET", `lock-${index}`, `owner-${index}`, "NX", "PX", 3_600_000];
  });
  const replies = await client.pipeline(requests);
  assert.ok(replies.every((reply) => reply === "OK"));
}

/** Checks that node `id` reports every lock with its original token. */
async function checkLocks(cluster: PaxlockCluster, id: number): Promise<void> {
  const client = await cluster.node(id).client();
  const names = Array.from({ length: LOCKS }, (_, index) => `lock-${index}`);
  const owners = await client.pipeline(names.map((name) => ["GET", name]));
  assert.equal(
    owners,
    names.map((_, index) => `owner-${index}`),
  );
  const refused = await client.pipeline(names.map((name) => ["SET", name, "other", "NX"]));
  assert.ok(refused.every((reply) => reply === null));
  client.close();
}

/** How many of these Redlock ports grant the lock `job` to `owner`. */
async function votes(
  cluster: PaxlockCluster,
  ids: readonly number[],
  owner: string,
): Promise<number> {
  let granted = 0;
  for (const id of ids) {
    const client = await RespClient.connect({ port: cluster.doorPort(id, "redlock") });
    const reply = await client.call("SET", "job", owner, "NX", "PX", 3_600_000);
    client.close();
    assert.ok(reply === "OK" || reply === null, `node ${id}: ${String(reply)}`);
    if (reply === "OK") granted += 1;
  }
  return granted;
}

/** Retries a command until it is accepted. It is rejected during an election. */
async function admin(
  cluster: PaxlockCluster,
  id: number,
  ...args: readonly string[]
): Promise<void> {
  const client = await cluster.node(id).client();
  const endMs = performance.now() + 20_000;
  for (;;) {
    const reply = await client.call(...args);
    if (reply === "OK") break;
    const passing = reply instanceof RespError && /^(TRYAGAIN|CLUSTERDOWN)/.test(reply.message);
    if (!passing || performance.now() > endMs)
      throw new Error(`${args.join(" ")}: ${String(reply)}`);
  }
  client.close();
}

/** Waits until the node `asked` reports that `voter` votes in every group. */
async function untilVoter(cluster: PaxlockCluster, voter: number, asked: number): Promise<void> {
  await until(`node ${asked} knows that node ${voter} votes in every group`, async () => {
    const groups = (await cluster.status(asked))?.groups ?? [];
    const joined = groups.filter(({ members }) =>
      members.some((member) => member.node === voter && member.voter),
    );
    return joined.length === GROUPS || null;
  });
}

/** Repeats `paxlock status` until it exits with `expected`, because a group may briefly have no lease. */
async function untilStatus(port: string, expected: number): Promise<string> {
  const endMs = performance.now() + 20_000;
  for (;;) {
    const { code, stdout, stderr } = await runPaxlock(["status", "--port", port]);
    if (code === expected) return stdout;
    if (performance.now() > endMs) throw new Error(`exit code ${code}\n${stdout}${stderr}`);
    await sleep(100);
  }
}

suite(
  "cluster/replace-node",
  (test) => {
    test("a node that is lost with its disk is replaced by an empty one while the others serve", async () => {
      await withPaxlockCluster(
        { args: ["--groups", String(GROUPS)], doors: ["redlock"] },
        async (cluster) => {
          await takeLocks(cluster);
          assert.is(await votes(cluster, [1, 2], "alice"), 2);
          await cluster.untilWell();

          await cluster.node(2).kill();
          rmSync(cluster.directory(2), { recursive: true });
          await cluster.until("the others lead all groups", ({ groups }) =>
            groups.every(({ leader }) => leader === 1 || leader === 3) ? null : "not yet",
          );
          await checkLocks(cluster, 1);

          const node = await cluster.startJoining(4, [1, 2, 3]);
          await admin(cluster, 3, "PAXOS.ADDNODE", "4", cluster.peerAddress(4));
          // Whichever node leads group 0 checks the removal against its own copies of the other groups.
          for (const id of [1, 3, 4]) await untilVoter(cluster, 4, id);

          await admin(cluster, 4, "PAXOS.REMOVENODE", "2");
          const view = await cluster.until(
            "node 2 is gone from every group",
            ({ nodes, groups }) => {
              const left = groups.find(({ members }) => members.some(({ node: id }) => id === 2));
              if (left !== undefined) return `it is in group ${left.group}`;
              return nodes.some(({ node: id }) => id === 2) ? "it is a member" : null;
            },
          );
          assert.equal(
            view.nodes.map(({ node: id }) => id),
            [1, 3, 4],
          );
          await cluster.untilWell();
          const port = String(cluster.clientPort(4));
          await untilStatus(port, 0);
          await checkLocks(cluster, 4);
          assert.is(await votes(cluster, [1, 3, 4], "bob"), 0, "the vote of node 2 still counts");

          // The new node votes, so it forms a majority with one other node.
          await cluster.node(1).kill();
          await cluster.until("two nodes lead all groups", ({ groups }) =>
            groups.every(({ leader, leaseMs }) => (leader === 3 || leader === 4) && leaseMs !== 0)
              ? null
              : "not yet",
          );
          await checkLocks(cluster, 3);
          const client = await node.client();
          assert.is(await client.call("SET", "after", "me", "NX", "PX", 60_000), "OK");
          const sick = await untilStatus(port, 1);
          assert.match(sick, /! node 1 \([^)]+\) is down or cut off/);
        },
      );
    });

    test("an empty node under the id of a lost one is refused and exits, and the others go on", async () => {
      await withPaxlockCluster({ args: ["--groups", "2"] }, async (cluster) => {
        const client = await cluster.node(1).client();
        assert.is(await client.call("SET", "a", "me", "NX", "PX", 60_000), "OK");
        await cluster.untilWell();
        await cluster.node(2).kill();
        rmSync(cluster.directory(2), { recursive: true });

        await cluster.node(2).restart();

        await cluster.until("the others lead all groups", ({ groups }) =>
          groups.every(({ leader }) => leader === 1 || leader === 3) ? null : "not yet",
        );
        assert.is(await client.call("GET", "a"), "me");
        assert.is(await client.call("SET", "b", "me", "NX", "PX", 60_000), "OK");
        const log = (): string => [1, 2, 3].map((id) => cluster.node(id).stdout).join("");
        const endMs = performance.now() + 20_000;
        while (!log().includes("add it under a new node id") && performance.now() < endMs) {
          await sleep(50);
        }
        assert.match(log(), "add it under a new node id");
        await until("node 2 exits", () => cluster.node(2).exit !== null, 20_000);
        assert.is(cluster.node(2).exit?.code, 78);
        assert.match(cluster.node(2).stderr, "node 2 has lost its data");
      });
    });
  },
  { timeoutMs: 240_000 },
);

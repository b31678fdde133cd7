/** Blocking pops on three real nodes: order, leader failure and cancelled waits. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { untilBlocked } from "../support/lock-queue.ts";
import { textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

const NODES = { args: ["--session-timeout", "8s"] } as const;

async function client(cluster: PaxlockCluster, id: number): Promise<RespClient> {
  return RespClient.connect({ port: cluster.clientPort(id), timeoutMs: 30_000 });
}

interface Waiting {
  readonly node: number;
  readonly client: RespClient;
  readonly answer: Promise<unknown>;
}

/** Starts `count` clients that block on `k` in order, spread round-robin over the nodes. */
async function queueUp(cluster: PaxlockCluster, count: number): Promise<Waiting[]> {
  const waiting: Waiting[] = [];
  for (let at = 0; at < count; at += 1) {
    const node = 1 + (at % 3);
    const connection = await client(cluster, node);
    const answer = connection.call("BLPOP", "k", "0");
    answer.catch(() => undefined);
    waiting.push({ node, client: connection, answer });
    // A later write through the same node follows the pop in the log.
    const next = await client(cluster, node);
    await next.call("DEL", "nothing");
    next.close();
  }
  return waiting;
}

/** Disconnects all clients that wait at `node`, and returns once the log has recorded the end of their waits. */
async function disconnectAt(
  cluster: PaxlockCluster,
  waiting: readonly Waiting[],
  node: number,
): Promise<void> {
  for (const each of waiting) if (each.node === node) each.client.close();
  const observer = await client(cluster, node);
  await untilBlocked(observer, 0);
  // This write follows the node's cancellations in the log.
  assert.is(await observer.call("DEL", "nothing"), 0);
  observer.close();
}

async function leader(cluster: PaxlockCluster): Promise<number> {
  for (;;) {
    const any = await client(cluster, 1);
    const info = String(await any.call("INFO", "paxlock"));
    any.close();
    const found = Number(/leader=(\d)/.exec(info)?.[1]);
    if (found > 0) return found;
    await sleep(50);
  }
}

suite(
  "cluster/blocking-pop",
  (test) => {
    test("blocked clients get elements in arrival order, also after a failover", async () => {
      await withPaxlockCluster(NODES, async (cluster) => {
        const waiting = await queueUp(cluster, 9);
        const led = await leader(cluster);
        const left = waiting.filter(({ node }) => node !== led);
        // Elements for clients of a dead node would be lost with them.
        await disconnectAt(cluster, waiting, led);
        const feeder = await client(cluster, 1 + (led % 3));
        await cluster.node(led).kill();

        const elements = left.map((_, index) => `e${index}`);
        for (;;) {
          const reply = await feeder.call("RPUSH", "k", ...elements);
          if (typeof reply === "number") break;
          assert.match(textOf(reply), /CLUSTERDOWN|TRYAGAIN/);
        }
        const answers = await Promise.all(left.map(async ({ answer }) => answer));
        assert.equal(
          answers,
          elements.map((element) => ["k", element]),
        );
        assert.is(await feeder.call("EXISTS", "k"), 0);
      });
    });

    test("a wait that is ended, or whose client has gone, takes nothing", async () => {
      await withPaxlockCluster(NODES, async (cluster) => {
        const [first, second, third, fourth] = await queueUp(cluster, 4);
        if (!first || !second || !third || !fourth) throw new Error("there are four");
        const helper = await client(cluster, first.node);
        const clients = String(await helper.call("CLIENT", "LIST"));
        const id = /^id=(\d+) .*cmd=blpop/m.exec(clients)?.[1] ?? "";
        assert.is(await helper.call("CLIENT", "UNBLOCK", id), 1);
        assert.is(await first.answer, null);
        await disconnectAt(cluster, [second], second.node);
        await helper.call("RPUSH", "k", "1", "2");
        assert.equal(await third.answer, ["k", "1"]);
        assert.equal(await fourth.answer, ["k", "2"]);
      });
    });
  },
  { timeoutMs: 90_000 },
);

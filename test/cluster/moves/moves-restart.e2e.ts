/** Added groups and moves survive a restart of all nodes, and reach a node that joins later. */
// runner: timed (needs both cores)
import * as assert from "uvu/assert";
import { fillLocks, lockKey, uniqueOwner } from "../../../bench/fill.ts";
import { beginMove, fieldsOf, followMove, keyIn, move, openGroups } from "../../support/moves.ts";
import { taken, untilSlots } from "../../support/moves.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { withPaxlock } from "../../support/paxlock-process.ts";
import type { RespClient } from "../../support/resp-client.ts";
import type { RespValue } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";

const HELD = 20_000;
const LEASE_MS = 3_600_000;
const QUEUED = keyIn("queued", 12_000, 16_383);

/** Creates held locks and one lock with a queue of tickets. Returns the tickets. */
async function fill(port: number, client: RespClient): Promise<readonly string[]> {
  await fillLocks({ port, count: HELD, leaseMs: LEASE_MS, owner: uniqueOwner });
  await taken(client, "LOCK.ACQUIRE", QUEUED, "first", LEASE_MS);
  const tickets = await client.pipeline(
    ["second", "third"].map((owner) => ["LOCK.ACQUIRE", QUEUED, owner, LEASE_MS, "ASYNC"]),
  );
  return tickets.map(String);
}

async function checkHeld(client: RespClient): Promise<void> {
  assert.is(await taken(client, "DBSIZE"), HELD + 1);
  const numbers = Array.from({ length: HELD }, (_, index) => index);
  const owners = (await taken(client, "MGET", ...numbers.map(lockKey))) as RespValue[];
  assert.equal(
    numbers.filter((index) => owners[index] !== uniqueOwner(index)),
    [],
  );
}

/** Checks that the tickets are granted in order, with increasing tokens. */
async function checkQueue(client: RespClient, tickets: readonly string[]): Promise<void> {
  let holder = "first";
  for (const ticket of tickets) {
    const before = BigInt(String(await taken(client, "LOCK.TOKEN", QUEUED)));
    assert.is(await taken(client, "LOCK.RELEASE", QUEUED, holder), 1);
    const { state, owner, token } = fieldsOf(await taken(client, "LOCK.TICKET", ticket));
    assert.is(state, "claimed");
    assert.ok(BigInt(String(token)) > before);
    holder = String(owner);
  }
  assert.is(holder, "third");
}

suite(
  "cluster/moves and restarts",
  (test) => {
    test("a move to new groups completes after all nodes are killed, and a joining node gets all groups", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        const before = await cluster.node(1).client();
        const tickets = await fill(cluster.clientPort(1), before);
        const id = Number(await taken(before, "PAXOS.GROUPS", 4, "SPREAD"));
        await followMove(before, id, ({ arrived }) => arrived > 4096);

        await Promise.all(cluster.ids.map(async (node) => cluster.node(node).kill()));
        await Promise.all(cluster.ids.map(async (node) => cluster.node(node).restart()));

        const admin = await cluster.node(2).client();
        assert.is((await followMove(admin, id)).state, "done");
        await untilSlots(admin, 4096, 4096, 4096, 4096);
        await checkHeld(admin);

        await cluster.startJoining(4, [1, 2, 3]);
        await taken(admin, "PAXOS.ADDNODE", 4, cluster.peerAddress(4));
        await cluster.until("node 4 votes in all groups", ({ groups, changes, nodes }) =>
          nodes.length === 4 && groups.length === 4 ? (changes[0] ?? null) : "not yet",
        );
        await cluster.node(4).kill();
        await cluster.node(4).restart();
        await cluster.node(1).kill();
        const joined = await cluster.node(4).client();
        await untilSlots(joined, 4096, 4096, 4096, 4096);
        await checkHeld(joined);
        await checkQueue(joined, tickets);
      });
    });

    test("a single node creates groups, survives a kill during a move, and closes the groups again", async () => {
      await withPaxlock({}, async (paxlock) => {
        const restarted = async (): Promise<RespClient> => {
          await paxlock.kill();
          await paxlock.restart();
          return paxlock.client();
        };
        let client = await paxlock.client();
        const tickets = await fill(paxlock.port, client);
        await openGroups(client, 3);
        client = await restarted();
        await untilSlots(client, 16_384, 0, 0);
        await move(client, "SLOTS", "0-99", "TO", 1);
        const id = await beginMove(client, "SLOTS", "8192-16383", "TO", 2);
        await followMove(client, id, ({ arrived }) => arrived > 0);

        client = await restarted();

        assert.is((await followMove(client, id)).state, "done");
        await untilSlots(client, 8092, 100, 8192);
        await checkHeld(client);
        await taken(client, "PAXOS.GROUPS", 1);
        await untilSlots(client, 16_384, 0, 0);
        await paxlock.restart();
        client = await paxlock.client();
        await checkHeld(client);
        await checkQueue(client, tickets);
      });
    });
  },
  { timeoutMs: 180_000 },
);

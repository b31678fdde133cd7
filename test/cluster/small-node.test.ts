/** If one node has less memory than the others, its limit applies to the whole cluster. */
// runner: slow
import * as assert from "uvu/assert";
import { KeySlots } from "../../src/base/slots/key-slots.ts";
import { OK } from "../../src/base/reply.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { Answer, setNx } from "../replica/world.ts";

const KEY_BYTES = 500_000;
/** Room for three of the keys that are set here, and not for four. */
const SMALL = 3.5 * KEY_BYTES;

function del(key: string): Operation {
  return { kind: "delete", db: 0, keys: [key] };
}

/** Stores up to `count` values of 100 KB through node 1, until one is rejected. Returns how many were stored. */
function fill(world: ClusterWorld, prefix: string, count: number): number {
  const { router, routes } = world.node(1).core;
  for (let index = 0; index < count; index += 1) {
    const operation = setNx(`${index}:${prefix}`, "v".repeat(100_000), 3_600_000);
    const answer = new Answer();
    router.send(routes.groupOfOperation(operation), operation, "write", answer);
    if (textOf(world.answered(answer)).startsWith("OOM ")) return index;
  }
  return count;
}

/** Stops node 3 for good, and restarts the others: they have no report of node 3 then. */
function restartWithoutNode3(world: ClusterWorld): void {
  world.pass(500);
  for (const node of world.nodes) node.kill();
  for (const id of [1, 2]) world.node(id).start();
  world.until("all groups have leaders", () => world.allLed());
}

/** Moves all slots to group 1, and returns the state in which the move ends. */
function moveAll(world: ClusterWorld): string {
  const { text: slots } = KeySlots.ALL;
  const wish = { subject: "all", slots, counted: slots, to: { group: 1 } };
  world.answered(world.node(1).write(0, changeMapOperation({ kind: "move", ...wish })));
  const state = (): string => world.node(1).core.routes.map.moves[0]?.state ?? "moving";
  world.until("the move has ended", () => state() !== "moving");
  return state();
}

suite("cluster/small-node", (test) => {
  test("while the smallest node is away, moves and writes can use its memory limit, and no more", () => {
    for (const groups of [1, 2]) {
      const world = ClusterWorld.ready({ groups, stateBytesMax: { 3: 6_000_000 } });
      assert.is(fill(world, "before", 36), 36);
      restartWithoutNode3(world);
      const open = changeMapOperation({ kind: "groups", count: 2, spread: null });
      world.answered(world.node(1).write(0, open));

      assert.is(moveAll(world), "done", `founded with ${groups}`);
      assert.is(fill(world, "moved", 10), 10);
      restartWithoutNode3(world);

      const stored = 46 + fill(world, "restarted", 30);
      assert.ok(stored >= 57 && stored < 60, `${stored} values of 100 KB fit into 6 MB`);
    }
  });

  test("every leader enforces the smallest node's memory limit, and all replicas agree", () => {
    const world = ClusterWorld.ready({ groups: 1, stateBytesMax: { 3: SMALL } });
    world.pass(2_000);
    const value = "v".repeat(KEY_BYTES);
    for (const key of ["a", "b", "c"]) {
      assert.equal(world.answered(world.node(1).write(0, setNx(key, value))), OK, key);
    }

    for (const node of world.nodes) {
      assert.match(textOf(world.answered(node.write(0, setNx("d", value)))), /^OOM /);
      assert.is(node.core.stateBytesMax, SMALL, "CONFIG GET maxmemory");
    }
    world.leader(0).kill();
    world.until("another leads", () => world.allLed());
    const again = world.leader(0);
    assert.match(textOf(world.answered(again.write(0, setNx("d", value)))), /^OOM /);
    assert.is(world.answered(again.write(0, del("a"))), 1);
    assert.equal(world.answered(again.write(0, setNx("d", value))), OK);
    world.pass(1_000);
    assert.is(new Set(world.up.map((node) => node.group(0).machine.digest())).size, 1);
  });

  test("the smallest node's memory limit still applies while it is down and all other nodes restart", () => {
    const world = ClusterWorld.ready({ groups: 1, stateBytesMax: { 3: SMALL } });
    world.pass(2_000);
    const value = "v".repeat(KEY_BYTES);
    for (const key of ["a", "b", "c"]) {
      assert.equal(
        world.answered(
          world.leader(0).write(0, { ...setNx(key, value), expireMode: "none", expireMs: 0 }),
        ),
        OK,
        key,
      );
    }
    world.pass(1_000);
    world.node(3).kill();
    world.until("another one leads", () => world.up.some((node) => node.group(0).leads), 5_000);
    // The last log entry is a membership change, which carries no memory limit.
    world.leader(0).admin("PAXOS.ADDNODE", "4", "10.0.0.4:7001");
    world.until("it is a member", () => world.leader(0).group(0).members.length === 4, 5_000);
    world.pass(500);
    for (const id of [1, 2]) {
      const node = world.node(id);
      let isStopped = false;
      node.core.stop(() => {
        isStopped = true;
      });
      world.until("it has stopped", () => isStopped, 10_000);
      node.kill();
    }
    for (const id of [1, 2]) world.node(id).start();
    world.until("one of them leads", () => world.allLed(), 10_000);

    assert.match(textOf(world.answered(world.leader(0).write(0, setNx("d", value)))), /^OOM /);
  });

  test("a node that starts above its memory limit rejects new keys until others are deleted", () => {
    const options = { nodes: 1, groups: 1, stateBytesMax: { 1: 5 * KEY_BYTES } };
    const world = ClusterWorld.ready(options);
    const node = world.node(1);
    const value = "v".repeat(KEY_BYTES);
    for (const key of ["a", "b", "c"]) world.answered(node.write(0, setNx(key, value)));
    node.kill();
    options.stateBytesMax[1] = SMALL / 2;
    node.start();
    world.until("it leads", () => world.allLed());

    assert.match(textOf(world.answered(node.write(0, setNx("d", "")))), /^OOM /);
    for (const key of ["a", "b"]) assert.is(world.answered(node.write(0, del(key))), 1);
    assert.equal(world.answered(node.write(0, setNx("d", ""))), OK);
  });
});

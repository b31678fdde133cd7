/** While a majority of the disks cannot be written, writes fail with the disk's error and reads continue. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld, textOf } from "./cluster-world.ts";
import { get, setNx } from "./world.ts";

const REASON = "no space left on device";

/** A read-only script that no group has cached. */
const SCRIPT = {
  kind: "eval",
  db: 0,
  sha: "a".repeat(40),
  body: "body",
  keys: [],
  args: [],
  readOnly: true,
} as const;

/** A cluster that holds the lock `held`, some time after its start. */
function worldWithLock(): ClusterWorld {
  const world = ClusterWorld.ready({ groups: 1 });
  assert.equal(world.answered(world.node(1).write(0, setNx("held", "me", 3_600_000))), OK);
  world.pass(3_000);
  return world;
}

/** Makes checkpoints fail, while the log still has preallocated space. */
function fillButForLogs(nodes: readonly TestNode[]): void {
  for (const { disk } of nodes) disk.full = REASON;
}

function fill(nodes: readonly TestNode[]): void {
  for (const { disk } of nodes) disk.failing = REASON;
}

/** Checks for ten seconds that every node serves reads, rejects writes with the disk's error, and reports the failure. */
function readsOnly(world: ClusterWorld, unaware: readonly TestNode[] = []): void {
  for (let second = 0; second < 10; second += 1) {
    for (const node of world.up) {
      const told = textOf(world.answered(node.write(0, setNx(`k${second}`, "me")), 1_000));
      assert.match(told, new RegExp(`^MISCONF .*${REASON}`), `node ${node.id}, second ${second}`);
      const value = world.answered(node.read(0, get("held")), 1_000);
      assert.is(value, "me", `node ${node.id}, second ${second}: ${textOf(value)}`);
      assert.is(world.answered(node.read(0, SCRIPT), 1_000), "body", `node ${node.id}`);
      assert.is(node.core.group(0).summary.refusesWrites, true);
      const { diskFailure, groups } = node.core.status();
      assert.is(groups[0]?.refusesWrites, true, `node ${node.id}, second ${second}`);
      assert.is(
        diskFailure,
        unaware.includes(node) ? "" : (node.disk.failing ?? node.disk.full ?? ""),
        `node ${node.id}, second ${second}`,
      );
    }
    world.pass(1_000);
  }
}

function goesOn(world: ClusterWorld): void {
  for (const { disk } of world.nodes) {
    disk.failing = null;
    disk.full = null;
  }
  world.pass(2_000);
  for (const node of world.up) {
    const reply = world.answered(node.write(0, setNx(`after-${node.id}`, "me")), 2_000);
    assert.equal(reply, OK, `node ${node.id}`);
  }
  world.pass(2_000);
  for (const { id, core } of world.up) {
    const { diskFailure, groups } = core.status();
    assert.equal([diskFailure, groups[0]?.refusesWrites], ["", false], `node ${id}`);
  }
}

suite("replica/full-disks", (test) => {
  test("when all disks fill up, a pending write gets UNKNOWN, later writes fail, and reads continue", () => {
    const world = worldWithLock();
    fill(world.nodes);

    const first = world.node(2).write(0, setNx("first", "me"));
    world.pass(200);

    readsOnly(world);
    assert.match(textOf(world.answered(first)), /^UNKNOWN /);
    goesOn(world);
  });

  test("the cluster becomes read-only if the followers' disks fill up just after the leader's", () => {
    for (const apartMs of [2, 5, 10, 20, 30, 60, 120]) {
      const world = worldWithLock();
      const leader = world.leader(0);
      const others = world.nodes.filter((node) => node !== leader);
      fill([leader]);
      for (let key = 0; key < apartMs; key += 1) {
        leader.write(0, setNx(`before-${key}`, "me"));
        world.pass(1);
      }
      fill(others);
      leader.write(0, setNx("last", "me"));
      world.pass(3_000);

      // Followers write an entry at different times: one may have had nothing to write since.
      const unaware = others.filter(({ disk }) => disk.failures === 0);
      assert.ok(unaware.length <= 1);
      readsOnly(world, unaware);
      goesOn(world);
    }
  });

  test("an idle cluster becomes read-only while all disks are full", () => {
    const world = worldWithLock();
    fill(world.nodes);
    world.pass(12_000);

    readsOnly(world);
    goesOn(world);
  });

  test("the cluster becomes read-only if only the leader's disk works", () => {
    const world = worldWithLock();
    const leader = world.leader(0);
    fill(world.nodes.filter((node) => node !== leader));
    world.answered(leader.write(0, setNx("first", "me")));

    readsOnly(world);
    assert.is(world.leader(0), leader);
    goesOn(world);
  });

  test("as disks fill up one by one, leadership moves to a node whose disk works", () => {
    const world = worldWithLock();
    const first = world.leader(0);
    fill([first]);
    assert.equal(world.answered(first.write(0, setNx("first", "me")), 2_000), OK);
    world.until("another leads", () => world.ledByAnother(0, first));
    fill(world.nodes);
    world.answered(first.write(0, setNx("second", "me")));

    readsOnly(world);
    goesOn(world);
  });

  test("on full disks with preallocated log space, a new leader can be elected and reads continue", () => {
    const world = worldWithLock();
    fillButForLogs(world.nodes);
    const first = world.leader(0);
    world.until("every node sees its disk full", () =>
      world.up.every(({ core }) => core.status().diskFailure !== ""),
    );
    first.kill();
    world.until("another leads", () => world.ledByAnother(0, first));
    world.pass(1_000);

    readsOnly(world);
    first.start();
    goesOn(world);
  });

  test("without a leader, a node with a full disk returns MISCONF instead of a network error", () => {
    const world = worldWithLock();
    fill(world.nodes);
    world.answered(world.leader(0).write(0, setNx("first", "me")));
    world.leader(0).kill();

    for (const node of world.up) {
      const told = textOf(world.answered(node.write(0, setNx("later", "me"))));
      assert.match(told, new RegExp(`^MISCONF .*${REASON}`), `node ${node.id}`);
    }
  });
});

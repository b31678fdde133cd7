/** Work between nodes finishes while a disk or link stays slow. `test/sim/lasting` sweeps more severities. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { setNx } from "./world.ts";

function start(): ClusterWorld {
  const world = ClusterWorld.ready({ groups: 1 });
  world.until("node 1 leads", () => world.node(1).leads(0));
  return world;
}

suite("slow work finishes", (test) => {
  for (const slow of [[2], [3], [2, 3]]) {
    test(`a leader is elected and stays if the disks of nodes ${slow.join(", ")} are slow`, () => {
      for (const fsyncMs of [200, 700, 1_000, 1_200, 1_900, 3_000]) {
        const world = start();
        for (const id of slow) world.node(id).disk.ms = fsyncMs;
        world.node(1).write(0, setNx("before", "me", 60_000));
        world.pass(20);
        world.node(1).kill();

        world.until(`a leader at ${fsyncMs} ms`, () => world.allLed(), 2_000 + 7 * fsyncMs);
        const leader = world.leader(0);
        world.pass(5_000);
        assert.ok(leader.leads(0), `the leader stays at ${fsyncMs} ms`);
        if (fsyncMs < 2_000)
          assert.equal(world.answered(leader.write(0, setNx("after", "me", 60_000))), OK);
      }
    });
  }

  test("a leadership transfer finishes under load if every commit outlasts its first timeout", () => {
    const world = start();
    for (const { disk } of world.nodes) disk.ms = 900;
    for (let round = 0; round < 100 && world.node(1).leads(0); round += 1) {
      world.node(1).write(0, setNx(`${round}`, "me"));
      world.pass(100);
      world.node(1).group(0).handOver(2);
    }
    assert.not.ok(world.node(1).leads(0));
    world.until("the group has a leader again", () => world.allLed(), 8_000);
  });

  test("a snapshot is installed on a disk whose writes outlast the sender's first timeout", () => {
    const world = ClusterWorld.ready({ groups: 1, timings: { snapshotPatienceMs: 500 } });
    const follower = world.follower(0);
    follower.kill();
    for (let key = 0; key < 40; key += 1)
      world.answered(world.leader(0).write(0, setNx(`${key}`, "v".repeat(10_000), 600_000)));
    // An idle node takes a checkpoint, and has no log before it after a restart.
    world.pass(3_000);
    for (const node of world.up) node.kill();
    follower.disk.ms = 800;
    for (const node of world.nodes) node.start();

    const isInstalled = () =>
      follower.events.some((event) => event.kind === "snapshot" && event.state === "installed");
    world.until("the snapshot is installed", isInstalled, 20_000);
  });

  for (const [title, firstBytes, laterBytes] of [
    ["values that nearly fill a chunk", 250_000, 250_000],
    ["values that outlast the first timeout", 250_000, 700_000],
  ] as const) {
    test(`a snapshot of ${title} crosses a slow link in one attempt`, () => {
      const world = start();
      const follower = world.node(3);
      follower.kill();
      for (let key = 0; key < 8; key += 1) {
        const value = "v".repeat(key < 2 ? firstBytes : laterBytes);
        world.answered(world.leader(0).write(0, setNx(`${key}`, value, 600_000)));
      }
      world.pass(3_000);
      for (const node of world.up) node.kill();
      for (const id of [1, 2]) world.node(id).start();
      world.pass(3_000);
      world.limitInput(3, 0.7);
      follower.start();

      const states = () =>
        follower.events.flatMap((event) => (event.kind === "snapshot" ? [event.state] : []));
      world.until("the first attempt ends", () => states().length >= 2, 90_000);
      assert.equal(states(), ["begun", "installed"]);
    });
  }

  for (const megabits of [2, 5, 10, 40]) {
    test(`a follower catches up over ${megabits} Mbit/s with at most 1.5 times the missing bytes`, () => {
      const world = start();
      const [leader, follower] = [world.node(1), world.node(3)];
      const [entries, entryBytes] = [100, 30_000];
      world.cut(3);
      for (let key = 0; key < entries; key += 1) {
        world.answered(leader.write(0, setNx(`${key}`, "v".repeat(entryBytes), 600_000)));
      }
      const { appliedIndex } = leader.group(0).machine;
      const link = world.limitInput(3, megabits);
      world.heal();

      const hasCaughtUp = () => follower.group(0).machine.appliedIndex >= appliedIndex;
      world.until("the follower catches up", hasCaughtUp, 30_000);
      assert.not.ok(follower.events.some(({ kind }) => kind === "snapshot"));
      assert.ok(link.bytes <= 1.5 * entries * entryBytes, `${link.bytes} bytes`);
    });
  }
});

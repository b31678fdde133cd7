/** A node that cannot reach a leader reports this within a few seconds, but not before a failover could have finished. */
import * as assert from "uvu/assert";
import type { NodeId } from "../../src/base/ids.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";

const SAID_WITHIN_MS = 3_000;

/** Returns the leader of group 0 that the node reports to clients and probes. */
function leaderSaid(node: TestNode): NodeId | undefined {
  return node.core.status().groups[0]?.leader;
}

suite("replica/leaderless", (test) => {
  test("a follower that is cut off says that nobody leads, until it hears a leader again", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const node = world.follower(0);
    world.until("it hears the leader", () => (leaderSaid(node) ?? 0) > 0);
    world.cut(node.id);
    world.pass(SAID_WITHIN_MS);

    assert.is(leaderSaid(node), 0);
    assert.is(node.group(0).leaderless, true);
    world.heal();
    world.until("it is told of the leader", () => !node.group(0).leaderless, 3_000);
    assert.is(leaderSaid(node), world.leader(0).id);
  });

  test("a leader that has lost its majority reports the group as leaderless", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const node = world.leader(0);
    world.cut(node.id);
    world.pass(SAID_WITHIN_MS);

    assert.is(leaderSaid(node), 0);
    assert.is(node.group(0).leaderless, true);
  });

  test("a group is not reported as leaderless during startup or a normal failover", () => {
    const world = new ClusterWorld({ groups: 1 });
    const watch = (ms: number): void => {
      for (let passed = 0; passed < ms; passed += 10) {
        world.pass(10);
        for (const node of world.up) assert.is(node.group(0).leaderless, false, `${passed} ms`);
      }
    };
    watch(5_000);
    world.cut(world.leader(0).id);
    const rest = world.up.filter((node) => !node.group(0).isLeader);
    for (let passed = 0; passed < 3_000; passed += 10) {
      world.pass(10);
      for (const node of rest) assert.is(node.group(0).leaderless, false, `${passed} ms`);
    }
  });

  test("a single node leads for ever", () => {
    const world = ClusterWorld.ready({ nodes: 1, groups: 1 });
    world.pass(60_000);

    assert.is(leaderSaid(world.node(1)), 1);
    assert.is(world.node(1).group(0).leaderless, false);
  });
});

/** Which failures make a node unready. Groups 0 and 1 have slots; their voters are nodes 1 to 3 and nodes 4 to 6. */
// runner: slow
import * as assert from "uvu/assert";
import type { NodeId } from "../../../src/base/ids.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { suite } from "../../support/suite.ts";
import { placedWorld } from "../placement/placed-world.ts";

function isCutOff(world: ClusterWorld, node: NodeId): boolean {
  const { groups, outages } = world.node(node).core;
  const failed = outages.failedGroups();
  return groups.some(({ id, summary }) => summary.leaderless && !failed.has(id));
}

function cutOffNodes(world: ClusterWorld): readonly NodeId[] {
  return world.up.map(({ id }) => id).filter((id) => isCutOff(world, id));
}

suite("cluster/outages", (test) => {
  test("no node is unready at any moment while one group loses its majority", () => {
    for (const survivors of [0, 1]) {
      const world = placedWorld();
      const leader = world.leader(1).id;
      for (const id of [4, 5, 6]) if (survivors === 0 || id !== leader) world.node(id).kill();
      for (let ms = 0; ms < 6_000; ms += 50) {
        world.pass(50);
        assert.equal(cutOffNodes(world), [], `after ${ms} ms`);
      }
      assert.equal([...world.node(1).core.outages.failedGroups()], [1]);
    }
  });

  test("a node is unready while it cannot reach a leader that other nodes reach", () => {
    const world = placedWorld();
    for (const id of [4, 5, 6]) world.cut(3, id);
    world.pass(6_000);
    assert.equal(cutOffNodes(world), [3]);
    world.heal();
    world.until("every node is ready", () => cutOffNodes(world).length === 0);
  });

  test("nodes that reach fewer than half of the cluster are unready, although their group works", () => {
    const world = placedWorld();
    for (const id of [3, 4, 5, 6]) world.node(id).kill();
    world.pass(6_000);
    assert.ok(world.up.some((node) => node.leads(0)));
    assert.equal(cutOffNodes(world), [1, 2]);
  });

  test("without placement, a node's readiness depends on every group", () => {
    const world = ClusterWorld.ready({ nodes: 4, groups: 2 });
    for (const id of [3, 4]) world.node(id).kill();
    world.pass(6_000);
    assert.equal(cutOffNodes(world), [1, 2]);
  });
});

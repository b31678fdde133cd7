/** PAXOS.REMOVENODE CHECK and DRAIN. */
import * as assert from "uvu/assert";
import { OK } from "../../src/base/reply.ts";
import { REMOVE_SEVERAL } from "../../src/commands/paxos/paxos-members.ts";
import { hostsOf } from "../../src/machine/placement.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";
import { ask, assertKeys, balanced, members } from "./balance/balanced-world.ts";
import { placedWorld } from "./placement/placed-world.ts";

function several(world: ClusterWorld, words: string): string {
  const reply = ask(world, 2, REMOVE_SEVERAL, ...words.split(" "));
  return reply === textOf(OK) ? "OK" : reply;
}

suite("cluster/removals", (test) => {
  test("no replica moves to a node that leaves with the others", () => {
    const world = balanced(6);
    const leaving = [1, 4, 5];
    const placed = (): string[] => {
      const { groups, routes } = world.node(2).core;
      return groups.flatMap(({ id }) =>
        hostsOf(routes.map, id)
          .filter((node) => leaving.includes(node))
          .map((node) => `group ${id} on node ${node}`),
      );
    };
    const before = placed();

    const drain = world.node(2).admin(REMOVE_SEVERAL, "drain", ...leaving.map(String));
    const hasLeft = (): boolean => {
      for (const replica of placed()) assert.ok(before.includes(replica), replica);
      return world.node(2).core.members.length === 3;
    };
    world.until("the nodes have left", hasLeft, 120_000);

    assert.is(world.answered(drain), OK);
    assert.equal(members(world), [2, 3, 6]);
    assert.is(several(world, "drain 1 4 5"), "OK");
    assertKeys(world, 2);
  });

  test("a check, and a drain that could not finish, change nothing", () => {
    const world = placedWorld();
    const { version } = world.leader(0).core.routes.map;

    assert.is(several(world, "check 4 5 6"), "OK");
    assert.match(several(world, "drain 3 4 5 6"), "only 2 nodes would remain without nodes 3, 4,");
    world.node(3).kill();
    world.pass(3_000);
    assert.is(several(world, "check 4 5"), "OK");
    assert.match(several(world, "drain 4 5 6"), "node 6 cannot leave group 1: no other healthy");

    assert.is(world.leader(0).core.routes.map.version, version);
  });

  test("without placement, the remaining nodes must be a working majority", () => {
    const world = ClusterWorld.ready({ nodes: 5, groups: 1 });
    world.node(5).kill();

    assert.is(several(world, "check 3 4 5"), "OK");
    assert.match(several(world, "check 1 3 4"), "only 1 of 2 voters can be reached");
    assert.match(several(world, "check 1 2 3 4 5"), "are the last voters");
    assert.match(several(world, "drain 4 5"), "needs placement");
    assert.equal(members(world), [1, 2, 3, 4, 5]);
  });
});

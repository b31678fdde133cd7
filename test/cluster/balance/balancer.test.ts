/** The balancer, PAXOS.BALANCE and drains on whole nodes, in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../../src/base/reply.ts";
import { spreadLeaders } from "../../../src/cluster/leaders/spread-leaders.ts";
import { hostsOf, isDraining } from "../../../src/machine/cluster/placement.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { suite } from "../../support/suite.ts";
import {
  add,
  ask,
  assertKeys,
  balanced,
  hostedKeys,
  members,
  untilBalanced,
} from "./balanced-world.ts";
import { Model } from "./model.ts";

suite("balancer", (test) => {
  test("three nodes grow to six with half of the keys each, and shrink to three others", () => {
    const world = balanced(3);
    for (const node of [4, 5, 6]) add(world, world.join(node).id);
    untilBalanced(world, 2);
    for (const { id } of world.up) assert.ok(Math.abs(hostedKeys(world, id) - 150) < 30);
    assert.match(ask(world, 5, "paxos.balance"), "open group 2 on nodes 4, 5, 6");
    assert.equal(
      world.up.flatMap(({ core }) => core.balancer.desiredNodes ?? []),
      [3],
    );

    // Node 1 leads group 0, and nodes 1 and 2 are asked to remove themselves.
    const removals = [
      [1, 1],
      [2, 2],
      [5, 3],
    ].map(([at = 0, node]) => world.node(at).admin("paxos.removenode", `${node}`));
    for (const removal of removals) assert.is(textOf(world.answered(removal, 70_000)), textOf(OK));
    for (const node of [1, 2, 3]) world.node(node).kill();
    assert.equal(members(world), [4, 5, 6]);
    untilBalanced(world, 4);
    assert.is(world.node(4).core.groups.filter(({ summary }) => summary.slots.size > 0).length, 1);
    assertKeys(world, 6);
  });

  test("a drain that cannot finish times out, says why, and is cancelled by PAXOS.ADDNODE", () => {
    const world = balanced(3, { drainTimeoutMs: 2_000 });
    assert.is(ask(world, 2, "paxos.balance", "OFF"), textOf(OK));
    add(world, 4);
    assert.match(ask(world, 2, "paxos.removenode", "3"), "no other healthy node is available");

    world.join(4);
    world.pass(2_000);
    const removal = world.node(2).admin("paxos.removenode", "3");
    world.until("node 3 is draining", () => isDraining(world.leader(0).core.routes.map, 3));
    world.node(4).kill();
    assert.match(textOf(world.answered(removal)), "node 3 is still being drained");
    assert.match(ask(world, 2, "paxos.balance"), /draining node 3.*node 4 is unreachable/);

    const waiting = world.node(2).admin("paxos.removenode", "3");
    world.pass(100);
    add(world, 3);
    assert.match(textOf(world.answered(waiting)), "has cancelled the removal");
    assert.equal(members(world), [1, 2, 3, 4]);
  });

  test("a new node with a full disk gets no group", () => {
    const world = balanced(3, { replaceAfterMs: 2_000 });
    add(world, world.join(4).id);
    world.node(4).disk.failing = "ENOSPC";
    untilBalanced(world);

    assert.is(world.node(1).core.groups.length, 1);
    assert.match(ask(world, 1, "paxos.balance"), /node 4 is [a-z ]+, so it receives no replicas/);
  });

  test("PAXOS.BALANCE needs placement", () => {
    assert.match(ask(ClusterWorld.ready({ groups: 1 }), 2, "paxos.balance"), "needs placement");
  });

  test("each busy group gets its own leader", () => {
    for (const nodes of [4, 5, 8]) {
      const model = new Model(nodes);
      model.settle();
      const busy = [...model.slots.keys()].slice(1);
      const leaders = spreadLeaders(model.map, busy);
      assert.is(new Set(leaders.values()).size, busy.length);
      for (const [group, node] of leaders) assert.ok(hostsOf(model.map, group).includes(node));
    }
  });
});

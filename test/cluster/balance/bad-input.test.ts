/** Operators who act at the same time, failed zones and removed nodes, on whole nodes in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import { isError, OK } from "../../../src/base/reply.ts";
import { hostsOf } from "../../../src/machine/cluster/placement.ts";
import { mset } from "../../machine/machine-fixture.ts";
import { textOf } from "../../replica/cluster-world.ts";
import { Answer, get, setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { placedWorld, restart, settle } from "../placement/placed-world.ts";
import { ask, assertKeys, balanced, members, untilBalanced } from "./balanced-world.ts";

suite("balancer/bad input", (test) => {
  test("two simultaneous additions and a removal all succeed", () => {
    const world = balanced(4);
    for (const id of [5, 6]) world.join(id);
    const answers = [
      world.node(1).admin("paxos.addnode", "5", "host:5"),
      world.node(2).admin("paxos.removenode", "4"),
      world.node(3).admin("paxos.addnode", "6", "host:6"),
    ];
    const replies = answers.map((answer) => textOf(world.answered(answer, 70_000)));
    assert.equal(replies, [textOf(OK), textOf(OK), textOf(OK)]);
    world.node(4).kill();
    untilBalanced(world);

    assert.equal(members(world), [1, 2, 3, 5, 6]);
    assertKeys(world, 6);
  });

  test("a removed node that restarts serves nothing", () => {
    const world = placedWorld({ nodes: 4 });
    assert.is(world.answered(world.node(4).write(1, setNx("lock", "owner", 3_600_000))), OK);
    assert.is(ask(world, 1, "paxos.removenode", "4"), textOf(OK));
    const node = world.node(4);
    restart(node);

    for (const group of [0, 1]) {
      assert.ok(isError(world.answered(node.write(group, setNx("late", "v")))));
      assert.ok(isError(world.answered(node.read(group, get("lock")))));
      assert.is(world.answered(world.node(1).read(group, get("late"))), null);
    }
    assert.equal(members(world), [1, 2, 3]);

    // The real transport learns of the node's removal from the handshake.
    Object.defineProperty(node.core.outbound, "isRemoved", { value: true });
    const { router, routes } = node.core;
    const [operation, answer] = [mset({ b: "v", c: "v" }), new Answer()];
    router.send(routes.groupOfOperation(operation), operation, "write", answer);
    assert.match(textOf(world.answered(answer)), "not a member of the cluster");
  });

  test("the nodes of a failed zone can be removed while they are down", () => {
    const world = placedWorld({ zones: { 1: "a", 2: "b", 3: "c", 4: "a", 5: "b", 6: "c" } });
    assert.is(world.answered(world.node(2).write(1, setNx("lock", "owner", 3_600_000))), OK);
    for (const id of [1, 4]) world.node(id).kill();
    assert.is(world.answered(world.node(2).read(1, get("lock"))), "owner");
    world.pass(2_000);

    const removals = ["1", "4"].map((id) => world.node(2).admin("paxos.removenode", id));
    for (const removal of removals) assert.is(textOf(world.answered(removal, 70_000)), textOf(OK));
    settle(world);
    assert.equal(members(world), [2, 3, 5, 6]);
    assert.not.ok(hostsOf(world.node(2).core.routes.map, 1).includes(4));
    assert.is(world.answered(world.node(3).read(1, get("lock"))), "owner");
  });
});

/**
 * The roster (group 0's record of each node's data directory), and how restarted nodes are kept out of placed groups.
 */
import * as assert from "uvu/assert";
import type { NodeId } from "../../../src/base/ids.ts";
import { OK } from "../../../src/base/reply.ts";
import { IdentityView } from "../../../src/cluster/status/identity.ts";
import type { TestNode } from "../../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { acquire, LockClient } from "../../replica/lock-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { placedWorld, restart } from "../placement/placed-world.ts";

/** Lists the roster as `1 2 -3`, where a minus sign marks a removed node. */
function rosterAt({ core }: TestNode): string {
  const entries = [...core.catalog.roster.directories].sort(([one], [other]) => one - other);
  return entries.map(([node, { isRemoved }]) => (isRemoved ? -node : node)).join(" ");
}

function awaitRoster(world: ClusterWorld, roster: string, at: readonly NodeId[]): void {
  world.until(`the roster is ${roster}`, () =>
    at.every((id) => rosterAt(world.node(id)) === roster),
  );
}

/** Returns a new cluster that has served a write while node 3 was cut off. */
function worldWithoutNode3(): ClusterWorld {
  const world = new ClusterWorld({ hasDirectories: true, groups: 1 });
  world.cut(3);
  world.until("a node leads", () => world.allLed());
  assert.is(world.answered(world.node(1).write(0, setNx("lock", "owner", 1_000))), OK);
  world.pass(1_000);
  return world;
}

suite("cluster/roster", (test) => {
  test("an idle cluster records all data directories, and a restarted node knows them at once", () => {
    const world = ClusterWorld.ready({ hasDirectories: true });
    awaitRoster(world, "1 2 3", [1, 2, 3]);
    world.pass(20);
    const node = world.follower(0);
    restart(node);
    assert.equal(node.core.catalog.roster.directories.get(1), {
      id: "directory 1",
      isRemoved: false,
    });
  });

  test("a new cluster has its identity before the last initial member has started", () => {
    const world = worldWithoutNode3();
    const view = new IdentityView(world.leader(0).core);
    const { identity } = view.current;
    assert.equal([rosterAt(world.leader(0)), view.isPending], ["1 2", false]);
    world.heal();
    awaitRoster(world, "1 2 3", [1, 2, 3]);
    assert.is(view.current.identity, identity);
  });

  test("an initial member that never started can be replaced", () => {
    const world = worldWithoutNode3();
    world.join(4);
    world.cut(3);
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "4", "node-4:7000")), OK);
    world.until("node 4 votes", () =>
      world.leader(0).core.members.some(({ id, voter }) => id === 4 && voter),
    );
    assert.is(world.answered(world.node(1).admin("paxos.removenode", "3")), OK);
    awaitRoster(world, "1 2 4", [1, 2, 4]);
  });

  test("a new node's data directory is recorded before the node votes", () => {
    const world = ClusterWorld.ready({ hasDirectories: true });
    world.join(4);
    assert.is(world.answered(world.node(1).admin("paxos.addnode", "4", "node-4:7000")), OK);
    const leader = world.leader(0);
    world.until("node 4 votes", () =>
      leader.core.members.some(({ id, voter }) => id === 4 && voter),
    );
    assert.is(rosterAt(leader), "1 2 3 4");
  });

  test("a removal is recorded one request timeout later, and the ID cannot be added again", () => {
    const world = ClusterWorld.ready({ hasDirectories: true, nodes: 4, groups: 2 });
    awaitRoster(world, "1 2 3 4", [1]);
    const first = world.node(1);
    assert.is(world.answered(first.admin("paxos.removenode", "4")), OK);
    const again = world.answered(first.admin("paxos.addnode", "4", "node-4:7000"));
    assert.match(textOf(again), "node 4 has been removed, and its id cannot be used again");
    world.pass(first.core.timings.requestTimeoutMs - 500);
    assert.is(rosterAt(first), "1 2 3 4");
    awaitRoster(world, "1 2 3 -4", [1, 2, 3]);
  });

  test("a bound lock of a removed node's client lasts for a session timeout after the removal is recorded", () => {
    const world = ClusterWorld.ready({ hasDirectories: true, nodes: 4 });
    awaitRoster(world, "1 2 3 4", [1]);
    const first = world.node(1);
    const { sessionTimeoutMs } = first.core.timings;
    const isHeld = (): boolean => first.group(0).machine.inspect.sessionCount > 0;
    world.answered(
      new LockClient(world.node(4)).ask(acquire("0k", "owner", { bind: true, ttlMs: 0 })),
    );
    assert.is(world.answered(first.admin("paxos.removenode", "4")), OK);
    world.cut(4);
    awaitRoster(world, "1 2 3 -4", [1]);
    world.pass(sessionTimeoutMs - 500);
    assert.ok(isHeld());
    world.until("the session has ended", () => !isHeld(), sessionTimeoutMs);
  });

  test("a node that was added but never reached can be removed and added again", () => {
    const world = ClusterWorld.ready({ hasDirectories: true });
    for (const command of ["paxos.addnode", "paxos.removenode", "paxos.addnode"]) {
      const args = command === "paxos.addnode" ? ["4", "node-4:7000"] : ["4"];
      assert.is(world.answered(world.node(1).admin(command, ...args)), OK);
    }
  });

  test("restarted hosts of a placed group elect no leader until they reach the leader of group 0", () => {
    const world = placedWorld();
    for (const host of [4, 5, 6]) {
      for (const voter of [1, 2, 3]) world.cut(host, voter);
      restart(world.node(host));
    }
    world.pass(10_000);
    assert.not.ok(world.up.some((node) => node.leads(1)));
    world.heal();
    world.until("group 1 has a leader", () => world.up.some((node) => node.leads(1)));
  });
});

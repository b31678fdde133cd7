/** PAXOS.REMOVENODE CHECK and DRAIN, and a removal that overlaps the start of placement. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../../src/base/reply.ts";
import { REMOVE_SEVERAL } from "../../../src/commands/paxos/paxos-members.ts";
import { NO_OP } from "../../../src/group/no-op.ts";
import { hostsOf } from "../../../src/machine/cluster/placement.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { suite } from "../../support/suite.ts";
import { ask, assertKeys, balanced, members } from "../balance/balanced-world.ts";
import { placedWorld } from "../placement/placed-world.ts";

function several(world: ClusterWorld, words: string): string {
  const reply = ask(world, 2, REMOVE_SEVERAL, ...words.split(" "));
  return reply === textOf(OK) ? "OK" : reply;
}

/** Returns a cluster in which the leader of group 2 has been removed from group 0, whose messages it does not receive. */
function missedRemoval() {
  const world = ClusterWorld.ready({ nodes: 4, groups: 3 });
  const [first, leaving] = [world.node(1), world.node(3)];
  world.until("the preferred nodes lead", () => first.leads(0) && leaving.leads(2), 60_000);
  const isIn = (group: number): boolean =>
    first.group(group).members.some(({ id }) => id === leaving.id);
  leaving.group(0).paxos.step = () => undefined;
  first.admin("paxos.removenode", String(leaving.id));
  world.until("the node has left group 0", () => !isIn(0));
  return { world, first, leaving, isIn };
}

function truncateLog(world: ClusterWorld): void {
  const group = world.leader(0).group(0);
  world.until("the removal is in a checkpoint", () => group.membersAreDurable);
  group.paxos.compact(group.paxos.appliedIndex);
}

function addNode(world: ClusterWorld): void {
  world.join(5);
  assert.is(world.answered(world.leader(0).admin("paxos.addnode", "5", "host:5")), OK);
}

suite("cluster/removals", (test) => {
  test("a removal waits for every group, even if placement is turned on meanwhile", () => {
    const world = ClusterWorld.ready({ nodes: 4, groups: 4 });
    world.pass(2_000);
    // PAXOS.REPLICAS starts at once only if every group has logged its feature level.
    for (const { id } of world.node(1).core.groups) world.answered(world.node(1).write(id, NO_OP));
    world.pass(500);
    const leader = world.leader(0);
    const leaving = world.follower(0).id;

    const removal = leader.admin("paxos.removenode", String(leaving));
    const placement = leader.admin("paxos.replicas", "3");

    assert.equal([world.answered(placement), world.answered(removal)], [OK, OK]);
    const staying = [1, 2, 3, 4].filter((id) => id !== leaving);
    for (const { summary } of leader.core.groups) {
      assert.equal([summary.members.map(({ id }) => id), summary.clusterNodes], [staying, staying]);
    }
  });

  for (const [title, meanwhile] of [
    ["", () => undefined],
    [", also if the log is truncated meanwhile", truncateLog],
    [", also if a node is added meanwhile", addNode],
  ] as const) {
    test(`a leader that has missed its removal from group 0 still leaves its group${title}`, () => {
      const { world, leaving, isIn } = missedRemoval();
      meanwhile(world);
      world.pass(500);
      assert.ok(leaving.leads(2));

      Reflect.deleteProperty(leaving.group(0).paxos, "step");

      world.until("the node has left every group", () => !isIn(1) && !isIn(2), 1_500);
    });
  }

  test("the leader of group 0 may step down in any tick while it repeats a removal", () => {
    for (const delayMs of [300, 350, 400, 450]) {
      const { world, first } = missedRemoval();
      world.pass(delayMs);
      first.write(0, NO_OP);
      world.pass(10);

      for (const id of [2, 4]) world.node(id).freeze();

      world.until("the leader steps down", () => !first.leads(0));
    }
  });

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

  test("PAXOS.REMOVENODE changes nothing with CHECK, or with a DRAIN that could not finish", () => {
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

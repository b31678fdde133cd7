/** The two checks that an orchestrator uses to keep a majority running: whether a node votes, and whether it may stop. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../../src/base/reply.ts";
import { CAUGHT_UP_LAG_MAX } from "../../../src/cluster/leaders/leadership-policy.ts";
import { Voting } from "../../../src/cluster/members/voting.ts";
import { viewCluster } from "../../../src/commands/paxos/cluster-view.ts";
import { stopObstacle } from "../../../src/commands/paxos/stop-check.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import type { TestNode } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { placedWorld } from "../placement/placed-world.ts";

function obstacle(world: ClusterWorld, asked: TestNode): string | null {
  const statuses = world.up.map(({ core }) => core.status());
  return stopObstacle(viewCluster(asked.core.status(), statuses));
}

suite("cluster/voting", (test) => {
  test("a new node counts towards the majority only once it votes", () => {
    const world = ClusterWorld.ready({ groups: 2 });
    const { core } = world.join(4);
    const voting = new Voting(core);
    assert.is(voting.problem(), "this node is not a member of the cluster");

    world.node(1).admin("PAXOS.ADDNODE", "4", "host:4");
    world.until("it counts", () => voting.problem() === null);

    for (const { summary } of core.groups) assert.ok(summary.members.at(-1)?.voter);
    assert.equal(
      core.groups.map(({ summary }) => summary.members.length),
      [4, 4],
    );
  });

  test("a restarted voter that is far behind does not count towards the majority, and the others may not stop", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const [leader, away] = [world.leader(0), world.follower(0)];
    away.kill();
    for (let index = 0; index < CAUGHT_UP_LAG_MAX + 10; index += 1) {
      world.answered(leader.write(0, setNx(`k${index}`, "v")));
    }
    away.start();
    const voting = new Voting(away.core);
    world.until("it hears the leader", () => away.core.group(0).summary.leader !== 0);

    assert.is(voting.problem(), "this node is catching up in group 0");
    assert.match(obstacle(world, leader) ?? "", "only 1 of the 3 voters of group 0");
    world.pass(3_000);
    assert.equal([voting.problem(), obstacle(world, leader)], [null, null]);
  });

  test("a node with a failing disk does not count towards the majority and may stop, while the others may not", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const [leader, broken] = [world.leader(0), world.follower(0)];
    broken.disk.failing = "no space";
    assert.equal(world.answered(leader.write(0, setNx("k", "v"))), OK);
    world.pass(1_000);

    assert.match(new Voting(broken.core).problem() ?? "", "does not accept writes");
    assert.is(obstacle(world, broken), null);
    assert.is.not(obstacle(world, leader), null);
  });

  test("of five nodes, two may stop, the third must wait, and nothing waits once the majority is lost", () => {
    const world = ClusterWorld.ready({ nodes: 5, groups: 1 });
    const waits = [5, 4, 3, 2].map((id) => {
      const found = obstacle(world, world.node(id));
      world.node(id).kill();
      world.pass(2_000);
      return found !== null;
    });
    assert.equal(waits, [false, false, true, false]);
  });

  test("the only node may stop", () => {
    const world = ClusterWorld.ready({ nodes: 1, groups: 1 });
    assert.is(obstacle(world, world.node(1)), null);
  });

  test("with placement, a node counts as voting although it has no vote in groups that it does not host", () => {
    const world = placedWorld({ nodes: 5, groups: 2 });
    for (const { core } of world.up) assert.is(new Voting(core).problem(), null);
  });
});

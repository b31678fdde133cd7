/** The announcements that keep Sentinel clients at a live node. Clients such as Jedis never ask again by themselves. */
import * as assert from "uvu/assert";
import type { NodeId } from "../../src/base/ids.ts";
import { ClientNodes } from "../../src/server/client-nodes.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";

/** Watches the master from one node. `lookUp` returns the master that a client receives at once, or 0. */
function watch(world: ClusterWorld, id: NodeId): { switches: string[]; lookUp: () => NodeId } {
  const nodes = new ClientNodes(world.node(id).core);
  const switches: string[] = [];
  nodes.watchMaster((addresses) => switches.push(addresses));
  world.pass(100);
  const lookUp = (): NodeId => {
    let master = -1;
    nodes.lookUp("", (all) => (master = nodes.reportMaster(all)?.node ?? 0));
    assert.is.not(master, -1, "the lookup waits for no other node");
    return master;
  };
  return { switches, lookUp };
}

function ledBy(id: NodeId): ClusterWorld {
  const world = ClusterWorld.ready({ groups: 1 });
  handOver(world, id);
  return world;
}

function handOver(world: ClusterWorld, to: NodeId): void {
  world.answered(world.leader(0).admin("PAXOS.HANDOVER", "0", String(to)));
  world.until(`node ${to} leads`, () => world.node(to).leads(0));
  world.pass(20);
}

suite("server/client-nodes", (test) => {
  test("Sentinel announces no master switch while the leader is unchanged", () => {
    const world = ledBy(1);
    const { switches, lookUp } = watch(world, 3);

    assert.is(lookUp(), 1);
    world.pass(3_000);

    assert.equal(switches, []);
  });

  test("a leader that is slow to report its status remains the master", () => {
    const world = ledBy(2);
    const { switches, lookUp } = watch(world, 3);
    world.pass(1_500);
    world.node(2).freeze();
    world.pass(400);

    assert.is(lookUp(), 2);
    world.node(2).thaw();
    world.pass(3_000);

    assert.equal(switches, []);
  });

  test("a node that has lost all its links still reports the previous leader", () => {
    const world = ledBy(2);
    const { switches, lookUp } = watch(world, 3);
    world.pass(1_500);
    world.cut(3);

    assert.is(lookUp(), 2);
    world.heal();
    world.pass(3_000);

    assert.equal(switches, []);
  });

  test("a node that was reported in place of a missing leader is announced as replaced", () => {
    const world = ledBy(2);
    const { switches, lookUp } = watch(world, 3);
    world.pass(1_500);
    world.cut(3, 2);
    world.until("node 3 has no leader", () => world.node(3).core.status().groups[0]?.leader === 0);
    world.pass(300);

    assert.is(lookUp(), 1);
    world.heal();
    world.pass(3_000);

    assert.equal(switches, ["host 7001 host 7002"]);
  });

  test("the successor of a frozen leader is reported and announced as soon as it is known", () => {
    const world = ledBy(2);
    const { switches, lookUp } = watch(world, 3);
    const leader = (): NodeId => world.node(3).core.group(0).summary.leader;
    world.node(2).freeze();
    world.until("there is a successor", () => leader() === 1 || leader() === 3);

    assert.is(lookUp(), leader());
    world.pass(50);
    assert.equal(switches, [`host 7002 host 700${leader()}`]);
  });

  test("a leader that has lost its majority does not report itself", () => {
    const world = ledBy(2);
    const { lookUp } = watch(world, 2);
    for (const id of [1, 3]) world.node(id).freeze();
    world.until("node 2 steps down", () => !world.node(2).leads(0));

    assert.is(lookUp(), 0);
  });

  test("a leader that was reported only briefly is announced as replaced", () => {
    const world = ledBy(1);
    const { switches, lookUp } = watch(world, 3);
    world.pass(300);
    handOver(world, 2);

    assert.is(lookUp(), 2);
    handOver(world, 1);
    world.pass(3_000);

    assert.is(switches.at(-1), "host 7002 host 7001");
  });
});

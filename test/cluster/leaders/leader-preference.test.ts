/** PAXOS.PREFER and PAXOS.HANDOVER: where the leaders go, and that they stay there. */
// runner: slow
import * as assert from "uvu/assert";
import type { NodeId } from "../../../src/base/ids.ts";
import type { MapReply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import { statusText } from "../../../src/cli/admin/status-text.ts";
import { viewCluster } from "../../../src/commands/paxos/cluster-view.ts";
import { parsePrefer } from "../../../src/commands/paxos/paxos-prefer.ts";
import { readStatus, statusReply } from "../../../src/admin/status.ts";
import { ClusterWorld, textOf } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { moveTo, placedWorld, restart } from "../placement/placed-world.ts";
import { SplitWorld } from "../split/split-world.ts";

const timings = { steadyMs: 1_000, handbackIntervalMs: 200 };

function run(world: ClusterWorld, node: NodeId, line: string): string {
  const reply = world.answered(world.node(node).admin(...line.split(" ")));
  return reply === OK ? "OK" : textOf(reply);
}

function shown(world: ClusterWorld, node: NodeId): unknown {
  const reply = world.answered(world.node(node).admin("paxos.prefer")) as MapReply;
  return Object.fromEntries(reply.entries);
}

function leaders(world: ClusterWorld): string {
  const groups = Array.from({ length: world.groupCount }, (_, id) => id);
  return groups.map((id) => world.up.find((node) => node.leads(id))?.id ?? 0).join(" ");
}

/** Waits for these leaders, and checks that no election follows. */
function expectLeaders(world: ClusterWorld, expected: string): void {
  world.until(`the leaders are ${expected}`, () => leaders(world) === expected, 10_000);
  const ballots = (): unknown =>
    expected.split(" ").map((_, id) => world.leader(id).group(id).paxos.ballot);
  const before = ballots();
  world.pass(4 * timings.steadyMs);
  assert.equal(ballots(), before, `the leaders changed to ${leaders(world)}`);
}

function status(world: ClusterWorld): string {
  const [first, ...others] = world.up.flatMap(
    ({ core }) => readStatus(statusReply(core.status())) ?? [],
  );
  assert.ok(first);
  return statusText(viewCluster(first, others));
}

suite("cluster/leader-preference", (test) => {
  test("leaders spread over the preferred nodes, fall back without them, and return", () => {
    const world = ClusterWorld.ready({ nodes: 5, groups: 4, timings });
    assert.is(run(world, 1, "paxos.prefer node 5 4"), "OK");
    expectLeaders(world, "4 5 4 5");
    assert.match(status(world), "preferred leaders: nodes 4, 5\n");

    world.node(4).kill();
    expectLeaders(world, "5 5 5 5");
    world.node(5).kill();
    world.pass(5_000);
    assert.match(leaders(world), /^1 2 3 [123]$/);

    for (const node of world.up) node.kill();
    for (const node of world.nodes) node.start();
    world.pass(10_000);
    expectLeaders(world, "4 5 4 5");

    assert.is(run(world, 2, "paxos.prefer none"), "OK");
    assert.equal(shown(world, 3), { nodes: [], zones: [] });
    expectLeaders(world, "1 2 3 4");
    assert.not.match(status(world), "preferred");
  });

  test("a preferred zone tracks its current nodes, and a restarted node knows the zone of a node that is down", () => {
    const zones: Record<NodeId, string> = { 1: "west", 2: "west", 3: "east", 4: "east", 5: "east" };
    const world = ClusterWorld.ready({ nodes: 5, groups: 4, zones, timings });
    assert.is(run(world, 1, "paxos.prefer zone east"), "OK");
    expectLeaders(world, "3 4 5 3");
    assert.match(status(world), "preferred leaders: zone east (nodes 3, 4, 5)\n");

    world.node(3).kill();
    restart(world.node(4));
    world.pass(5_000);
    assert.match(leaders(world), /^[45] 4 5 [45]$/);
    expectLeaders(world, leaders(world));

    assert.is(run(world, 1, "paxos.removenode 3"), "OK");
    zones[5] = "west";
    restart(world.node(5));
    expectLeaders(world, "4 4 4 4");
    assert.equal(shown(world, 2), { nodes: [4], zones: ["east"] });
  });

  test("a stopping leader chooses a preferred successor, and a failing disk gets no groups", () => {
    const world = ClusterWorld.ready({ nodes: 5, groups: 1, timings });
    assert.is(run(world, 1, "paxos.prefer node 3 5"), "OK");
    expectLeaders(world, "3");

    world.node(3).core.stop(() => undefined);
    world.until("another node leads", () => world.ledByAnother(0, world.node(3)), 100);
    assert.is(leaders(world), "5");
    world.node(3).kill();

    world.node(5).disk.failing = "no space left on device";
    world.node(1).write(0, setNx("a", "b"));
    expectLeaders(world, "1");
    world.node(5).disk.failing = null;
    expectLeaders(world, "5");
  });

  test("each further crash of a leader doubles its wait for a handback, and a graceful stop does not", () => {
    const waits = (isGraceful: boolean): number[] => {
      const world = ClusterWorld.ready({ groups: 1, timings });
      const node = world.node(1);
      world.until("node 1 leads", () => node.leads(0));
      return Array.from({ length: 4 }, () => {
        world.pass(100);
        if (isGraceful) node.core.stop(() => node.kill());
        else node.kill();
        world.until("node 1 is down", () => !node.isUp);
        const downMs = world.clock.monotonicMs();
        world.pass(100);
        node.start();
        world.until("node 1 leads again", () => node.leads(0));
        return Math.floor((world.clock.monotonicMs() - downMs) / timings.steadyMs);
      });
    };
    assert.equal(waits(false), [1, 2, 4, 8]);
    assert.equal(waits(true), [1, 1, 1, 1]);
  });

  test("a stopping node gets no group back", () => {
    const world = ClusterWorld.ready({ nodes: 3, groups: 1, timings });
    expectLeaders(world, "1");
    const { ballot } = world.node(1).group(0).paxos;
    world.node(1).write(0, setNx("a", "b"));

    world.node(2).core.stop(() => undefined);
    assert.is(run(world, 1, "paxos.prefer node 2"), "OK");

    expectLeaders(world, "1");
    assert.is(world.node(1).group(0).paxos.ballot, ballot);
  });

  for (const hasOpenEntry of [false, true]) {
    test(`a leader whose successor ends during the transfer resumes without a timeout, ${hasOpenEntry ? "before" : "after"} it has stepped down`, () => {
      const world = ClusterWorld.ready({ nodes: 3, groups: 1, timings });
      expectLeaders(world, "1");
      const group = world.node(1).group(0);
      if (hasOpenEntry) group.openEntry();
      assert.ok(group.handOver(2));
      assert.is(group.paxos.isLeader, hasOpenEntry);

      world.node(2).kill();
      world.pass(150);

      assert.ok(group.paxos.canPropose());
    });
  }

  test("the only preferred node can be removed, which clears the preference", () => {
    const world = ClusterWorld.ready({ nodes: 4, groups: 2, timings });
    assert.is(run(world, 1, "paxos.prefer node 4"), "OK");
    expectLeaders(world, "4 4");

    assert.is(run(world, 1, "paxos.removenode 4"), "OK");

    expectLeaders(world, "1 2");
    assert.equal(shown(world, 1), { nodes: [], zones: [] });
  });

  test("with placement, a preferred node leads only the groups that it hosts", () => {
    const world = placedWorld({ timings });
    assert.is(run(world, 6, "paxos.prefer node 3"), "OK");
    expectLeaders(world, "3 5");

    moveTo(world, [3, 4, 5]);
    expectLeaders(world, "3 3");
    moveTo(world, [4, 5, 6]);
    world.pass(5_000);
    expectLeaders(world, "3 5");
  });

  test("after a split, each cluster keeps its own preferred nodes", () => {
    const split = new SplitWorld({ timings: { ...timings, balanceMs: 500 } });
    const { world } = split;
    assert.is(run(world, 1, "paxos.prefer node 2 6"), "OK");
    split.complete(1);
    world.pass(5_000);

    assert.equal(
      [shown(world, 1), shown(world, 4)],
      [2, 6].map((id) => ({ nodes: [id], zones: [] })),
    );
    assert.equal(
      world.up.filter((node) => node.leads(0)).map(({ id }) => id),
      [2, 6],
    );
  });

  test("PAXOS.HANDOVER overrides the leader preference until the leader or the preference changes", () => {
    const world = ClusterWorld.ready({ groups: 2, timings });
    expectLeaders(world, "1 2");
    // Node 3 learns of the new preference only after it has taken over.
    assert.is(run(world, 1, "paxos.prefer node 1"), "OK");
    assert.is(run(world, 2, "paxos.handover 1 3"), "OK");
    expectLeaders(world, "1 3");
    assert.match(status(world), "leader chosen by PAXOS.HANDOVER: group 1\n");

    assert.is(run(world, 1, "paxos.prefer none"), "OK");
    expectLeaders(world, "1 2");

    assert.is(run(world, 2, "paxos.handover 0 2"), "OK");
    assert.is(run(world, 2, "paxos.handover 1 2"), "OK");
    expectLeaders(world, "2 2");
    assert.match(status(world), "leader chosen by PAXOS.HANDOVER: group 0\n");
    restart(world.node(2));
    world.pass(2_000);
    expectLeaders(world, "1 2");
    assert.not.match(status(world), "HANDOVER");
  });

  test("unknown nodes, unknown zones and bad arguments get errors", () => {
    const world = ClusterWorld.ready({ groups: 1, zones: { 1: "a", 2: "b" } });
    assert.match(run(world, 1, "paxos.prefer node 1 9"), /^ERR node 9 /);
    assert.match(run(world, 1, "paxos.prefer zone a A"), "the zones are a, b");
    assert.match(run(world, 1, "paxos.prefer zone "), "the zones are a, b");
    assert.equal(shown(world, 2), { nodes: [], zones: [] });
    for (const line of ["1", "node", "node x", "node 0", "node 256", "none 1", "zone", "rack a"]) {
      assert.is(parsePrefer(["paxos.prefer", ...line.split(" ")]).kind, "error", line);
    }
  });
});

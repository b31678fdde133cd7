/** The agent's preference for near nodes, in virtual time. */
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { suite } from "../support/suite.ts";
import type { FakeNode } from "./fake-nodes.ts";
import { FakeCluster, VirtualAgent } from "./fake-nodes.ts";

/** Starts agents whose applications connect at once. `node0` is at the first distance. */
function started(roundTripsMs: readonly number[], count = 6) {
  const cluster = new FakeCluster(roundTripsMs.length);
  for (const [index, node] of cluster.nodes.entries()) node.roundTripMs = roundTripsMs[index] ?? 0;
  const agents = Array.from({ length: count }, (_, at) => new VirtualAgent(cluster, `agent ${at}`));
  const clients = agents.map((agent) => agent.connect("a"));
  const used = (): number[] => [...new Set(agents.map(({ node }) => node.id - 1))].sort();
  const switches = (): number => agents.flatMap((agent) => agent.switches).length;
  return { cluster, agents, clients, used, switches, first: cluster.node("node0") };
}

const times = (count: number, ms: number): number[] => Array.from({ length: count }, () => ms);

function restart(cluster: FakeCluster, node: FakeNode): void {
  node.kill();
  cluster.pass(500);
  node.isUp = true;
}

suite("agent: the nearest node", (test) => {
  for (const farMs of [2, 30]) {
    test(`a node that answers last at the start gets the connections, if the others are ${farMs} ms away`, () => {
      const { cluster, clients, used, first } = started([0.2, farMs, farMs]);
      first.freeze(200);
      cluster.pass(2_000);
      for (const client of clients) client.send("b");
      cluster.pass(1);

      assert.equal([used(), clients.every(({ received }) => received === "ab")], [[0], true]);
    });
  }

  test("an idle agent does not try a far node first", () => {
    const { cluster } = started([0.2, 2, 30], 0);
    const agents = times(9, 0).map((_, at) => new VirtualAgent(cluster, `agent ${at}`));
    cluster.pass(3_000);

    for (const { switches } of agents) assert.equal(switches.map(({ to }) => to).join(), "node0");
  });

  test("a near node that is busy for most of the time is found, and kept", () => {
    const { cluster, used, switches, first } = started([0.2, 2, 2]);
    const random = new Prng("busy");
    const work = (forMs: number): void => {
      for (const endMs = cluster.events.nowMs + forMs; cluster.events.nowMs < endMs;) {
        const busyMs = random.between(5, 15);
        first.freeze(busyMs);
        cluster.pass(busyMs + 4);
      }
    };
    work(3_000);
    const early = [used(), switches()];
    work(70_000);

    assert.equal(early, [[0], switches()]);
  });

  test("agents spread over the nodes that are about equally near", () => {
    for (const roundTripsMs of [
      [0.1, 0.3, 0.5, 2],
      [30, 33, 36, 60],
    ]) {
      const { cluster, used } = started(roundTripsMs, 12);
      cluster.pass(65_000);

      assert.equal(used(), [0, 1, 2]);
    }
  });

  for (const size of [3, 7]) {
    test(`agents take the next nearest of ${size} nodes during a restart, and return once`, () => {
      const { cluster, used, switches, first } = started([0.2, 2, ...times(size - 2, 30)], 3);
      cluster.pass(11_000);
      const before = switches();
      restart(cluster, first);
      cluster.pass(9_000);
      // An agent ends its search at a near node, so it may not know the next nearest one yet.
      if (size === 3) assert.equal(used(), [1]);
      assert.not(used().includes(0));
      cluster.pass(15_000);

      assert.equal([used(), switches()], [[0], before + 2 * 3]);
    });
  }

  test("a near node that keeps failing gets no agent back", () => {
    const { cluster, switches, first } = started([0.2, 2, 2], 3);
    cluster.pass(11_000);
    const before = switches();
    for (let round = 0; round < 5; round += 1) {
      restart(cluster, first);
      cluster.pass(8_000);
    }

    assert.is(switches(), before + 3);
  });

  test("the one near node of 15 is found, and only three links remain", () => {
    const { cluster, agents, used } = started([0.2, ...times(14, 30)], 4);
    cluster.pass(5_000);
    assert.equal(used(), [0]);

    cluster.pass(5_000);
    const links = cluster.nodes.reduce((sum, { connections }) => sum + connections, 0);
    assert.is(links, 3 * agents.length);
  });

  test("a near node is found although it was down, or busy, during the search", () => {
    for (const spoil of [{ isUp: false }, { roundTripMs: 9 }]) {
      const { cluster, first } = started(times(6, 2), 0);
      Object.assign(first, spoil);
      const agent = new VirtualAgent(cluster);
      cluster.pass(10_000);
      Object.assign(first, { isUp: true, roundTripMs: 0.2 });
      cluster.pass(30_000);

      assert.is(agent.node.id, first.id);
    }
  });

  test("an agent searches only if a node could be nearer, and then rarely", () => {
    const laterDials = [0.3, 5].map((roundTripMs) => {
      const { cluster } = started(times(7, roundTripMs), 1);
      cluster.pass(10_000);
      for (const node of cluster.nodes) node.dials = 0;
      cluster.pass(200_000);
      return cluster.nodes.reduce((sum, { dials }) => sum + dials, 0);
    });

    assert.equal(laterDials, [0, 4]);
  });

  test("one link leads out of the nearest zone, so that its loss causes a short pause", () => {
    const { cluster, clients } = started([...times(4, 1), ...times(4, 5)], 3);
    cluster.pass(10_000);
    for (const node of cluster.nodes.slice(0, 4)) node.freeze(5_000);
    for (const client of clients) client.send("b");
    cluster.pass(400);

    for (const { received } of clients) assert.is(received, "ab");
  });

  test("a distance that varies around the margin switches an agent at most once, and a longer route is noticed", () => {
    const { cluster, agents, used, first } = started([10, 12.5], 3);
    cluster.pass(65_000);
    const before = agents.map(({ switches }) => switches.length);
    for (const roundTripMs of [13.5, 12.5, 13.5]) {
      cluster.node("node1").roundTripMs = roundTripMs;
      cluster.pass(700_000);
    }
    const added = agents.map(({ switches }, index) => switches.length - (before[index] ?? 0));
    assert.equal([Math.max(...added), used()], [1, [0]]);

    first.roundTripMs = 40;
    cluster.pass(700_000);
    assert.equal(used(), [1]);
  });
});

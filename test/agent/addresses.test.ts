/** Which addresses an agent uses, in virtual time: behind a load balancer, after a reload, and when it follows the nodes. */
import * as assert from "uvu/assert";
import { AGENT_PATIENCE_MS } from "../../src/base/limits.ts";
import { Prng } from "../../src/base/prng.ts";
import { suite } from "../support/suite.ts";
import type { FakeNode } from "./fake-nodes.ts";
import { BALANCER, FakeCluster, identityOfName, VirtualAgent } from "./fake-nodes.ts";

const addressesOf = (nodes: readonly FakeNode[]): string[] => nodes.map(({ address }) => address);

const knownBy = ({ log }: VirtualAgent) =>
  log.findLast((event) => event.kind === "nodes-learnt")?.known ?? null;

/** Makes the nodes the members of a cluster. */
function form(
  nodes: readonly FakeNode[],
  cluster = "one",
  splitClusters: readonly string[] = [],
): void {
  for (const node of nodes) {
    node.become({ cluster });
    node.announce(addressesOf(nodes), splitClusters);
  }
}

/** Makes the nodes the members of a cluster that is restored from the first one. */
function restore(nodes: readonly FakeNode[]): void {
  for (const node of nodes) node.identity = { replaces: [identityOfName("one")] };
  form(nodes, "two");
}

/** Six machines. The first three are the cluster, and the agent's configuration lists them. */
function started(followsNodes: boolean, seed = "agent") {
  const cluster = new FakeCluster(6, 6379);
  const [first, second] = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)];
  form(first);
  const start = (earlier: VirtualAgent | null, listed = first): VirtualAgent => {
    const known = earlier === null ? null : knownBy(earlier);
    return new VirtualAgent(cluster, seed, { addresses: addressesOf(listed), followsNodes, known });
  };
  const agent = start(null);
  cluster.pass(300);
  const client = agent.connect("SUBSCRIBE");
  cluster.pass(3_000);
  return { cluster, first, second, agent, client, start };
}

suite("agent: one address", (test) => {
  test("the links through a load balancer reach different nodes", () => {
    for (let seed = 0; seed < 10; seed += 1) {
      const [cluster, random] = [new FakeCluster(), new Prng(`balancer ${seed}`)];
      let dials = 0;
      cluster.balance = () =>
        (dials += 1) <= 3 ? cluster.node("node0") : random.pick(cluster.nodes);
      const agent = new VirtualAgent(cluster, `agent ${seed}`, { addresses: [BALANCER] });
      const client = agent.connect("a");
      cluster.pass(4_000);
      cluster.node("node0").freeze(10_000);
      client.send("b");
      cluster.pass(400);

      assert.is(client.received, "ab");
    }
  });

  test("the agent outweighs a lead of 16 at a balancer by least connections, and keeps only two links", () => {
    for (const lead of [2, 9, 16, 1_000]) {
      const cluster = new FakeCluster(2);
      const [idle, busy] = [cluster.node("node0"), cluster.node("node1")];
      let most = 0;
      cluster.balance = () => {
        most = Math.max(most, idle.connections + 1);
        return idle.connections <= busy.connections + lead ? idle : busy;
      };
      new VirtualAgent(cluster, "agent", { addresses: [BALANCER] }).connect("a");
      cluster.pass(2_000);

      assert.equal([idle.connections, busy.connections], lead <= 16 ? [1, 1] : [2, 0]);
      assert.is(most, 2 + Math.min(lead, 16));
    }
  });

  test("an address with only one node is dialled ever more rarely, and no stream switches", () => {
    const cluster = new FakeCluster(1);
    let dials = 0;
    cluster.balance = () => ((dials += 1), cluster.node("node0"));
    new VirtualAgent(cluster, "agent", { addresses: [BALANCER] }).connect("SUBSCRIBE");
    cluster.pass(100_000);
    dials = 0;
    cluster.pass(100_000);

    assert.ok(dials >= 1 && dials <= 4, `${dials} dials`);
    assert.is(cluster.node("node0").opened.length, 1);
  });
});

suite("agent: new addresses", (test) => {
  test("the old addresses serve until a new one works, and are then left", () => {
    const { cluster, first, second, agent, client } = started(false);
    for (const node of second) node.kill();
    agent.core.configure(addressesOf(second), false);
    cluster.pass(10_000);
    assert.ok(first.includes(agent.node) && agent.core.isReady);

    for (const node of second) node.isUp = true;
    cluster.pass(6_000);
    assert.equal(
      addressesOf(cluster.nodes.filter(({ isConnected }) => isConnected)),
      addressesOf(second),
    );
    assert.equal([agent.node.opened.length, client.isClosed], [1, false]);
  });

  test("a password that comes with new addresses is sent only if those lead to the same cluster", () => {
    for (const followsNodes of [false, true]) {
      for (const name of ["one", "two"]) {
        const { cluster, second, agent } = started(followsNodes);
        form(second, name);
        agent.login = { user: "shop", password: "changed" };
        agent.core.configure(addressesOf(second), followsNodes);
        cluster.pass(3_000);
        const client = agent.connect("a");
        cluster.pass(100);

        const isSent = JSON.stringify(cluster.nodes.map(({ frames }) => frames)).includes(
          "changed",
        );
        assert.equal([client.received, isSent], ["a", name === "one"]);
      }
    }
  });

  test("the addresses of another cluster take effect only at a restart", () => {
    const { cluster, first, second, agent, start } = started(true);
    form(second, "two");
    agent.core.configure(addressesOf(second), true);
    form(first.slice(1));
    cluster.pass(10_000);
    assert.ok(first.includes(agent.node));
    assert.match(JSON.stringify(agent.log), "it belongs to cluster two");

    const restarted = start(agent, second);
    cluster.pass(100);
    assert.ok(second.includes(restarted.node));
  });
});

suite("agent: following the nodes", (test) => {
  function replaced() {
    const scene = started(true);
    form(scene.cluster.nodes);
    scene.cluster.pass(100);
    for (const node of scene.first) node.kill();
    form(scene.second);
    scene.cluster.pass(3_000);
    return scene;
  }

  test("a node that is down is the agent's last problem, until it has left the cluster", () => {
    const { cluster, first, agent } = started(true);
    const [gone] = first;
    gone?.kill();
    cluster.pass(3_000);
    assert.match(agent.core.selfReport().problem, `cannot use ${gone?.address}`);
    form(cluster.nodes.slice(1, 4));
    cluster.pass(3_000);

    assert.is(agent.core.selfReport().problem, "");
  });

  test("agents spread over added nodes only if they follow", () => {
    for (const followsNodes of [true, false]) {
      const { cluster, first } = started(followsNodes);
      const options = { addresses: addressesOf(first), followsNodes };
      const agents = Array.from(
        { length: 30 },
        (_, index) => new VirtualAgent(cluster, `agent ${index}`, options),
      );
      for (const agent of agents) agent.connect("a");
      cluster.pass(1_000);
      form(cluster.nodes);
      cluster.pass(62_000);

      assert.is(new Set(agents.map(({ node }) => node)).size, followsNodes ? 6 : 3);
    }
  });

  test("an agent keeps up with nodes that restart at new IP addresses, which DNS does not have yet", () => {
    const { cluster, first, client } = started(true);
    const announce = (): void => {
      for (const node of first) {
        const ips = first.map((peer) => (peer === node || !peer.isUp ? "" : (peer.newIp ?? "old")));
        node.announce(addressesOf(first), [], ips);
      }
    };
    for (const node of first) {
      node.kill();
      node.newIp = `10.0.0.${node.id}`;
      announce();
      cluster.pass(1_500);
      node.isUp = true;
      announce();
      client.send("a");
      cluster.pass(1_500);
    }
    client.send("b");
    cluster.pass(10);

    assert.equal([client.received, client.isClosed], ["SUBSCRIBEaaab", false]);
  });

  test("a restarted agent finds its cluster, although another has taken the configured addresses", () => {
    const { cluster, first, second, agent, client, start } = replaced();
    form(first, "two");
    for (const node of first) node.isUp = true;
    for (const node of second) node.freeze(500);
    const restarted = start(agent);
    cluster.pass(3 * AGENT_PATIENCE_MS);

    assert.not(client.isClosed);
    assert.ok(
      restarted.core.isReady &&
        restarted.switches.every(({ to }) => addressesOf(second).includes(to)),
    );
  });

  test("after a network outage, another cluster at the configured addresses does not win by answering first", () => {
    const { cluster, first, second, agent, start } = replaced();
    form(first, "two");
    for (const node of first) node.isUp = true;
    for (const node of first) node.freeze(12_000);
    for (const node of second) node.freeze(14_000);
    const agents = [agent, start(agent)];
    cluster.pass(25_000);

    assert.equal(
      agents.map(({ core, node }) => core.isReady && second.includes(node)),
      [true, true],
    );
  });

  test("a cluster that is restored at the configured addresses replaces the learnt one", () => {
    const { cluster, first, second, agent } = replaced();
    for (const node of second) node.kill();
    cluster.pass(20_000);
    restore(first);
    for (const node of first) node.isUp = true;
    cluster.pass(AGENT_PATIENCE_MS + 3_000);

    assert.ok(agent.core.isReady && first.includes(agent.node));
  });

  test("announced addresses that are unreachable or belong to another cluster get no stream", () => {
    for (const spoil of [
      (node: FakeNode) => node.freeze(100_000),
      (node: FakeNode) => node.become({ cluster: "two" }),
    ]) {
      const { cluster, first, second, agent, client, start } = started(true);
      second.forEach(spoil);
      for (const node of first) node.announce(addressesOf(second));
      cluster.pass(70_000);
      agent.node.freeze(1_000);
      client.send("b");
      const fresh = start(agent).connect("c");
      cluster.pass(400);

      assert.equal(
        [client.received, fresh.received, second.flatMap(({ opened }) => opened)],
        ["SUBSCRIBEb", "c", []],
      );
    }
  });

  test("a cluster that is restored at the learnt addresses gets only new connections", () => {
    const { cluster, second, agent, client } = replaced();
    for (const node of second) node.kill();
    restore(second);
    for (const node of second) node.isUp = true;
    cluster.pass(AGENT_PATIENCE_MS + 3_000);
    const fresh = agent.connect("b");
    cluster.pass(100);

    assert.equal([client.isClosed, fresh.received, knownBy(agent)?.cluster], [true, "b", "two"]);
  });

  test("during a split, only the configured addresses are used", () => {
    const { cluster, first, second, client } = replaced();
    for (const node of first) node.isUp = true;
    for (const node of cluster.nodes) node.announce([]);
    cluster.pass(6_000);

    assert.equal([second.some(({ isConnected }) => isConnected), client.isClosed], [false, false]);
  });

  for (const [own, other] of [
    ["one", "two"],
    ["two", "one"],
  ] as const) {
    test(`an agent that has missed a split ends in cluster ${own} with its configured nodes, also after a restart`, () => {
      for (let seed = 0; seed < 8; seed += 1) {
        const { cluster, first, second, agent, start } = started(true, `agent ${seed}`);
        form(cluster.nodes);
        cluster.pass(4_000);
        const leaving = own === "two" ? first : second;
        const origin = {
          ancestors: [identityOfName("one")],
          founders: leaving.map(({ id }) => id),
        };
        for (const node of leaving) node.identity = origin;
        form(first, own, [other]);
        form(second, other, [own]);
        const agents = [agent, start(agent)];
        cluster.pass(2 * AGENT_PATIENCE_MS);

        for (const each of agents) {
          assert.ok(each.core.isReady && first.includes(each.node));
          assert.equal([knownBy(each)?.cluster, knownBy(each)?.nodes], [own, addressesOf(first)]);
        }
      }
    });
  }
});

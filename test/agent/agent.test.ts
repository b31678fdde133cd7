/** The agent's choice of nodes, in virtual time. The simulator's `--agents` covers its streams. */
import * as assert from "uvu/assert";
import { LATEST_REVISION } from "../../src/agent/frames.ts";
import { AGENT_PATIENCE_MS } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";
import type { FakeNode } from "./fake-nodes.ts";
import { FakeCluster, VirtualAgent } from "./fake-nodes.ts";

/** Starts an agent with one connection, which has its first reply. */
function started(prepare: (node: FakeNode, index: number) => void = () => undefined, size = 3) {
  const cluster = new FakeCluster(size);
  cluster.nodes.forEach(prepare);
  const agent = new VirtualAgent(cluster);
  cluster.pass(300);
  const client = agent.connect("a");
  cluster.pass(1_500);
  return { cluster, agent, client };
}

/** Freezes the agent's node, and returns how long a request then takes. */
function pauseOf({ cluster, agent, client }: ReturnType<typeof started>, frozenMs: number): number {
  const { length } = client.received;
  agent.node.freeze(frozenMs);
  client.send("x");
  let ms = 0;
  for (; client.received.length === length && ms < 10_000; ms += 5) cluster.pass(5);
  cluster.pass(Math.max(0, frozenMs - ms) + 200);
  return ms;
}

suite("agent: switching", (test) => {
  test("agents spread over the nodes, and return gradually to a restarted one", () => {
    const cluster = new FakeCluster();
    const agents = Array.from(
      { length: 24 },
      (_, index) => new VirtualAgent(cluster, `agent ${index}`),
    );
    const count = (node: FakeNode): number => agents.filter((agent) => agent.node === node).length;
    cluster.pass(300);
    for (const agent of agents) agent.connect("a");
    const before = cluster.nodes.map(count);
    const [node, share = 0] = [cluster.node("node0"), before[0]];
    assert.ok(
      before.every((agentCount) => agentCount >= 4),
      before.join(),
    );

    node.kill();
    cluster.pass(100);
    node.isUp = true;
    cluster.pass(9_000);
    assert.is(count(node), 0);
    cluster.pass(26_000);
    assert.ok(count(node) > 0 && count(node) < share, `${count(node)} of ${share}`);
    cluster.pass(30_000);
    assert.equal(cluster.nodes.map(count), before);
  });

  test("a switch avoids a node that has just restarted, because it lacks recent messages", () => {
    const cluster = new FakeCluster();
    const agents = Array.from(
      { length: 24 },
      (_, index) => new VirtualAgent(cluster, `agent ${index}`),
    );
    const [failing, restarted, other] = [
      cluster.node("node0"),
      cluster.node("node1"),
      cluster.node("node2"),
    ];
    cluster.pass(3_000);
    const switching = agents.filter((agent) => agent.node === failing);
    for (const agent of agents) agent.connect("a");
    restarted.kill();
    cluster.pass(50);
    restarted.isUp = true;
    cluster.pass(1_000);

    failing.kill();
    cluster.pass(100);

    assert.ok(switching.length >= 4);
    assert.ok(switching.every((agent) => agent.node === other));
  });

  test("each false alarm doubles the patience up to a limit, and calm restores it", () => {
    const scene = started();
    const steps = [600, 900, 1_400, 2_200, 2_200].map((ms) => Math.floor(pauseOf(scene, ms) / 200));
    assert.equal(steps, [1, 2, 4, 8, 8]);

    scene.cluster.pass(91_000);
    assert.ok(pauseOf(scene, 600) < 400);
  });

  test("a real failure leaves the patience unchanged", () => {
    const scene = started();
    for (let round = 0; round < 3; round += 1) assert.ok(pauseOf(scene, 2_000) < 400);
  });

  test("a node that reports a burst gets time to apply it, but only that once", () => {
    const scene = started();
    const { length } = scene.agent.switches;
    scene.agent.node.reportBusy(6);
    pauseOf(scene, 900);
    assert.is(scene.agent.switches.length, length);

    scene.cluster.pass(2_000);
    assert.ok(pauseOf(scene, 2_000) < 400);
  });

  test("large unanswered requests do not delay a switch", () => {
    const scene = started();
    scene.agent.connect("b".repeat(200_000));

    assert.ok(pauseOf(scene, 2_000) < 400);
  });

  test("a busy node that freezes is left after two seconds", () => {
    const scene = started();
    scene.agent.node.reportBusy(100);

    assert.is(Math.floor(pauseOf(scene, 4_000) / 200), 10);
  });

  test("short bursts do not add up", () => {
    const scene = started();
    for (let second = 0; second < 20; second += 1) {
      scene.agent.node.reportBusy(1);
      scene.cluster.pass(1_000);
    }

    assert.ok(pauseOf(scene, 2_000) < 400);
  });

  test("a node may wait longer for its leader while another node is busy, but not for ever", () => {
    const { cluster, agent } = started();
    const { node } = agent;
    const stall = (stalledMs: number): void => {
      node.become({ stalledMs });
      for (let ms = 0; ms < 2_000; ms += 100) {
        cluster.nodes.find((other) => other !== node)?.reportBusy(6);
        cluster.pass(100);
      }
    };
    stall(800);
    assert.is(agent.node, node);

    stall(2_000);
    assert.is.not(agent.node, node);
  });

  test("a node gets a second to find the new leader while another node is busy", () => {
    const { cluster, agent } = started();
    const { node } = agent;
    const pass = (forMs: number): void => {
      for (let ms = 0; ms < forMs; ms += 100) {
        cluster.nodes.find((other) => other !== node)?.reportBusy(1);
        cluster.pass(100);
      }
    };
    node.become({ state: "unready" });
    pass(800);
    assert.is(agent.node, node);

    pass(2_000);
    assert.is.not(agent.node, node);
  });

  test("a node gets time to resume many streams, but only that once", () => {
    const scene = started();
    const { cluster, agent } = scene;
    const clients = Array.from({ length: 2_000 }, () => agent.connect("b"));
    cluster.pass(100);
    const { length } = agent.switches;
    agent.node.freeze(10_000);
    for (const client of clients) client.send("c");
    while (agent.switches.length === length) cluster.pass(5);
    pauseOf(scene, 800);
    assert.is(agent.switches.length, length + 1);

    cluster.pass(1_000);
    assert.ok(pauseOf(scene, 2_000) < 400);
  });

  test("an agent returns to its preferred node only when no node is busy", () => {
    const { cluster, agent } = started();
    const preferred = agent.node;
    preferred.kill();
    cluster.pass(100);
    preferred.isUp = true;
    for (let second = 0; second < 70; second += 1) {
      agent.node.reportBusy(1);
      cluster.pass(1_000);
    }
    assert.is.not(agent.node, preferred);

    cluster.pass(4_000);
    assert.is(agent.node, preferred);
  });

  test("a switch that has not helped doubles the patience", () => {
    const { cluster, agent, client } = started(undefined, 5);
    for (let switches = 0; switches < 2; switches += 1) {
      agent.node.freeze(2_000);
      client.send("b");
      cluster.pass(400);
    }
    cluster.pass(3_000);

    assert.is(Math.floor(pauseOf({ cluster, agent, client }, 2_000) / 200), 2);
  });

  test("the agent stays while no other node does better", () => {
    const { cluster, agent, client } = started();
    const { length } = agent.switches;
    for (const node of cluster.nodes) node.freeze(2_000);
    client.send("b");
    cluster.pass(2_100);
    for (const node of cluster.nodes) node.become({ stalledMs: 1_000 });
    cluster.pass(3_000);

    assert.equal([agent.switches.length, client.received], [length, "ab"]);
  });

  test("an election causes no switch to a new link, whose node has only begun to wait", () => {
    for (let phaseMs = 0; phaseMs < 50; phaseMs += 5) {
      const { cluster, agent, client } = started(undefined, 4);
      const { node } = agent;
      const spare = cluster.nodes.find(({ isConnected }) => !isConnected);
      client.send("SUBSCRIBE");
      for (const each of cluster.nodes) if (each !== spare) each.become({ stalledMs: 500 });
      cluster.pass(300);
      cluster.nodes.find((each) => each !== node && each !== spare)?.kill();
      // The node's first check starts shortly after the agent has dialled it.
      for (let ms = 0, waitedMs = -phaseMs; ms < 1_000; ms += 1) {
        if (spare?.isConnected) spare.become({ stalledMs: Math.max(0, ++waitedMs) });
        cluster.pass(1);
      }

      assert.equal([spare?.isConnected, agent.node.id], [true, node.id]);
    }
  });

  test("a pause of the agent itself causes no switch", () => {
    const { cluster, agent, client } = started();
    const { length } = agent.switches;
    client.send("b");
    cluster.pass(0.1);
    agent.process.pause(8_000_000);
    cluster.pass(9_000);

    assert.equal([agent.switches.length, client.received, client.isClosed], [length, "ab", false]);
  });

  test("a subscriber that sends nothing leaves a frozen node within half a second", () => {
    for (let phaseMs = 0; phaseMs < 1_000; phaseMs += 130) {
      const { cluster, agent, client } = started();
      client.send("SUBSCRIBE");
      cluster.pass(500 + phaseMs);
      const frozen = agent.node;
      frozen.freeze(3_000);
      cluster.pass(500);

      assert.is(agent.node.opened.length, 1);
      assert.is.not(agent.node, frozen);
    }
  });

  test("a request waits five seconds for a node, and an idle connection stays open", () => {
    const { cluster, agent, client } = started();
    for (const node of cluster.nodes) node.kill();
    cluster.pass(10);
    const waiting = agent.connect("b");
    cluster.pass(AGENT_PATIENCE_MS - 50);
    assert.not(waiting.isClosed);
    cluster.pass(100);
    assert.ok(waiting.isClosed);

    client.send("c");
    cluster.pass(3_000);
    cluster.node("node1").isUp = true;
    cluster.pass(500);
    assert.equal([client.received, client.isClosed], ["ac", false]);
  });

  test("a resumed stream gets the agent's new password, but keeps its user", () => {
    const cluster = new FakeCluster();
    const agent = new VirtualAgent(cluster);
    const logins = [
      { user: "ann", password: "old" },
      { user: "ann", password: "new" },
      { user: "bob", password: "other" },
    ];
    const client = agent.connect("");
    const used = logins.map((login) => {
      agent.login = login;
      client.send("a");
      cluster.pass(300);
      const node = cluster.nodes.find(({ isUp, opened }) => isUp && opened.length > 0);
      node?.kill();
      return node?.opened[0]?.login;
    });

    assert.equal(used, [logins[0], logins[1], logins[1]]);
  });

  test("a stream names its application only to a node that knows the field", () => {
    const named = [5, 6].map((revision) => {
      const { agent } = started((node) => (node.revision = revision));
      return agent.node.opened.map(({ application }) => application);
    });
    assert.equal(named, [[undefined], ["shop"]]);
  });
});

suite("agent: unusable nodes", (test) => {
  test("a node of another cluster is never used, even if all others fail", () => {
    const { cluster, agent, client } = started((node, index) => void (node.isUp = index > 0));
    const foreign = cluster.node("node0");
    foreign.become({ cluster: "two" });
    foreign.isUp = true;
    cluster.pass(3_000);
    assert.match(JSON.stringify(agent.log), "it belongs to cluster two");

    for (const node of cluster.nodes.slice(1)) node.kill();
    cluster.pass(10_000);
    client.send("b");
    cluster.pass(10_000);
    assert.equal([foreign.opened, client.received, agent.core.isReady], [[], "a", false]);
  });

  for (const [title, prepare, problem] of [
    ["a server without links", { revision: 0 }, "upgrade the nodes before the agents"],
    ["a node that names no revision", { revision: 1 }, "upgrade the nodes before the agents"],
    ["a node of an earlier revision", { revision: 4 }, "upgrade the nodes before the agents"],
    ["a cluster without an identity", { identity: { identity: "" } }, "finish their upgrade"],
  ] as const) {
    test(`${title} is reported once, rarely dialled, and used after its upgrade`, () => {
      const { cluster, agent, client } = started((node) => Object.assign(node, prepare), 2);
      cluster.pass(60_000);
      const problems = agent.log.flatMap((event) =>
        event.kind === "unusable" ? event.problem : [],
      );
      assert.equal(
        problems.map((text) => text.includes(problem)),
        [true, true],
      );
      assert.ok(cluster.nodes.every(({ dials, opened }) => dials < 30 && opened.length === 0));
      assert.equal([client.isClosed, agent.core.isReady], [true, false]);

      for (const node of cluster.nodes) [node.revision, node.identity] = [LATEST_REVISION, {}];
      cluster.pass(10_000);
      const next = agent.connect("b");
      cluster.pass(10);
      assert.is(next.received, "b");
    });
  }
});

suite("agent: stopping", (test) => {
  test("the outstanding replies are delivered first, even across a switch", () => {
    const { cluster, agent, client } = started();
    let stops = 0;
    agent.node.freeze(3_000);
    client.send("b");
    cluster.pass(1);
    agent.core.stop(() => (stops += 1));
    const late = agent.connect("c");
    client.send("d");
    cluster.pass(100);
    assert.equal([stops, client.isClosed, late.isClosed], [0, false, true]);

    cluster.pass(400);
    assert.equal([stops, client.received, client.isClosed], [1, "ab", true]);
    cluster.pass(3_000);
    assert.throws(() => cluster.events.step(), /no event is left/);
  });

  test("an idle connection closes at once, although its node has yet to end the stream", () => {
    const { cluster, agent, client } = started();
    const { node } = agent;
    let stops = 0;
    node.freeze(100);
    agent.core.stop(() => (stops += 1));
    assert.equal([stops, client.isClosed], [0, true]);

    cluster.pass(200);
    assert.equal([stops, node.frames.some(({ kind }) => kind === "end")], [1, true]);
  });

  test("an agent without a node stops when its requests have waited for five seconds", () => {
    const { cluster, agent, client } = started();
    let stops = 0;
    for (const node of cluster.nodes) node.kill();
    client.send("b");
    cluster.pass(10);
    agent.core.stop(() => (stops += 1));
    cluster.pass(AGENT_PATIENCE_MS + 100);

    assert.equal([stops, client.isClosed], [1, true]);
  });
});

/** The agent's choice of nodes, in virtual time. The simulator's `--agents` covers its streams. */
import * as assert from "uvu/assert";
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

const kinds = ({ log }: VirtualAgent): string[] => log.map(({ kind }) => kind);

suite("agent: moving", (test) => {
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

  test("a move avoids a node that has just restarted, because it lacks recent messages", () => {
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
    const moving = agents.filter((agent) => agent.node === failing);
    for (const agent of agents) agent.connect("a");
    restarted.kill();
    cluster.pass(50);
    restarted.isUp = true;
    cluster.pass(1_000);

    failing.kill();
    cluster.pass(100);

    assert.ok(moving.length >= 4);
    assert.ok(moving.every((agent) => agent.node === other));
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
    const { length } = scene.agent.moves;
    scene.agent.node.reportBusy(6);
    pauseOf(scene, 900);
    assert.is(scene.agent.moves.length, length);

    scene.cluster.pass(2_000);
    assert.ok(pauseOf(scene, 2_000) < 400);
  });

  test("large unanswered requests do not delay a move", () => {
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

  test("a move that has not helped doubles the patience", () => {
    const { cluster, agent, client } = started(undefined, 5);
    for (let moves = 0; moves < 2; moves += 1) {
      agent.node.freeze(2_000);
      client.send("b");
      cluster.pass(400);
    }
    cluster.pass(3_000);

    assert.is(Math.floor(pauseOf({ cluster, agent, client }, 2_000) / 200), 2);
  });

  test("the agent stays while no other node does better", () => {
    const { cluster, agent, client } = started();
    const { length } = agent.moves;
    for (const node of cluster.nodes) node.freeze(2_000);
    client.send("b");
    cluster.pass(2_100);
    for (const node of cluster.nodes) node.become({ stalledMs: 1_000 });
    cluster.pass(3_000);

    assert.equal([agent.moves.length, client.received], [length, "ab"]);
  });

  test("an election causes no move to a new link, whose node has only begun to wait", () => {
    for (let phaseMs = 0; phaseMs < 50; phaseMs += 5) {
      const { cluster, agent, client } = started((node) => (node.hasHeartbeats = true), 4);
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

  test("a pause of the agent itself causes no move", () => {
    const { cluster, agent, client } = started();
    const { length } = agent.moves;
    client.send("b");
    cluster.pass(0.1);
    agent.process.pause(8_000_000);
    cluster.pass(9_000);

    assert.equal([agent.moves.length, client.received, client.isClosed], [length, "ab", false]);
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
});

suite("agent: clusters without an identity", (test) => {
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

  test("a node of an older release is not used once the cluster has had receipts", () => {
    const { cluster, agent } = started((node, index) => void (node.isOlderRelease = index === 0));
    for (const node of cluster.nodes.slice(1)) node.kill();
    cluster.pass(10);
    const client = agent.connect("b");
    cluster.pass(10_000);

    assert.equal([cluster.node("node0").relayed, client.isClosed], ["", true]);
  });

  test("[S8] [S10] the next node learns which commands a node of an earlier revision may have started", () => {
    for (const { from, to, expected } of [
      { from: 1, to: 3, expected: [2, 2] },
      { from: 2, to: 3, expected: [0, 2] },
      { from: 3, to: 3, expected: [0, 0] },
      { from: 3, to: 2, expected: [0, undefined] },
    ]) {
      const cluster = new FakeCluster(2);
      const [first, second] = [cluster.node("node0"), cluster.node("node1")];
      [first.hasHeartbeats, second.hasHeartbeats, second.isUp] = [from > 1, true, false];
      [first.revision, second.revision] = [from, to];
      const client = new VirtualAgent(cluster).connect("a");
      cluster.pass(200);
      second.isUp = true;
      first.freeze(4_000);
      client.send("b");
      cluster.pass(3_000);

      const [{ resentThrough, history } = {}] = second.opened;
      assert.is(resentThrough, 2);
      assert.equal([history?.tiedThrough, history?.noBarrierThrough], expected);
    }
  });

  test("a restored cluster gets new connections, but nothing is resent to it", () => {
    const { cluster, agent, client } = started();
    const [survivor, ...restored] = cluster.nodes;
    survivor?.become({ state: "unready" });
    cluster.pass(1_500);
    for (const node of restored) {
      node.kill();
      node.become({ cluster: "two" });
      node.opened.length = 0;
      node.isUp = true;
    }
    cluster.pass(10_000);
    assert.not(kinds(agent).includes("cluster-changed"));

    survivor?.kill();
    cluster.pass(AGENT_PATIENCE_MS + 1_500);
    const fresh = agent.connect("b");
    cluster.pass(10);
    assert.equal([client.isClosed, fresh.received], [true, "b"]);
    assert.equal(
      restored.flatMap(({ opened }) => opened.map(({ restart }) => restart)),
      [0],
    );
  });

  test("after a split, the agent stays with its cluster if it lists one of its nodes", () => {
    const { cluster, agent, client } = started();
    const leaving = agent.node;
    leaving.become({ cluster: "two" });
    cluster.pass(1_500);
    client.send("b");
    cluster.pass(10_000);

    assert.is.not(agent.node, leaving);
    assert.equal([client.received, leaving.opened.length], ["ab", 1]);
  });

  /** Splits off the nodes to which the agent has links, and `further` others. */
  function splitOffLinked(size: number, further: number) {
    const { cluster, agent } = started(undefined, size);
    cluster.pass(1_000);
    const staying = cluster.nodes.filter(({ isConnected }) => !isConnected).slice(further);
    for (const node of cluster.nodes) if (!staying.includes(node)) node.become({ cluster: "two" });
    return { cluster, agent, staying };
  }

  test("a split that takes all linked nodes does not take an agent that lists others", () => {
    const { cluster, agent, staying } = splitOffLinked(9, 3);
    cluster.pass(3 * AGENT_PATIENCE_MS);
    assert.ok(staying.includes(agent.node));

    for (const node of staying) node.kill();
    cluster.pass(3 * AGENT_PATIENCE_MS);
    assert.not(kinds(agent).includes("cluster-changed"));
  });

  test("an agent does not follow a split while half of its addresses are unreachable", () => {
    const { cluster, agent, staying } = splitOffLinked(6, 0);
    for (const node of staying) node.kill();
    cluster.pass(3 * AGENT_PATIENCE_MS);

    assert.not(kinds(agent).includes("cluster-changed"));
  });

  test("an agent that has missed a split does not join the other half during an outage", () => {
    const { cluster, agent } = started(undefined, 6);
    cluster.pass(1_000);
    const staying = cluster.nodes.filter(({ isConnected }) => isConnected);
    for (const node of cluster.nodes) {
      if (staying.includes(node)) node.kill();
      else node.become({ cluster: "two" });
    }
    cluster.pass(3 * AGENT_PATIENCE_MS);

    assert.not(kinds(agent).includes("cluster-changed"));
  });

  test("the agent follows a slow split of its nodes while one of them is down", () => {
    const { cluster, agent } = started();
    cluster.nodes[0]?.kill();
    for (const node of cluster.nodes.slice(1)) {
      node.become({ cluster: "two" });
      cluster.pass(AGENT_PATIENCE_MS + 3_000);
    }

    assert.ok(kinds(agent).includes("cluster-changed"));
  });

  test("the agent follows a split that takes all its nodes while one of them is down", () => {
    const { cluster, agent } = splitOffLinked(3, 0);
    cluster.nodes[0]?.kill();
    cluster.pass(AGENT_PATIENCE_MS + 3_000);

    assert.ok(kinds(agent).includes("cluster-changed"));
  });

  test("the agent follows a split that takes all its nodes, and closes its connections", () => {
    const { cluster, agent, client } = started();
    for (const node of cluster.nodes) {
      node.become({ cluster: "two" });
      cluster.pass(1_500);
    }
    const fresh = agent.connect("b");
    cluster.pass(500);

    assert.equal([client.isClosed, fresh.received], [true, "b"]);
    assert.is(kinds(agent).filter((kind) => kind === "cluster-changed").length, 1);
  });
});

suite("agent: relaying", (test) => {
  const withoutReceipts = (node: FakeNode): void => node.become({ hasReceipts: false });
  const older = (node: FakeNode): void => void (node.isOlderRelease = true);
  const relayed = ({ nodes }: FakeCluster): string => nodes.map((node) => node.relayed).join("");

  for (const [title, prepare] of Object.entries({
    "below the feature level": withoutReceipts,
    "of an older release": older,
  })) {
    test(`a connection to a node ${title} is relayed, and never resent`, () => {
      const { cluster, agent, client } = started(prepare);
      assert.equal([client.received, kinds(agent), agent.core.isReady], ["a", ["relaying"], true]);

      cluster.nodes.find((node) => node.relayed !== "")?.kill();
      client.send("b");
      cluster.pass(100);
      const next = agent.connect("c");
      cluster.pass(2_000);
      assert.equal(
        [client.isClosed, next.received, [...relayed(cluster)].sort()],
        [true, "c", ["a", "c"]],
      );
    });

    for (const isUpgraded of [false, true]) {
      test(`a relay to a node ${title} survives a delay but not a freeze, ${isUpgraded ? "after" : "before"} the upgrade`, () => {
        const { cluster, client } = started(prepare, 5);
        const used = cluster.nodes.find((node) => node.relayed !== "");
        for (const node of isUpgraded ? cluster.nodes : []) {
          node.isOlderRelease = false;
          node.become({ hasReceipts: true });
        }
        cluster.pass(20_000);
        for (const node of cluster.nodes) node.freeze(node === used ? 3_000 : 12_000);
        cluster.pass(15_000);
        assert.not(client.isClosed);

        used?.freeze(60_000);
        cluster.pass(AGENT_PATIENCE_MS + 3_000);
        assert.ok(client.isClosed);
      });
    }

    test(`a relay to a node ${title} sends nothing before the agent's login has succeeded`, () => {
      const { cluster, agent } = started(prepare);
      agent.login = { user: "ann", password: "secret" };
      const accepted = agent.connect("first");
      cluster.pass(10);
      agent.login = { user: "ann", password: "wrong" };
      const refused = agent.connect("second");
      cluster.pass(10);

      assert.equal([accepted.received, accepted.isClosed], ["first", false]);
      assert.equal([refused.received, refused.isClosed], ["-WRONGPASS invalid password\r\n", true]);
      assert.match(relayed(cluster), /secret\r\nfirst.*wrong\r\n$/s);
    });

    test(`new connections become streams once the nodes ${title} are upgraded`, () => {
      const { cluster, agent, client } = started(prepare);
      for (const node of cluster.nodes) {
        node.isOlderRelease = false;
        node.become({ hasReceipts: true });
      }
      cluster.pass(10_000);
      const next = agent.connect("b");
      client.send("c");
      cluster.pass(10);

      assert.equal([next.received, agent.node.opened.length, relayed(cluster)], ["b", 1, "ac"]);
    });
  }
});

suite("agent: stopping", (test) => {
  test("the outstanding replies are delivered first, even across a move", () => {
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

  test("a relayed connection gets its replies before the agent stops", () => {
    const { cluster, agent, client } = started((node) => void (node.isOlderRelease = true));
    let stops = 0;
    client.send("b");
    cluster.pass(0.1);
    agent.core.stop(() => (stops += 1));
    cluster.pass(10);

    assert.equal([stops, client.received, client.isClosed], [1, "ab", true]);
  });
});

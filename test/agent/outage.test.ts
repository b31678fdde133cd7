/** The agent while its nodes have no leader, in virtual time. The simulator's theme `outage` has real nodes. */
import * as assert from "uvu/assert";
import { AGENT_OUTAGE_MS, AGENT_PATIENCE_MS } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";
import { FakeCluster, VirtualAgent } from "./fake-nodes.ts";

function started() {
  const cluster = new FakeCluster();
  const agent = new VirtualAgent(cluster);
  cluster.pass(300);
  const client = agent.connect("a");
  cluster.pass(3_000);
  const setLeaderless = (isLeaderless: boolean): void => {
    for (const node of cluster.nodes) node.setLeaderless(isLeaderless);
    cluster.pass(1);
  };
  return { cluster, agent, client, setLeaderless };
}

/** The nodes have lost the client's second request. */
function withUnansweredWrite() {
  const world = started();
  for (const node of world.cluster.nodes) node.isDeaf = true;
  world.client.send("b");
  world.cluster.pass(10);
  for (const node of world.cluster.nodes) node.isDeaf = false;
  return world;
}

suite("agent: outage", (test) => {
  test("a request waits for the cluster and then closes its connection, and an idle one stays open", () => {
    const { cluster, agent, client, setLeaderless } = started();
    const idle = agent.connect("i");
    cluster.pass(10);
    setLeaderless(true);
    client.send("b");
    const late = agent.connect("c");
    cluster.pass(AGENT_OUTAGE_MS - 300);
    assert.equal([client.isClosed, late.isClosed, agent.core.isReady], [false, false, false]);
    cluster.pass(600);
    assert.equal([client.isClosed, late.isClosed, client.received], [true, true, "a"]);

    idle.send("j");
    cluster.pass(3_000);
    assert.is(idle.received, "i");
    setLeaderless(false);
    cluster.pass(600);
    assert.equal([idle.received, idle.isClosed, late.received], ["ij", false, ""]);
  });

  test("a write that may have run gets a node's reply before its connection closes, without the later input", () => {
    const { cluster, agent, client, setLeaderless } = withUnansweredWrite();
    setLeaderless(true);
    client.send("c");
    cluster.pass(AGENT_OUTAGE_MS + 600);

    assert.equal([client.received, client.isClosed, agent.core.isInOutage], ["ab", true, true]);
  });

  test("the request of a client that has left never runs", () => {
    const { cluster, client, setLeaderless } = started();
    setLeaderless(true);
    client.send("b");
    client.end();
    cluster.pass(100);
    setLeaderless(false);
    cluster.pass(1_000);

    assert.equal([client.received, client.isClosed], ["a", true]);
  });

  test("a connection that starts with a PAXOS command is served", () => {
    const { cluster, agent, setLeaderless } = started();
    setLeaderless(true);
    const texts = ["paxos.health\r\n", "*1\r\n$12\r\nPAXOS.STATUS\r\n", "GET paxos.key\r\n"];
    const clients = texts.map((text) => agent.connect(text));
    cluster.pass(100);

    assert.equal(
      clients.map(({ received }) => received),
      [texts[0], texts[1], ""],
    );
  });

  test("one node with a leader prevents an outage, even if it is unready", () => {
    const { cluster, agent, client } = started();
    for (const node of cluster.nodes) {
      if (node === agent.node) node.become({ state: "unready" });
      else node.setLeaderless(true);
    }
    cluster.pass(3_000);
    client.send("b");
    cluster.pass(10);

    assert.equal([client.received, agent.core.isInOutage], ["ab", false]);
  });

  for (const faultMs of [2_000, 6_000, 9_800]) {
    test(`a link fault after ${faultMs} ms restarts neither a request's wait nor its timeout`, () => {
      const { cluster, agent, client, setLeaderless } = withUnansweredWrite();
      setLeaderless(true);
      const unsent = agent.connect("c");
      cluster.pass(faultMs);
      for (const node of cluster.nodes) node.kill();
      for (const node of cluster.nodes) node.isUp = true;
      cluster.pass(400);
      setLeaderless(true);
      cluster.pass(AGENT_OUTAGE_MS - faultMs);

      assert.equal([client.received, client.isClosed, unsent.isClosed], ["ab", true, true]);
      const waits = cluster.nodes.flatMap(({ opened }) => opened.map(({ history }) => history));
      assert.ok(waits.some(({ waitedMs }) => waitedMs >= AGENT_OUTAGE_MS));
    });

    test(`the loss of the last node after ${faultMs} ms delays a request's end by at most a second`, () => {
      const { cluster, agent, client, setLeaderless } = withUnansweredWrite();
      setLeaderless(true);
      cluster.pass(faultMs);
      for (const node of cluster.nodes) node.kill();
      cluster.pass(AGENT_OUTAGE_MS + 1_000 - faultMs);
      assert.ok(client.isClosed);

      cluster.pass(AGENT_PATIENCE_MS);
      assert.not(agent.core.isInOutage);
    });
  }

  test("a late report of the outage does not extend the wait of a write", () => {
    const { cluster, client, setLeaderless } = withUnansweredWrite();
    for (const node of cluster.nodes) node.freeze(4_000);
    cluster.pass(3_990);
    for (const node of cluster.nodes) node.kill();
    for (const node of cluster.nodes) node.isUp = true;
    setLeaderless(true);
    cluster.pass(500);
    setLeaderless(true);
    cluster.pass(8_200);
    assert.is(client.received, "a");

    cluster.pass(600);
    assert.equal([client.received, client.isClosed], ["ab", true]);
  });

  test("a write that may have run outlasts a restart of the last node", () => {
    const { cluster, client, setLeaderless } = withUnansweredWrite();
    setLeaderless(true);
    cluster.pass(AGENT_PATIENCE_MS + 1_000);
    for (const node of cluster.nodes) node.kill();
    cluster.pass(1_000);
    assert.not(client.isClosed);

    for (const node of cluster.nodes) node.isUp = true;
    setLeaderless(false);
    cluster.pass(1_000);
    assert.equal([client.received, client.isClosed], ["ab", false]);
  });
});

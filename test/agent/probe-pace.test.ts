/** What an idle agent sends, and how soon it notices a failure, in virtual time. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { FakeCluster, VirtualAgent } from "./fake-nodes.ts";

function subscribed(): { cluster: FakeCluster; agent: VirtualAgent } {
  const cluster = new FakeCluster();
  const agent = new VirtualAgent(cluster);
  cluster.pass(1_130);
  agent.connect("SUBSCRIBE");
  cluster.pass(20_000);
  return { cluster, agent };
}

function framesPerSecond(cluster: FakeCluster): number {
  const count = (): number => cluster.nodes.flatMap(({ frames }) => frames).length;
  const before = count();
  cluster.pass(20_000);
  return (count() - before) / 20;
}

suite("agent/probe-pace", (test) => {
  test("an idle subscriber's agent probes each link once in ten seconds", () => {
    assert.is(framesPerSecond(subscribed().cluster), 0.3);
  });

  test("probes become rare while all nodes stay slow", () => {
    const { cluster } = subscribed();
    for (const node of cluster.nodes) node.become({ stalledMs: 80 });
    cluster.pass(8_000);
    assert.ok(framesPerSecond(cluster) <= 3);
  });

  test("a subscriber leaves a frozen node within 450 ms, whenever it freezes", () => {
    for (let phaseMs = 0; phaseMs < 200; phaseMs += 15) {
      const { cluster, agent } = subscribed();
      const { node } = agent;
      cluster.pass(phaseMs);
      node.freeze(5_000);
      cluster.pass(450);
      assert.is.not(agent.node.address, node.address, `phase ${phaseMs}`);
    }
  });

  test("heartbeats do not keep a request on a node that receives nothing", () => {
    const { cluster, agent } = subscribed();
    agent.node.isDeaf = true;
    const client = agent.connect("GET");
    cluster.pass(350);
    assert.is(client.received, "GET");
  });

  test("a pause of the agent, or a short one of the node, switches no subscriber", () => {
    const { cluster, agent } = subscribed();
    const switches = agent.switches.length;
    for (let round = 0; round < 20; round += 1) {
      agent.process.pause(700_000);
      cluster.pass(1_010);
      agent.node.freeze(170);
      cluster.pass(1_000);
    }
    assert.is(agent.switches.length, switches);
  });
});

/** The agent's search for a node that has room, in virtual time. The simulator's `--agents=full` covers real nodes. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { FakeCluster, VirtualAgent } from "./fake-nodes.ts";

/** The agent prefers the nodes in the order of `rooms`. */
function started(rooms: readonly number[]) {
  const cluster = new FakeCluster(rooms.length);
  for (const [index, node] of cluster.nodes.entries()) node.roundTripMs = 2 ** (index + 1);
  const agent = new VirtualAgent(cluster);
  cluster.pass(8_000);
  for (const [index, node] of cluster.nodes.entries()) node.room = rooms[index] ?? 0;
  const opened = (): number[] => cluster.nodes.map((node) => node.opened.length);
  return { cluster, agent, opened, first: cluster.node("node0") };
}

suite("agent: full nodes", (test) => {
  test("a connection goes to the nearest node that has room, as a new one, and the next ones skip the full node", () => {
    const { cluster, agent, opened, first } = started([1, 9, 9]);
    const clients = ["a", "b", "c"].map((text) => [agent.connect(text), cluster.pass(20)] as const);

    assert.equal(clients.map(([{ received }]) => received).join(), "a,b,c");
    assert.equal([opened(), agent.node.id], [[2, 2, 0], first.id]);
    assert.is(cluster.node("node1").opened[0]?.resentThrough, 0);
  });

  test("a connection stays on the other node for a minute, and then returns", () => {
    const { cluster, agent, opened, first } = started([0, 9, 9]);
    const client = agent.connect("a");
    const use = (seconds: number): void => {
      for (let second = 0; second < seconds; second += 5) {
        cluster.pass(5_000);
        client.send("b");
      }
    };
    use(50);
    assert.equal(opened(), [1, 1, 0]);

    first.room = 1;
    use(30);
    assert.equal([opened(), client.isClosed], [[2, 1, 0], false]);
  });

  test("[S2] a resent command stays resent on its way past a full node", () => {
    const { cluster, agent, first } = started([1, 0, 1]);
    const client = agent.connect("a");
    cluster.pass(20);
    first.freeze(3_000);
    client.send("b");
    cluster.pass(500);

    assert.equal([client.received, cluster.node("node2").opened[0]?.resentThrough], ["ab", 2]);
  });

  test("a node to which the agent has no link is found", () => {
    const { cluster, agent } = started([0, 0, 0, 0, 0, 1]);
    const client = agent.connect("a");
    cluster.pass(1_000);

    assert.equal([client.received, client.isClosed], ["a", false]);
  });

  test("a connection waits for a node that is briefly frozen, but not for long", () => {
    const outcomes = [800, 4_000].map((frozenMs) => {
      const { cluster, agent } = started([0, 9]);
      cluster.node("node1").freeze(frozenMs);
      const client = agent.connect("a");
      cluster.pass(3_000);
      return [client.received, client.isClosed];
    });

    assert.equal(outcomes, [
      ["a", false],
      ["", true],
    ]);
  });

  test("if no node has room, the connection gets the error at once", () => {
    const { cluster, agent, opened } = started([0, 0, 0]);
    cluster.node("node2").kill();
    cluster.pass(10);
    const client = agent.connect("a");
    cluster.pass(20);

    assert.equal([client.isClosed, opened()], [true, [2, 1, 0]]);
  });
});

/** A lock that is held by subscribing has one holder while its node is removed, or its agent switches. Real nodes in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import { NODES, SimFleet } from "../../agent/sim-fleet.ts";
import { suite } from "../../support/suite.ts";

function subscribe(fleet: SimFleet, name: string, channel: string) {
  const connection = fleet.connect(3);
  fleet.call(connection, `CLIENT SETNAME ${name}`);
  fleet.call(connection, `SUBSCRIBE ${channel}`);
  return connection;
}

function start() {
  const fleet = new SimFleet("presence", { isUpgraded: true });
  fleet.pass(3_000);
  return { fleet, holder: subscribe(fleet, "job-lock-1", "job") };
}

function startWithAgent(nodes: typeof NODES) {
  const fleet = new SimFleet("presence", { isUpgraded: true });
  fleet.pass(3_000);
  const agent = fleet.startAgent("holder", nodes);
  fleet.pass(12_000);
  const holder = agent.connect();
  fleet.call(holder, "CLIENT SETNAME job-lock-1");
  fleet.call(holder, "SUBSCRIBE job");
  const rival = fleet.connect(agent.node === 1 ? 2 : 1);
  const count = (): unknown => (fleet.call(rival, "PUBSUB NUMSUB job")[0] as unknown[])[1];
  return { fleet, agent, holder, count };
}

suite("server/presence-locks", (test) => {
  for (const isCutOff of [false, true]) {
    test(`the holder at a node that is removed ${isCutOff ? "while it is cut off" : "while it works"} is counted until it is disconnected`, () => {
      const { fleet, holder } = start();
      const rival = fleet.connect(1);
      const count = (): string => JSON.stringify(fleet.call(rival, "PUBSUB NUMSUB job"));
      assert.is(count(), '[["job",1]]');

      if (isCutOff) fleet.inject("cut-from-peers", 3, 60_000);
      fleet.cluster.network.dismissed.add(3);
      fleet.connect(2).send([["PAXOS.REMOVENODE", "3"]], () => undefined);
      let last = "";
      for (let round = 0; round < 300 && last !== '[["job",0]]'; round += 1) {
        fleet.pass(100);
        last = count();
      }

      assert.is(last, '[["job",0]]');
      assert.ok(holder.isClosed);
    });
  }

  test("a holder is counted while its agent has no node, and no longer once it is disconnected", () => {
    const { fleet, holder, count } = startWithAgent([3]);

    fleet.inject("lost-output", 3, 60_000);
    fleet.wires.reset(3);
    fleet.pass(100);
    for (let round = 0; round < 300 && !holder.isClosed; round += 1) {
      assert.is(count(), 1);
      fleet.pass(100);
    }

    assert.ok(holder.isClosed);
    fleet.pass(15_000);
    assert.is(count(), 0);
  });

  test("a holder whose agent leaves a working node is counted there until it has reached the next", () => {
    const { fleet, agent, holder, count } = startWithAgent(NODES);
    const left = agent.node;

    fleet.inject("lost-output", left, 1_000);
    fleet.pass(1_500);

    assert.is.not(agent.node, left);
    assert.is(count(), 2);
    fleet.pass(5_000);
    assert.equal([count(), holder.isClosed], [1, false]);
  });

  test("a holder that closes its connection to the agent frees its lock at once", () => {
    const { fleet, holder, count } = startWithAgent(NODES);

    holder.close();
    fleet.pass(100);

    assert.is(count(), 0);
  });

  test("a node that is cut off keeps its other subscribers", () => {
    const { fleet, holder } = start();
    const other = subscribe(fleet, "worker", "job");

    fleet.inject("cut-from-peers", 3, 60_000);
    // The others count a removed node for one request timeout.
    fleet.pass(4_800);

    assert.equal([holder.isClosed, other.isClosed], [true, false]);
  });
});

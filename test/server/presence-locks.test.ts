/** A lock that is held by subscribing has one holder while its node is removed. Real nodes in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import { SimFleet } from "../agent/sim-fleet.ts";
import { suite } from "../support/suite.ts";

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

  test("a node that is cut off keeps its other subscribers", () => {
    const { fleet, holder } = start();
    const other = subscribe(fleet, "worker", "job");

    fleet.inject("cut-from-peers", 3, 60_000);
    // The others count a removed node for one request timeout.
    fleet.pass(4_800);

    assert.equal([holder.isClosed, other.isClosed], [true, false]);
  });
});

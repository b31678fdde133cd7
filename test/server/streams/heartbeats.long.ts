/** An agent whose only connection is a subscriber has nothing but heartbeats to judge its node by. */
import * as assert from "uvu/assert";
import { CALL } from "../../sim/script-engine.ts";
import { suite } from "../../support/suite.ts";
import { SimFleet, type SimAgent } from "../../agent/sim-fleet.ts";

/** The timers of the agents have different phases. Leadership has settled on return. */
function subscribers(fleet: SimFleet): SimAgent[] {
  const agents = Array.from({ length: 9 }, (_, index) => {
    const agent = fleet.startAgent(`subscriber ${index}`);
    fleet.call(agent.connect(), "SUBSCRIBE news");
    fleet.pass(11);
    return agent;
  });
  fleet.pass(6_000);
  return agents;
}

suite("agent/heartbeats", (test) => {
  for (const fault of ["freeze", "cut-from-peers", "cut-from-agents"] as const) {
    test(`idle subscribers get a message within 500 ms of a follower's fault: ${fault}`, () => {
      for (const phaseMs of [0, 100]) {
        const fleet = new SimFleet(`${fault} ${phaseMs}`);
        const agents = subscribers(fleet);
        const { leader } = fleet.core(1).group(0).summary;
        const publisher = fleet.startAgent("publisher", [leader]).connect();
        fleet.pass(phaseMs);
        fleet.inject(fault, agents.find(({ node }) => node !== leader)?.node ?? 0, 3_000);
        publisher.send([["EVAL", CALL, "0", "publish", "news", "hello"]], () => undefined);
        fleet.pass(500);
        for (const { messages } of agents) assert.equal(messages, ["hello"], `phase ${phaseMs}`);
      }
    });
  }

  test("an idle subscriber's agent sends less than one message per second", () => {
    const fleet = new SimFleet();
    const agents = subscribers(fleet);
    for (const agent of agents) agent.writes = 0;
    fleet.pass(10_000);
    for (const { writes } of agents) assert.ok(writes < 10, `${writes} writes`);
  });
});

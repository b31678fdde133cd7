/** Nodes report delivered elements, so a busy consumer never waits for them to expire. */
import * as assert from "uvu/assert";
import { KEPT_ELEMENTS_BYTES_MAX } from "../../src/base/limits.ts";
import { SimFleet } from "../agent/sim-fleet.ts";
import { suite } from "../support/suite.ts";

const ELEMENT = "x".repeat(1_000_000);

suite("router/pop deliveries", (test) => {
  for (const way of ["directly", "through an agent"]) {
    test(`clients that connect ${way} for one pop each get more than a group can keep`, () => {
      const fleet = new SimFleet("deliveries", { isUpgraded: true });
      const agent = fleet.startAgent("consumers");
      const producer = fleet.connect(1);
      for (let bytes = 0; bytes < 0.6 * KEPT_ELEMENTS_BYTES_MAX; bytes += ELEMENT.length) {
        const consumer = way === "directly" ? fleet.connect(2) : agent.connect();
        fleet.call(producer, `RPUSH jobs ${ELEMENT}`);
        const [reply] = fleet.call(consumer, "BLPOP jobs 1");
        assert.ok(Array.isArray(reply) && reply[1] === ELEMENT, `after ${bytes} bytes`);
      }
    });
  }
});

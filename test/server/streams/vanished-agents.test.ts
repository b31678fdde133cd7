/** A node's list of the agents that have ended without a goodbye. */
import * as assert from "uvu/assert";
import type { ListedAgent } from "../../../src/admin/agents.ts";
import { VanishedAgents } from "../../../src/server/streams/vanished-agents.ts";
import { suite } from "../../support/suite.ts";

suite("agent: vanished agents", (test) => {
  test("only traffic after the end of the reporting link shows that an agent is alive", () => {
    const vanished = new VanishedAgents();
    vanished.add({ id: "a" } as ListedAgent, 1_000, 3_000);

    vanished.heard("a", 2_000);
    assert.is(vanished.list(5_000).length, 1);
    vanished.heard("a", 4_000);
    assert.is(vanished.list(5_000).length, 0);
  });
});

/** The status warns before the node IDs run out. */
import * as assert from "uvu/assert";
import { viewCluster } from "../../src/commands/paxos/cluster-view.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";

suite("cluster/node-id-warning", (test) => {
  test("the status warns from node ID 200, even if no member has that ID", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const { core } = world.leader(0);
    const warningsAfter = (id: number): readonly string[] => {
      let assigned: unknown = null;
      core
        .group(0)
        .write(
          { kind: "new-node-id", requestId: `node-${id}`, above: id - 1, members: [] },
          { resolve: (reply) => (assigned = reply) },
        );
      world.until("the ID is reserved", () => assigned === id);
      return viewCluster(core.status(), []).warnings;
    };
    assert.equal(warningsAfter(199), []);
    assert.match(warningsAfter(200).join(), "the node IDs have reached 200 of 255");
  });
});

/** The replies to numbered requests while a new cluster waits for a member that has not started. */
import * as assert from "uvu/assert";
import type { Transport } from "../../src/base/ports.ts";
import { isError } from "../../src/base/reply.ts";
import { BOOTSTRAP_WAIT_MS } from "../../src/group/bootstrap-level.ts";
import { CLUSTER_STARTING } from "../../src/group/error-replies.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { acquire } from "../replica/lock-world.ts";
import { suite } from "../support/suite.ts";

class WorldWithoutNode5 extends ClusterWorld {
  override transportOf(from: TestNode): Transport {
    return {
      ...super.transportOf(from),
      featureLevelOf: (id) => (id === 5 ? undefined : this.featureLevelOf(id)),
    };
  }
}

suite("router/bootstrap-wait", (test) => {
  test("a numbered request stays retryable while a new leader repeats the wait", () => {
    const world = new WorldWithoutNode5({ nodes: 5, groups: 1 });
    world.node(5).kill();
    world.until(
      "all nodes know the leader",
      () => world.allLed() && world.up.every(({ core }) => core.group(0).summary.leader !== 0),
    );
    const [leader, follower] = [world.leader(0), world.follower(0)];
    const request = acquire("0k", "owner", { sequence: { id: "client", number: 1 } });
    const send = () => world.answered(follower.write(0, request));
    assert.is(send(), CLUSTER_STARTING);
    world.pass(BOOTSTRAP_WAIT_MS + 100);
    // The leader fails just before the entry that would raise the level.
    leader.freeze();

    let reply = send();
    for (let retry = 0; retry < 100 && reply === CLUSTER_STARTING; retry += 1) {
      world.pass(100);
      reply = send();
    }
    assert.not.ok(isError(reply), textOf(reply));
  });
});

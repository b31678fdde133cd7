/** The sessions that a restarted node has left behind. */
import * as assert from "uvu/assert";
import { WAIT_MOVE_GRACE_MS } from "../../src/base/limits.ts";
import { streamSessionId } from "../../src/machine/locks/stream-session.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { acquire, waitersOf } from "../replica/lock-world.ts";
import { suite } from "../support/suite.ts";

suite("cluster/lost-nodes", (test) => {
  test("a quick restart leaves time to take over the waits of an agent, and of no other client", () => {
    for (const [session, active] of [
      [streamSessionId("user", "stream"), 1],
      ["direct", 0],
    ] as const) {
      const world = ClusterWorld.ready({ groups: 1 });
      const node = world.follower(0);
      const wait = { session, node: node.id, boot: node.boot, request: 1, waitMs: 600_000 };
      world.answered(node.write(0, acquire("0k", "holder", { ttlMs: 600_000 })));
      world.answered(node.write(0, acquire("0k", "waiter", wait)));
      node.kill();
      node.start();
      world.pass(WAIT_MOVE_GRACE_MS);

      const sessions = world.leader(0).group(0).queries.sessions(0);
      assert.is(sessions.filter(({ endsMs }) => endsMs === 0).length, active, session);
      world.until("the unclaimed wait ends", () => waitersOf(world, 0) === 0);
    }
  });
});

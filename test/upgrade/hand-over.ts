/** Chooses the leaders of a cluster whose nodes run different releases. */
import * as assert from "uvu/assert";
import { textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { until } from "../support/until.ts";

/**
 * Makes the given nodes the leaders of groups 0, 1 and so on. A leader with an old release does not wait for its own
 * transfer to the preferred node, or for a successor whose reply is late.
 */
export async function handOver(cluster: PaxlockCluster, leaders: readonly number[]): Promise<void> {
  const client = await cluster.node(1).client();
  for (const [group, id] of leaders.entries()) {
    await until(`node ${id} takes over group ${group}`, async () => {
      const reply = textOf(await client.call("PAXOS.HANDOVER", group, id));
      assert.match(
        reply,
        /^(OK$|TRYAGAIN |CLUSTERDOWN |ERR node \d cannot take over group \d now)/,
      );
      return reply === "OK";
    });
  }
}

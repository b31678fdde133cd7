/** An operator who runs PAXOS.VERIFY at random, so that the replicas' own comparison covers their whole state. */
import type { Prng } from "../../src/base/prng.ts";
import { isError } from "../../src/base/reply.ts";
import type { FaultyWorld } from "./fault-injector.ts";

/** A simulated group is small enough for one step. */
export function startStateScans(world: FaultyWorld, random: Prng, isOver: () => boolean): void {
  world.events.in(random.between(10, 200) * 1000, () => {
    if (isOver()) return;
    const node = random.pick(world.nodes);
    const group = random.below(node.core?.groupCount ?? 1);
    node.admin(["PAXOS.VERIFY", String(group), "0"], {
      resolve: (reply) => {
        if (!isError(reply)) world.tally.add("state scans");
      },
    });
    startStateScans(world, random, isOver);
  });
}

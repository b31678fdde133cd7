/** Damages the files of running nodes at random. `host/live-damage.ts` checks the repairs. */
import type { Prng } from "../../src/base/prng.ts";
import type { FaultyWorld } from "./fault-injector.ts";

export function startFileDamage(world: FaultyWorld, random: Prng, isOver: () => boolean): void {
  world.events.in(random.between(10, 400) * 1000, () => {
    if (isOver()) return;
    random.pick(world.nodes).disk.damageRows(() => world.tally.add("damaged groups rewritten"));
    startFileDamage(world, random, isOver);
  });
}

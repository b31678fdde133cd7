/**
 * An operator who replaces every initial member, and then the first replacement. The newest member leads while the next
 * node joins, so that node replays member lists which lack its leader.
 */
import type { NodeId } from "../../src/base/ids.ts";
import type { Prng } from "../../src/base/prng.ts";
import type { FaultInjector, FaultyWorld } from "./fault-injector.ts";

export class Turnover {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #injector: FaultInjector;

  constructor(world: FaultyWorld, random: Prng, injector: FaultInjector) {
    this.#world = world;
    this.#random = random;
    this.#injector = injector;
  }

  /** A command is queued until the last replacement is done, so the run cannot come to rest earlier. */
  start(): void {
    this.#replace(this.#world.swarm.nodes + 1);
  }

  #replace(left: number): void {
    const { swarm, tally } = this.#world;
    if (left === 0) {
      tally.add("complete turnovers");
      return;
    }
    this.#injector.grow((added) => {
      const living = this.#world.nodes.filter(({ id }) => !this.#injector.isLeaving(id));
      const initial = living.filter(({ id }) => id <= swarm.nodes);
      const old = this.#random.pick(initial.length > 0 ? initial : living.slice(0, 1));
      this.#injector.shrink(old, () => {
        this.#handOver(added);
        this.#replace(left - 1);
      });
    });
  }

  /** The request may fail, which only leaves another node in the lead. */
  #handOver(to: NodeId): void {
    const { events, nodes } = this.#world;
    const node = nodes.find(({ id }) => id === to);
    events.in(0, () => {
      node?.admin(["PAXOS.HANDOVER", "0", String(to)], { resolve: () => undefined });
    });
  }
}

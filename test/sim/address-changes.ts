/**
 * An operator who runs PAXOS.UPDATENODE at random. The simulated network ignores addresses, so this tests the log entry:
 * it competes with other membership changes, elections and snapshots while all other checkers watch.
 */
import type { NodeId } from "../../src/base/ids.ts";
import type { Prng } from "../../src/base/prng.ts";
import { isError } from "../../src/base/reply.ts";
import { Violation } from "./checkers/checker.ts";
import type { FaultyWorld } from "./fault-injector.ts";
import { addressOf } from "./sim-node.ts";

export class AddressChanges {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  /** The nodes that have left their first address, according to an OK reply. */
  readonly #moved = new Set<NodeId>();
  #requests = 0;
  #healed = false;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
  }

  start(): void {
    this.#world.events.in(this.#random.between(10, 200) * 1000, () => {
      if (this.#healed) return;
      this.#request();
      this.start();
    });
  }

  heal(): void {
    this.#healed = true;
  }

  /**
   * Call this when the cluster is at rest. A request without a reply may take effect after a later one, so the check
   * demands only that the members agree, and that no acknowledged change has been undone or given to another node.
   */
  check(): void {
    const agreed = new Map<NodeId, string>();
    for (const { id: witness, core, retired } of this.#world.nodes) {
      if (retired || core?.membership !== "member" || core.group(0).summary.leaderless) continue;
      for (const { id, address } of core.members) {
        const isLost = this.#moved.has(id) && address === addressOf(id);
        const isAgreed = address === (agreed.get(id) ?? address);
        if (isLost || !isAgreed || !address.startsWith(`node-${id}:`))
          throw new Violation("addresses", `node ${witness} has ${address} for node ${id}`);
        agreed.set(id, address);
      }
    }
  }

  #request(): void {
    const { nodes, tally } = this.#world;
    const [asked, { id }] = [this.#random.pick(nodes), this.#random.pick(nodes)];
    this.#requests += 1;
    asked.admin(["PAXOS.UPDATENODE", String(id), `node-${id}:${10_000 + this.#requests}`], {
      resolve: (reply) => {
        if (isError(reply)) return;
        this.#moved.add(id);
        tally.add("address changes");
      },
    });
  }
}

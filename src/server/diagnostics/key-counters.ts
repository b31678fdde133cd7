/** Adds up the key counters of this node's replicas for INFO. The totals do not fall when a replica is dropped. */
import type { HostedGroup } from "../../group/hosted-group.ts";

const NAMES = ["expiredKeys", "keyspaceHits", "keyspaceMisses"] as const;

type Counts = Record<(typeof NAMES)[number], number>;

function zeros(): Counts {
  return { expiredKeys: 0, keyspaceHits: 0, keyspaceMisses: 0 };
}

export class KeyCounters {
  readonly #hosted: readonly HostedGroup[];
  /** The part of each replica's counters that has already been added. */
  readonly #added = new WeakMap<HostedGroup, Counts>();
  #totals = zeros();

  /** `hosted` is the node's live list of replicas. */
  constructor(hosted: readonly HostedGroup[]) {
    this.#hosted = hosted;
  }

  read(): Readonly<Counts> {
    for (const group of this.#hosted) {
      const added = this.#added.get(group) ?? zeros();
      this.#added.set(group, added);
      for (const name of NAMES) {
        this.#totals[name] += group.summary[name] - added[name];
        added[name] = group.summary[name];
      }
    }
    return this.#totals;
  }

  reset(): void {
    this.read();
    this.#totals = zeros();
  }
}

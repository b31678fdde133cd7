/**
 * A cluster without faults that grows from three nodes under even load. It must reach balance and then make no move.
 * The balancer has its default settings. No history is kept, so that the run can last for a simulated hour.
 */
import { IMBALANCE } from "../../../src/cluster/balance/slot-moves.ts";
import { hostsOf, placementVersion } from "../../../src/machine/cluster/placement.ts";
import { Violation } from "../checkers/checker.ts";
import { GrowingCluster, MINUTE_US } from "./growing-cluster.ts";

export interface SteadyOptions {
  readonly seed: string;
  readonly nodes: number;
  /** For how long the balanced cluster is watched, in simulated minutes. */
  readonly minutes: number;
  readonly write: (line: string) => void;
}

const NAME = "even load causes no moves";

/** Five times the default, because heartbeats and summaries would otherwise be most of the cost. */
const LEASE_MS = 3_000;

/** 600 lock/unlock pairs per second. Below 1,000 requests per second, the balancer would ignore the load. */
const PAIRS_PER_BURST = 120;
const BURST_MS = 200;

export class SteadyCluster extends GrowingCluster {
  readonly #options: SteadyOptions;
  /** By group: the locks that it has granted since the cluster reached balance. */
  readonly #grants = new Map<number, number>();
  #locks = 0;

  constructor(options: SteadyOptions) {
    super({ ...options, leaseMs: LEASE_MS, mostUs: 1_000 });
    this.#options = options;
  }

  /** Throws a {@link Violation} if the cluster does not reach balance or does not keep it. */
  run(): void {
    const { nodes, minutes } = this.#options;
    this.start();
    this.#burst();
    this.growTo(nodes);
    const [version, actions] = [this.#mapVersion(), this.actions];
    this.#grants.clear();
    for (let minute = 1; minute <= minutes; minute += 1) {
      this.events.runUntil(this.events.nowUs + MINUTE_US);
      if (this.#mapVersion() !== version || this.actions !== actions) {
        throw new Violation(NAME, `the cluster map has changed in minute ${minute} of balance`);
      }
      if (minute % 10 === 0 || minute === minutes) this.log(`no move for ${minute} min`);
    }
    this.#checkShares();
  }

  /** One client takes new locks through a random node, and releases each as soon as it has it. */
  #burst(): void {
    const node = this.random.pick(this.members);
    for (let pair = 0; pair < PAIRS_PER_BURST; pair += 1) {
      this.#locks += 1;
      const key = `lock:${this.random.next()}:${this.#locks}`;
      this.lockAndUnlock(node, key, () => {
        const group = node.core?.routes.groupOf(0, key) ?? 0;
        this.#grants.set(group, (this.#grants.get(group) ?? 0) + 1);
      });
    }
    this.events.in(BURST_MS * 1000, () => this.#burst());
  }

  #mapVersion(): string {
    const map = this.members[0]?.core?.routes.map;
    return map === undefined ? "" : `${map.version} ${map.lastMove} ${placementVersion(map)}`;
  }

  /** Measures the balance by the grants that the client saw, independently of the balancer's samples. */
  #checkShares(): void {
    const grants = this.members.map(({ id, core }) =>
      [...this.#grants]
        .filter(([group]) => core !== null && hostsOf(core.routes.map, group).includes(id))
        .reduce((sum, [, count]) => sum + count, 0),
    );
    const mean = grants.reduce((sum, count) => sum + count, 0) / grants.length;
    const [least, most] = [Math.min(...grants) / mean, Math.max(...grants) / mean];
    const shares = `nodes serve ${least.toFixed(2)} to ${most.toFixed(2)} times the mean load`;
    this.log(`${this.released} lock/unlock pairs in ${this.#grants.size} groups; ${shares}`);
    if (!(least > 0 && most <= IMBALANCE)) throw new Violation(NAME, shares);
    if (this.#locks - this.released > 2 * PAIRS_PER_BURST) {
      throw new Violation(NAME, `${this.#locks - this.released} requests have no reply`);
    }
  }
}

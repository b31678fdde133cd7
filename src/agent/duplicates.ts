/** The attempts to reach another node through an address whose link leads to the same node as another link. */
import { backOff } from "../base/scheduling/backoff.ts";
import type { Millis } from "../base/ids.ts";
import type { Pipe } from "./ports.ts";
import { REDIAL_MS } from "./target-state.ts";

/**
 * A load balancer may pick the same node a few times by chance. If it goes on, it may be choosing the node with the
 * fewest connections, so the next attempts stay open (are *parked*) until one succeeds. The remaining attempts become
 * ever rarer. The cycle restarts after about half an hour.
 */
const ATTEMPTS = { byChance: 3, parked: 16, perCycle: 64 };

const REDIAL_FACTOR_MAX = 512;

export class Duplicates {
  /** The links in a row that were replaced. */
  #count = 0;
  readonly #parked: Pipe[] = [];

  get hasParked(): boolean {
    return this.#parked.length > 0;
  }

  /** Returns how long after its dial a duplicate makes way for another attempt. `share` is from 0 to 1. */
  delayMs(share: number): Millis {
    if (this.hasParked) return 0;
    const attempts = Math.max(0, this.#count - ATTEMPTS.byChance - ATTEMPTS.parked);
    return (0.5 + share) * backOff(REDIAL_MS, attempts, REDIAL_FACTOR_MAX);
  }

  /** Parks or closes a duplicate. */
  drop(link: { park(): Pipe; close(): void }, mayBeBalancer: boolean): void {
    const { byChance, parked, perCycle } = ATTEMPTS;
    const isDue = this.#count === byChance || (this.hasParked && this.#parked.length < parked);
    if (isDue && mayBeBalancer) this.#parked.push(link.park());
    else {
      this.closeParked();
      link.close();
    }
    // Parking counts in full even if it ends early, so that a node at `maxclients` is not filled again.
    this.#count += this.#count === byChance ? parked + 1 : this.hasParked ? 0 : 1;
    this.#count %= perCycle;
  }

  /** Call this when the address has led to another node. */
  reset(): void {
    this.#count = 0;
  }

  closeParked(): void {
    for (const pipe of this.#parked.splice(0)) pipe.destroy();
  }
}

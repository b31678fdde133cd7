/** Decides when a candidate retransmits its requests or gives up. */
import { backOff } from "../base/scheduling/backoff.ts";
import type { NodeId } from "../base/ids.ts";
import type { ElectionTimer } from "./election-timer.ts";
import type { GroupSettings } from "./options.ts";

/** With the default timing, a candidate's timeout grows to 10 to 16 s. It keeps repeating its requests meanwhile. */
const FACTOR_MAX = 16;

type ElectionTimeout = Pick<ElectionTimer, "timeoutTicks" | "factor">;

/** One timer serves all of a node's candidacies in a group, because each one that times out lengthens the next. */
export class CandidateTimer {
  readonly #settings: GroupSettings;
  readonly #election: ElectionTimeout;
  /** The number of this node's candidacies that have timed out since it last knew a leader. */
  #timeouts = 0;
  /** The tick in which the candidacy started or last made progress. */
  #progressTick = 0;
  /** The ticks for which the candidate has waited for its own disk. */
  #diskTicks = 0;
  /** The tick in which the candidacy or its last retransmission started. */
  #sentTick = 0;
  /** How often, and when last, `prepare` was repeated to all voters. */
  #repeats = 0;
  #repeatTick = 0;
  /** The voters that have rejected the last request because of a lease. */
  readonly #bound = new Set<NodeId>();

  constructor(settings: GroupSettings, election: ElectionTimeout) {
    this.#settings = settings;
    this.#election = election;
  }

  /** Call this at the start of each candidacy. */
  restart(tick: number): void {
    this.#progressTick = tick;
    this.#diskTicks = 0;
    this.#sentTick = tick;
    this.#repeats = 0;
    this.#repeatTick = tick;
    this.#bound.clear();
  }

  /** Forgets the candidacies that have timed out. Call this when a leader is known. */
  resetBackOff(): void {
    this.#timeouts = 0;
  }

  /** Reports a reply that advances the candidacy, which postpones the timeout. */
  progressed(tick: number): void {
    this.#progressTick = tick;
  }

  /** Reports that `voter` is bound to another leader. It is asked again without backing off. */
  rejectedForLease(voter: NodeId): void {
    this.#bound.add(voter);
  }

  /** Call this instead of {@link tick} while the candidate's own promise waits for its fsync. */
  waitForDisk(tick: number): void {
    this.#progressTick = tick;
    this.#repeatTick += 1;
    this.#diskTicks += 1;
  }

  /** Advances the timer, and returns the action that the candidate must take. */
  tick(tick: number): "wait" | "retransmit" | "give-up" {
    const factor = Math.max(backOff(1, this.#timeouts, FACTOR_MAX), this.#election.factor(tick));
    // A voter's disk may be as slow as this one, and may have to finish another write first.
    const patience = factor * this.#election.timeoutTicks + 2 * this.#diskTicks;
    if (tick - this.#progressTick >= patience) {
      this.#timeouts += 1;
      return "give-up";
    }
    if (tick - this.#sentTick < this.#settings.retransmitTicks) return "wait";
    this.#sentTick = tick;
    return "retransmit";
  }

  /** Returns the voters that are due for another `prepare`. Call this once per retransmission in phase 1. */
  takeDueVoters(tick: number, voters: readonly NodeId[]): readonly NodeId[] {
    const { retransmitTicks, self } = this.#settings;
    // Each repeated request may be answered with a whole page of entries.
    const wait = backOff(retransmitTicks, this.#repeats, FACTOR_MAX) * this.#election.factor(tick);
    const isDue = tick - this.#repeatTick >= wait;
    if (isDue) {
      this.#repeats += 1;
      this.#repeatTick = tick;
    }
    // This node's own promise needs no retry; it arrives when the disk write completes.
    return voters.filter((voter) => voter !== self && (this.#bound.delete(voter) || isDue));
  }
}

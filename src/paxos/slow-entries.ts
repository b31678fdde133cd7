/**
 * Lengthens the election timeout while large entries outlast it. No heartbeat can overtake an entry on its link, so every
 * leader that proposes such an entry would otherwise be deposed before the entry arrives.
 */
import { backOff } from "../base/scheduling/backoff.ts";
import type { Ballot } from "../base/ids.ts";

/** Smaller entries arrive within the default election timeout even at 1 Mbit/s. */
const LARGE_BYTES = 64 * 1024;

/** With the default timing, an entry may take about 10 s, and the timeout is normal again after a minute. */
const FACTOR_MAX = 16;
const REMEMBERED_TICKS = 1_200;

export class SlowEntries {
  #ballot: Ballot = 0;
  #ballots = 0;
  #tick = -Infinity;

  /** Reports that `ballot` ended while a message with this many bytes was in transit. Each ballot counts once. */
  outlasted(ballot: Ballot, bytes: number, tick: number): void {
    if (bytes < LARGE_BYTES || ballot <= this.#ballot) return;
    this.#ballots = this.factor(tick) === 1 ? 1 : this.#ballots + 1;
    this.#ballot = ballot;
    this.#tick = tick;
  }

  /** Returns the factor for the election timeout. A closed link still starts an election at once. */
  factor(tick: number): number {
    return tick - this.#tick > REMEMBERED_TICKS ? 1 : backOff(1, this.#ballots, FACTOR_MAX);
  }
}

/** Decides when a follower starts a pre-vote. */
import type { Ballot } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import type { GroupSettings } from "./options.ts";
import type { Probe } from "./roles.ts";
import { SlowEntries } from "./slow-entries.ts";

/** The ballot of a pre-vote rises after this many election timeouts: 10 s with the default timing. */
const PROBE_TIMEOUTS = 10;

/** The group assigns the two public fields directly, which saves a function call for each `accept` message. */
export class ElectionTimer {
  /** The last tick in which this node heard from a leader or candidate. */
  heardTick = 0;
  /** True if the connection to the leader was lost. A pre-vote is then due without waiting for the timeout. */
  suspects = false;
  readonly #settings: GroupSettings;
  readonly #random: Prng;
  readonly #slowEntries = new SlowEntries();
  #timeoutTicks = 0;

  constructor(settings: GroupSettings) {
    this.#settings = settings;
    this.#random = settings.random.split("election");
    this.drawTimeout();
  }

  /** The random election timeout, before it is multiplied by {@link factor}. */
  get timeoutTicks(): number {
    return this.#timeoutTicks;
  }

  /** Returns the factor by which slow entries currently lengthen the timeouts of every role. */
  factor(tick: number): number {
    return this.#slowEntries.factor(tick);
  }

  /** Reports that `ballot` ended while a message with this many bytes was in transit, which may raise {@link factor}. */
  outlasted(ballot: Ballot, bytes: number, tick: number): void {
    this.#slowEntries.outlasted(ballot, bytes, tick);
  }

  drawTimeout(): void {
    const { electionTicksMin, electionTicksMax } = this.#settings;
    this.#timeoutTicks = this.#random.between(electionTicksMin, electionTicksMax);
  }

  /** Starts a new timeout. Call this whenever the node becomes a follower. */
  restart(tick: number): void {
    this.suspects = false;
    this.heardTick = tick;
    this.drawTimeout();
  }

  /** Treats {@link timeoutTicks} as elapsed. The additional wait for slow entries still applies. */
  skipTimeout(tick: number): void {
    this.heardTick = tick - this.#timeoutTicks;
  }

  /** Advances the timer of a voting follower. Returns true if it should start a pre-vote, or repeat `probe`. */
  tick(tick: number, probe: Probe | null): boolean {
    const silentTicks = tick - this.heardTick;
    if (silentTicks >= this.#settings.electionTicksMax) this.suspects = false;
    if (!this.suspects && silentTicks < this.#timeoutTicks * this.factor(tick)) return false;
    const waited = probe === null ? Infinity : tick - probe.sentTick;
    // The followers' leases to a failed leader expire within a tick or two of each other, so retry quickly.
    return waited >= (this.suspects ? 1 : this.#settings.retransmitTicks);
  }

  /** Returns the number of rounds by which a long silence raises the ballot of a pre-vote. */
  extraProbeRounds(tick: number): number {
    return Math.floor((tick - this.heardTick) / (PROBE_TIMEOUTS * this.#settings.electionTicksMax));
  }
}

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
  /** The last round that a silence has raised, and the start of that silence. Its grants may still be on their way. */
  #raised = { round: 0, heardTick: -1 };
  #leastRound = 0;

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

  /** Returns the round of a pre-vote: at least `least`, and above those of an earlier long silence. */
  probeRound(tick: number, least: number): number {
    if (this.#raised.heardTick !== this.heardTick) this.#leastRound = this.#raised.round + 1;
    const { heardTick } = this;
    const extraRounds = Math.floor(
      (tick - heardTick) / (PROBE_TIMEOUTS * this.#settings.electionTicksMax),
    );
    const round = Math.max(least, this.#leastRound) + extraRounds;
    if (extraRounds > 0) this.#raised = { round, heardTick };
    return round;
  }
}

/** The roles that a node can have in a Paxos group, and the state of each role. */
import type { Ballot, NodeId } from "../base/ids.ts";
import type { Candidacy } from "./candidacy.ts";
import type { Leadership } from "./leadership.ts";
import type { Membership, VoterSet } from "./membership.ts";

/** A follower. `probe` is set while it runs a pre-vote. */
export interface Following {
  readonly kind: "follower";
  probe: Probe | null;
}

/** A candidate, which runs phase 1. */
export interface Campaigning {
  readonly kind: "candidate";
  readonly candidacy: Candidacy;
  /**
   * Set if phase 1 found a membership change. The candidate commits the log up to that change without becoming the
   * leader, and then repeats phase 1 among the new members [P11].
   */
  restoring: Leadership | null;
}

/** A leader, which runs phase 2. */
export interface Leading {
  readonly kind: "leader";
  readonly leadership: Leadership;
}

export type RoleState = Following | Campaigning | Leading;

/** A pre-vote, which checks whether a majority would promise a ballot. */
export class Probe {
  readonly ballot: Ballot;
  readonly sentTick: number;
  readonly #membership: Membership;
  #granted: VoterSet = 0;
  #upToDate = true;

  constructor(membership: Membership, ballot: Ballot, sentTick: number) {
    this.#membership = membership;
    this.ballot = ballot;
    this.sentTick = sentTick;
  }

  /** Counts a granted pre-vote. `knowsMore` is true if the voter has committed entries that this node lacks. */
  grant(voter: NodeId, knowsMore: boolean): void {
    this.#granted |= this.#membership.only(voter);
    if (knowsMore) this.#upToDate = false;
  }

  /**
   * True if this node should start phase 1. A lagging node first catches up and repeats the pre-vote, because the
   * promises would otherwise have to carry all its missing entries.
   */
  get succeeded(): boolean {
    return this.#upToDate && this.#membership.isQuorum(this.#granted);
  }
}

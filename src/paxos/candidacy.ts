/**
 * Paxos phase 1 on the candidate: collects promises and the values that the acceptors have accepted.
 *
 * If a majority reports the same ballot for a log index, its value is already chosen and is not proposed
 * again. A restarted cluster therefore does not rewrite its log.
 */
import { present } from "../base/assert.ts";
import type { Ballot, NodeId, LogIndex } from "../base/ids.ts";
import { isMembersValue } from "./members.ts";
import type { Membership, VoterSet } from "./membership.ts";
import type { PromiseMessage } from "./messages.ts";

/** The value that must be proposed for a log index: the one reported with the highest ballot [P5]. */
export interface Finding {
  readonly ballot: Ballot;
  readonly value: Uint8Array;
  /** Voters that reported exactly this ballot. */
  readonly reporters: VoterSet;
}

export class Candidacy {
  readonly ballot: Ballot;
  /** The first log index that phase 1 covers. This node has committed all earlier entries. */
  readonly from: LogIndex;
  /** The ballot whose lease was released for this candidacy, or 0. */
  readonly released: Ballot;
  readonly #membership: Membership;
  /** The log index of each voter's next page, by voter index. 0 means that all pages have arrived. */
  readonly #next: LogIndex[];
  readonly #findings = new Map<LogIndex, Finding>();
  #promised: VoterSet = 0;
  #last: LogIndex;

  constructor(
    membership: Membership,
    options: { readonly ballot: Ballot; readonly from: LogIndex; readonly released: Ballot },
  ) {
    this.ballot = options.ballot;
    this.from = options.from;
    this.released = options.released;
    this.#membership = membership;
    this.#next = membership.voters.map(() => options.from);
    this.#last = options.from - 1;
  }

  /** The highest log index that any voter reported, or `from - 1`. */
  get last(): LogIndex {
    return this.#last;
  }

  /** Voters that have promised and sent every page. */
  get promised(): VoterSet {
    return this.#promised;
  }

  /** True when phase 1 is done. */
  get hasMajority(): boolean {
    return this.#membership.isQuorum(this.#promised);
  }

  /** Returns the log index at which the voter's next page starts, or 0 if all its pages have arrived. */
  nextPage(voter: NodeId): LogIndex {
    return present(this.#next[this.#membership.indexOf(voter)], "each voter has a next page");
  }

  /** Records one page of a promise. Returns false for a late or duplicate page, which is ignored [P4]. */
  promise(voter: NodeId, page: PromiseMessage): boolean {
    const index = this.#membership.indexOf(voter);
    if (this.#next[index] !== page.from) return false;
    const bit = 1 << index;
    for (const { index, ballot, value } of page.entries) {
      const known = this.#findings.get(index);
      if (known === undefined || ballot > known.ballot) {
        this.#findings.set(index, { ballot, value, reporters: bit });
      } else if (ballot === known.ballot) {
        const reporters = known.reporters | bit;
        this.#findings.set(index, { ballot, value: known.value, reporters });
      }
      if (index > this.#last) this.#last = index;
    }
    this.#next[index] = page.next;
    if (page.next === 0) this.#promised |= bit;
    return true;
  }

  /**
   * Returns the log index of the first reported membership change, or 0. This ballot may not propose beyond it [P11].
   */
  firstMembers(): LogIndex {
    let first: LogIndex = 0;
    for (const [index, { value }] of this.#findings) {
      if (isMembersValue(value) && (first === 0 || index < first)) first = index;
    }
    return first;
  }

  /** Returns the value that must be proposed at a log index, or undefined if no voter reported one. */
  finding(index: LogIndex): Finding | undefined {
    return this.#findings.get(index);
  }
}

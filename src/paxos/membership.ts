/**
 * Quorum calculation: which members vote, and which sets of voters form a majority.
 *
 * A set of voters is a bit mask, so a duplicate acknowledgement cannot count twice [P4]. The safety of Paxos
 * depends on any two majorities sharing a voter.
 */
import { assert, present } from "../base/assert.ts";
import type { NodeId } from "../base/ids.ts";
import { MEMBERS_MAX } from "../base/limits.ts";

/** A node of a group. */
export interface Member {
  readonly id: NodeId;
  /** False for a learner, which receives entries but does not vote. */
  readonly voter: boolean;
  /** The node's peer address in latin-1. Paxos does not interpret it. */
  readonly address: string;
}

/** A set of voters: bit n is the voter at index n. */
export type VoterSet = number;

/** The members of a group. Immutable: a membership change creates a new instance. */
export class Membership {
  /** Voters and learners, in ascending order of id. */
  readonly members: readonly Member[];
  /** In ascending order. Empty only on a joining node that has not learned the membership yet. */
  readonly voters: readonly NodeId[];
  /** The size of a majority. */
  readonly quorum: number;
  readonly #indexOf: ReadonlyMap<NodeId, number>;

  constructor(members: readonly Member[]) {
    assert(members.length <= MEMBERS_MAX, "a group has at most 31 members");
    this.members = members.slice().sort((left, right) => left.id - right.id);
    this.voters = this.members.filter(({ voter }) => voter).map(({ id }) => id);
    this.#indexOf = new Map(this.voters.map((voter, index) => [voter, index]));
    assert(new Set(members.map(({ id }) => id)).size === members.length, "members are distinct");
    this.quorum = Math.floor(this.voters.length / 2) + 1;
  }

  /** True if `node` is a voter. */
  has(node: NodeId): boolean {
    return this.#indexOf.has(node);
  }

  /** True if `node` is a voter or a learner. */
  includes(node: NodeId): boolean {
    return this.members.some(({ id }) => id === node);
  }

  /** True if `node` is the only voter. */
  isAlone(node: NodeId): boolean {
    return this.voters.length === 1 && this.has(node);
  }

  /** The index of a voter, from 0. */
  indexOf(node: NodeId): number {
    return present(this.#indexOf.get(node), "the node is a voter");
  }

  /** Returns the set that contains only this voter. */
  only(node: NodeId): VoterSet {
    return 1 << this.indexOf(node);
  }

  /** True when `set` is a majority. */
  isQuorum(set: VoterSet): boolean {
    let count = 0;
    for (let rest = set; rest !== 0; rest &= rest - 1) count += 1;
    return count >= this.quorum;
  }

  /** Returns the highest value that a majority has reached or exceeded, given one value per voter. */
  reachedByQuorum(values: readonly number[]): number {
    assert(values.length === this.voters.length, "there is one value per voter");
    // With so few voters, counting is several times as fast as sorting.
    let highest = -Infinity;
    for (const value of values) {
      if (value <= highest) continue;
      let count = 0;
      for (const other of values) if (other >= value) count += 1;
      if (count >= this.quorum) highest = value;
    }
    return highest;
  }

  /** Formats the voters, with those in `set` in brackets: `[1] 2 [3]`. */
  describe(set: VoterSet = 0): string {
    return this.voters
      .map((voter, index) => ((set & (1 << index)) === 0 ? `${voter}` : `[${voter}]`))
      .join(" ");
  }
}

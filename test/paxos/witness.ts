/**
 * The safety checker of a simulation run. It observes disks, messages and commits, but never a group's internal
 * state. It derives the chosen values from the disks alone.
 */
import { decodeMembers, encodeMembers, isMembersValue } from "../../src/paxos/members.ts";
import type { Member } from "../../src/paxos/membership.ts";
import type { PaxosMessage } from "../../src/paxos/messages.ts";
import type { PaxosRecord } from "../../src/paxos/records.ts";

/** Returns the number that identifies a value. The no-op is 0, and memberships are negative. */
function numberOf(value: Uint8Array): number {
  if (value.length === 0) return 0;
  // A `DataView` would make V8 move the small array to a buffer outside the heap.
  if (!isMembersValue(value)) return value.reduce((sum, byte) => sum * 256 + byte, 0);
  let number = 7;
  for (const byte of value) number = (number * 31 + byte) % 1_000_000_007;
  return -number;
}

function countBits(set: number): number {
  let count = 0;
  for (let rest = set; rest !== 0; rest >>= 1) count += rest & 1;
  return count;
}

/** Returns the voters as a bit mask. */
function votersOf(members: readonly Member[]): number {
  let voters = 0;
  for (const { id, voter } of members) if (voter) voters |= 1 << id;
  return voters;
}

/** A membership, which applies to the log indexes after its own entry. */
interface Configuration {
  readonly index: number;
  readonly members: readonly Member[];
  readonly voters: number;
}

/** The value of one ballot at one log index, and a bit mask of the nodes that have stored it. */
interface Proposal {
  readonly value: number;
  readonly members: readonly Member[] | null;
  disks: number;
}

export class Witness {
  /** Ordered by log index, starting with the initial membership. */
  readonly #configurations: Configuration[];
  /** The proposal for each log index and ballot. */
  readonly #proposals = new Map<number, Map<number, Proposal>>();
  /** For each log index, the value that a majority of disks stored in one ballot. */
  readonly #chosen = new Map<number, number>();
  #lastCommitted = 0;
  #lastAnswered = 0;
  #recoveredMembers = 0;

  constructor(members: readonly Member[]) {
    this.#configurations = [{ index: 0, members, voters: votersOf(members) }];
  }

  /** How often the membership has changed. */
  get changes(): number {
    return this.#configurations.length - 1;
  }

  /** How often a membership entry of an earlier leader was proposed again. */
  get recoveredMembers(): number {
    return this.#recoveredMembers;
  }

  /** Returns the membership that applies at `index`, according to the entries chosen so far. */
  membersAt(index: number): readonly Member[] {
    return this.#configurationAt(index).members;
  }

  /** The highest log index that any node committed. */
  get lastCommitted(): number {
    return this.#lastCommitted;
  }

  /** Every commit in order of log index, for comparing whole runs. */
  get history(): readonly (readonly [number, number])[] {
    return [...this.#chosen].sort(([left], [right]) => left - right);
  }

  sent(message: PaxosMessage): void {
    if (message.kind === "accept") this.#propose(message);
  }

  durable(node: number, record: PaxosRecord): void {
    if (record.kind === "promise") return;
    const proposal = this.#propose(record);
    proposal.disks |= 1 << node;
    this.#settle(record.index, proposal);
  }

  committed(
    node: number,
    commit: {
      readonly index: number;
      readonly after: number;
      readonly value: Uint8Array;
      readonly members: readonly Member[] | null;
    },
  ): void {
    const { index, after, members } = commit;
    const value = numberOf(members === null ? commit.value : encodeMembers(members));
    if (index !== after + 1) throw new Error(`[P6] n${node} commits ${index} after ${after}`);
    // After the membership shrinks, the disks that already had a proposal may form a majority.
    for (const proposal of this.#proposals.get(index)?.values() ?? [])
      this.#settle(index, proposal);
    const chosen = this.#chosen.get(index);
    if (chosen === undefined) {
      throw new Error(`[P3] n${node} commits log index ${index}, which no majority of disks has`);
    }
    if (chosen !== value) {
      throw new Error(`[P2] n${node} commits ${value} in log index ${index}, which has ${chosen}`);
    }
    this.#lastCommitted = Math.max(this.#lastCommitted, index);
  }

  /** Records that a leader has applied `index` and replied to its client. */
  answered(index: number): void {
    this.#lastAnswered = Math.max(this.#lastAnswered, index);
  }

  /** Checks that a lease read at this leader would not be stale. */
  read(node: number, appliedIndex: number): void {
    if (appliedIndex < this.#lastAnswered) {
      throw new Error(
        `[P9] n${node} reads at ${appliedIndex}, but ${this.#lastAnswered} was answered`,
      );
    }
  }

  #configurationAt(index: number): Configuration {
    const found = this.#configurations.findLast((configuration) => configuration.index < index);
    if (found === undefined) throw new Error(`log index ${index} is before the first`);
    return found;
  }

  /** Marks a proposal as chosen if a majority of the voters at `index` has stored it. */
  #settle(index: number, { value, members, disks }: Proposal): void {
    const { voters } = this.#configurationAt(index);
    if (countBits(disks & voters) * 2 <= countBits(voters)) return;
    const known = this.#chosen.get(index);
    if (known === value) return;
    if (known !== undefined) {
      throw new Error(`[P2] log index ${index} has ${known} and ${value} chosen`);
    }
    this.#chosen.set(index, value);
    if (members !== null) this.#changed(index, members);
  }

  #changed(index: number, members: readonly Member[]): void {
    const last = this.#configurationAt(Infinity);
    if (index <= last.index) {
      throw new Error(
        `[P10] log index ${index} changes members, and log index ${last.index} does already`,
      );
    }
    const voters = votersOf(members);
    if (voters === 0 || countBits(voters ^ last.voters) > 1) {
      throw new Error(`[P10] log index ${index} changes more than one voter`);
    }
    this.#configurations.push({ index, members, voters });
  }

  #propose(proposed: { index: number; ballot: number; value: Uint8Array }): Proposal {
    const { index, ballot } = proposed;
    const value = numberOf(proposed.value);
    let ballots = this.#proposals.get(index);
    if (ballots === undefined) this.#proposals.set(index, (ballots = new Map<number, Proposal>()));
    let proposal = ballots.get(ballot);
    if (proposal === undefined) {
      const members = isMembersValue(proposed.value) ? decodeMembers(proposed.value) : null;
      if (members !== null && ballots.size > 0) this.#recoveredMembers += 1;
      ballots.set(ballot, (proposal = { value, members, disks: 0 }));
    }
    if (proposal.value !== value) {
      throw new Error(`[P1] log index ${index} ballot ${ballot} is ${proposal.value} and ${value}`);
    }
    return proposal;
  }
}

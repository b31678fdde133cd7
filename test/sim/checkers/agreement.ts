/**
 * Checks that each log index has one value, using only the disks and the commits.
 *
 * - [P1] In one ballot, a log index has the same value on all disks.
 * - [P2] All nodes that commit a log index commit the same value.
 * - [P3] A committed value is on a majority of disks, in one ballot.
 * - [P6] Between restarts, a node commits each log index once, in order.
 */
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import type { Ballot, GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

/** A proposal as found on disks. */
interface Proposal {
  readonly mark: number;
  readonly ballot: Ballot;
  /** Bit n is the disk of node n. */
  disks: number;
}

interface SlotFacts {
  /** One for each ballot; hardly ever more than one. */
  readonly proposals: Proposal[];
  /** The fingerprint of the committed value, or null until a node commits it. */
  committed: number | null;
}

interface Last {
  readonly life: number;
  readonly index: LogIndex;
  readonly covered: LogIndex;
}

interface GroupFacts {
  readonly indexes: Map<LogIndex, SlotFacts>;
  /** The voter sets, each with its first log index, in ascending order. */
  readonly voters: { readonly from: LogIndex; readonly ids: readonly NodeId[] }[];
  /** Per node: its incarnation, its last committed log index, and the log index of its snapshot or checkpoint. */
  readonly last: Map<NodeId, Last>;
}

/** Values are copied here, because creating a `DataView` of each one costs more than its checksum. */
const scratch = new ByteWriter();

/** Returns a fingerprint of a value, which combines its checksum and length. */
export function markOf(value: Uint8Array): number {
  scratch.reset();
  scratch.bytes(value);
  return scratch.checksum(0) + (value.length & 0xfffff) * 4_294_967_296;
}

export class Agreement implements Checker {
  readonly name = "one value per log index [P1 P2 P3 P6]";
  readonly #groups: GroupFacts[];

  constructor(groups: number, voters: readonly NodeId[]) {
    this.#groups = Array.from({ length: groups }, () => ({
      indexes: new Map<LogIndex, SlotFacts>(),
      voters: [{ from: 1, ids: voters }],
      last: new Map<NodeId, Last>(),
    }));
  }

  /** Sets the initial voters of a group that was created after the cluster. */
  founded(group: GroupId, ids: readonly NodeId[]): void {
    this.#group(group).voters[0] = { from: 1, ids };
  }

  /** Returns the fingerprint of the value committed at a log index, or null. */
  committed(group: GroupId, index: LogIndex): number | null {
    return this.#group(group).indexes.get(index)?.committed ?? null;
  }

  /**
   * Whether a majority of disks, not counting node `without`, has accepted a value in a ballot. Such a value
   * is chosen, even if no node has committed it because earlier log indexes are undecided.
   */
  isAccepted(
    group: GroupId,
    index: LogIndex,
    what: { readonly ballot: Ballot; readonly mark: number; readonly without: NodeId },
  ): boolean {
    const { ballot, mark, without } = what;
    const proposal = this.#index(group, index).proposals.find((one) => one.ballot === ballot);
    if (proposal?.mark !== mark) return false;
    return this.#isMajority(group, index, proposal.disks & ~(1 << without));
  }

  /** How many log indexes of all groups are decided. */
  get decided(): number {
    let decided = 0;
    for (const { indexes } of this.#groups) {
      for (const facts of indexes.values()) if (facts.committed !== null) decided += 1;
    }
    return decided;
  }

  readonly stepKinds = ["durable", "committed", "restored"] as const;

  onStep(step: Step): void {
    if (step.kind === "durable") this.#durable(step);
    else if (step.kind === "committed") this.#committed(step);
    else if (step.kind === "restored") this.#restored(step);
  }

  #durable({ node, commit }: Extract<Step, { kind: "durable" }>): void {
    for (const { group, index, ballot, value } of commit.log) {
      const facts = this.#index(group, index);
      const mark = markOf(value);
      const known = facts.proposals.find((proposal) => proposal.ballot === ballot);
      if (known === undefined) {
        facts.proposals.push({ mark, ballot, disks: 1 << node });
      } else if (known.mark === mark) {
        known.disks |= 1 << node;
      } else {
        throw this.#violation(
          `[P1] group ${group} log index ${index} has two values in one ballot`,
        );
      }
    }
  }

  #committed(step: Extract<Step, { kind: "committed" }>): void {
    const { node, life, group, index, value } = step;
    const { last, voters } = this.#group(group);
    const before = last.get(node);
    const isSameLife = before?.life === life;
    const covered = isSameLife ? before.covered : 0;
    // Entries decided before a snapshot was installed may be delivered after the installation.
    if (index > covered) {
      if (isSameLife && before.index + 1 !== index) {
        throw this.#violation(`[P6] node ${node} commits log index ${index} after ${before.index}`);
      }
      last.set(node, { life, index, covered });
    }
    const facts = this.#index(group, index);
    const mark = markOf(value);
    if (facts.committed === null) {
      if (!this.#onMajority(group, facts, { index, mark })) {
        throw this.#violation(
          `[P3] node ${node} commits log index ${index} of group ${group}, which no majority of disks has`,
        );
      }
      facts.committed = mark;
      if (step.voters !== null) voters.push({ from: index + 1, ids: step.voters });
    } else if (facts.committed !== mark) {
      throw this.#violation(
        `[P2] node ${node} commits another value in log index ${index} of group ${group}`,
      );
    }
  }

  /** Entries covered by a snapshot or checkpoint are not committed individually. */
  #restored(step: Extract<Step, { kind: "restored" }>): void {
    const { node, life, group, appliedIndex } = step;
    this.#group(group).last.set(node, { life, index: appliedIndex, covered: appliedIndex });
  }

  #onMajority(
    group: GroupId,
    facts: SlotFacts,
    { index, mark }: { readonly index: LogIndex; readonly mark: number },
  ): boolean {
    return facts.proposals.some(
      (proposal) => proposal.mark === mark && this.#isMajority(group, index, proposal.disks),
    );
  }

  #isMajority(group: GroupId, index: LogIndex, disks: number): boolean {
    const { voters } = this.#group(group);
    const inForce = voters.findLast(({ from }) => from <= index);
    const ids = inForce?.ids ?? [];
    const votes = ids.filter((id) => (disks & (1 << id)) !== 0).length;
    return 2 * votes > ids.length;
  }

  #group(group: GroupId): GroupFacts {
    const facts = this.#groups[group];
    if (facts === undefined) throw this.#violation(`there is no group ${group}`);
    return facts;
  }

  #index(group: GroupId, index: LogIndex): SlotFacts {
    const { indexes } = this.#group(group);
    let facts = indexes.get(index);
    if (facts === undefined) {
      indexes.set(index, (facts = { proposals: [], committed: null }));
    }
    return facts;
  }

  #violation(message: string): Violation {
    return new Violation(this.name, message);
  }
}

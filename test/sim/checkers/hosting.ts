/**
 * Checks how replicas are deleted and created.
 *
 * - [G1] A replica is deleted only after its removal is committed. Its mark covers everything that it has promised or
 *   accepted, and the node never bootstraps the group again.
 * - [G2] A node joins a group from a snapshot that lists it. Without a replica it sends no Paxos message.
 */
import type { Ballot, GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { DropMark } from "../../../src/base/ports.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

interface Membership {
  /** The log index of the change; 0 for the initial members. */
  readonly index: LogIndex;
  readonly ids: readonly NodeId[];
}

/** What is known about one group on one node. */
interface ReplicaFacts {
  /** The highest ballot that the node has promised, and the highest log index on its disk. */
  ballot: Ballot;
  accepted: LogIndex;
  /** The log index that the node's current process has reached. */
  reached: LogIndex;
  /** The durable record of the replica's latest deletion, or null. */
  mark: DropMark | null;
  /** True from a durable drop until the next replica is created. */
  isAbsent: boolean;
}

export class Hosting implements Checker {
  readonly name = "replicas are dropped and joined safely [G1 G2]";
  readonly #founders: readonly NodeId[];
  readonly #memberships = new Map<GroupId, Membership[]>();
  /** By group: the highest log index that any node has committed. */
  readonly #chosen = new Map<GroupId, LogIndex>();
  readonly #replicas = new Map<string, ReplicaFacts>();

  constructor(founders: readonly NodeId[]) {
    this.#founders = founders;
  }

  /** Sets the initial members of a group that was created after the cluster. */
  founded(group: GroupId, ids: readonly NodeId[]): void {
    this.#historyOf(group)[0] = { index: 0, ids };
  }

  readonly stepKinds = [
    "committed",
    "durable",
    "restored",
    "dropped",
    "sent-without-replica",
  ] as const;

  onStep(step: Step): void {
    if (step.kind === "committed") this.#committed(step);
    else if (step.kind === "durable") this.#durable(step);
    else if (step.kind === "restored" && step.isEmptied !== true) this.#restored(step);
    else if (step.kind === "dropped") this.#dropped(step.node, step.mark);
    else if (step.kind === "sent-without-replica") {
      this.#fail(step.node, step.group, `[G2] sends ${step.message} without a replica`);
    }
  }

  #committed({ node, group, index, members = null }: Extract<Step, { kind: "committed" }>): void {
    const facts = this.#factsOf(node, group);
    facts.reached = Math.max(facts.reached, index);
    this.#chosen.set(group, Math.max(this.#chosen.get(group) ?? 0, index));
    const history = this.#historyOf(group);
    if (members !== null && history.every((change) => change.index < index)) {
      history.push({ index, ids: members });
    }
  }

  #durable({ node, commit }: Extract<Step, { kind: "durable" }>): void {
    const promises = commit.promises.map((promise) => ({ ...promise, index: 0 }));
    for (const { group, index, ballot } of [...commit.log, ...promises]) {
      const facts = this.#factsOf(node, group);
      // A value that is already chosen is learned without a promise.
      const isLearned = index > 0 && index <= (this.#chosen.get(group) ?? 0);
      if (!isLearned) facts.ballot = Math.max(facts.ballot, ballot);
      facts.accepted = Math.max(facts.accepted, index);
      // A write that began before the drop may end after it.
      if (facts.isAbsent) this.#checkMark(node, facts);
    }
  }

  #dropped(node: NodeId, mark: DropMark): void {
    const facts = this.#factsOf(node, mark.group);
    facts.mark = mark;
    facts.isAbsent = true;
    this.#checkMark(node, facts);
    if (this.#since(mark.group, facts.reached).every(({ ids }) => ids.includes(node))) {
      this.#fail(node, mark.group, "[G1] deletes its replica before its removal is committed");
    }
  }

  #checkMark(node: NodeId, { mark, ballot, accepted }: ReplicaFacts): void {
    if (mark === null || (mark.promised >= ballot && mark.through >= accepted)) return;
    const kept = `ballot ${mark.promised} and log index ${mark.through}`;
    this.#fail(node, mark.group, `[G1] keeps ${kept}, but had ${ballot} and ${accepted}`);
  }

  #restored(step: Extract<Step, { kind: "restored" }>): void {
    const { node, group, appliedIndex, promised, members = [] } = step;
    const facts = this.#factsOf(node, group);
    const { mark, isAbsent } = facts;
    facts.reached = appliedIndex;
    facts.isAbsent = false;
    if (mark !== null && appliedIndex < Math.max(1, mark.through)) {
      const dropped = `which it had dropped at ${mark.through}`;
      this.#fail(node, group, `[G1] starts a replica at log index ${appliedIndex}, ${dropped}`);
    }
    if (mark !== null && promised < mark.promised) {
      this.#fail(node, group, `[G1] has forgotten its promise of ballot ${mark.promised}`);
    }
    const isListed = this.#since(group, appliedIndex)[0]?.ids.includes(node) === true;
    if (!isListed && (isAbsent || (appliedIndex === 0 && members.includes(node)))) {
      this.#fail(node, group, `[G2] joins at log index ${appliedIndex}, where it is not a member`);
    }
  }

  /** Returns the membership that is in force after `index`, followed by all later ones. */
  #since(group: GroupId, index: LogIndex): readonly Membership[] {
    const history = this.#historyOf(group);
    return history.slice(history.findLastIndex((change) => change.index <= index));
  }

  #historyOf(group: GroupId): Membership[] {
    const history = this.#memberships.get(group) ?? [{ index: 0, ids: this.#founders }];
    this.#memberships.set(group, history);
    return history;
  }

  #factsOf(node: NodeId, group: GroupId): ReplicaFacts {
    const name = `${node} ${group}`;
    let facts = this.#replicas.get(name);
    if (facts === undefined) {
      facts = { ballot: 0, accepted: 0, reached: 0, mark: null, isAbsent: false };
      this.#replicas.set(name, facts);
    }
    return facts;
  }

  #fail(node: NodeId, group: GroupId, what: string): never {
    throw new Violation(this.name, `in group ${group}, node ${node} ${what}`);
  }
}

/**
 * From the point of no return of a split, every slot is in a group of its tenant's cluster, and every group has its
 * members in one cluster [X1]. No slot crosses a seal [X2]. Everything follows from the logs alone.
 */
import type { GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { ForeignPart } from "../../../src/machine/cluster/cluster-map.ts";
import { slotsOfNamespaces } from "../../../src/machine/split/sides.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";
import { moveStepOf } from "./slot-owners.ts";

export const ONE_CLUSTER = "every tenant belongs to exactly one cluster [X1 X2]";

interface GroupFacts {
  applied: LogIndex;
  committed: LogIndex;
  seal: { readonly version: number; readonly closed: readonly GroupId[] };
  /** The group's members, or null until its first membership change. */
  members: readonly NodeId[] | null;
}

export class SplitSides implements Checker {
  readonly name = ONE_CLUSTER;
  readonly #groups: readonly GroupFacts[];
  readonly #ownedBy: (group: GroupId) => KeySlots;
  #leaving: ForeignPart | null = null;

  /** `ownedBy` returns the slots of a group as of the latest entry that any replica has applied. */
  constructor(groups: number, ownedBy: (group: GroupId) => KeySlots) {
    this.#ownedBy = ownedBy;
    this.#groups = Array.from({ length: groups }, () => ({
      ...{ applied: 0, committed: 0, members: null },
      seal: { version: 0, closed: [] },
    }));
  }

  /** Call this when the first replica of group 0 has applied the point of no return. */
  separate(leaving: ForeignPart): void {
    this.#leaving = leaving;
    for (const group of this.#groups.keys()) this.#check(group);
  }

  readonly stepKinds = ["applied", "committed"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied" && step.kind !== "committed") return;
    const facts = this.#groups[step.group];
    if (facts === undefined || step.index <= facts[step.kind]) return;
    facts[step.kind] = step.index;
    if (step.kind === "applied") this.#applied(step, facts);
    else if (step.members) {
      facts.members = step.members;
      this.#check(step.group);
    }
  }

  #applied(
    { group, entry, transfers }: Extract<Step, { kind: "applied" }>,
    facts: GroupFacts,
  ): void {
    for (const [index, operation] of entry.operations.entries()) {
      if (operation.kind === "split-seal" && operation.version > facts.seal.version)
        facts.seal = operation;
      if (transfers?.has(index) !== true) continue;
      const step = moveStepOf(operation);
      if (step?.step === "leave" && facts.seal.closed.includes(step.to)) {
        throw new Violation(
          this.name,
          `[X2] sealed group ${group} sends slots to group ${step.to}`,
        );
      }
      this.#check(group);
    }
  }

  #check(group: GroupId): void {
    if (this.#leaving === null) return;
    const { groups, nodes, namespaces } = this.#leaving;
    const leaves = groups.includes(group);
    const [owned, leaving] = [this.#ownedBy(group), slotsOfNamespaces(namespaces)];
    const strays = leaves ? owned.without(leaving) : owned.intersection(leaving);
    if (strays.size > 0) {
      throw new Violation(
        this.name,
        `[X1] group ${group} has the other cluster's slots ${strays.text}`,
      );
    }
    // The leaving nodes stay learners of the old group 0 for a while.
    const members = group === 0 ? [] : (this.#groups[group]?.members ?? []);
    const stranger = members.find((node) => nodes.includes(node) !== leaves);
    if (stranger !== undefined) {
      throw new Violation(
        this.name,
        `[X1] group ${group} has the other cluster's node ${stranger}`,
      );
    }
  }
}

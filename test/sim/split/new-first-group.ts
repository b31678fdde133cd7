/** The new cluster has a group 0 of its own. Its log is far from the old one, and it gets its own set of checkers. */
import type { GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import { SPLIT_INDEX_GAP } from "../../../src/machine/split/seed.ts";
import { Agreement } from "../checkers/agreement.ts";
import type { Checker, NodeView, Step } from "../checkers/checker.ts";
import { Memory } from "../checkers/memory.ts";
import { SameState } from "../checkers/same-state.ts";

export function isNewLog(group: GroupId, index: LogIndex): boolean {
  return group === 0 && index >= SPLIT_INDEX_GAP;
}

/** Gives the new group 0 the unused id `as`, for the checkers that compare nodes. */
export function relabelled(view: NodeView, as: GroupId): NodeView {
  const [first, ...others] = view.groups;
  if (first === undefined || !isNewLog(first.id, first.machine.appliedIndex)) return view;
  return { ...view, groups: [{ id: as, paxos: first.paxos, machine: first.machine }, ...others] };
}

export class NewFirstGroup {
  readonly #checkers: readonly Checker[];

  constructor(voters: readonly NodeId[]) {
    const agreement = new Agreement(1, voters);
    this.#checkers = [agreement, new Memory(agreement), new SameState(1)];
  }

  /** Checks the part of a step that belongs to the new log. Returns the rest, or null. */
  divert(step: Step): Step | null {
    if (step.kind === "durable") {
      const { commit } = step;
      const part = (isNew: boolean): Step => {
        const log = commit.log.filter(({ group, index }) => isNewLog(group, index) === isNew);
        // A node keeps its promise when it switches, so promises belong to both logs.
        const promises = commit.promises.filter(({ group }) => !isNew || group === 0);
        return { ...step, commit: { ...commit, log, promises } };
      };
      this.#check(part(true));
      return part(false);
    }
    if (!("group" in step)) return step;
    const index = "index" in step ? step.index : "appliedIndex" in step ? step.appliedIndex : 0;
    // The checker of replies does not know the new log, and a settled write does not name its log.
    if (step.kind === "forward-settled" && step.group === 0) return null;
    if (!isNewLog(step.group, index)) return step;
    this.#check(step);
    return null;
  }

  #check(step: Step): void {
    for (const checker of this.#checkers) checker.onStep?.(step);
  }
}

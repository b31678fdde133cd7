/**
 * Checks that promises and accepted values are never forgotten [P1] [P3]. Once a promise is durable, it
 * survives crashes and restarts, and the disk accepts no lower ballot. The exception is a value that is
 * already chosen, which may be learned with the lower ballot that chose it.
 */
import type { Ballot, GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { Agreement } from "./agreement.ts";
import { markOf } from "./agreement.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export class Memory implements Checker {
  readonly name = "promises and values are not forgotten [P1 P3]";
  readonly #promised = new Map<number, Ballot>();
  readonly #accepted = new Map<number, Map<LogIndex, { ballot: Ballot; mark: number }>>();
  readonly #chosen: Pick<Agreement, "committed" | "isAccepted">;

  /** `chosen` reports the chosen values as of the previous or the current step. */
  constructor(chosen: Pick<Agreement, "committed" | "isAccepted">) {
    this.#chosen = chosen;
  }

  readonly stepKinds = ["durable", "restored"] as const;

  onStep(step: Step): void {
    if (step.kind === "durable") this.#durable(step);
    else if (step.kind === "restored" && step.isEmptied !== true) this.#restored(step);
  }

  #durable({ node, commit }: Extract<Step, { kind: "durable" }>): void {
    // The order within a commit is unknown, so compare its records only with earlier commits.
    const raised = new Map<number, Ballot>();
    for (const { group, index, ballot, value } of commit.log) {
      const place = node * 65_536 + group;
      const promised = this.#promised.get(place) ?? 0;
      const mark = markOf(value);
      const isChosen = this.#chosen.committed(group, index) === mark;
      if (ballot < promised && !isChosen && !this.#isKnown(node, { group, index, ballot, mark })) {
        throw new Violation(
          this.name,
          `[P3] node ${node} accepts log index ${index} of group ${group} in ballot ${ballot} after it promised ${promised}`,
        );
      }
      let indexes = this.#accepted.get(place);
      if (indexes === undefined) this.#accepted.set(place, (indexes = new Map()));
      const before = indexes.get(index);
      if (before !== undefined && before.ballot > ballot) {
        throw new Violation(
          this.name,
          `[P2] node ${node} goes back to ballot ${ballot} in log index ${index} of group ${group}`,
        );
      }
      indexes.set(index, { ballot, mark });
      if (!isChosen) raised.set(place, Math.max(raised.get(place) ?? 0, ballot));
    }
    for (const { group, ballot } of commit.promises) {
      const place = node * 65_536 + group;
      const promised = this.#promised.get(place) ?? 0;
      if (ballot < promised) {
        throw new Violation(
          this.name,
          `[P1] node ${node} promises ${ballot} in group ${group} after ${promised}`,
        );
      }
      raised.set(place, Math.max(raised.get(place) ?? 0, ballot));
    }
    for (const [place, ballot] of raised) {
      this.#promised.set(place, Math.max(this.#promised.get(place) ?? 0, ballot));
    }
  }

  /** Whether a value with a ballot below the promise is chosen or already on this disk. */
  #isKnown(
    node: NodeId,
    what: {
      readonly group: GroupId;
      readonly index: LogIndex;
      readonly ballot: Ballot;
      readonly mark: number;
    },
  ): boolean {
    const { group, index, ballot, mark } = what;
    const own = this.#accepted.get(node * 65_536 + group)?.get(index);
    if (own?.ballot === ballot && own.mark === mark) return true;
    return this.#chosen.isAccepted(group, index, { ballot, mark, without: node });
  }

  #restored({ node, group, promised }: Extract<Step, { kind: "restored" }>): void {
    const durable = this.#promised.get(node * 65_536 + group) ?? 0;
    if (promised < durable) {
      throw new Violation(
        this.name,
        `[P3] node ${node} restarts group ${group} at ballot ${promised}, its disk had ${durable}`,
      );
    }
  }
}

/** Checks that a leader's open entries fit in its window, and that no node applies an unchosen entry. */
import type { Checker, WorldView } from "./checker.ts";
import { Violation } from "./checker.ts";

export class Bounds implements Checker {
  readonly name = "queues are bounded";
  readonly #window: number;

  constructor(window: number) {
    this.#window = window;
  }

  onState(world: WorldView): void {
    for (const { id: node, groups } of world.nodes) {
      for (const { id, paxos } of groups) {
        const open = paxos.nextIndex - 1 - Math.max(paxos.chosenIndex, paxos.recoveredIndex);
        if (paxos.isLeader && open > this.#window) {
          throw new Violation(this.name, `node ${node} has ${open} open entries in group ${id}`);
        }
        if (paxos.appliedIndex > paxos.chosenIndex) {
          throw new Violation(this.name, `[P6] node ${node} has applied what is not chosen`);
        }
      }
    }
  }
}

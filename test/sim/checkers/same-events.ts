/**
 * Replicas yield the same events, with the same numbers, for the same log index [E1]. That includes a replica that was
 * restored from a checkpoint or a snapshot, and one that builds only some kinds of events.
 */
import { isDeepStrictEqual } from "node:util";
import type { EventKind, GroupEvent } from "../../../src/machine/events.ts";
import type { BuiltEvents, Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

const HINTS: readonly EventKind[] = [
  "keys-read",
  "lock-changed",
  "cycle-possible",
  "redlock-conflict",
];

export class SameEvents implements Checker {
  readonly name = "replicas yield the same events [E1]";
  /** The most complete list that was seen, by group and log index. */
  readonly #known = new Map<string, BuiltEvents>();
  /** The number of events that were compared with those of another replica. */
  compared = 0;

  onStep(step: Step): void {
    if (step.kind !== "applied" || step.events === undefined) return;
    const { group, index, node, entry } = step;
    const place = `log index ${index} of group ${group}`;
    // Only the proposing node runs the reads that are placed in an entry.
    const list = step.events.list.filter(
      (event) => event.kind !== "keys-read" || event.operation < entry.operations.length,
    );
    const built = { demand: step.events.demand, list };
    let position = 0;
    for (const event of list) {
      const isNext = event.position >= position + (HINTS.includes(event.kind) ? 0 : 1);
      if (event.group !== group || event.index !== index || !isNext) {
        throw new Violation(this.name, `node ${node} misnumbers ${show(event)} at ${place}`);
      }
      ({ position } = event);
    }
    const known = this.#known.get(place);
    if (known === undefined || list.length > known.list.length) this.#known.set(place, built);
    if (known === undefined) return;
    const [own, other] = [wantedBy(known, list), wantedBy(built, known.list)];
    this.compared += own.length;
    for (let at = 0; at < Math.max(own.length, other.length); at += 1) {
      if (isDeepStrictEqual(own[at], other[at])) continue;
      throw new Violation(
        this.name,
        `node ${node} yields ${show(own[at])} at ${place}, another node ${show(other[at])}`,
      );
    }
  }
}

function wantedBy({ demand }: BuiltEvents, events: readonly GroupEvent[]): GroupEvent[] {
  return events.filter(({ kind }) => demand[kind] > 0);
}

function show(event: GroupEvent | undefined): string {
  return event === undefined ? "nothing" : JSON.stringify(event);
}

/**
 * Replicas yield the same events, with the same numbers, for the same log index [E1]. That includes a replica that was
 * restored from a checkpoint or a snapshot, and one that builds only some kinds of events.
 */
import { isDeepStrictEqual } from "node:util";
import type { LogIndex } from "../../../src/base/ids.ts";
import type { EventKind, GroupEvent } from "../../../src/machine/events.ts";
import type { BuiltEvents, Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

const HINTS: readonly EventKind[] = ["keys-read", "lock-changed", "cycle-possible"];

export class SameEvents implements Checker {
  readonly name = "replicas yield the same events [E1]";
  /** The most complete list that was seen, by group and log index. */
  readonly #known: Map<LogIndex, BuiltEvents>[] = [];
  /** The number of events that were compared with those of another replica. */
  compared = 0;

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied" || step.events === undefined) return;
    const { group, index, node, entry } = step;
    const place = (): string => `log index ${index} of group ${group}`;
    // Only the proposing node runs the reads that are placed in an entry.
    const list = step.events.list.filter(
      (event) => event.kind !== "keys-read" || event.operation < entry.operations.length,
    );
    const built = { demand: step.events.demand, list };
    let position = 0;
    for (const event of list) {
      const isNext = event.position >= position + (HINTS.includes(event.kind) ? 0 : 1);
      if (event.group !== group || event.index !== index || !isNext) {
        throw new Violation(this.name, `node ${node} misnumbers ${show(event)} at ${place()}`);
      }
      ({ position } = event);
    }
    const ofGroup = (this.#known[group] ??= new Map<LogIndex, BuiltEvents>());
    const known = ofGroup.get(index);
    if (known === undefined || list.length > known.list.length) ofGroup.set(index, built);
    if (known === undefined) return;
    const [own, other] = [wantedBy(known, list), wantedBy(built, known.list)];
    this.compared += own.length;
    for (let at = 0; at < Math.max(own.length, other.length); at += 1) {
      if (isSame(own[at], other[at])) continue;
      throw new Violation(
        this.name,
        `node ${node} yields ${show(own[at])} at ${place()}, another node ${show(other[at])}`,
      );
    }
  }
}

/** Most events are flat, and comparing their lists of names and values is faster than a deep comparison. */
function isSame(one: object = {}, other: object = {}): boolean {
  return (
    (sameItems(Object.keys(one), Object.keys(other)) &&
      sameItems(Object.values(one), Object.values(other))) ||
    isDeepStrictEqual(one, other)
  );
}

function sameItems(one: readonly unknown[], other: readonly unknown[]): boolean {
  return one.length === other.length && one.every((item, at) => Object.is(item, other[at]));
}

function wantedBy({ demand }: BuiltEvents, events: readonly GroupEvent[]): GroupEvent[] {
  return events.filter(({ kind }) => demand[kind] > 0);
}

function show(event: GroupEvent | undefined): string {
  return event === undefined ? "nothing" : JSON.stringify(event);
}

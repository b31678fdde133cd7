/**
 * For `--sliced`: a reference machine per group, which applies each entry in one piece when the first replica begins it.
 * The checkers thus know an entry's outcome before its first reply, and compare every sliced result with an unsliced one.
 */
import type { GroupId, LogIndex, NodeId } from "../../src/base/ids.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { Entry } from "../../src/machine/entry.ts";
import type { Machine } from "../../src/machine/machine.ts";
import { ALL_EVENTS } from "../support/events.ts";
import type { BuiltEvents } from "./checkers/checker.ts";

/** An entry as it was logged, with its results. */
export interface EntryResult {
  readonly entry: Entry;
  readonly isVoid: boolean;
  readonly replies: readonly Reply[];
  readonly events: BuiltEvents;
  readonly machine: Machine;
}

export class WholeEntries {
  readonly #machines = new Map<GroupId, Machine>();
  readonly #membersIndexes = new Map<GroupId, LogIndex>();
  readonly #newMachine: (group: GroupId) => Machine;

  constructor(newMachine: (group: GroupId) => Machine) {
    this.#newMachine = newMachine;
  }

  /** Returns null if another replica has begun the entry before. */
  apply(group: GroupId, index: LogIndex, entry: Entry): EntryResult | null {
    const machine = this.#machines.get(group) ?? this.#newMachine(group);
    this.#machines.set(group, machine);
    if (index <= machine.appliedIndex) return null;
    machine.buildEventsFor(ALL_EVENTS);
    const isVoid = machine.isVoid(entry);
    const replies = machine.apply(entry, index);
    const events = { demand: ALL_EVENTS, list: machine.events };
    return { entry, isVoid, replies, events, machine };
  }

  changeMembers(
    group: GroupId,
    index: LogIndex,
    before: readonly NodeId[],
    now: readonly NodeId[],
  ): void {
    if (index <= (this.#membersIndexes.get(group) ?? 0)) return;
    this.#membersIndexes.set(group, index);
    this.#machines.get(group)?.changeMembers(before, now);
  }
}

/**
 * Reports each group's proposals, decisions and applied entries to a witness, without changing behaviour. It
 * wraps methods of the production objects, so production code needs no hooks.
 */
import type { GroupId, LogIndex } from "../../src/base/ids.ts";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import type { Entry } from "../../src/machine/entry.ts";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import type { EventDemand, EventKind, GroupEvent } from "../../src/machine/events.ts";
import { demandFor, EVENT_KINDS } from "../../src/machine/events.ts";
import { upgrade } from "../../src/machine/old-data/json-commands.ts";
import type { BuiltEvents } from "./checkers/checker.ts";
import type { LockOutcome } from "../support/events.ts";
import { Machine } from "../../src/machine/machine.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isMoved } from "../../src/machine/replies/results.ts";
import type { Effect } from "../../src/paxos/effects.ts";
import type { PaxosGroup } from "../../src/paxos/group.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { ALL_EVENTS, outcomesOf } from "../support/events.ts";
import type { EntryResult, WholeEntries } from "./whole-entries.ts";

/** What a machine has applied. */
export interface Applied {
  /** The entry with its operations as they ran; see {@link asExecuted}. */
  readonly entry: Entry;
  readonly isVoid: boolean;
  readonly replies: readonly Reply[];
  /** The outcomes of the waits that this entry ended. */
  readonly outcomes: readonly LockOutcome[];
  readonly events: BuiltEvents;
  readonly machine: Machine;
}

export interface GroupWitness {
  proposed(group: GroupId, index: LogIndex, value: Uint8Array): void;
  effect(group: GroupId, effect: Effect): void;
  /** True if a checker needs every event of this entry. */
  needsAllEvents(group: GroupId, index: LogIndex): boolean;
  /** A void entry had no effect, so it is reported without its operations. */
  applied(group: GroupId, index: LogIndex, applied: Applied): void;
  /** Present if the nodes apply entries in slices. */
  readonly whole?: WholeEntries | undefined;
  /** A slice has ended before its entry. */
  sliced?(group: GroupId): void;
}

export function observePaxos(group: GroupId, paxos: PaxosGroup, witness: GroupWitness): void {
  const propose = paxos.propose.bind(paxos);
  const takeEffects = paxos.takeEffects.bind(paxos);
  paxos.propose = (value) => {
    const index = propose(value);
    witness.proposed(group, index, value);
    return index;
  };
  paxos.takeEffects = () => {
    const effects = takeEffects();
    for (const effect of effects) witness.effect(group, effect);
    return effects;
  };
}

/** The error for a late duplicate, or for an operation whose reply the group has no room to store. */
const NOT_EXECUTED = /^UNKNOWN .*not executed now/;

/** Returns the operation without its guard, or a no-op if the reply shows that it did not run. */
function asExecuted(logged: Operation, reply: Reply = null): Operation {
  const operation = upgrade(logged);
  // The group attaches the session even though it replies "moved".
  if (operation.kind === "lock-session-attach" && isMoved(reply)) return operation;
  if (isError(reply) && (isMoved(reply) || NOT_EXECUTED.test(reply.text))) return NO_OP;
  return operation.kind === "guard" ? operation.operation : operation;
}

/** The kinds that a machine builds without a subscription. */
const ALWAYS_BUILT: readonly EventKind[] = ["wait-ended", "message", "document", "record"];

/** The kinds of events that the node of each machine wants. */
const WANTED = new WeakMap<Machine, (kind: EventKind) => boolean>();

/** All machines share this getter. With a getter of its own, V8 would turn each machine into a slow dictionary. */
function wantedEvents(this: Machine): readonly GroupEvent[] {
  const isWanted = WANTED.get(this);
  return builtEvents(this).filter(({ kind }) => isWanted?.(kind));
}

/**
 * Makes the machine build more kinds of events than its node wants, and hides them from the node. Returns a function
 * that selects the kinds for the next entry: either all of them, or a half that varies with the log index.
 */
function buildMoreEvents(machine: Machine): (index: LogIndex, all: boolean) => EventDemand {
  const buildEventsFor = machine.buildEventsFor.bind(machine);
  let wanted: Readonly<EventDemand> = demandFor([]);
  const isWanted = (kind: EventKind): boolean => wanted[kind] > 0 || ALWAYS_BUILT.includes(kind);
  machine.buildEventsFor = (next) => {
    wanted = next;
  };
  WANTED.set(machine, isWanted);
  Object.defineProperty(machine, "events", { get: wantedEvents });
  return (index, all) => {
    const demand = all ? ALL_EVENTS : { ...ALL_EVENTS };
    for (let at = 0; !all && at < EVENT_KINDS.length; at += 1) {
      const kind = EVENT_KINDS[at] as EventKind;
      if (((at >> (index % 3)) & 1) === 1 && !isWanted(kind)) demand[kind] = 0;
    }
    buildEventsFor(demand);
    return demand;
  };
}

function builtEvents(machine: Machine): readonly GroupEvent[] {
  return Reflect.get(Machine.prototype, "events", machine);
}

function executed(entry: Entry, replies: readonly Reply[]): Entry {
  // A named operation may have been answered from its receipt. The streams check these operations themselves.
  const operations = entry.operations.map((one, at) =>
    entry.names?.[at] === undefined ? asExecuted(one, replies[at]) : NO_OP,
  );
  return operations.every((one, at) => one === entry.operations[at])
    ? entry
    : { ...entry, operations };
}

/** Describes a logged entry as it ran. */
function appliedOf({ entry, isVoid, replies, events, machine }: EntryResult): Applied {
  const done = isVoid
    ? { ...entry, operations: [], origins: NO_ORIGINS }
    : executed(entry, replies);
  const outcomes = outcomesOf({ events: events.list });
  return { entry: done, isVoid, replies, outcomes, events, machine };
}

export function observeMachine(group: GroupId, machine: Machine, witness: GroupWitness): Machine {
  const apply = machine.apply.bind(machine);
  const resume = machine.resume.bind(machine);
  const changeMembers = machine.changeMembers.bind(machine);
  const selectEvents = buildMoreEvents(machine);
  const { whole } = witness;
  let afterSlice = (replies: Reply[]): Reply[] => replies;
  machine.apply = (entry, index, reads, budget) => {
    const expected = whole?.apply(group, index, entry) ?? null;
    if (expected !== null) witness.applied(group, index, appliedOf(expected));
    // A node may subscribe to more kinds between two slices.
    const all =
      whole !== undefined ||
      reads !== undefined ||
      index % 2 === 0 ||
      witness.needsAllEvents(group, index);
    const demand = selectEvents(index, all);
    const isVoid = machine.isVoid(entry);
    let replies: Reply[] = [];
    let list: readonly GroupEvent[] = [];
    afterSlice = (more) => {
      replies = replies.length === 0 ? more.slice() : replies.concat(more);
      list = list.length === 0 ? builtEvents(machine) : list.concat(builtEvents(machine));
      const events = { demand, list };
      if (machine.isMidEntry) witness.sliced?.(group);
      else witness.applied(group, index, appliedOf({ entry, isVoid, replies, events, machine }));
      return more;
    };
    return afterSlice(apply(entry, index, reads, whole === undefined ? undefined : budget));
  };
  machine.resume = (budget) => afterSlice(resume(budget));
  machine.changeMembers = (before, now) => {
    whole?.changeMembers(group, machine.appliedIndex, before, now);
    changeMembers(before, now);
  };
  return machine;
}

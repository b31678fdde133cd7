/**
 * [M2] An operation runs in the group that owns its slots at that point of the log, or nowhere.
 * [M3] {@link MOVED} is answered only for what has not run and never will here: it is kept as any other answer.
 *
 * Most operations name their keys. Those that concern keys without naming them, a withdrawal or FLUSHALL, come inside a
 * *guard* that says what their node takes for granted. Without one they run only where no slot has ever moved.
 */
import type { KeySlot } from "../../base/key-slots.ts";
import type { CommandOperation, Operation } from "../operation.ts";
import { isWrite, needsGuard, slotsOf } from "../operations/table.ts";
import type { Ownership } from "./ownership.ts";

/** The group owns this slot; or it has this version of its ownership, and so the slots that the node knows of. */
export type Expectation = { readonly slot: KeySlot } | { readonly version: number };

/** The name under which the log has a guard. It is none of a client's commands. */
export const GUARD = "slots.guard";

export function guarded(operation: Operation, expectation: Expectation): CommandOperation {
  const args = [GUARD, JSON.stringify([expectation, operation])];
  return { kind: "command", db: 0, args, keys: [], write: isWrite(operation) };
}

/** The operation in a guard, or null where the group is not as its node expects. */
export function unguarded(ownership: Ownership, { args }: CommandOperation): Operation | null {
  const [expected, operation] = JSON.parse(args[1] ?? "") as readonly [Expectation, Operation];
  const isMet =
    "slot" in expected
      ? ownership.slots.has(expected.slot)
      : ownership.facts.version === expected.version;
  return isMet ? operation : null;
}

/** True when an operation that came as it is must not run in a group whose slots have moved. */
export function isMisrouted({ slots }: Ownership, operation: Operation): boolean {
  return needsGuard(operation) || !slotsOf(operation).every((slot) => slots.has(slot));
}

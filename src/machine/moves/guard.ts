/**
 * [M2] An operation runs only in the group that owns its slots at that point of the log.
 * [M3] A group returns "moved" only for an operation that has not run there and never will. The reply window stores
 *      that result like any other.
 *
 * Most operations name their keys. One that affects keys without naming them, such as a withdrawal or FLUSHALL, is
 * wrapped in a *guard*, which states what the sending node assumes about the group's slots. Without a guard, such an
 * operation runs only in a group whose slots have never moved.
 */
import type { Expectation, GuardOperation, Operation } from "../operation.ts";
import { needsGuard, slotsOf, soleSlotOf } from "../operations/table.ts";
import type { Ownership } from "./ownership.ts";

export function guarded(operation: Operation, expected: Expectation): GuardOperation {
  return { kind: "guard", expected, operation };
}

export function isAsExpected({ slots, facts }: Ownership, expected: Expectation): boolean {
  return "slot" in expected ? slots.has(expected.slot) : facts.version === expected.version;
}

/** True if the group must reject an operation because its slots have moved away. */
export function isMisrouted({ slots }: Ownership, operation: Operation): boolean {
  const sole = soleSlotOf(operation);
  if (sole >= 0) return !slots.has(sole);
  return needsGuard(operation) || !slotsOf(operation).every((slot) => slots.has(slot));
}

/** True if the group has the slots that an operation needs, so that it does not return "moved" at once [M2]. */
export function isOwner(ownership: Ownership, operation: Operation): boolean {
  if (operation.kind === "guard") return isAsExpected(ownership, operation.expected);
  return !ownership.hasMoved || !isMisrouted(ownership, operation);
}

/** The key slots that an operation needs, as the node that routes it and the group that runs it both count them. */
import type { KeySlot } from "../../base/key-slots.ts";
import { keySlot } from "../../base/key-slots.ts";
import { USERS_DATABASE } from "../../base/limits.ts";
import { elementDestination } from "../locks/elements.ts";
import type { Operation } from "../operation.ts";
import { operationKeys } from "../operation.ts";

/** In the order of the keys, with repeats; none for an operation without keys. */
export function slotsOf(operation: Operation): KeySlot[] {
  if (operation.kind === "transaction") {
    const watched = operation.watched.map(({ db, key }) => keySlot(db, key));
    return [...watched, ...operation.operations.flatMap(slotsOf)];
  }
  const db = databaseOf(operation);
  // Records never move.
  if (db === USERS_DATABASE) return [];
  const slots = operationKeys(operation).map((key) => keySlot(db, key));
  const destination = operation.kind === "command" ? elementDestination(operation) : null;
  if (destination !== null) slots.push(keySlot(db, destination));
  return slots;
}

/** The database that an operation works in; 0 for one that names none. */
export function databaseOf(operation: Operation): number {
  if (operation.kind === "transaction") {
    const [first] = operation.operations;
    return first === undefined ? 0 : databaseOf(first);
  }
  return "db" in operation ? (operation.db ?? 0) : 0;
}

/** Describes the non-blocking command that a blocked pop runs when an element arrives, see `elements.ts`. */
import type { ContentType } from "../../keyspace/value-decoder.ts";
import type { Waiter } from "../lock-records.ts";

/**
 * The command's arguments are `before`, the key, and `after`. Waiters store this object as JSON, so never rename a
 * field.
 */
export interface PopCommand {
  readonly type: ContentType;
  readonly before: readonly string[];
  readonly after: readonly string[];
}

/** Returns the destination key of a command such as LMOVE, or null for a plain pop. */
export function destinationOf({ before, after }: PopCommand): string | null {
  return before[0] === "lmove" || before[0] === "rpoplpush" ? (after[0] ?? null) : null;
}

/** Returns all keys that a blocked pop may access, including its destination. */
export function keysOfElementWait({ keys, data }: Waiter): readonly string[] {
  const destination = destinationOf(JSON.parse(data) as PopCommand);
  return destination === null ? keys : [...keys, destination];
}

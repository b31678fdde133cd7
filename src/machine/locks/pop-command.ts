/** The command that a waiter for an element runs when its turn comes, see `elements.ts`. */
import type { ContentType } from "../keyspace/value-decoder.ts";
import type { Waiter } from "./lock-records.ts";

/** The command to run on a key that has an element, in two parts: the key goes between them. */
export interface PopCommand {
  readonly type: ContentType;
  readonly before: readonly string[];
  readonly after: readonly string[];
}

/** The key that a command puts its element into, as BLMOVE does; null for one that only takes. */
export function destinationOf({ before, after }: PopCommand): string | null {
  return before[0] === "lmove" || before[0] === "rpoplpush" ? (after[0] ?? null) : null;
}

/** All keys that a waiter for an element needs when its turn comes. */
export function keysOfElementWait({ keys, data }: Waiter): readonly string[] {
  const destination = destinationOf(JSON.parse(data) as PopCommand);
  return destination === null ? keys : [...keys, destination];
}

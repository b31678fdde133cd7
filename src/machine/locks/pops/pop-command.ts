/** Describes the non-blocking command that a blocked pop runs when an element arrives, see `elements.ts`. */
import { LIST_SCANNED_MAX } from "../../../base/limits.ts";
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

/** Returns a read whose reply lists the elements that the pop would take from `key`. */
export function peekCommand({ type, before, after }: PopCommand, key: string): string[] {
  const [command] = before;
  const end = command === "rpoplpush" ? "right" : (after[command === "lmove" ? 1 : 0] ?? "");
  const count = command !== "lmove" && after[1] === "count" ? Number(after[2]) : 1;
  const last = Math.min(count, LIST_SCANNED_MAX);
  const range = /^(right|max)$/i.test(end) ? [`${-last}`, "-1"] : ["0", `${last - 1}`];
  return type === "list" ? ["lrange", key, ...range] : ["zrange", key, ...range, "withscores"];
}

/** Returns all keys that a blocked pop may access, including its destination. */
export function keysOfElementWait({ keys, data }: Waiter): readonly string[] {
  const destination = destinationOf(JSON.parse(data) as PopCommand);
  return destination === null ? keys : [...keys, destination];
}

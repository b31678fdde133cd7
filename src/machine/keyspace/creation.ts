/**
 * Decides whether a Redis command may create a key whose name is not free. Lock scripts test a key in many ways before
 * they write it, so the write itself is refused, and rolls its script or transaction back.
 */
import type { ErrorReply } from "../../base/reply.ts";
import { HELD_ELSEWHERE, IN_DELAY } from "../error-replies.ts";
import { FEATURES } from "../feature-level.ts";
import type { Item } from "./item.ts";
import type { Keyspace } from "./keyspace.ts";
import { delayElsewhere, isPortKeyRefused } from "./port-exclusion.ts";

type Name = Pick<Item, "db" | "key">;

/** `overwrite` is a plain SET or MSET, which also takes a lock from its holder. */
export type Creation = "overwrite" | "string" | "collection";

/** Checks a write to a key that does not exist. */
export function creationRefusal(keyspace: Keyspace, name: Name, how: Creation): ErrorReply | null {
  if (isPortKeyRefused(keyspace, name, how === "collection")) return HELD_ELSEWHERE; // [V9]
  if (how === "overwrite" && keyspace.undo.journal === null) return null;
  return delayEndOf(keyspace, name) === null ? null : IN_DELAY; // [L8]
}

/** Returns the end of the DELAY of a missing key, on any port, or null if it has none. */
export function delayEndOf(keyspace: Keyspace, name: Name): number | null {
  const { locks, level } = keyspace;
  const lock = locks.findAbsent(name.db, name.key);
  const isDelayed = lock !== null && level >= FEATURES.strictDelay && locks.isDelayed(lock);
  return isDelayed ? lock.delayUntilMs : delayElsewhere(keyspace, name);
}

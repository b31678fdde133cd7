/** Groups recorded events that repeat, so that a routine event takes one row however often it happens. */
import type { StoredEvent } from "../../../base/history-query.ts";
import { patternOf } from "../../../statistics/name-pattern.ts";

/** Events that applications cause. The other notable events are actions of operators. */
export const ROUTINE_KINDS: readonly string[] = ["expired", "lost", "deadlock"];

/**
 * Routine events are grouped by kind and name pattern, because their keys often differ only in an ID. Actions are grouped
 * only if they are the same. Events and groups are in order of time, and a group has the place of its last event.
 */
export function groupRepeats(events: readonly StoredEvent[]): Map<string, StoredEvent[]> {
  const groups = new Map<string, StoredEvent[]>();
  for (const event of events) {
    const { kind, tenant, db, key, detail, actor } = event;
    const action = ROUTINE_KINDS.includes(kind)
      ? [patternOf(key)]
      : [key, detail, actor?.user, actor?.name];
    const id = JSON.stringify([kind, tenant, db, ...action]);
    const earlier = groups.get(id) ?? [];
    groups.delete(id);
    groups.set(id, [...earlier, event]);
  }
  return groups;
}

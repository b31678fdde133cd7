/** Puts stored events into the order in which they happened. Wall time cannot decide that, because clocks differ. */
import { groupBy } from "../base/collections/group-by.ts";
import type { StoredEvent } from "../base/history-query.ts";

function byTime(one: StoredEvent, other: StoredEvent): number {
  return one.timeMs - other.timeMs || one.stream - other.stream || one.sequence - other.sequence;
}

function byVersion(one: StoredEvent, other: StoredEvent): number {
  if (one.version !== other.version) return one.version - other.version;
  return one.stream === other.stream ? one.sequence - other.sequence : byTime(one, other);
}

/** Returns an ID for the event's lock. Administrative actions have no lock version, so they are grouped by stream. */
function lockOf({ kind, stream, tenant, db, key }: StoredEvent): string {
  return kind === "admin" ? String(stream) : JSON.stringify([tenant, db, key]);
}

/** Sorts events by time, oldest first. The events of each lock then trade places until their versions ascend. */
export function inOrder(events: readonly StoredEvent[]): StoredEvent[] {
  const sorted = events.toSorted(byTime);
  const locks = groupBy(sorted, lockOf);
  for (const ofLock of locks.values()) ofLock.sort(byVersion).reverse();
  return sorted.map((event) => locks.get(lockOf(event))?.pop() ?? event);
}

/** Finds two successive events of one lock whose times go backwards. The events must be {@link inOrder}. */
export function findClockStep(events: readonly StoredEvent[]): [StoredEvent, StoredEvent] | null {
  const latest = new Map<string, StoredEvent>();
  for (const event of events) {
    const previous = latest.get(lockOf(event));
    if (previous !== undefined && previous.timeMs > event.timeMs) return [previous, event];
    latest.set(lockOf(event), event);
  }
  return null;
}

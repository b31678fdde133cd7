/**
 * Finds the queue entry (place) of a client that polls, see `places.ts`. A client is known only by the value that it
 * sets.
 */
import type { Lock } from "../lock-records.ts";
import { Place } from "../lock-records.ts";
import { nextInLine } from "../next-in-line.ts";

/** Returns the earliest queue entry of a polling client that has this lock value and satisfies `matches`, or null. */
export function findPlace(
  lock: Lock | null,
  value: string,
  matches: (place: Place) => boolean,
): Place | null {
  const queue = lock?.queue ?? null;
  if (queue === null) return null;
  let found: Place | null = null;
  for (const waiter of queue.of(value)) {
    if (!(waiter instanceof Place) || !matches(waiter)) continue;
    if (found === null || queue.ranksBefore(waiter, found)) found = waiter;
  }
  return found;
}

/** True if a polling client's queue entry has no attempt in flight, so that any attempt with its value may use it. */
export function isVacant({ polling: { phase } }: Place): boolean {
  return phase !== "blocked" && phase !== "called";
}

/** True if every waiter ahead of this polling client is idle, and so may be overtaken. */
export function isFirst(lock: Lock, place: Place): boolean {
  const next = nextInLine(lock);
  return next === null || next === place || lock.queue?.ranksBefore(place, next) === true;
}

/** Finds the place of a client that polls, see `places.ts`. A client is known only by the value that it sets. */
import type { Lock } from "../lock-records.ts";
import { Place } from "../lock-records.ts";
import { nextInLine } from "../next-in-line.ts";

/** Returns the earliest place with this value that `matches`, or null. */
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

/** True if the place has no attempt in flight, so that any attempt with its value may use it. */
export function isVacant({ polling: { phase } }: Place): boolean {
  return phase !== "blocked" && phase !== "called";
}

/** True if all waiters that rank before the place are idle. */
export function isFirst(lock: Lock, place: Place): boolean {
  const next = nextInLine(lock);
  return next === null || next === place || lock.queue?.ranksBefore(place, next) === true;
}

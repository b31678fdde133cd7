/** Finds the most frequently acquired locks. Grants are counted only while a request for this list is running. */
import { setTimeout as sleep } from "node:timers/promises";
import { REDLOCK_LOCKS_DATABASE } from "../base/limits.ts";
import { NameMap } from "../base/collections/name-map.ts";
import { listingDatabase } from "../machine/namespace.ts";
import type { Json } from "./json.ts";
import { placeOf, type Scope } from "./lock-scope.ts";
import type { MetricsSource } from "./metrics.ts";
import type { Notation } from "./notation.ts";

const COUNTED_MS = 1_000;
const SHOWN = 5;

/** Counts the grants in some databases for one second. Every node sees the events of the whole cluster. */
export async function hottestLocks(
  source: Pick<MetricsSource, "events">,
  scope: Scope,
  { text }: Notation,
): Promise<Json> {
  const databases = new Set(scope.databases);
  const counts = new NameMap<{ db: number; key: string; grants: number }>();
  const stop = source.events.subscribe({ kinds: ["acquired"] }, (events) => {
    for (const event of events) {
      if (!databases.has(listingDatabase(event.db))) continue;
      const db = event.db === REDLOCK_LOCKS_DATABASE ? 0 : event.db;
      const name = `${db} ${event.key}`;
      const count = counts.get(name) ?? { db, key: event.key, grants: 0 };
      count.grants += 1;
      counts.set(name, count);
    }
  });
  await sleep(COUNTED_MS);
  stop();
  const hottest = [...counts.values()]
    .sort((one, other) => other.grants - one.grants)
    .slice(0, SHOWN);
  return {
    locks: hottest.map((lock) => ({
      key: text(lock.key),
      grants: lock.grants,
      ...placeOf(scope, lock.db),
    })),
  };
}

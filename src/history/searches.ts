/**
 * Searches that take several statements. An owner may be stored as text or as a digest, and a hold that has lasted
 * through a split has its grant and its end under different history IDs.
 */
import type { HistoryQuestion, StoredEvent, StoredHold } from "../base/history-query.ts";
import { ownerDigest } from "./owner-digest.ts";
import type { EventQuery, HistoryReader, HoldQuery, Period } from "./postgres/reader.ts";

/** A question, and where to search for its answer. */
export interface Asked {
  readonly reader: HistoryReader;
  readonly period: Period;
  readonly question: HistoryQuestion;
  readonly predecessors: readonly string[];
}

/** Returns the newest matching events, newest first. */
export async function findEvents(reader: HistoryReader, query: EventQuery): Promise<StoredEvent[]> {
  const events = await forBothForms(query, async (one) => reader.events(one));
  events.sort((a, b) => b.timeMs - a.timeMs || b.stream - a.stream || b.sequence - a.sequence);
  return events.slice(0, query.limit);
}

/** Returns the holds that overlap the period in order of token, including those that were open in `predecessors`. */
export async function findHolds(
  reader: HistoryReader,
  query: HoldQuery,
  predecessors: readonly string[],
): Promise<StoredHold[]> {
  const search = async (changes: Partial<HoldQuery>): Promise<StoredHold[]> =>
    forBothForms({ ...query, ...changes }, async (one) => reader.holds(one));
  const inherited = new Map<string, StoredHold>();
  for (const cluster of [...predecessors, query.cluster]) {
    // Find the ends of holds granted before a split. Searching at time 0 returns only holds without a recorded grant.
    for (const end of inherited.size === 0 ? [] : await search({ cluster, fromMs: 0, toMs: 0 })) {
      const hold = inherited.get(idOf(end));
      if (hold !== undefined)
        inherited.set(idOf(end), { ...hold, endedMs: end.endedMs, status: end.status });
    }
    if (cluster === query.cluster) break;
    for (const hold of await search({ cluster }))
      if (hold.endedMs === null) inherited.set(idOf(hold), hold);
  }
  return [
    ...[...inherited.values()].filter(({ endedMs }) => (endedMs ?? Infinity) >= query.fromMs),
    ...(await search({})).filter((hold) => !inherited.has(idOf(hold))),
  ]
    .sort((a, b) => Number(a.token) - Number(b.token))
    .slice(-query.limit);
}

function idOf({ db, token }: StoredHold): string {
  return `${db} ${token}`;
}

/** Searches for the owner both as text and as a digest. Two statements can each read an index in order; one could not. */
async function forBothForms<Query extends EventQuery | HoldQuery, Row>(
  query: Query,
  search: (query: Query) => Promise<Row[]>,
): Promise<Row[]> {
  const rows = await search(query);
  if (query.owner === undefined) return rows;
  return [...rows, ...(await search({ ...query, owner: ownerDigest(query.owner) }))];
}

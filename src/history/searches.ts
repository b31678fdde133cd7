/**
 * Searches that take several statements. An owner may be stored as text or as any of several digests, and a hold that has lasted
 * through a split has its grant and its end under different history IDs.
 */
import type { HistoryQuestion, StoredEvent, StoredHold } from "../base/history-query.ts";
import type { EventQuery, HistoryReader, HoldQuery, Period } from "./postgres/reader.ts";

/** A question, and where to search for its answer. */
export interface Asked {
  readonly reader: HistoryReader;
  readonly period: Period;
  readonly question: HistoryQuestion;
  readonly predecessors: readonly string[];
  /** Returns the digests under which an owner may be stored. */
  readonly digestsOf: (owner: string) => readonly string[];
}

/** Returns the newest matching events, newest first. */
export async function findEvents(
  { reader, digestsOf }: Asked,
  query: EventQuery,
): Promise<StoredEvent[]> {
  const events = await forAllForms(query, digestsOf, async (one) => reader.events(one));
  events.sort((a, b) => b.timeMs - a.timeMs || b.stream - a.stream || b.sequence - a.sequence);
  return events.slice(0, query.limit);
}

/** Returns the holds that overlap the period in order of token, including those that were open in `predecessors`. */
export async function findHolds(
  { reader, predecessors, digestsOf }: Asked,
  query: HoldQuery,
): Promise<StoredHold[]> {
  const search = async (changes: Partial<HoldQuery>): Promise<StoredHold[]> =>
    forAllForms({ ...query, ...changes }, digestsOf, async (one) => reader.holds(one));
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

/** Searches for the owner as text and as each digest. Separate statements can each read an index in order; one could not. */
async function forAllForms<Query extends EventQuery | HoldQuery, Row>(
  query: Query,
  digestsOf: Asked["digestsOf"],
  search: (query: Query) => Promise<Row[]>,
): Promise<Row[]> {
  const rows = await search(query);
  for (const owner of query.owner === undefined ? [] : digestsOf(query.owner))
    rows.push(...(await search({ ...query, owner })));
  return rows;
}

/**
 * `paxlock locks`: lists all locks with their holders and waiters.
 *
 * With `--watch`, the table updates in place on a terminal, and is otherwise printed again after each change.
 */
import type { Client, ListOptions } from "../../client/client.ts";
import { PaxlockError, RefusedError } from "../../client/errors.ts";
import type { LockEntry } from "../../client/requests/replies.ts";
import { patternWarnings } from "../../config/key-patterns.ts";
import { selectingPatterns } from "../../machine/keyspace/pattern-list.ts";
import { messageOf, withClient } from "../connection/lock-client.ts";
import { untilStopped } from "../connection/retry.ts";
import { databaseOf } from "../connection/target.ts";
import { UsageError, warn } from "../output/complain.ts";
import { Screen } from "../output/screen.ts";
import { LOCKS_COMMAND, LOCKS_SHOWN } from "../commands/locks.ts";
import { ownNumber, splitOptions } from "../own-options.ts";
import { unlessStopped } from "../unless-stopped.ts";
import { lockJson, locksSignature, locksText, moreText, type ShownLock } from "./locks-text.ts";
import type { Namespace, Namespaces } from "./namespaces.ts";
import { notesText, searchOthers, type Coverage } from "./other-namespaces.ts";

const WATCH_INTERVAL_MS = 1_000;
/** A search of the other namespaces may scan all of their keys, so `--watch` repeats it less often. */
const SEARCH_INTERVAL_MS = 10_000;
/** The maximum number of waiters to show per lock. */
const QUEUE_SHOWN = 5;
/** The maximum number of concurrent LOCK.QUEUE requests. */
const QUEUES_AT_ONCE = 32;

interface Query {
  /** Null for all databases. */
  readonly only: Namespace | null;
  readonly namespaces: Namespaces;
  readonly searchRest: (covered: readonly Namespace[]) => Promise<Coverage>;
  readonly filter: ListOptions;
  readonly limit: number;
  readonly json: boolean;
}

interface Snapshot {
  readonly locks: readonly ShownLock[];
  /** True if `--limit` cut the list short. */
  readonly more: boolean;
  readonly coverage: Coverage;
}

export async function locks(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, LOCKS_COMMAND);
  const { own } = split;
  const { default: otherwise, max } = LOCKS_SHOWN;
  const limit = ownNumber(own, { name: "limit", min: 1, max, otherwise });
  const filter = filterOf(own);
  await withClient(split, "paxlock-locks", async (_, namespaces) => {
    const only = own.get("tenant") ?? databaseOf(split);
    const json = own.has("json");
    const query = {
      only,
      namespaces,
      filter,
      limit,
      json,
      searchRest: cachedSearch(namespaces, filter, json),
    };
    if (own.has("watch")) await watch(query);
    else {
      const snapshot = await fetchLocks(query);
      process.stdout.write(text(snapshot, query));
      // A table says in its last line that the list was truncated. JSON output cannot, so print a warning.
      if (snapshot.more && query.json) warn(moreText(limit));
    }
  });
}

function filterOf(own: ReadonlyMap<string, string>): ListOptions {
  if (own.has("held") && own.has("queued")) {
    throw new UsageError("--held and --queued cannot be used together");
  }
  const match = own.get("match");
  for (const warning of patternWarnings(match ?? "")) warn(`--match: ${warning}`);
  const owner = own.get("owner");
  return {
    ...(match === undefined ? {} : { match }),
    ...(owner === undefined ? {} : { owner }),
    which: own.has("held") ? "held" : own.has("queued") ? "queued" : "all",
  };
}

/** Keeps polling while no node replies, because the cluster may be failing over. */
async function watch(query: Query): Promise<void> {
  const screen = new Screen(process.stdout);
  const inPlace = screen.inPlace && !query.json;
  let last: string | null = null;
  await untilStopped(WATCH_INTERVAL_MS, async (stop) => {
    const [signature, shown] = await pollLocks(query, stop);
    if (stop.aborted) return;
    if (inPlace || signature !== last) screen.show(shown);
    last = signature;
  });
}

/** Fetches the locks. Returns a signature that changes whenever they do, and the text to print. */
async function pollLocks(query: Query, stop: AbortSignal): Promise<readonly [string, string]> {
  // An empty line ends each JSON update, so that programs can separate updates and recognise an empty one.
  const end = query.json ? "\n" : "";
  try {
    const snapshot = await unlessStopped(fetchLocks(query), stop);
    if (snapshot === null) return ["", ""];
    const notes = query.json ? "" : notesText(snapshot.coverage);
    return [locksSignature(snapshot.locks) + notes, text(snapshot, query) + end];
  } catch (thrown) {
    if (!(thrown instanceof PaxlockError)) throw thrown;
    const message = messageOf(thrown);
    const shown = query.json ? `${JSON.stringify({ problem: message })}\n` : `! ${message}\n`;
    return [`! ${thrown.code}`, shown + end];
  }
}

function text({ locks: found, more, coverage }: Snapshot, { limit, json }: Query): string {
  if (json) return found.map(lockJson).join("");
  return locksText(found, { limit, more }, coverage.where) + notesText(coverage);
}

/** Fetches the locks, sorted by database and key. */
async function fetchLocks({
  only,
  namespaces,
  filter,
  limit,
  searchRest,
}: Query): Promise<Snapshot> {
  let shown: ShownLock[] = [];
  let more = false;
  const covered: Namespace[] = [];
  for (const namespace of only === null ? await databasesInUse(namespaces) : [only]) {
    const part = await fetchDatabase(
      namespaces.client(namespace),
      filter,
      limit - shown.length,
    ).catch((thrown: unknown) => {
      // The Cluster and Redlock ports have no other databases, and a user may lack the permission for SELECT.
      if (only === null && namespace !== 0 && thrown instanceof RefusedError) return null;
      throw thrown;
    });
    if (part === null) continue;
    covered.push(namespace);
    const db = typeof namespace === "number" ? namespace : 0;
    shown = shown.concat(part.locks.map((lock) => ({ ...lock, db })));
    ({ more } = part);
    if (more) break;
  }
  return { locks: shown, more, coverage: await searchRest(covered) };
}

/** Lists database 0 and the others that have keys. A user who may not run INFO gets only database 0. */
async function databasesInUse(namespaces: Namespaces): Promise<number[]> {
  try {
    return await namespaces.databases();
  } catch (thrown) {
    if (thrown instanceof RefusedError) return [0];
    throw thrown;
  }
}

/** Returns a search for matching locks in the other namespaces. With JSON, it prints new notes to standard error. */
function cachedSearch(
  namespaces: Namespaces,
  filter: ListOptions,
  json: boolean,
): Query["searchRest"] {
  let last = { covered: "", untilMs: 0, coverage: { where: "", notes: [] } as Coverage };
  return async (covered) => {
    if (last.covered === covered.join() && performance.now() < last.untilMs) return last.coverage;
    const coverage = await searchOthers(namespaces, covered, async (client) =>
      (await listMatching(client, filter).next()).done === true ? null : "matching locks",
    );
    if (json && notesText(coverage) !== notesText(last.coverage))
      process.stderr.write(notesText(coverage));
    last = { covered: covered.join(), untilMs: performance.now() + SEARCH_INTERVAL_MS, coverage };
    return coverage;
  };
}

/** Fetches up to `limit` locks of one database, sorted by key, with the first waiters of each. */
async function fetchDatabase(
  client: Client,
  filter: ListOptions,
  limit: number,
): Promise<Omit<Snapshot, "coverage">> {
  const found = new Map<string, LockEntry>();
  let more = false;
  for await (const entry of listMatching(client, filter)) {
    more = found.size === limit && !found.has(entry.key);
    if (more) break;
    found.set(entry.key, entry);
  }
  const entries = [...found.values()].sort((one, other) => (one.key < other.key ? -1 : 1));
  const shown: ShownLock[] = [];
  for (let from = 0; from < entries.length; from += QUEUES_AT_ONCE) {
    const part = entries.slice(from, from + QUEUES_AT_ONCE);
    shown.push(...(await Promise.all(part.map(async (entry) => withQueue(client, entry)))));
  }
  return { locks: shown, more };
}

/** LOCK.LIST takes one pattern. A lock that matches several patterns is returned for each. */
async function* listMatching(client: Client, filter: ListOptions): AsyncGenerator<LockEntry> {
  for (const match of selectingPatterns(filter.match ?? "*"))
    yield* client.list({ ...filter, match });
}

async function withQueue(client: Client, entry: LockEntry): Promise<ShownLock> {
  const queue = entry.waiters === 0 ? [] : await client.queue(entry.key, { count: QUEUE_SHOWN });
  return { ...entry, queue };
}

/**
 * Answers questions about the history in PostgreSQL. It never writes, so it can use a read replica.
 *
 * Queries take byte strings, and results contain stored text (see `stored-text.ts`). The caller must check that the
 * user may see the tenant and the keys.
 */
import type { StoredEvent, StoredHold } from "../../base/history-query.ts";
import type { HistoryKind, Recording } from "../../base/history-sink.ts";
import type { WallMillis } from "../../base/ids.ts";
import { REDLOCK_LOCKS_DATABASE } from "../../base/limits.ts";
import { storedText } from "../stored-text.ts";
import { PostgresConnection } from "./connection.ts";
import { SPAN_MAX } from "./store.ts";

/** Without a key or an owner, a query returns only these kinds. They match the index `lock_events_notable`. */
export const NOTABLE_KINDS = ["expired", "broken", "revoked", "lost", "deadlock", "admin"] as const;

/** Both ends are included. */
export interface Period {
  readonly cluster: string;
  readonly fromMs: WallMillis;
  readonly toMs: WallMillis;
  /** Limits holds and events to one of the tenants that have had the same name. */
  readonly tenantId?: string | undefined;
}

export interface HoldQuery extends Period {
  readonly tenant: string;
  readonly key: string;
  readonly db?: number | undefined;
  readonly owner?: string | undefined;
  readonly limit: number;
}

export interface EventQuery extends Period {
  /** Undefined for all tenants, which makes a query by key slower. */
  readonly tenant?: string | undefined;
  readonly key?: string | undefined;
  readonly db?: number | undefined;
  readonly owner?: string | undefined;
  readonly kinds?: readonly HistoryKind[] | undefined;
  readonly detail?: string | undefined;
  /** The last event of the previous page. */
  readonly before?: Pick<StoredEvent, "timeMs" | "stream" | "sequence"> | undefined;
  readonly limit: number;
}

/** A position in the index of names. Both fields are stored text. */
export interface StoredName {
  readonly key: string;
  readonly tenant: string;
}

export interface NameQuery extends Period {
  readonly tenant: string | undefined;
  /** The stored text with which the names begin. */
  readonly prefix: string;
  /** A regular expression for the stored text of the names. */
  readonly expression: string;
  /** The `next` of the previous page. */
  readonly start: StoredName | undefined;
}

export interface NamePage {
  /** The names may be those of other clusters. */
  readonly names: readonly StoredName[];
  /** Undefined on the last page. It can contain any tenant's key, so no client may receive it. */
  readonly next: StoredName | undefined;
}

export interface Coverage {
  /** The history is complete from this time, apart from gaps. */
  readonly startMs: WallMillis;
  /** The streams of the cluster, and of those that share its origin through a split. */
  readonly streams: readonly StoredStream[];
}

interface StoredStream {
  readonly id: string;
  /** The sequence number up to which the stream has been exported. */
  readonly sequence: number;
  /** The time of the last stored event. Null if there is none. */
  readonly lastMs: WallMillis | null;
}

export interface StoredSettings extends Recording {
  readonly timeMs: WallMillis;
}

export interface StoredGap {
  /** Null if the gap is at the start of its stream. */
  readonly fromMs: WallMillis | null;
  readonly toMs: WallMillis;
  /** The number of lost events. It is 1 for an abandoned group, whose number is unknown. */
  readonly missing: number;
}

const toMs = (time: string): string => `(extract(epoch FROM ${time}) * 1000)::float8`;

const clientOf = (id: string): string =>
  `(SELECT json_build_object('address', address, 'name', name, 'user', username)
    FROM paxlock.clients WHERE id = ${id})`;

/** Every statement takes the cluster and the period as its first three parameters. */
const CLUSTER = "(SELECT number FROM paxlock.clusters WHERE id = $1)";
const FROM = "$2::timestamptz";
const TO = "$3::timestamptz";

const HOLD_COLUMNS =
  "tenant, db, resource, owner, mode, client, token, acquired_at, ended_at, status";

const EVENT_COLUMNS = `${toMs("time")} AS "timeMs", kind, stream, sequence::float8, version::float8, tenant, db,
  resource AS key, owner, token::text, mode, lease_ms::float8 AS "leaseMs", waited_ms::float8 AS "waitedMs", request,
  detail, ${clientOf("e.client")} AS client, ${clientOf("e.actor")} AS actor`;

const OF_LOCK = `resource = $4 AND tenant = $5 AND cluster = ${CLUSTER}
  AND ($6::smallint[] IS NULL OR db = ANY ($6)) AND ($7::text IS NULL OR owner = $7)
  AND ($9::text IS NULL OR tenant_id = $9)`;

const OTHER_EXCLUSIVE_EVENT = `SELECT FROM paxlock.lock_events AS e
  WHERE (e.resource, e.tenant, e.cluster, e.db, e.tenant_id) = (l.resource, l.tenant, l.cluster, l.db, l.tenant_id)
    AND e.mode = 'exclusive'`;

/**
 * Selects the holds that overlap a period. `span` classifies holds by duration: such a hold ended at most
 * 16^span ms after the period. Searching each span separately reads few rows, however many holds the key has and
 * however long they lasted.
 *
 * A hold whose grant or end is missing is left out if the tokens of other holds prove that it lies outside the period.
 */
const HOLDS = `
  SELECT tenant, db, resource AS key, owner, mode, ${clientOf("client")} AS client, token::text, status,
    ${toMs("acquired_at")} AS "acquiredMs", ${toMs("ended_at")} AS "endedMs"
  FROM (
    SELECT ended.* FROM generate_series(1, ${SPAN_MAX}) AS spans (n), LATERAL (
      SELECT ${HOLD_COLUMNS} FROM paxlock.lock_holds
      WHERE ${OF_LOCK} AND span = n AND acquired_at <= ${TO}
        AND ended_at BETWEEN ${FROM} AND ${TO} + 16 ^ n * interval '1 ms'
      ORDER BY ended_at DESC, token DESC LIMIT $8
    ) AS ended
    UNION ALL
    SELECT ${HOLD_COLUMNS} FROM paxlock.locks AS l
    WHERE ${OF_LOCK} AND CASE
      WHEN acquired_at > ${TO} OR ended_at < ${FROM} THEN false
      WHEN acquired_at IS NULL THEN NOT EXISTS (
        ${OTHER_EXCLUSIVE_EVENT} AND e.token < l.token AND e.time > ${TO} AND e.time <= l.ended_at)
      WHEN status = 'unknown' THEN NOT EXISTS (
        ${OTHER_EXCLUSIVE_EVENT} AND e.token > l.token AND e.time >= l.acquired_at AND e.time < ${FROM})
      ELSE true END
    ORDER BY ended_at DESC, token DESC LIMIT $8
  ) AS holds
  ORDER BY holds.token`;

/** The index entries that one page of names examines, and the names that it returns. */
const NAME_PAGE = { entries: 25_000, names: 200 } as const;

/**
 * Reads only the index, which does not have the cluster. The next page starts after the last name, so it skips the
 * remaining events of a busy lock.
 */
const NAMES = `
  WITH entries AS (
    SELECT resource AS key, tenant FROM paxlock.lock_events
    WHERE (resource, tenant) >= ($4, $5) AND resource < $6 AND time BETWEEN ${FROM} AND ${TO} AND $1::text IS NOT NULL
    ORDER BY resource, tenant LIMIT ${NAME_PAGE.entries})
  SELECT
    (SELECT coalesce(json_agg(found), '[]') FROM (
      SELECT DISTINCT key, tenant FROM entries WHERE ($7::text IS NULL OR tenant = $7) AND key ~ $8
      ORDER BY key, tenant LIMIT ${NAME_PAGE.names}) AS found) AS names,
    (SELECT to_json(entries) FROM entries ORDER BY key, tenant OFFSET ${NAME_PAGE.entries - 1}) AS last`;

/** The index does not have the database, so the databases of a name are taken from this many of its newest events. */
const EVENTS_PER_NAME = 100;

const NEWEST_EVENTS = `
  SELECT ${EVENT_COLUMNS} FROM unnest($4::text[], $5::text[]) AS names (key, tenant_name), LATERAL (
    SELECT DISTINCT ON (db) * FROM (
      SELECT * FROM paxlock.lock_events
      WHERE resource = key AND tenant = tenant_name AND cluster = ${CLUSTER} AND time BETWEEN ${FROM} AND ${TO}
        AND kind <> 'admin' AND ($6::smallint[] IS NULL OR db = ANY ($6)) AND ($7::text IS NULL OR tenant_id = $7)
      ORDER BY time DESC LIMIT ${EVENTS_PER_NAME}) AS newest
    ORDER BY db, time DESC, version DESC, sequence DESC) AS e
  ORDER BY resource, tenant, db`;

const GAPS_MAX = 100;

const GAPS = `
  SELECT ${toMs("from_time")} AS "fromMs", ${toMs("to_time")} AS "toMs",
    (last_sequence - first_sequence + 1)::float8 AS missing
  FROM paxlock.gaps
  WHERE cluster = ${CLUSTER} AND greatest(from_time, to_time) >= ${FROM}
    AND (from_time IS NULL OR least(from_time, to_time) <= ${TO})
  ORDER BY to_time DESC LIMIT ${GAPS_MAX}`;

const FIRST_GAP = `
  SELECT ${toMs(`min(greatest(least(from_time, to_time), ${FROM}))`)} AS "fromMs"
  FROM paxlock.gaps WHERE cluster = ${CLUSTER} AND greatest(from_time, to_time) BETWEEN ${FROM} AND ${TO}`;

/** Selects the start of a cluster's history, and its streams. Their IDs start with the random part of its history ID. */
const COVERAGE = `
  SELECT round(${toMs("greatest(first_seen, now() - keep)")}) AS "startMs",
    (SELECT coalesce(json_agg(json_build_object('id', streams.id, 'sequence', sequence, 'lastMs', ${toMs("last_time")})), '[]')
      FROM paxlock.streams
      WHERE starts_with(streams.id, coalesce(substring(clusters.id FROM '@([^@]*)$'), ''))) AS streams
  FROM paxlock.clusters WHERE id = $1`;

const SETTINGS = `
  SELECT ${toMs("time")} AS "timeMs", ${toMs("off_since")} AS "offSinceMs", to_json(keys) AS keys
  FROM paxlock.settings WHERE cluster = ${CLUSTER} ORDER BY sequence`;

const HISTORY_IDS = `
  SELECT id FROM paxlock.clusters WHERE $1 IN (id, regexp_replace(id, '@[^@]*$', '')) ORDER BY number`;

/** Selects the clusters from which this one may have been split: older ones whose history ID has the same random part. */
const PREDECESSORS = `
  SELECT id FROM paxlock.clusters
  WHERE substring(id FROM '@[^@]*$') = substring($1::text FROM '@[^@]*$') AND number < ${CLUSTER} ORDER BY number`;

/** Returns the databases to search. As in LOCK.LIST, database 0 includes the locks acquired through the Redlock ports. */
function databasesOf(db: number): number[] {
  return db === 0 ? [db, REDLOCK_LOCKS_DATABASE] : [db];
}

export class HistoryReader {
  readonly #connection: PostgresConnection;

  constructor(url: string) {
    this.#connection = new PostgresConnection(url, "read");
  }

  /** Returns the newest matching events, newest first by wall time. */
  async events(query: EventQuery): Promise<StoredEvent[]> {
    const { tenant, tenantId, key, db, owner, kinds, detail, before, limit } = query;
    const values: unknown[] = [];
    const bind = (value: unknown): string => `$${3 + values.push(value)}`;
    const conditions = [`cluster = ${CLUSTER}`, `time BETWEEN ${FROM} AND ${TO}`];
    for (const [column, bytes] of Object.entries({
      tenant,
      tenant_id: tenantId,
      resource: key,
      owner,
      detail,
    })) {
      if (bytes !== undefined) conditions.push(`${column} = ${bind(storedText(bytes))}`);
    }
    if (db !== undefined) conditions.push(`db = ANY (${bind(databasesOf(db))})`);
    if (kinds !== undefined) conditions.push(`kind = ANY (${bind(kinds)})`);
    if (key === undefined && owner === undefined) {
      conditions.push(`kind IN (${NOTABLE_KINDS.map((kind) => `'${kind}'`).join(", ")})`);
    } else {
      conditions.push("kind <> 'admin'");
    }
    if (before !== undefined) {
      const time = `${bind(new Date(before.timeMs).toISOString())}::timestamptz`;
      const position = `${bind(before.stream)}, ${bind(before.sequence)}`;
      conditions.push(`time <= ${time} AND (time, stream, sequence) < (${time}, ${position})`);
    }
    const statement = `
      SELECT ${EVENT_COLUMNS} FROM paxlock.lock_events AS e WHERE ${conditions.join(" AND ")}
      ORDER BY time DESC, stream DESC, e.sequence DESC LIMIT ${bind(limit)}`;
    return this.#select(statement, query, values);
  }

  /** Returns the matching names among a limited number of index entries, in byte order. */
  async names(query: NameQuery): Promise<NamePage> {
    const { tenant, prefix, expression, start = { key: prefix, tenant: "" } } = query;
    const [page] = await this.#select<{ names: StoredName[]; last: StoredName | null }>(
      NAMES,
      query,
      [
        start.key,
        start.tenant,
        `${prefix}\u{10ffff}`,
        tenant === undefined ? null : storedText(tenant),
        expression,
      ],
    );
    const names = page?.names ?? [];
    const last = names[NAME_PAGE.names - 1] ?? page?.last ?? undefined;
    return { names, next: last && { key: last.key, tenant: `${last.tenant}\x01` } };
  }

  /** Returns the newest event of each name in each database, in order of name. */
  async newestEvents(
    query: Period & Pick<EventQuery, "db">,
    names: readonly StoredName[],
  ): Promise<StoredEvent[]> {
    const { db, tenantId } = query;
    if (names.length === 0) return [];
    return this.#select(NEWEST_EVENTS, query, [
      names.map(({ key }) => key),
      names.map(({ tenant }) => tenant),
      db === undefined ? null : databasesOf(db),
      tenantId === undefined ? null : storedText(tenantId),
    ]);
  }

  /** Returns the holds that overlap the period, in order of token. Above the limit, it drops those that ended first. */
  async holds(query: HoldQuery): Promise<StoredHold[]> {
    const { key, tenant, tenantId, db, owner, limit } = query;
    const storedOwner = owner === undefined ? null : storedText(owner);
    return this.#select(HOLDS, query, [
      storedText(key),
      storedText(tenant),
      db === undefined ? null : databasesOf(db),
      storedOwner,
      limit,
      tenantId === undefined ? null : storedText(tenantId),
    ]);
  }

  /** Returns the latest gaps that overlap the period. If there are too many, the last one also spans the older ones. */
  async gaps(period: Period): Promise<StoredGap[]> {
    const gaps = await this.#select<StoredGap>(GAPS, period, []);
    const last = gaps[GAPS_MAX - 1];
    if (last === undefined || last.fromMs === null) return gaps;
    const fromMs = Math.min(last.fromMs, (await this.firstGapMs(period)) ?? Infinity);
    return [...gaps.slice(0, -1), { ...last, fromMs }];
  }

  /** Returns the start of the first gap that ends in the period, or null. */
  async firstGapMs(period: Period): Promise<WallMillis | null> {
    const [first] = await this.#select<{ fromMs: WallMillis | null }>(FIRST_GAP, period, []);
    return first?.fromMs ?? null;
  }

  /** Returns every change of a cluster's settings, oldest first. Call {@link coverage} first to check the schema. */
  async settings(cluster: string): Promise<StoredSettings[]> {
    return this.#connection.query<StoredSettings>(SETTINGS, [cluster]);
  }

  /** Returns the history IDs that are `id` or have it as their cluster ID, oldest first. */
  async historyIds(id: string): Promise<string[]> {
    if ((await this.#connection.schemaVersion()) === 0) return [];
    const rows = await this.#connection.query<{ id: string }>(HISTORY_IDS, [storedText(id)]);
    return rows.map((row) => row.id);
  }

  /** Returns the history IDs of the clusters from which this one may have been split, oldest first. */
  async predecessors(cluster: string): Promise<string[]> {
    const rows = await this.#connection.query<{ id: string }>(PREDECESSORS, [cluster]);
    return rows.map((row) => row.id);
  }

  /** Returns null if the cluster has never written to the database. */
  async coverage(cluster: string): Promise<Coverage | null> {
    if ((await this.#connection.schemaVersion()) === 0) return null;
    const [coverage = null] = await this.#connection.query<Coverage>(COVERAGE, [cluster]);
    return coverage;
  }

  async close(): Promise<void> {
    await this.#connection.close();
  }

  async #select<Row>(text: string, period: Period, values: readonly unknown[]): Promise<Row[]> {
    if ((await this.#connection.schemaVersion()) === 0) {
      throw new Error("the history database is empty, because no node has written to it yet");
    }
    const times = [period.fromMs, period.toMs].map((ms) => new Date(ms).toISOString());
    return this.#connection.query<Row>(text, [period.cluster, ...times, ...values]);
  }
}

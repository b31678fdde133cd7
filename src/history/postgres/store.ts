/**
 * The statements that store a batch of events or a gap. Each is one transaction that also advances the stream's
 * cursor, and does nothing unless the cursor has the expected value [H1].
 *
 * The database does most of the work, to spare the node's CPU.
 */
import type { HistoryBatch, HistoryClient } from "../../base/history-sink.ts";
import { HISTORY_END_KINDS } from "../../base/history-sink.ts";
import { storedKey, storedText } from "../stored-text.ts";
import { SCHEMA_VERSION } from "./migrations.ts";

/** The largest `span` of a hold: 16^11 ms is over 500 years. */
export const SPAN_MAX = 11;

const ENDS = HISTORY_END_KINDS.map((kind) => `'${kind}'`).join(", ");

const fromMs = (ms: string): string => `timestamptz 'epoch' + (${ms})::bigint * interval '1 ms'`;

/** Leases can exceed the range of a timestamp. Any lease above this is stored as not expiring. */
const LEASE_MS_MAX = 16 ** SPAN_MAX;

/**
 * Advances a stream's cursor. $1 is the cluster, $2 the stream, $3 the expected cursor, $4 the new cursor and $5 its
 * time.
 */
const ADVANCE = `
  UPDATE paxlock.streams SET sequence = $4, last_time = ${fromMs("$5")}
  FROM paxlock.clusters
  WHERE clusters.id = $1 AND streams.id = $2 AND sequence = $3
    AND (SELECT max(version) FROM paxlock.migrations) = ${SCHEMA_VERSION}
  RETURNING clusters.number AS cluster, streams.number AS stream`;

/** Forces a durable commit whatever the server's default, because the cluster discards events once they are stored. */
const COMMIT_DURABLY = `
  SELECT CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', true) END
  FROM advanced`;

/**
 * Records a gap of lost events, and marks all current holds as unknown. The end of any hold may be among those events,
 * because hash slots move between streams.
 */
export const STORE_GAP = `
  WITH advanced AS (${ADVANCE}),
  gap AS (
    INSERT INTO paxlock.gaps (cluster, stream, first_sequence, last_sequence, from_time, to_time)
    SELECT cluster, stream, $3 + 1, $4, (SELECT last_time FROM paxlock.streams WHERE id = $2), ${fromMs("$5")}
    FROM advanced
  ),
  doubted AS (
    UPDATE paxlock.locks SET status = 'unknown' FROM advanced
    WHERE locks.cluster = advanced.cluster AND status IN ('held', 'revoked')
  )
  ${COMMIT_DURABLY}`;

/**
 * Marks the holds whose end may never be recorded. $1 to $3 are as above, $4 is the time, and $5 the tenant or null for
 * all. It runs before the batch that starts with the event, and may be repeated until that batch is stored.
 */
export const MARK_UNTRACKED = `
  UPDATE paxlock.locks SET status = 'unknown' FROM paxlock.clusters
  WHERE clusters.id = $1 AND locks.cluster = clusters.number AND status IN ('held', 'revoked')
    AND acquired_at <= ${fromMs("$4")} AND ($5::text IS NULL OR tenant = $5)
    AND (SELECT sequence FROM paxlock.streams WHERE id = $2) = $3`;

/**
 * Records the gap that a notice reports. $1 is the cluster, and $2 to $4 are the notice's stream, sequence number and
 * time. The gap has $6 events, and starts at the time $7 or else at the last event of the stream with the prefix $5.
 * It may be repeated.
 *
 * The lost events have no sequence numbers. The row starts at the notice's negated one, which no other gap can have.
 */
export const STORE_LOSS = `
  INSERT INTO paxlock.gaps (cluster, stream, first_sequence, last_sequence, from_time, to_time)
  SELECT clusters.number, streams.number, -$3::bigint, $6::bigint - $3::bigint - 1,
    coalesce(${fromMs("$7")},
      (SELECT last_time FROM paxlock.streams WHERE starts_with(id, $5) ORDER BY last_time NULLS FIRST LIMIT 1)),
    ${fromMs("$4")}
  FROM paxlock.clusters, paxlock.streams
  WHERE clusters.id = $1 AND streams.id = $2 AND (SELECT max(version) FROM paxlock.migrations) = ${SCHEMA_VERSION}
  ON CONFLICT DO NOTHING`;

/**
 * Stores a change of the history settings, and is idempotent. $1 is the cluster, $2 the event's sequence number, $3 its
 * time, and $4 and $5 its `recording`.
 */
export const STORE_SETTINGS = `
  INSERT INTO paxlock.settings (cluster, sequence, time, off_since, keys)
  SELECT number, $2, ${fromMs("$3")}, ${fromMs("$4")}, ARRAY(SELECT jsonb_array_elements_text($5::jsonb))
  FROM paxlock.clusters
  WHERE id = $1 AND (SELECT max(version) FROM paxlock.migrations) = ${SCHEMA_VERSION}
  ON CONFLICT DO NOTHING`;

/**
 * Stores a batch of events. $6 and $7 are the results of {@link encodeBatch}.
 *
 * A hold's grant and end can arrive in either order, because a slot move puts them in different streams. The first to
 * arrive waits in `locks`, and the second moves the hold to `lock_holds`. If both arrive at once, one transaction
 * violates the primary key of `locks` and is retried.
 */
export const STORE_EVENTS = `
  WITH advanced AS (${ADVANCE}),
  batch_clients AS MATERIALIZED (
    SELECT n, c->>0 AS address, c->>1 AS name, c->>2 AS username, ${fromMs("$5")} AS seen,
      encode(substr(sha256(convert_to(c::text, 'UTF8')), 1, 16), 'hex')::uuid AS id
    FROM advanced, jsonb_array_elements($6::jsonb) WITH ORDINALITY AS list (c, n)
  ),
  seen_clients AS (
    INSERT INTO paxlock.clients (id, address, name, username, first_seen, last_seen)
    SELECT DISTINCT id, address, name, username, seen, seen FROM batch_clients
    WHERE NOT coalesce(
      (SELECT last_seen > seen - interval '1 hour' FROM paxlock.clients WHERE id = batch_clients.id), false)
    ORDER BY id
    ON CONFLICT (id) DO UPDATE SET last_seen = greatest(clients.last_seen, excluded.last_seen)
  ),
  events AS (
    INSERT INTO paxlock.lock_events (cluster, stream, sequence, time, kind, version, tenant, db, resource, owner,
      token, mode, lease_ms, waited_ms, request, detail, client, actor, tenant_id)
    SELECT cluster, stream, $3 + n, ${fromMs("e->0")}, e->>1, (e->2)::bigint, e->>3, (e->4)::smallint, e->>5, e->>6,
      nullif(e->>7, '')::bigint, e->>8, (e->>9)::numeric, (e->>10)::numeric, e->>11, e->>12,
      ids[(e->13)::integer], ids[(e->14)::integer], e->>15
    FROM advanced, (SELECT array_agg(id ORDER BY n) AS ids FROM batch_clients) AS known,
      jsonb_array_elements($7::jsonb) WITH ORDINALITY AS list (e, n)
    RETURNING cluster, tenant, tenant_id, db, resource, token, owner, mode, client, time, kind, lease_ms, sequence
  ),
  changes AS MATERIALIZED (
    SELECT cluster, tenant, tenant_id, db, resource, token, owner, mode, client,
      CASE WHEN kind = 'granted' THEN time END AS acquired_at,
      CASE WHEN lease_ms < ${LEASE_MS_MAX} THEN time + lease_ms * interval '1 ms' END AS expires_at,
      CASE WHEN kind IN (${ENDS}) THEN time END AS ended_at,
      CASE WHEN kind IN ('granted', 'renewed') THEN 'held' ELSE kind END AS status, sequence
    FROM events WHERE token IS NOT NULL AND kind IN ('granted', 'renewed', 'revoked', ${ENDS})
  ),
  earlier AS (
    DELETE FROM paxlock.locks WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM paxlock.locks AS l
        WHERE (l.resource, l.tenant, l.cluster, l.db, l.token, l.tenant_id)
          = (c.resource, c.tenant, c.cluster, c.db, c.token, c.tenant_id))
      FROM changes AS c))
    RETURNING cluster, tenant, tenant_id, db, resource, token, owner, mode, client, acquired_at, expires_at,
      ended_at, status, 0
  ),
  holds AS MATERIALIZED (
    SELECT cluster, tenant, tenant_id, db, resource, token, min(owner) AS owner,
      (array_agg(mode ORDER BY acquired_at))[1] AS mode, (array_agg(client ORDER BY acquired_at))[1] AS client,
      min(acquired_at) AS acquired_at, (array_agg(expires_at ORDER BY sequence DESC))[1] AS expires_at,
      max(ended_at) AS ended_at,
      (array_agg(status ORDER BY ended_at IS NULL, status <> 'revoked', sequence DESC))[1] AS status
    FROM (SELECT * FROM changes UNION ALL SELECT * FROM earlier) AS parts
    GROUP BY cluster, tenant, tenant_id, db, resource, token
  ),
  incomplete AS (
    INSERT INTO paxlock.locks (cluster, tenant, tenant_id, db, resource, token, owner, mode, client, acquired_at,
      expires_at, ended_at, status)
    SELECT * FROM holds WHERE (acquired_at IS NULL) <> (ended_at IS NULL)
  ),
  complete AS (
    INSERT INTO paxlock.lock_holds (cluster, tenant, tenant_id, db, resource, token, owner, mode, client, acquired_at,
      ended_at, status, span)
    SELECT cluster, tenant, tenant_id, db, resource, token, owner, mode, client, least(acquired_at, ended_at),
      ended_at, status, length(to_hex(greatest(0, extract(epoch FROM ended_at - acquired_at) * 1000)::bigint))
    FROM holds WHERE acquired_at IS NOT NULL AND ended_at IS NOT NULL
  )
  ${COMMIT_DURABLY}`;

/** Returns a batch's clients and events as JSON arrays. An event refers to a client by its position, counted from 1. */
export function encodeBatch({ events }: HistoryBatch): [clients: string, events: string] {
  const positions = new Map<HistoryClient, number>();
  const positionOf = (client: HistoryClient | null): number => {
    if (client === null) return 0;
    if (!positions.has(client)) positions.set(client, positions.size + 1);
    return positions.get(client) ?? 0;
  };
  const rows = events.map((event) => [
    event.wallMs,
    event.kind,
    event.version,
    storedText(event.tenant),
    event.db,
    storedKey(event),
    storedText(event.owner),
    event.token,
    event.mode,
    event.leaseMs,
    event.waitedMs,
    storedText(event.request),
    storedText(event.detail),
    positionOf(event.client),
    positionOf(event.actor),
    storedText(event.tenantId),
  ]);
  const clients = [...positions.keys()].map(({ address, name, user }) =>
    [address, name, user].map(storedText),
  );
  return [JSON.stringify(clients), JSON.stringify(rows)];
}

/** Creates and drops the daily partitions of `lock_events` and `lock_holds`. Days are in UTC. */
import type { WallMillis } from "../../base/ids.ts";
import { BECOME_OWNER, SCHEMA_LOCK } from "./migrations.ts";

export const DAY_MS = 86_400_000;

/** Returns the SQL that adds a day's partitions. It uses ATTACH PARTITION, which does not wait for running queries. */
export function createPartitionsStatement(dayStartMs: WallMillis): string {
  const from = new Date(dayStartMs).toISOString();
  const to = new Date(dayStartMs + DAY_MS).toISOString();
  const suffix = from.slice(0, 10).replaceAll("-", "");
  const create = (table: string): string => `
    IF to_regclass('paxlock.${table}_${suffix}') IS NULL THEN
      CREATE TABLE paxlock.${table}_${suffix} (LIKE paxlock.${table});
      ALTER TABLE paxlock.${table} ATTACH PARTITION paxlock.${table}_${suffix}
        FOR VALUES FROM ('${from}') TO ('${to}');
    END IF;`;
  return `DO $$ BEGIN
    PERFORM pg_advisory_xact_lock(${SCHEMA_LOCK});
    ${BECOME_OWNER}
    ${create("lock_events")}
    ${create("lock_holds")}
  END $$`;
}

const PARENTS = "ARRAY['paxlock.lock_events', 'paxlock.lock_holds']::regclass[]::oid[]";

/** The time before which no cluster wants its history. It has no row if a cluster keeps its history forever. */
export const CUTOFF =
  "SELECT now() - max(keep) FROM paxlock.clusters HAVING count(keep) = count(*)";

/** Selects the partitions that end before `time`, which is an SQL expression. */
export function partitionsBefore(time: string): string {
  return `SELECT oid FROM pg_class JOIN pg_inherits ON inhrelid = oid
    WHERE inhparent = ANY (${PARENTS})
      AND substring(relname FROM '_([0-9]{8})$') < to_char(${time} AT TIME ZONE 'UTC', 'YYYYMMDD')
    ORDER BY right(relname, 8), relname`;
}

export const COUNT_EXPIRED = `SELECT count(*)::integer FROM (${partitionsBefore(`(${CUTOFF})`)}) AS expired`;

/** Each dropped partition takes about ten entries of PostgreSQL's shared lock table, which has 64 per connection. */
const DROPS_MAX = 8;

/**
 * Deletes the history that no cluster wants to keep, but at most {@link DROPS_MAX} partitions. It uses the database's
 * clock, so a node with a wrong clock cannot delete recent events.
 *
 * Dropping a partition locks its parent, and all other statements queue behind a request for that lock. The statement
 * therefore first watches the transactions that use the tables, and leaves everything to the next run if one of them
 * lasts two seconds. NOWAIT would not do, because the exports of a busy cluster always overlap.
 */
export const EXPIRE = `DO $$
  DECLARE cutoff timestamptz := (${CUTOFF}); expired oid[]; users text[]; name regclass;
  BEGIN
    expired := ARRAY(${partitionsBefore("cutoff")});
    FOR attempt IN 0..20 LOOP
      EXIT WHEN expired = '{}';
      SELECT array_agg(virtualtransaction) INTO users FROM pg_locks
      WHERE relation = ANY (expired || ${PARENTS}) AND (attempt = 0 OR virtualtransaction = ANY (users))
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database());
      EXIT WHEN users IS NULL;
      IF attempt = 20 THEN RETURN; END IF;
      PERFORM pg_sleep(0.1);
    END LOOP;
    PERFORM pg_advisory_xact_lock(${SCHEMA_LOCK});
    PERFORM set_config('lock_timeout', '750ms', true);
    cutoff := (${CUTOFF});
    IF cutoff IS NULL THEN RETURN; END IF;
    expired := ARRAY(${partitionsBefore("cutoff")});
    -- The remaining partitions refer to these rows, so only the last step deletes them.
    IF cardinality(expired) <= ${DROPS_MAX} THEN
      DELETE FROM paxlock.gaps WHERE to_time < cutoff - interval '1 day';
      DELETE FROM paxlock.locks WHERE ended_at < cutoff;
      DELETE FROM paxlock.clients WHERE last_seen < cutoff - interval '2 days'
        AND NOT EXISTS (SELECT FROM paxlock.locks WHERE client = clients.id);
    END IF;
    FOREACH name IN ARRAY expired[1:${DROPS_MAX}] LOOP
      EXECUTE format('DROP TABLE %s', name);
    END LOOP;
  EXCEPTION WHEN lock_not_available OR deadlock_detected THEN NULL;
  END $$`;

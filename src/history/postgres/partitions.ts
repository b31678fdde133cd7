/** Creates and drops the daily partitions of `lock_events` and `lock_holds`. Days are in UTC. */
import type { WallMillis } from "../../base/ids.ts";
import { SCHEMA_LOCK } from "./migrations.ts";

export const DAY_MS = 86_400_000;

/** Attaching a new table, unlike creating it as a partition, does not wait for running queries. */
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
    ${create("lock_events")}
    ${create("lock_holds")}
  END $$`;
}

/**
 * Deletes the history that no cluster wants to keep. It uses the database's clock, so a node with a wrong clock cannot
 * delete recent events. It gives up rather than make exports wait behind a long query.
 */
export const EXPIRE = `DO $$
  DECLARE cutoff timestamptz; name regclass;
  BEGIN
    PERFORM pg_advisory_xact_lock(${SCHEMA_LOCK});
    PERFORM set_config('lock_timeout', '2s', true);
    SELECT now() - max(keep) INTO cutoff FROM paxlock.clusters HAVING count(keep) = count(*);
    IF cutoff IS NULL THEN RETURN; END IF;
    DELETE FROM paxlock.gaps WHERE to_time < cutoff - interval '1 day';
    DELETE FROM paxlock.locks WHERE ended_at < cutoff;
    DELETE FROM paxlock.clients WHERE last_seen < cutoff - interval '2 days'
      AND NOT EXISTS (SELECT FROM paxlock.locks WHERE client = clients.id);
    FOR name IN
      SELECT oid FROM pg_class JOIN pg_inherits ON inhrelid = oid
      WHERE inhparent IN ('paxlock.lock_events'::regclass, 'paxlock.lock_holds'::regclass)
        AND substring(relname FROM '_([0-9]{8})$') < to_char(cutoff AT TIME ZONE 'UTC', 'YYYYMMDD')
      ORDER BY relname
    LOOP
      EXECUTE format('DROP TABLE %s', name);
    END LOOP;
  END $$`;

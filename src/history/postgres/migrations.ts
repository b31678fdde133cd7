/**
 * The PostgreSQL schema of the lock history, as numbered migrations. The schema is a stored format: never change a
 * released migration, but append a new one.
 */

/** Advisory lock that serialises schema changes among all nodes and clusters. The number spells "paxlock". */
export const SCHEMA_LOCK = "31632367234802539";

/**
 * Continues the transaction as the owner of the tables or, at first, of the schema. New tables then belong to the role
 * that all logins share, and a login can be dropped. It does nothing for a user who cannot assume that role.
 */
export const BECOME_OWNER = `BEGIN
    PERFORM set_config('role', pg_get_userbyid(owner), true)
    FROM coalesce(
      (SELECT relowner FROM pg_class WHERE oid = to_regclass('paxlock.lock_events')),
      (SELECT nspowner FROM pg_namespace WHERE nspname = 'paxlock')) AS owner
    WHERE pg_has_role(owner, 'USAGE')
      AND has_schema_privilege(owner, 'paxlock', 'USAGE') AND has_schema_privilege(owner, 'paxlock', 'CREATE');
  EXCEPTION WHEN insufficient_privilege THEN NULL;
  END;`;

const INITIAL_SCHEMA = `
  CREATE TABLE paxlock.clusters (
    number integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id text NOT NULL UNIQUE,
    keep interval,
    first_seen timestamptz NOT NULL DEFAULT now()
  );

  CREATE TABLE paxlock.streams (
    number integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id text NOT NULL UNIQUE,
    sequence bigint NOT NULL,
    last_time timestamptz
  );

  CREATE TABLE paxlock.gaps (
    cluster integer NOT NULL,
    stream integer NOT NULL,
    first_sequence bigint NOT NULL,
    last_sequence bigint NOT NULL,
    from_time timestamptz,
    to_time timestamptz NOT NULL,
    PRIMARY KEY (stream, first_sequence)
  );

  CREATE TABLE paxlock.settings (
    cluster integer NOT NULL,
    sequence bigint NOT NULL,
    time timestamptz NOT NULL,
    off_since timestamptz,
    keys text[] NOT NULL,
    PRIMARY KEY (cluster, sequence)
  );

  CREATE TABLE paxlock.clients (
    id uuid PRIMARY KEY,
    address text COLLATE "C" NOT NULL,
    name text COLLATE "C" NOT NULL,
    username text COLLATE "C" NOT NULL,
    first_seen timestamptz NOT NULL,
    last_seen timestamptz NOT NULL
  );

  CREATE TABLE paxlock.lock_events (
    time timestamptz NOT NULL,
    sequence bigint NOT NULL,
    version bigint NOT NULL,
    cluster integer NOT NULL,
    stream integer NOT NULL,
    token bigint,
    lease_ms bigint,
    waited_ms bigint,
    client uuid,
    actor uuid,
    db smallint NOT NULL,
    kind text COLLATE "C" NOT NULL,
    tenant text COLLATE "C" NOT NULL,
    tenant_id text COLLATE "C" NOT NULL,
    resource text COLLATE "C" NOT NULL,
    owner text COLLATE "C" NOT NULL,
    mode text COLLATE "C" NOT NULL,
    request text COLLATE "C" NOT NULL,
    detail text COLLATE "C" NOT NULL
  ) PARTITION BY RANGE (time);
  CREATE INDEX lock_events_by_resource ON paxlock.lock_events (resource, tenant, time);
  CREATE INDEX lock_events_by_owner ON paxlock.lock_events (owner, time);
  CREATE INDEX lock_events_notable ON paxlock.lock_events (time)
    WHERE kind IN ('expired', 'broken', 'revoked', 'lost', 'deadlock', 'admin');

  CREATE TABLE paxlock.locks (
    cluster integer NOT NULL,
    tenant text COLLATE "C" NOT NULL,
    tenant_id text COLLATE "C" NOT NULL,
    db smallint NOT NULL,
    resource text COLLATE "C" NOT NULL,
    token bigint NOT NULL,
    owner text COLLATE "C" NOT NULL,
    mode text COLLATE "C" NOT NULL,
    client uuid,
    acquired_at timestamptz,
    expires_at timestamptz,
    ended_at timestamptz,
    status text COLLATE "C" NOT NULL,
    PRIMARY KEY (resource, tenant, cluster, db, token, tenant_id)
  );

  CREATE TABLE paxlock.lock_holds (
    acquired_at timestamptz NOT NULL,
    ended_at timestamptz NOT NULL,
    token bigint NOT NULL,
    client uuid,
    cluster integer NOT NULL,
    db smallint NOT NULL,
    span smallint NOT NULL,
    tenant text COLLATE "C" NOT NULL,
    tenant_id text COLLATE "C" NOT NULL,
    resource text COLLATE "C" NOT NULL,
    owner text COLLATE "C" NOT NULL,
    mode text COLLATE "C" NOT NULL,
    status text COLLATE "C" NOT NULL
  ) PARTITION BY RANGE (ended_at);
  CREATE INDEX lock_holds_by_resource ON paxlock.lock_holds (resource, tenant, span, ended_at);

  COMMENT ON TABLE paxlock.clusters IS 'The Paxlock clusters that write to this database.';
  COMMENT ON TABLE paxlock.streams IS 'The last stored event of each Paxos group.';
  COMMENT ON TABLE paxlock.gaps IS 'Events that were lost before they could be stored.';
  COMMENT ON TABLE paxlock.settings IS 'The key patterns in force from each time; empty for all keys.';
  COMMENT ON TABLE paxlock.clients IS 'Client connections. last_seen is updated at most once per hour.';
  COMMENT ON TABLE paxlock.lock_events IS 'All events. Order the events of one lock by version and sequence.';
  COMMENT ON TABLE paxlock.locks IS 'Current holds, and ended holds whose grant has not been stored.';
  COMMENT ON TABLE paxlock.lock_holds IS 'Ended holds. A hold lasted less than 16^span milliseconds.';
`;

/** Migration n is at index n - 1. */
export const MIGRATIONS: readonly string[] = [INITIAL_SCHEMA];

export const SCHEMA_VERSION = MIGRATIONS.length;

/** One atomic statement that applies a migration, unless another node has applied it. */
export function migrationStatement(version: number): string {
  return `DO $migration$ BEGIN
    PERFORM pg_advisory_xact_lock(${SCHEMA_LOCK});
    -- to_regnamespace could return a result that was cached before the lock was granted.
    IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'paxlock') THEN CREATE SCHEMA paxlock; END IF;
    ${BECOME_OWNER}
    CREATE TABLE IF NOT EXISTS paxlock.migrations (
      version integer PRIMARY KEY,
      applied_at timestamptz NOT NULL DEFAULT now()
    );
    IF NOT EXISTS (SELECT FROM paxlock.migrations WHERE version = ${version}) THEN
      ${MIGRATIONS[version - 1] ?? ""}
      INSERT INTO paxlock.migrations (version) VALUES (${version});
    END IF;
  END $migration$`;
}

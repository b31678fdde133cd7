/** PostgreSQL as it is operated: with locked tables, dumps, rotated logins, a pooler and `paxlock history check`. */
// runner: release
// runner: timed-light (uses short statement timeouts)
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "pg";
import * as assert from "uvu/assert";
import {
  POSTGRES_EXPORT_CONNECTIONS_MAX,
  POSTGRES_QUERY_CONNECTIONS_MAX,
} from "../../src/base/limits.ts";
import { PostgresConnection } from "../../src/history/postgres/connection.ts";
import { DAY_MS } from "../../src/history/postgres/partitions.ts";
import { PostgresSink } from "../../src/history/postgres/sink.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { withPostgres, type Postgres } from "../support/postgres.ts";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { append } from "./events.ts";

const MANUAL = readFileSync(new URL("../../docs/reference/postgresql.md", import.meta.url), "utf8");
const [SETUP = "", ROTATION = "", HANDOVER = "", READ_ONLY = ""] =
  MANUAL.match(/(?<=```sql\n)[^`]+/g) ?? [];

const SESSIONS =
  "pg_stat_activity WHERE application_name = 'paxlock' AND datname = current_database()";

interface World {
  readonly postgres: Postgres;
  readonly url: string;
  /** Runs statements in one session of the superuser. */
  readonly admin: (text: string) => Promise<unknown>;
  /** Counts the rows of a FROM clause in another session. */
  readonly count: (from: string) => Promise<number>;
  readonly as: (user: string) => string;
}

async function withSink(
  url: string,
  body: (sink: PostgresSink) => Promise<unknown>,
): Promise<void> {
  const sink = new PostgresSink(url);
  await body(sink).finally(async () => sink.close());
}

async function storeOnDay(url: string, day: number): Promise<void> {
  await withSink(url, async (sink) => append(sink, "s", [{ atMs: day * DAY_MS }]));
}

async function check(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runPaxlock(["history", "check", ...args]);
  return `${stdout}${stderr}exit ${code}`;
}

const CASES: Readonly<Record<string, (world: World) => Promise<void>>> = {
  async "the server cancels statements that wait for a locked table"({ url, admin, count }) {
    await admin("CREATE TABLE t ()");
    await admin("BEGIN; LOCK t");
    const connection = new PostgresConnection(`${url}&statement_timeout=500`);
    const results = [1, 2, 3, 4].map(async () => connection.query("TABLE t").catch(String));
    for (const result of await Promise.all(results))
      assert.match(String(result), "due to statement timeout");
    await until("no session remains", async () => (await count(SESSIONS)) === 0);
  },

  async "commits that wait for a standby do not pile up"({ url, admin, count }) {
    const setStandby = async (name: string): Promise<void> => {
      await admin(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
      await admin("SELECT pg_reload_conf()");
    };
    await admin("CREATE TABLE t ()");
    const connection = new PostgresConnection(`${url}&statement_timeout=1000`);
    const insert = async (): Promise<string> =>
      connection.query("INSERT INTO t DEFAULT VALUES").then(String, String);
    await setStandby("gone");
    try {
      await until("both connections are blocked", async () =>
        (await Promise.all([insert(), insert()])).every((result) =>
          result.includes("still running"),
        ),
      );
      assert.is(
        await count(`${SESSIONS} AND wait_event = 'SyncRep'`),
        POSTGRES_EXPORT_CONNECTIONS_MAX,
      );
    } finally {
      await setStandby("");
    }
    await until("writes resume", async () => (await insert()) === "");
    await connection.close();
  },

  async "slow queries fail no others, and use a limited number of connections"({
    url,
    admin,
    count,
  }) {
    await admin("CREATE TABLE t ()");
    await admin("BEGIN; LOCK t");
    const connection = new PostgresConnection(url, "read");
    const slow = (length: number): Promise<unknown>[] =>
      Array.from({ length }, async () => connection.query("TABLE t"));
    const queries = slow(4);
    assert.equal(await connection.query("SELECT 1 AS n"), [{ n: 1 }]);
    queries.push(...slow(28));
    const blocked = `${SESSIONS} AND wait_event_type = 'Lock'`;
    await until(
      "the pool is full",
      async () => (await count(blocked)) >= POSTGRES_QUERY_CONNECTIONS_MAX,
    );
    assert.is(await count(SESSIONS), POSTGRES_QUERY_CONNECTIONS_MAX);
    await admin("COMMIT");
    await Promise.all(queries);
    await connection.close();
  },

  async "retention never queues behind a dump, and catches up after it"({ url, admin, count }) {
    await storeOnDay(url, -10);
    await admin("BEGIN; LOCK paxlock.lock_events IN ACCESS SHARE MODE");
    await withSink(url, async (sink) => {
      const state = { isRunning: true };
      const expiring = sink.expire("c1", DAY_MS).finally(() => (state.isRunning = false));
      while (state.isRunning)
        assert.is(await count("pg_locks, pg_sleep(0.1) WHERE NOT granted"), 0);
      await expiring;
      assert.is(await count("paxlock.lock_events"), 1);
      assert.match(await check(url), /warning +retention is more than a day late/);
      await admin("COMMIT");
      await sink.expire("c1", DAY_MS);
      assert.is(await count("paxlock.lock_events"), 0);
    });
  },

  async "a shorter retention drops all expired days, a few in each transaction"({
    url,
    admin,
    count,
  }) {
    const events = Array.from({ length: 11 }, (_, day) => ({ atMs: -10 * day * DAY_MS }));
    await withSink(url, async (sink) => {
      await append(sink, "s", events);
      await admin(`CREATE TABLE drops (transaction bigint);
        CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql
          AS 'BEGIN INSERT INTO public.drops VALUES (txid_current()); END';
        CREATE EVENT TRIGGER note ON sql_drop EXECUTE FUNCTION note()`);
      await sink.expire("c1", 5 * DAY_MS);
    });
    assert.is(await count("paxlock.lock_events"), 1);
    assert.is(await count("drops"), 20);
    assert.is(await count("(SELECT DISTINCT transaction FROM drops) AS transactions"), 3);
  },

  async "the documented setup survives the rotation of its login"({ admin, count, as }) {
    await admin(SETUP);
    assert.match(await check(as("paxlock_1")), /may create its tables\nexit 0/);
    assert.is(await count("pg_tables WHERE schemaname = 'paxlock'"), 0);
    await storeOnDay(as("paxlock_1"), -10);
    await admin(ROTATION);
    await admin(READ_ONLY);
    await storeOnDay(as("paxlock_2"), 0);
    await withSink(as("paxlock_2"), async (sink) => sink.expire("c1", 5 * DAY_MS));
    assert.is(await count("paxlock.lock_events"), 1);
    assert.match(await check(as("paxlock_2")), /^(ok .*\n)+exit 0/);
    assert.match(await check(as("paxlock_reader"), "--read-only"), /^(ok .*\n)+exit 0/);
    await admin("DROP OWNED BY paxlock_history; DROP ROLE paxlock_history, paxlock_2");
  },

  async "a missing privilege is reported on connecting, with a remedy that works"({ admin, as }) {
    const remedyFor = async (user: string): Promise<string> => {
      const error = String(await storeOnDay(as(user), 0).catch(String));
      assert.match(error, "GRANT");
      return /GRANT .*? TO \w+/.exec(error)?.[0] ?? "";
    };
    await admin("CREATE USER paxlock_1; CREATE USER second");
    await admin(await remedyFor("paxlock_1"));
    await storeOnDay(as("paxlock_1"), 0);
    assert.match(
      await check("--read-only", as("second")),
      /GRANT USAGE .*\n.*GRANT SELECT .*\nexit 1/,
    );
    await admin(
      "GRANT ALL ON SCHEMA paxlock TO second; GRANT ALL ON ALL TABLES IN SCHEMA paxlock TO second",
    );
    await admin(await remedyFor("second"));
    await storeOnDay(as("second"), 1);
    assert.match(await check(as("second")), /warning +the login paxlock_1 owns .*\nexit 0/);
    await admin(HANDOVER);
    await storeOnDay(as("paxlock_1"), 2);
    await admin(ROTATION);
    await storeOnDay(as("paxlock_2"), 3);
  },

  async "history check and the log say what is wrong, and show no password"({ url, as }) {
    for (const [args, expected] of [
      [[as("nobody:hunter2")], /error .*role "nobody" does not exist\nexit 1/],
      [[`${url}&options=-c%20default_transaction_read_only%3Don`], /error .*read-only.*\nexit 1/],
      [[`${url}&password=a&hunter2&sslmod=require`], /did you mean sslmode/],
      [[as("ann:hunter2/x")], /not a valid database URL.*\nexit 2/],
      [["postgres://ann:a", "hunter2@db"], /without spaces.*\nexit 2/],
    ] as const) {
      const output = await check(...args);
      assert.match(output, expected);
      assert.not.match(output, "hunter2");
    }
    await withPaxlock(
      { args: ["--history", `${as("reader:hunter2")}&sslmode=require`] },
      (node) => {
        assert.match(node.stdout, "set sslmode=verify-full");
        assert.not.match(node.stdout, "hunter2");
      },
    );
  },

  async "timeouts apply through PgBouncer, and do not reach its other clients"({ postgres, url }) {
    const { directory } = postgres;
    const file = join(directory, "pgbouncer.ini");
    writeFileSync(
      file,
      `[databases]\n* = host=${directory} user=reader\n[pgbouncer]\nunix_socket_dir = ${directory}\n` +
        "listen_port = 6432\nauth_type = any\npool_mode = transaction\ndefault_pool_size = 1\n",
    );
    const args = [...(process.getuid?.() === 0 ? ["-u", "nobody"] : []), file];
    const pooler = new ManagedProcess({
      command: findProgram("pgbouncer") ?? "",
      args,
      cwd: directory,
      env: {},
    });
    try {
      await pooler.until(() => pooler.stderr.includes("process up") || null);
      const pooled = `${url}&port=6432`;
      await storeOnDay(pooled, 0);
      assert.equal(await postgres.query("SHOW statement_timeout", pooled), [
        { statement_timeout: "0" },
      ]);
      const connection = new PostgresConnection(`${pooled}&statement_timeout=500`);
      assert.match(
        await connection.query("SELECT pg_sleep(60)").then(String, String),
        "due to statement timeout",
      );
    } finally {
      await pooler.end("SIGKILL");
    }
  },
};

suite(
  "history/postgres-operation",
  (test) => {
    // The cases share a server, because creating one takes a second.
    test("nodes share a server with administrators and other applications", async () => {
      await withPostgres(async (postgres) => {
        const failures: string[] = [];
        for (const [title, body] of Object.entries(CASES)) {
          const url = await postgres.createDatabase();
          const session = new Client(url);
          await session.connect();
          await body({
            postgres,
            url,
            admin: async (text) => session.query(text),
            count: async (from) => (await postgres.query(`SELECT FROM ${from}`, url)).length,
            as: (user) => url.replace("reader@", `${user}@`),
          }).catch((error: unknown) => {
            failures.push(
              `${title}: ${String(error)} ${(error as { actual?: string }).actual ?? ""}`,
            );
          });
          await session.end();
        }
        assert.is(failures.join("\n"), "");
      });
    });
  },
  { needs: ["initdb", "pgbouncer"], timeoutMs: 180_000 },
);

/** Gives the same URLs to psql and to Paxlock, and compares the server, the user and the encryption that they get. */
// runner: release
import { execFile } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, chownSync, cpSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { parseHistoryTarget } from "../../src/config/history-targets.ts";
import { connect, disconnect } from "../../src/history/postgres/connect.ts";
import { PostgresConnection } from "../../src/history/postgres/connection.ts";
import { resolveParameters } from "../../src/history/postgres/parameters.ts";
import { freePort } from "../support/ports.ts";
import { withPostgres, type Postgres } from "../support/postgres.ts";
import { suite } from "../support/suite.ts";
import { Authority } from "../transport/certificates.ts";

const run = promisify(execFile);

/**
 * A URL without its scheme, the result, and environment variables.
 *
 * $primary has a certificate for `db.test` from the authority `own`. $standby has no TLS. Nothing listens at $dead, and
 * $mute accepts connections but never replies.
 */
type Row = readonly [url: string, result: string, env?: Readonly<Record<string, string>>];

const OWN = "sslrootcert=$dir/own-ca.pem";
const OTHER = "sslrootcert=$dir/other-ca.pem";
const NAMED = "db.test:$port?hostaddr=127.0.0.1";
const PASSWORD = "p%40s%3As%2F+,#?";

const SAME: readonly Row[] = [
  ["$primary", "primary reader tls"],
  ["$standby", "standby reader plain"],
  ["$primary?sslmode=disable", "primary reader plain"],
  ["needs_tls@$primary?sslmode=disable", "fails"],
  ["$primary?sslmode=allow", "primary reader plain"],
  ["needs_tls@$primary?sslmode=allow", "primary needs_tls tls"],
  ["$primary?sslmode=prefer", "primary reader tls"],
  ["$standby?sslmode=prefer", "standby reader plain"],
  ["no_tls@$primary?sslmode=prefer", "primary no_tls plain"],
  [`$primary?sslmode=prefer&${OTHER}`, "primary reader plain"],
  ["$primary?sslmode=require", "primary reader tls"],
  ["$standby?sslmode=require", "fails"],
  ["no_tls@$primary?sslmode=require", "fails"],
  [`$primary?sslmode=require&${OWN}`, "primary reader tls"],
  [`$primary?sslmode=require&${OTHER}`, "fails"],
  ["$primary?ssl=true", "primary reader tls", { PGSSLMODE: "disable" }],
  ["$standby?ssl=true", "fails"],
  ["$standby?requiressl=1", "fails"],
  ["$primary?sslmode=verify-ca", "fails"],
  [`$primary?sslmode=verify-ca&${OWN}`, "primary reader tls"],
  [`$primary?sslmode=verify-ca&${OTHER}`, "fails"],
  [`$primary?sslmode=verify-ca&${OWN}&sslcrl=$dir/empty.crl`, "primary reader tls"],
  [`$primary?sslmode=verify-ca&${OWN}&sslcrl=$dir/revoked.crl`, "fails"],
  [`$primary?sslmode=verify-full&${OWN}`, "fails"],
  [`${NAMED}&sslmode=verify-full&${OWN}`, "primary reader tls"],
  [`${NAMED}&sslmode=verify-full&${OTHER}`, "fails"],
  [`${NAMED}&sslmode=verify-full`, "fails"],
  [`${NAMED}&sslmode=verify-full`, "primary reader tls", { HOME: "$dir/home" }],
  ["$primary?sslmode=require&ssl_max_protocol_version=TLSv1.2", "fails"],
  ["$standby", "fails", { PGSSLMODE: "require" }],
  ["$primary?sslmode=disable", "primary reader plain", { PGSSLMODE: "require" }],
  ["?host=$dir&port=$port&sslmode=verify-full", "primary reader plain"],
  ["$encoded:$port", "primary reader plain"],
  ["localhost:$port", "primary reader tls"],
  ["", "primary reader tls", { PGHOST: "127.0.0.1", PGPORT: "$port" }],

  ["carl@$primary", "fails"],
  ["carl@$primary?sslcert=$dir/own-carl.pem&sslkey=$dir/own-carl.key", "primary carl tls"],
  [
    "carl@$primary?sslcert=$dir/own-carl.pem&sslkey=$dir/locked.key&sslpassword=hunter2",
    "primary carl tls",
  ],
  [`ann:${PASSWORD}@$primary`, "primary ann tls"],
  [`$primary/?user=ann&password=${PASSWORD}`, "primary ann tls"],
  ["ann:hunter2@$primary", "fails"],
  ["ann@$primary", "fails"],
  ["ann@$primary", "primary ann tls", { PGPASSWORD: decodeURIComponent(PASSWORD) }],
  ["ann@$primary", "primary ann tls", { HOME: "$dir/home" }],
  ["ann@$primary?passfile=$dir/public.pgpass", "fails"],
  ["?service=audit", "primary ann plain", { HOME: "$dir/home" }],
  ["$primary?service=missing", "fails"],
  [`ann:${PASSWORD}@$primary?channel_binding=require`, "primary ann tls"],
  [`ann:${PASSWORD}@$primary?channel_binding=require&sslmode=disable`, "fails"],
  ["$primary?channel_binding=require", "fails"],
  ["kerberos@$primary", "fails"],
  ["$primary/postgres?user=me@example", "primary me@example tls"],
  ["$primary/missing", "fails"],
  ["$primary/missing?dbname=postgres", "primary reader tls"],
  ["$primary?options=-c%20role%3Dann", "primary ann tls"],

  ["$dead,$primary", "primary reader tls"],
  ["$mute,$primary?connect_timeout=3", "primary reader tls"],
  ["$standby,$primary", "standby reader plain"],
  ["ann:hunter2@$primary,$standby", "fails"],
  ["$standby,$primary?target_session_attrs=read-write", "primary reader tls"],
  ["$standby,$primary?target_session_attrs=primary", "primary reader tls"],
  ["$primary,$standby?target_session_attrs=read-only", "standby reader plain"],
  ["$primary,$standby?target_session_attrs=standby", "standby reader plain"],
  ["$primary,$standby?target_session_attrs=prefer-standby", "standby reader plain"],
  ["$dead,$primary?target_session_attrs=prefer-standby", "primary reader tls"],
  ["$dead,$standby?target_session_attrs=read-write", "fails"],
  ["$primary?target_session_attrs=master", "fails"],
  ["$primary?port=$port,$port", "fails"],
];

/** The documented differences, and parameters that psql 15 lacks. */
const PAXLOCK_ONLY: readonly Row[] = [
  ["$primary?sslmode=require&sslrootcert=$dir/missing.pem", "fails"],
  [`$primary?sslmode=no-verify&${OTHER}`, "primary reader tls"],
  ["$primary?ssl=0&schema=public&options=-c+role%3Dann", "primary ann plain"],
  ["$primary?sslmode=required", "fails"],
  [`${NAMED}&sslmode=required&${OWN}`, "primary reader tls"],
  [`${NAMED}&sslrootcert=system`, "fails", { HOME: "$dir/home" }],
  [`ann:${PASSWORD}@$primary?require_auth=md5,scram-sha-256`, "primary ann tls"],
  [`ann:${PASSWORD}@$primary?require_auth=!scram-sha-256`, "fails"],
  ["$primary?require_auth=scram-sha-256", "fails"],
  ["$primary?gssencmode=require", "fails"],
  [
    "$dead,$standby,$primary?load_balance_hosts=random&target_session_attrs=primary",
    "primary reader tls",
  ],
];

const ACCESS_RULES = `local all all trust
hostnossl all needs_tls all reject
hostssl all no_tls all reject
hostssl all carl all cert
host all carl all reject
host all ann all scram-sha-256
host all kerberos all gss
host all all all trust
`;

const DESCRIBE = `SELECT concat_ws(' ', CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END, current_user,
  CASE WHEN ssl THEN 'tls' ELSE 'plain' END) AS text FROM pg_stat_ssl WHERE pid = pg_backend_pid()`;

async function setUpPrimary(postgres: Postgres, port: number): Promise<void> {
  const { directory } = postgres;
  const write = (name: string, text: string, mode = 0o600): void =>
    writeFileSync(join(directory, name), text, { mode });
  const openssl = async (line: string): Promise<unknown> =>
    run("openssl", line.split(" "), { cwd: directory });
  const own = await Authority.create(directory, "own");
  await Authority.create(directory, "other");
  const { cert, key, ca } = await own.sign("server", { names: "DNS:db.test" });
  await own.sign("carl");
  await openssl("pkey -in own-carl.key -out locked.key -aes128 -passout pass:hunter2");
  write("index", "");
  write(
    "ca.conf",
    "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n",
  );
  for (const step of [
    "-gencrl -out empty.crl",
    "-revoke own-server.pem",
    "-gencrl -out revoked.crl",
  ]) {
    await openssl(`ca -config ca.conf -cert own-ca.pem -keyfile own-ca.key ${step}`);
  }

  cpSync(ca, join(directory, "home/.postgresql/root.crt"));
  const password = decodeURIComponent(PASSWORD);
  const passwords = `# A comment\n*:*:*:bob:wrong\n127.0.0.1:${port}:*:ann:${password.replace(":", "\\:")}\n`;
  write("home/.pgpass", passwords);
  write("public.pgpass", passwords, 0o644);
  write(
    "home/.pg_service.conf",
    `[audit]\nhost=127.0.0.1\nport=${port}\nuser=ann\nsslmode=disable\n[next]\ndbname=x\n`,
  );

  for (const user of ["ann", "carl", "needs_tls", "no_tls", "me@example"]) {
    await postgres.query(`CREATE USER "${user}" PASSWORD '${password}' IN ROLE pg_monitor`);
  }
  const { uid, gid } = statSync(directory);
  chownSync(key, uid, gid);
  write("data/pg_hba.conf", ACCESS_RULES);
  appendFileSync(
    join(directory, "data/postgresql.conf"),
    `ssl=on\nssl_cert_file='${cert}'\nssl_key_file='${key}'\nssl_ca_file='${ca}'\nssl_min_protocol_version='TLSv1.3'\n`,
  );
  await postgres.crash();
  await postgres.start();
}

async function setUpStandby(postgres: Postgres): Promise<void> {
  await postgres.query("CREATE USER ann");
  await postgres.crash();
  writeFileSync(join(postgres.directory, "data/standby.signal"), "");
  await postgres.start();
}

async function askPsql(url: string, env: NodeJS.ProcessEnv): Promise<string> {
  return (await run("psql", ["-XAtw", "-c", DESCRIBE, url], { env })).stdout.trim();
}

async function askPaxlock(url: string, env: NodeJS.ProcessEnv): Promise<string> {
  const { client } = await connect(resolveParameters(url, env));
  const { rows } = await client.query<{ text: string }>(DESCRIBE);
  await disconnect(client);
  return rows[0]?.text ?? "";
}

/** Returns the wrong results. */
async function compare(row: Row, names: Readonly<Record<string, string>>): Promise<string[]> {
  const fill = (text: string): string =>
    text.replace(/\$(\w+)/g, (_, name: string) => names[name] ?? "");
  const [template, expected, variables] = row;
  const url = `postgresql://${fill(template)}`;
  const env: NodeJS.ProcessEnv = {
    PATH: process.env["PATH"],
    PGUSER: "reader",
    PGDATABASE: "postgres",
  };
  for (const [name, value] of Object.entries({ HOME: "$dir", ...variables }))
    env[name] = fill(value);
  assert.type(parseHistoryTarget(url, "/"), "object", url);
  const results = (SAME.includes(row) ? [askPsql, askPaxlock] : [askPaxlock]).map(async (ask) => {
    const result = await ask(url, env).catch((error: unknown) => `fails: ${String(error)}`);
    const showsPassword = ask === askPaxlock && result.includes("hunter2");
    return result.split(":")[0] === expected && !showsPassword
      ? []
      : [`${ask.name} ${template}: ${result}`];
  });
  return (await Promise.all(results)).flat();
}

/** A certificate file that disappears must fail queries, not the process. */
async function checkVanishingFile(address: string, file: string): Promise<void> {
  const connection = new PostgresConnection(
    `postgres://reader@${address}/postgres?sslrootcert=${file}`,
  );
  await connection.query("SELECT 1");
  rmSync(file);
  // The first query takes the idle connection, so the pool opens another one.
  const results = [1, 2].map(async () => connection.query("SELECT 1").catch(String));
  assert.match(String((await Promise.all(results))[1]), "ENOENT");
  await connection.close();
}

suite(
  "history/psql",
  (test) => {
    test("a URL leads to the same server, user and encryption as in psql", async () => {
      const ports = {
        primary: await freePort(),
        standby: await freePort(),
        dead: await freePort(),
        mute: await freePort(),
      };
      const mute = createServer((socket) => socket.on("error", () => undefined).resume()).unref();
      await once(mute.listen(ports.mute, "127.0.0.1"), "listening");
      await withPostgres(async (primary) => {
        await withPostgres(async (standby) => {
          await Promise.all([setUpPrimary(primary, ports.primary), setUpStandby(standby)]);
          const dir = primary.directory;
          const names: Record<string, string> = {
            dir,
            encoded: encodeURIComponent(dir),
            port: String(ports.primary),
          };
          for (const [name, port] of Object.entries(ports)) names[name] = `127.0.0.1:${port}`;
          const wrong = [];
          for (const row of [...SAME, ...PAXLOCK_ONLY]) wrong.push(...(await compare(row, names)));
          assert.is(wrong.join("\n"), "");
          await checkVanishingFile(`127.0.0.1:${ports.primary}`, join(dir, "own-ca.pem"));
        }, ports.standby);
      }, ports.primary).finally(() => mute.close());
    });
  },
  { needs: ["initdb", "psql", "openssl"], timeoutMs: 180_000 },
);

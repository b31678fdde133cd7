/** Loses a cluster under load, and recovers it from a backup and from one survivor. PostgreSQL checks the tokens. */
// runner: timed (uses short leases under load)
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "pg";
import * as assert from "uvu/assert";
import { floorFor } from "../../src/backup/counter-floor.ts";
import { restoreSteps } from "../../src/backup/restore-steps.ts";
import { errorReply } from "../../src/base/reply.ts";
import { readCopy } from "../../src/cli/backup/read-copy.ts";
import { ClusterPort } from "../../src/cli/restore/cluster-port.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import type { PaxlockResult } from "../support/paxlock-process.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { withPostgres } from "../support/postgres.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";

const ACCOUNTS = ["a", "b", "c", "d"];
const LEASE_MS = 1_000;
const HOLD = ["--hold", `${LEASE_MS}ms`, "--force-hold"];
const PASSWORD = "old-secret";
const SCRIPT = "return 7";

/** Rows that accept a write only with a token that is at least the highest one that they have seen. */
class Ledger {
  readonly #sql: Pool;
  /** The latest token of each account. */
  readonly tokens = new Map<string, bigint>();
  grants = 0;

  constructor(sql: Pool) {
    this.#sql = sql;
  }

  async accepts(account: string, token: bigint, table = "accounts"): Promise<boolean> {
    const update = `UPDATE ${table} SET token = $1 WHERE id = $2 AND token <= $1`;
    return (await this.#sql.query(update, [String(token), account])).rowCount === 1;
  }

  /** Locks and writes an account until its node is gone. */
  async work(client: RespClient, account: string): Promise<void> {
    for (;;) {
      const grant = await client.call("LOCK.ACQUIRE", account, "old", LEASE_MS).catch(() => "gone");
      if (grant === "gone") return;
      if (!Array.isArray(grant)) continue;
      const token = BigInt(String(grant[0]));
      assert.ok(await this.accepts(account, token));
      this.tokens.set(account, token);
      this.grants += 1;
      await client.call("LOCK.RELEASE", account, "old").catch(() => null);
    }
  }

  async moreGrants(): Promise<void> {
    for (const goal = this.grants + 50; this.grants < goal;) await sleep(5);
  }
}

function restore(port: number, ...args: readonly string[]): Promise<PaxlockResult> {
  return runPaxlock(["restore", ...args, "--port", String(port)]);
}

function assertFails({ code, stderr }: PaxlockResult, reason: RegExp): void {
  assert.match(stderr, reason);
  assert.is(code, 1);
}

async function login(port: number, ...words: readonly string[]): Promise<RespClient> {
  const client = await RespClient.connect({ port });
  assert.is(String(await client.call("AUTH", ...words)), "OK");
  return client;
}

async function prepare(old: PaxlockCluster): Promise<void> {
  const admin = await old.node(1).client();
  const replies = await admin.pipeline([
    ["SET", "counter", 41],
    ["LOCK.ACQUIRE", "long", "keeper", 3_600_000],
    ["SCRIPT", "LOAD", SCRIPT],
  ]);
  replies.push(await admin.call("TENANT", "SET", "shop", "LOCKS", 100));
  replies.push(
    await admin.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "tenant=shop"),
  );
  const app = await login(old.clientPort(1), "app", "pw");
  replies.push(await app.call("SET", "counter", "of-shop"));
  app.close();
  replies.push(await admin.call("ACL", "SETUSER", "default", "resetpass", `>${PASSWORD}`));
  assert.not.ok(
    replies.some((reply) => reply instanceof RespError),
    JSON.stringify(replies),
  );
}

/** Checks a cluster whose restore has just completed. `table` has the tokens of the old cluster. */
async function checkRecovered(port: number, ledger: Ledger, table: string): Promise<void> {
  const [client, app] = [await login(port, PASSWORD), await login(port, "app", "pw")];
  try {
    const highest = [...ledger.tokens.values()].reduce((a, b) => (a > b ? a : b));
    for (const [account, oldToken] of ledger.tokens) {
      let grant = await client.call("LOCK.ACQUIRE", account, "new", 60_000);
      for (
        ;
        !Array.isArray(grant);
        grant = await client.call("LOCK.ACQUIRE", account, "new", 60_000)
      ) {
        assert.match(JSON.stringify(grant), /TRYAGAIN/);
        await sleep(20);
      }
      const token = BigInt(String(grant[0]));
      assert.ok(token > highest && token < 2n ** 53n, `${token}`);
      assert.ok(await ledger.accepts(account, token, table));
      assert.not.ok(await ledger.accepts(account, oldToken, table));
    }
    while (String(await client.call("PAXOS.HEALTH")) !== "OK") await sleep(20);
    assert.is(await client.call("INCR", "counter"), 42);
    assert.is(await client.call("GET", "long"), "keeper");
    assert.is(await app.call("GET", "counter"), "of-shop");
    const sha = "59b6ab2fbe0ee4b25733de0f62e6cda4899ef8e9";
    assert.is(await client.call("EVALSHA", sha, 0), 7);
  } finally {
    client.close();
    app.close();
  }
}

/** Simulates a restore that is interrupted after every group except group 0 has finished. */
async function restoreAllButLastStep(port: number, file: string): Promise<void> {
  const cluster = new (class extends ClusterPort {
    override write(...[group, operation, done]: Parameters<ClusterPort["write"]>): void {
      const isLast = operation.kind === "recovery-step" && operation.step.name === "complete";
      if (isLast) done(errorReply("ERR interrupted"));
      else super.write(group, operation, done);
    }
  })({ host: "127.0.0.1", port, password: "" });
  const copy = await readCopy([file]);
  const floor = floorFor(copy.groups, { nowMs: Date.now(), copiedMs: copy.wallMs }, null);
  if (typeof floor === "string") throw new Error(floor);
  const steps = restoreSteps(copy, { holdMs: LEASE_MS, floor, replaces: [] });
  const outcome = await cluster.run(steps, new AbortController().signal);
  cluster.close();
  assert.equal(outcome, { kind: "failed", reason: "interrupted" });
}

async function restoreBackup(fresh: PaxlockCluster, file: string, ledger: Ledger): Promise<void> {
  const port = fresh.clientPort(2);
  const early = await fresh.node(2).client();
  assert.match(
    JSON.stringify(await early.call("SET", "a", "x", "NX")),
    /TRYAGAIN .*--bootstrap restore/,
  );
  assert.is(String(await early.call("PAXOS.HEALTH")), "OK restore awaiting");
  assert.match((await runPaxlock(["status", "--port", `${port}`])).stdout, /until paxlock restore/);
  assertFails(await restore(port, file), /Pass --hold .* at least --hold 3600s/);
  assertFails(await restore(port, file, "--hold", "1s", "--force"), /write freeze is too short/);
  const dryRun = await restore(port, file, ...HOLD, "--dry-run");
  assert.match(
    dryRun.stdout,
    /^Plan: .* into cluster second.*Write freeze: .*headroom.*may be lost/s,
  );

  const empty = await runPaxlock(["backup", `${file}.empty`, "--port", `${port}`]);
  assertFails(empty, /cannot be backed up until/);

  // Standard input is verified completely too.
  writeFileSync(`${file}.cut`, readFileSync(file).subarray(0, -1));
  const fromInput = async (path: string): Promise<PaxlockResult> => {
    const { command, args, ...rest } = paxlockCommand([
      "restore",
      "-",
      ...HOLD,
      "--port",
      `${port}`,
    ]);
    const piped = { ...rest, command: "sh", args: ["-c", '"$@" < "$0"', path, command, ...args] };
    const child = new ManagedProcess(piped);
    return { ...(await child.waitForExit(60_000)), stdout: child.stdout, stderr: child.stderr };
  };
  assertFails(await fromInput(`${file}.cut`), /standard input: .*incomplete/);
  assert.is(String(await early.call("PAXOS.HEALTH")), "OK restore awaiting");

  await restoreAllButLastStep(port, file);
  assert.match((await restore(port, "--cancel")).stdout, /^Cancelled/);
  while (String(await early.call("PAXOS.HEALTH")) !== "OK restore awaiting") await sleep(20);

  await restoreAllButLastStep(port, file);
  assert.is(await early.call("PAXOS.HEALTH"), "OK restore loading");
  for (const account of ACCOUNTS) {
    assert.match(JSON.stringify(await early.call("GET", account)), /TRYAGAIN .*being restored/);
  }

  const { code, stdout, stderr } = await fromInput(file);
  assert.is(code, 0, stderr);
  assert.match(stdout, /into cluster second: 3 keys, 2 users, 1 tenant, 1 script\..*INCR go back/s);
  assert.match(stderr, /^Plan: /);
  await checkRecovered(port, ledger, "accounts");

  const again = await restore(
    port,
    file,
    ...HOLD,
    "--requirepass",
    PASSWORD,
    "--tokens-above",
    "1",
  );
  assert.match(again.stdout, /already been restored/);
  assert.match(again.stderr, "--tokens-above has no effect");

  const longer = await restore(port, file, "--hold", "1h", "--requirepass", PASSWORD);
  assert.match(longer.stdout, /^Lengthened the write freeze/);
  const client = await login(port, PASSWORD);
  for (const account of ACCOUNTS) {
    assert.match(JSON.stringify(await client.call("GET", account)), /unavailable for another/);
  }
  client.close();
}

suite(
  "backup/restore",
  (test) => {
    test("[R1] [R2] new tokens exceed all old ones after a restore from a backup, and from one survivor of three", async () => {
      await withPostgres(async (postgres) => {
        const sql = new Pool({ connectionString: postgres.url() });
        // The server may stop before the pool has closed its idle connections.
        sql.on("error", () => undefined);
        const rows = ACCOUNTS.map((id) => `('${id}', 0::bigint)`).join(", ");
        await sql.query(`CREATE TABLE accounts (id, token) AS VALUES ${rows}`);
        const ledger = new Ledger(sql);
        const history = ["--history", postgres.url()];
        const waiting = ["--bootstrap", "restore", ...history];
        const second = { args: [...waiting, "--cluster-id", "second", "--groups", "3"] };
        const first = { args: ["--groups", "2", ...history] };
        await withPaxlockCluster(first, async (old, scratch) => {
          await withPaxlockCluster(second, async (fresh) => {
            await prepare(old);
            const workers = ACCOUNTS.map(async (account) =>
              ledger.work(await login(old.clientPort(1), PASSWORD), account),
            );
            const file = join(scratch, "backup");
            const source = ["--port", String(old.clientPort(2)), "--requirepass", PASSWORD];
            await ledger.moreGrants();
            const backup = await runPaxlock(["backup", file, ...source]);
            assert.is(backup.code, 0, backup.stderr);
            await old.node(3).kill();
            await ledger.moreGrants();

            assertFails(await restore(fresh.clientPort(1), file, ...HOLD), /may still be running/);
            assertFails(await runPaxlock(["restore", file, ...HOLD, ...source]), /--cluster-id/);
            await old.destroy();
            await Promise.all(workers);
            await sql.query("CREATE TABLE spare AS TABLE accounts");

            await restoreBackup(fresh, file, ledger);
            // The new cluster's events are stored under a history id of their own.
            const clusters = `SELECT id FROM paxlock.clusters JOIN paxlock.lock_events ON cluster = number WHERE owner = 'new'`;
            while ((await sql.query(clusters)).rowCount === 0) await sleep(50);
            assert.match(String((await sql.query(clusters)).rows[0].id), /^second@/);
          });
          await withPaxlock({ args: ["--bootstrap", "restore"] }, async (node) => {
            const { code, stderr } = await restore(node.port, old.directory(3), ...HOLD);
            assert.is(code, 0, stderr);
            await checkRecovered(node.port, ledger, "spare");
          });
        }).finally(() => sql.end());
      });
    });
  },
  { timeoutMs: 180_000, needs: "initdb" },
);

/**
 * Real nodes export their history to real sinks. `HISTORY_OPERATIONS=100000` raises the number of lock operations in
 * the test with failures.
 */
// runner: release
// runner: timed (needs both cores)
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { Mongo } from "../support/mongo.ts";
import { withMongo } from "../support/mongo.ts";
import { beginMove, followMove, openGroups, taken } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import type { Postgres } from "../support/postgres.ts";
import { withPostgres } from "../support/postgres.ts";
import { RespClient } from "../support/resp-client.ts";
import type { RespValue } from "../support/resp3-reader.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";

const OPERATIONS = Number(process.env["HISTORY_OPERATIONS"] ?? 2_000);
const OPERATIONS_PER_ROUND = 20_000;
const WORKERS = 12;
const KEYS = 40;
const LEASE_MS = 600_000;

interface Line {
  readonly kind: string;
  readonly tenant: string;
  readonly key?: string;
  readonly detail?: string;
  readonly actor?: { readonly user: string; readonly name: string };
}

function linesOf(path: string): Line[] {
  const text = existsSync(path) ? readFileSync(path, "utf8") : "";
  return text.split("\n").flatMap((line) => (line.endsWith("}") ? [JSON.parse(line) as Line] : []));
}

async function infoOf(client: RespClient): Promise<string> {
  return String(await client.call("INFO", "history"));
}

suite(
  "history/export",
  (test) => {
    test("a node records locks and administrative actions while another sink is down, and reveals no password", async () => {
      await withTemporaryDirectory(async (scratch) => {
        const path = join(scratch, "history.jsonl");
        const down = `postgres://audit:hunter2@127.0.0.1:${await freePort()}/history`;
        const args = ["--history", path, "--history", down, "--groups", "2"];
        const node = await Paxlock.start({ args, directory: join(scratch, "data") }, scratch);
        try {
          const client = await node.client();
          await client.call("CLIENT", "SETNAME", "console");
          await client.call("SET", "job", "a", "NX", "PX", LEASE_MS);
          await client.call("TENANT", "SET", "shop", "LOCKS", 5);
          await client.call(
            "ACL",
            "SETUSER",
            "ann",
            "on",
            ">hunter2",
            "+@all",
            "~*",
            "tenant=shop",
          );
          await client.call("CONFIG", "SET", "slowlog-max-len", 7);
          await client.pipeline([["MULTI"], ["CONFIG", "SET", "timeout", 0], ["DISCARD"]]);
          await client.pipeline([["MULTI"], ["CONFIG", "SET", "nx-wait", 0], ["EXEC"]]);
          await client.call("CONFIG", "SET", "no-such-parameter", 0);
          await taken(client, "PAXOS.BACKUP", "BEGIN");
          await taken(client, "PAXOS.BACKUP", "DONE", Date.now());
          await client.call("PAXOS.GROUPS");
          await taken(client, "PAXOS.GROUPS", 3);
          await taken(client, "PAXOS.PREFER", "NODE", 1);
          await taken(client, "PAXOS.PREFER");
          await taken(client, "PAXOS.UPGRADE", "CONFIRM");
          await client.call("FLUSHALL");
          const tenant = await node.client();
          await tenant.call("AUTH", "ann", "hunter2");
          await tenant.call("LOCK.ACQUIRE", "cart", "b", LEASE_MS);
          const info = await until("the failure is reported", async () => {
            const text = await infoOf(client);
            return text.includes("status=failing") ? text : null;
          });
          const config = String(await client.call("CONFIG", "GET", "*"));
          await node.stop();

          const lines = linesOf(path);
          const actions = lines.filter(
            ({ actor, kind }) => kind === "admin" && actor !== undefined,
          );
          assert.equal(actions.map(({ detail }) => detail).sort(), [
            "ACL SETUSER ann on #(redacted) +@all ~* tenant=shop",
            "CONFIG SET nx-wait",
            "CONFIG SET slowlog-max-len",
            "FLUSHALL",
            "PAXOS.BACKUP BEGIN",
            "PAXOS.GROUPS 3",
            "PAXOS.PREFER NODE 1",
            "PAXOS.UPGRADE CONFIRM",
            "TENANT SET shop locks 5",
          ]);
          assert.ok(
            actions.every(({ actor }) => actor?.user === "default" && actor.name === "console"),
          );
          const locks = lines.filter(({ kind }) => kind !== "admin");
          assert.equal(
            locks.map(({ tenant: name, key, kind }) => `${name}/${key} ${kind}`).sort(),
            ["/job granted", "/job released", "shop/cart granted"],
          );
          assert.is(node.log.filter(({ msg }) => msg?.includes("history sink fails")).length, 1);
          assert.not.match(node.stdout + info + config + readFileSync(path, "utf8"), "hunter2");
        } finally {
          await node.destroy();
        }
      });
    });
  },
  { timeoutMs: 60_000 },
);

/** Clients that lock and unlock, and repeat a command through another node until they have its reply. */
class Load {
  /** The key and token that each owner was granted. */
  readonly grants = new Map<string, string>();
  /** The owners with a lost reply, who may have had a grant that they never saw. */
  readonly uncertain = new Set<string>();
  readonly #cluster: PaxlockCluster;
  #started = 0;
  limit = 0;

  constructor(cluster: PaxlockCluster) {
    this.#cluster = cluster;
  }

  /** Runs until `during` has ended and `limit` operations are done. */
  async run(during: () => Promise<void>): Promise<void> {
    let isDisturbed = true;
    const workers = Array.from({ length: WORKERS }, async (_, worker) => {
      const link = { client: null as RespClient | null, attempts: worker };
      while (isDisturbed || 2 * this.#started < this.limit) {
        const number = (this.#started += 1);
        const [key, owner] = [`key${(number * number) % KEYS}`, `owner${number}`];
        let reply: RespValue = null;
        while (reply === null) {
          reply = await this.#call(link, owner, [
            "LOCK.ACQUIRE",
            key,
            owner,
            LEASE_MS,
            "WAIT",
            1_000,
          ]);
        }
        this.grants.set(owner, `${key} ${String((reply as RespValue[])[0])}`);
        await this.#call(link, owner, ["LOCK.RELEASE", key, owner]);
        // Leaves the CPU to the processes that restart.
        if (2 * this.#started >= this.limit) await sleep(20);
      }
      link.client?.close();
    });
    try {
      await during();
    } finally {
      isDisturbed = false;
      await Promise.all(workers);
    }
  }

  async #call(
    link: { client: RespClient | null; attempts: number },
    owner: string,
    words: readonly (string | number)[],
  ): Promise<RespValue> {
    const [reply = null] = await until(words.join(" "), async () => {
      try {
        const port = this.#cluster.clientPort(1 + ((link.attempts += 1) % 3));
        link.client ??= await RespClient.connect({ port });
        const answer = await link.client.call(...words);
        if (!(answer instanceof RespError)) return [answer];
      } catch {
        link.client?.close();
        link.client = null;
      }
      this.uncertain.add(owner);
      return null;
    });
    return reply;
  }
}

interface Stored {
  readonly kind: string;
  readonly key: string;
  readonly owner: string;
  readonly token?: string;
}

function checkHolds(sink: string, stored: readonly Stored[], { grants, uncertain }: Load): void {
  const holds = new Map<string, string[]>();
  for (const { kind, key, owner, token } of stored) {
    const hold = `${owner} ${key} ${token}`;
    holds.set(hold, [...(holds.get(hold) ?? []), kind].sort());
  }
  for (const [owner, grant] of grants)
    assert.ok(holds.has(`${owner} ${grant}`), `${sink} lacks ${owner} ${grant}`);
  for (const [hold, kinds] of holds) {
    const [owner = ""] = hold.split(" ");
    assert.equal(kinds, ["granted", "released"], `${sink}: ${hold}`);
    assert.ok(
      hold === `${owner} ${grants.get(owner)}` || uncertain.has(owner),
      `${sink} invents ${hold}`,
    );
  }
}

async function checkPostgres(postgres: Postgres, load: Load): Promise<number> {
  const stored = await postgres.query<Stored>(
    `SELECT kind, resource AS key, owner, token FROM paxlock.lock_events
     WHERE token IS NOT NULL AND kind <> 'renewed'`,
  );
  checkHolds("PostgreSQL", stored, load);
  const problems = await postgres.query(
    `SELECT 'gap' AS problem FROM paxlock.gaps
     UNION ALL SELECT 'still held: ' || resource FROM paxlock.locks
     UNION ALL SELECT 'misnumbered stream' FROM paxlock.lock_events GROUP BY stream
       HAVING count(*) <> max(sequence) OR count(DISTINCT sequence) <> count(*)
     UNION ALL SELECT 'unpaired wait: ' || request FROM paxlock.lock_events WHERE request <> ''
       GROUP BY resource, request HAVING count(*) <> 2 * count(*) FILTER (WHERE kind = 'queued')`,
  );
  assert.equal(problems, []);
  return stored.length;
}

async function checkMongo(mongo: Mongo, load: Load): Promise<number> {
  return mongo.use(async (database) => {
    const requests = await database.collection("lock_requests").find().toArray();
    const events = await database.collection("lock_events").find().toArray();
    const all = [
      ...requests.map((request) => ({ ...request, kind: request["result"] })),
      ...events,
    ];
    const known = all as unknown as Stored[];
    const stored = known.filter(({ token, kind }) => token !== undefined && kind !== "renewed");
    checkHolds("MongoDB", stored, load);
    assert.equal(
      known.filter(({ kind }) => kind === "gap" || kind === "queued"),
      [],
    );
    return stored.length;
  });
}

async function disturb(
  cluster: PaxlockCluster,
  round: number,
  databases: readonly (Postgres | Mongo)[],
): Promise<void> {
  await Promise.all(databases.map(async (database) => database.crash()));
  const client = await cluster.node(1).client();
  await openGroups(client, 2);
  const move = await beginMove(client, "SLOTS", "0-9000", "TO", (round + 1) % 2);
  assert.is((await followMove(client, move)).state, "done");
  client.close();
  await Promise.all(databases.map(async (database) => database.start()));
  const { groups } = await cluster.until(
    "all groups have leaders",
    (view) => view.problems[0] ?? null,
  );
  const leader = cluster.node(groups[(round + 1) % 2]?.leader ?? 1);
  await leader.kill();
  await leader.restart();
  await cluster.until("the node is back", (view) => view.problems[0] ?? null);
}

suite(
  "history/export to databases",
  (test) => {
    test("both databases hold exactly what the clients observed, after crashes and slot moves", async () => {
      await withPostgres(async (postgres) => {
        await withMongo(async (mongo) => {
          const args = ["--history", postgres.url(), "--history", mongo.url()];
          await withPaxlockCluster({ args }, async (cluster) => {
            const allShow = async (what: string, pattern: RegExp): Promise<void> => {
              for (const id of cluster.ids) {
                const client = await cluster.node(id).client();
                await until(what, async () => pattern.test(await infoOf(client)));
                client.close();
              }
            };
            const drained = /history_enabled:1\r\nhistory_buffer_bytes:0\r/;
            await allShow("history is on", /history_enabled:1[^]*exported=/);
            await until("the first event is stored", async () => {
              const rows = await postgres.query("SELECT FROM paxlock.lock_events").catch(() => []);
              return rows.length > 0;
            });
            const load = new Load(cluster);
            for (let round = 0; load.limit < OPERATIONS; round += 1) {
              load.limit = Math.min(OPERATIONS, load.limit + OPERATIONS_PER_ROUND);
              await load.run(async () => disturb(cluster, round, [postgres, mongo]));
            }
            await cluster.untilWell();
            await allShow("the outboxes are empty", drained);

            assert.is(await checkPostgres(postgres, load), await checkMongo(mongo, load));
          });
        });
      });
    });
  },
  { timeoutMs: 120_000 + 10 * OPERATIONS, needs: ["initdb", "mongod"] },
);

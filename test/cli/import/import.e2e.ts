/** `paxlock import` from a real Redis. */
import { execSync } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createConnection, createServer, type AddressInfo } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import * as assert from "uvu/assert";
import { untilBlocked } from "../../support/lock-queue.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { taken, textOf } from "../../support/moves.ts";
import { paxlockCommand, runPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { withRedisServer } from "../../support/redis-server.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { until } from "../../support/until.ts";
import { Authority } from "../../transport/certificates.ts";
import { expectExit, isBlocked, TTL, withBoth, type Setup } from "./import-setup.ts";

/** Runs `body` with the address of a proxy to Paxlock, which changes a key in Redis before it forwards any request. */
async function withWritingProxy(
  { redis, port }: Pick<Setup, "redis" | "port">,
  body: (address: string) => Promise<void>,
): Promise<void> {
  async function* afterWrite(requests: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const request of requests) {
      await redis.call("INCR", "busy");
      yield request;
    }
  }
  const proxy = createServer((socket) => {
    const node = createConnection(port, "127.0.0.1");
    pipeline(socket, afterWrite, node, () => node.destroy());
    pipeline(node, socket, () => socket.destroy());
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  try {
    await body(`127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  } finally {
    proxy.close();
  }
}

const READ_ALL = [
  ["GET", "string"],
  ["GET", "\xff\x00}{\r\n"],
  ["GET", ""],
  ["GET", "counter"],
  ["HMGET", "{tag}hash", "owner:1", "mode"],
  ["ZRANGE", "zset", 0, -1, "WITHSCORES"],
  ["LRANGE", "list", 0, -1],
  ["SMISMEMBER", "set", "a", "b", "c"],
  ["HLEN", "wide"],
];

suite(
  "cli/import",
  (test) => {
    test("a pattern selects its locks' companion keys, and keys that may be locks need an answer", () =>
      withBoth([], async ({ redis, paxlock, url, run }) => {
        const owner = "45983120-c9bf-4135-8767-51679485dce8:1";
        const companions = [`{doc:1}:${owner}:rwlock_timeout:1`, "redisson_lock_token:{doc:2}"];
        await redis.pipeline([
          ...["doc:1", "seat:1"].map((key) => ["HSET", key, owner, 1]),
          ...companions.map((key) => ["SET", key, 1]),
          ["MSET", "job:1", "s3cret-0123456789", "page:1", "s3cret", "once:1", 1],
          ["SET", "redisson_lock_token:{idle:1}", 5],
          ...["doc:1", "seat:1", "job:1", "page:1"].map((key) => ["PEXPIRE", key, TTL]),
        ]);
        const doc = (...args: string[]) =>
          run(url, "--already-blocked", "--match", "doc:*", ...args);
        const asked = await doc("--dry-run", "--unsure", "once:*");
        expectExit(asked, 1, "because their lock matches: 2 keys", "lock of Redisson");
        assert.equal(asked.stderr.match(/(?<=match ')\w+/g), ["once", "idle", "job", "seat"]);
        expectExit(await doc("--yes"), 1, "'seat:*' may be locks");
        expectExit(await doc("--match", "seat:*", "--skip", "job:*,idle:*"), 0, "is complete");
        assert.is(await paxlock.call("GET", "job:1"), null);
        for (const key of [...companions, "seat:1"])
          assert.is(await paxlock.call("EXISTS", key), 1);
      }));

    test("every type is copied with its TTL, and a repeat neither overwrites nor revives a lock", () =>
      withBoth(
        ["--min-replicas-max-lag", "0"],
        async ({ server, redis, paxlock, url, run, port }) => {
          const leased = [
            "string",
            "\xff\x00}{\r\n",
            "",
            "{tag}hash",
            "zset",
            "list",
            "set",
            "wide",
          ];
          await redis.pipeline([
            ["MSET", "string", "me", "\xff\x00}{\r\n", "\x00\xfe", "", "", "counter", 41],
            ["HSET", "{tag}hash", "owner:1", 2, "mode", "write"],
            ["ZADD", "zset", "1755555555555", "a", "-inf", "b", "0.5", "c"],
            ["RPUSH", "list", "z", "a", "z"],
            ["SADD", "set", "a", "b"],
            ["HSET", "wide", ...Array.from({ length: 9_000 }, (_, index) => [index, 1]).flat()],
            ...leased.map((key) => ["PEXPIRE", key, TTL]),
            ...[
              ["SELECT", 3],
              ["SET", "third", "me", "PX", TTL],
              ["SELECT", 0],
            ],
          ]);
          expectExit(await run(url, "--dry-run"), 0, "To copy: 10 keys, 1 without a TTL");
          assert.equal([await isBlocked(redis), await paxlock.call("DBSIZE")], [false, 0]);

          const queued = await server.client();
          await queued.pipeline([["MULTI"], ["SET", "late", "me", "NX"]]);
          const undo = ["CONFIG SET min-replicas-to-write 0", "CONFIG SET min-replicas-max-lag 0"];
          expectExit(await run(url), 0, "Copied: 10 keys", ...undo, "CONFIG REWRITE");
          assert.match(textOf(await queued.call("EXEC")), "NOREPLICAS");
          assert.match(
            textOf(await redis.call("EVAL", "return redis.call('set','a',1)", 0)),
            "NOREPLICAS",
          );
          assert.equal(await paxlock.pipeline(READ_ALL), await redis.pipeline(READ_ALL));
          for (const key of leased) {
            const ours = Number(await paxlock.call("PTTL", key));
            assert.ok(ours >= Number(await redis.call("PTTL", key)) - 1 && ours <= TTL, key);
          }
          assert.is(await paxlock.call("PTTL", "counter"), -1);
          assert.equal(await paxlock.call("PAXOS.MOVES"), []);
          const locks = await runPaxlock(["locks", "--address", `redis://127.0.0.1:${port}/3`]);
          expectExit(locks, 0, "third");
          assert.not.match(locks.stdout, "paxlock:import");
          const info = await runPaxlock(["info", "string", "--json", "--port", String(port)]);
          expectExit(info, 0, '"closedAgoMs":null');
          expectExit(await runPaxlock(["info", "string", "--port", String(port)]), 0, "(imported)");

          await paxlock.pipeline([
            ["DEL", "string"],
            ["DEL", "zset"],
            ["DEL", "counter"],
            ["SET", "string", "next"],
          ]);
          expectExit(await run(url), 0, "Copied: 0 keys", "Copied earlier: 10 keys", ...undo);
          assert.equal(
            await paxlock.pipeline([
              ["GET", "string"],
              ["EXISTS", "zset"],
              ["EXISTS", "counter"],
            ]),
            ["next", 0, 0],
          );

          // After an undo, a lock that Redis has renewed is imported again.
          for (const command of undo) await redis.call(...command.split(" "));
          await redis.call("PEXPIRE", "zset", 2 * TTL);
          expectExit(await run(url), 0, "Copied: 1 key\n");
          assert.ok(Number(await paxlock.call("PTTL", "zset")) > TTL);
        },
      ));

    test("problems stop the import before Redis is blocked, unless an option accepts them", () =>
      withBoth([], async ({ redis, paxlock, url, run, port }) => {
        await redis.pipeline([
          ["MSET", "lock:good", "me", "lock:taken", "me", "lock:shared", "me", "cache", "x"],
          ["XADD", "lock:\xff", "*", "a", 1],
          ["SET", "lock:large", "x".repeat(2 ** 20 + 1)],
          ["SADD", "lock:members", "x".repeat(2 ** 19), "y".repeat(2 ** 19)],
          ["SET", `lock:${"k".repeat(2 ** 16)}`, "me"],
        ]);
        await paxlock.call("SET", "lock:taken", "early");
        await taken(paxlock, "LOCK.ACQUIRE", "lock:shared", "early", TTL, "SHARED");
        const reasons = [
          '"lock:\\xff": Paxlock does not support the type stream',
          ...["large", "members"].map((name) => `"lock:${name}": larger than`),
          ...["taken", "shared"].map((name) => `"lock:${name}": the key also exists in Paxlock`),
          "longer than Paxlock's limit",
        ];
        const args = [url, "--match", "lock:*", "--match", "other:*", "--allow-unmatched"];
        expectExit(await run(...args), 1, ...reasons, "--allow-partial", "--block-other-data");
        const [swapped, twice, nowhere, invalid, extra] = await Promise.all([
          run(`redis://127.0.0.1:${port}`),
          runPaxlock(["import", url, "--address", url]),
          run(`redis://:s3cret@127.0.0.1:${await freePort()}`),
          run("redis://:s3cret/x@127.0.0.1"),
          run(url, "redis://:s3cret@127.0.0.1"),
        ]);
        expectExit(swapped, 1, "is a Paxlock node");
        expectExit(twice, 1, "is not a Paxlock node");
        expectExit(nowhere, 69, "cannot connect to Redis");
        expectExit(invalid, 2, "%2F");
        expectExit(extra, 2, "unexpected argument");
        assert.equal(
          [await isBlocked(redis), await paxlock.call("GET", "lock:good")],
          [false, null],
        );

        expectExit(
          await run(...args, "--allow-partial", "--block-other-data"),
          0,
          ...reasons,
          "except for 6 keys",
        );
        assert.equal(
          await paxlock.pipeline(["lock:good", "lock:taken", "cache"].map((key) => ["GET", key])),
          ["me", "early", null],
        );
      }));

    test("a tenant receives one database, and an import that was interrupted or hit a limit continues", () =>
      withBoth([], async ({ redis, paxlock, url, run, port, connect }) => {
        const keys = Array.from({ length: 250 }, (_, index) => `lock:${index}`);
        await redis.pipeline([["SELECT", 3], ...keys.map((key) => ["SET", key, "me", "PX", TTL])]);
        await redis.pipeline([
          ["HSET", "lock:hash", "me", 1],
          ["PEXPIRE", "lock:hash", 2 * TTL],
        ]);
        await taken(paxlock, "TENANT", "SET", "orders", "LEASE", TTL);
        const rules =
          "on >s3cret ~lock:* ~paxlock:import:* +@read +@write +@connection +eval tenant=orders";
        await taken(paxlock, "ACL", "SETUSER", "app", ...rules.split(" "));
        const tenant = await connect();
        await tenant.call("AUTH", "app", "s3cret");
        const login = ["--address", `redis://app:s3cret@127.0.0.1:${port}`];
        expectExit(await run(url, ...login), 1, "end the URL with /3 and add --db 0");

        // The pause holds the import in its first batch, which begins after Redis is blocked.
        const args = [`${url}/3`, ...login, "--db", "0"];
        await redis.call("CLIENT", "PAUSE", 60_000, "WRITE");
        const child = new ManagedProcess(paxlockCommand(["import", ...args]));
        await untilBlocked(redis, 1);
        await paxlock.call("CLIENT", "PAUSE", 60_000, "WRITE");
        await redis.call("CLIENT", "UNPAUSE");
        await untilBlocked(paxlock, 1);
        child.signal("SIGINT");
        await paxlock.call("CLIENT", "UNPAUSE");
        const exit = await child.waitForExit(30_000);
        expectExit(
          { ...exit, stdout: child.stdout, stderr: child.stderr },
          130,
          "To undo",
          "Redis still rejects writes",
        );
        const copied = (await tenant.pipeline(keys.map((key) => ["DEL", key]))).filter(
          (one) => one === 1,
        ).length;
        assert.ok(copied > 0 && copied < keys.length, String(copied));

        expectExit(
          await run(...args),
          1,
          `Copied earlier: ${copied} keys`,
          '"lock:hash": Paxlock: LIMIT',
        );
        assert.is(await tenant.call("EXISTS", "lock:hash"), 0);
        await taken(paxlock, "TENANT", "SET", "orders", "LEASE", 0, "RATE", 500);
        expectExit(await run(...args), 0, "Copied: 1 key\n");
        await taken(paxlock, "TENANT", "SET", "orders", "RATE", 0);
        const left = await tenant.pipeline(keys.map((key) => ["EXISTS", key]));
        assert.is(left.filter((one) => one === 1).length, keys.length - copied);
        assert.is(await paxlock.call("DBSIZE"), 0);
      }));

    test("a promoted replica rejects writes too, and a replica or cluster node is rejected as the source", () =>
      withBoth(["--repl-diskless-sync-delay", "0"], ({ server, redis, url, run }) =>
        withRedisServer(
          { args: ["--replicaof", "127.0.0.1", String(server.port)], hasFile: true },
          async (second) => {
            const replica = await second.client();
            await redis.call("SET", "lock", "me", "PX", TTL);
            await until("replication", async () => (await replica.call("GET", "lock")) ?? null);
            expectExit(
              await run(`redis://127.0.0.1:${second.port}`),
              1,
              `use its master, 127.0.0.1:${server.port}`,
            );
            await replica.call("ACL", "SETUSER", "default", "-config");
            expectExit(
              await run(url),
              1,
              `replica 127.0.0.1:${second.port} cannot be blocked`,
              "--skip-replicas",
            );
            assert.is(await isBlocked(redis), false);

            await replica.call("ACL", "SETUSER", "default", "+config");
            expectExit(await run(url), 0, `-p ${second.port} CONFIG SET min-replicas-to-write 0`);
            await replica.call("REPLICAOF", "NO", "ONE");
            assert.is(await isBlocked(replica), true);

            const cluster = [
              "--cluster-enabled",
              "yes",
              "--cluster-port",
              String(await freePort()),
            ];
            await withRedisServer({ args: cluster }, async ({ port }) => {
              expectExit(await run(`redis://127.0.0.1:${port}`), 1, "Redis Cluster");
            });
          },
        ),
      ));

    test("over TLS as an ACL user: without CONFIG the import explains the alternatives", () =>
      withTemporaryDirectory(async (folder) => {
        const { cert, key, ca } = await (await Authority.create(folder, "old")).sign("redis");
        const tlsPort = String(await freePort());
        const files = ["--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca];
        await withBoth(["--tls-port", tlsPort, ...files], async ({ redis, paxlock, run, port }) => {
          const rules =
            "on >s3cret ~* +@read +@connection +select +info +time +del +eval +multi +exec";
          await redis.call("ACL", "SETUSER", "mover", ...rules.split(" "));
          await redis.call("SET", "lock", "me", "PX", TTL);
          await writeFile(join(folder, "password"), "s3cret\n");
          const url = `rediss://mover@127.0.0.1:${tlsPort}`;
          const args = [
            url,
            "--source-password-file",
            join(folder, "password"),
            "--source-ca-cert-file",
            ca,
          ];
          args.push("--source-cert-file", cert, "--source-key-file", key);
          expectExit(await run(url), 69, "--source-ca-cert-file");
          expectExit(await run(...args), 1, "cannot block writes", "NOPERM", "--already-blocked");
          assert.is(await paxlock.call("DBSIZE"), 0);

          expectExit(await run(...args, "--already-blocked"), 0, "Copied: 1 key\n");
          assert.equal([await paxlock.call("GET", "lock"), await isBlocked(redis)], ["me", false]);

          await withWritingProxy({ redis, port }, async (address) => {
            const busy = await run(...args, "--already-blocked", "--address", address);
            expectExit(busy, 1, "1 key changed in Redis during the copy");
          });

          await redis.pipeline([
            ["DEL", "busy"],
            ["ACL", "SETUSER", "mover", "+config"],
          ]);
          const imported = await run(...args);
          expectExit(imported, 0, "Blocked writes", "--user mover");
          for (const [undo] of imported.stdout.matchAll(/redis-cli .*/g))
            execSync(undo, { input: "s3cret\n" });
          assert.is(await isBlocked(redis), false);
        });
      }));
  },
  { needs: ["redis-server", "redis-cli", "openssl"], timeoutMs: 120_000 },
);

/** Near a limit, a hash or sorted-set lock either gets its token or is refused, and can be renewed and released. */
import * as assert from "uvu/assert";
import { FIELD_LEASE_RESERVE_BYTES } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import { FEATURE_LEVEL, FEATURES } from "../../src/machine/feature-level.ts";
import { suite } from "../support/suite.ts";
import { fakeSession, textOf } from "./fakes.ts";
import { Cluster } from "./tenant-fixture.ts";

/** The text of Redisson's script, which runs natively. */
const REDISSON =
  "if ((redis.call('exists', KEYS[1]) == 0) or (redis.call('hexists', KEYS[1], ARGV[2]) == 1)) then " +
  "redis.call('hincrby', KEYS[1], ARGV[2], 1); redis.call('pexpire', KEYS[1], ARGV[1]); return nil; end; " +
  "return redis.call('pttl', KEYS[1]);";

const SEMAPHORE = "redis.call('zadd', KEYS[1], 1, ARGV[1]) redis.call('pexpire', KEYS[1], 9000)";
const RENEW = "redis.call('zadd', KEYS[1], 2, ARGV[1]) return redis.call('pexpire', KEYS[1], 9999)";

type Line = string | readonly string[];

/** The commands with which owner `o<n>` acquires a lock. All ways but those on the key `pool` use the key `k<n>`. */
const WAYS: Record<string, (n: number) => readonly Line[]> = {
  "a native script": (n) => [["EVAL", REDISSON, "1", `k${n}`, "30000", `o${n}`]],
  "a script": (n) => [["EVAL", SEMAPHORE, "1", `k${n}`, `o${n}`]],
  "a transaction": (n) => ["MULTI", `HSET k${n} o${n} 1`, `PEXPIRE k${n} 9000`, "EXEC"],
  HSETEX: (n) => [`HSETEX k${n} FNX PX 9000 FIELDS 1 o${n} v`],
  "HSET and PEXPIRE": (n) => [`HSET k${n} o${n} 1`, `PEXPIRE k${n} 9000`],
  "HSETNX and HPEXPIRE": (n) => [`HSETNX k${n} o${n} v`, `HPEXPIRE k${n} 9000 FIELDS 1 o${n}`],
  "ZADD to the pool": (n) => [`ZADD pool 1 o${n}`],
  "a script on the pool": (n) => [["EVAL", SEMAPHORE, "1", "pool", `o${n}`]],
};

function setUp(limit: "BYTES" | "memory", bytes: number, level = FEATURE_LEVEL) {
  const cluster = new Cluster({ level, ...(limit === "memory" ? { stateBytesMax: bytes } : {}) });
  const session = limit === "memory" ? fakeSession() : cluster.tenant("shop", `BYTES ${bytes}`);
  const run = (line: Line): Reply => cluster.run(line, session);
  const hasToken = (key: string, owner: string): boolean =>
    typeof run(`LOCK.TOKEN ${key} OWNER ${owner}`) === "string";
  run(["EVAL", SEMAPHORE, "1", "pool", "first"]);
  return { cluster, run, hasToken };
}

suite("commands/visible-holders", (test) => {
  for (const [way, linesOf] of Object.entries(WAYS)) {
    for (const limit of ["BYTES", "memory"] as const) {
      test(`at the ${limit} limit, ${way} gets a token or leaves nothing behind [K5]`, () => {
        for (let bytes = 3_000; bytes < 4_500; bytes += 50) {
          const { cluster, run, hasToken } = setUp(limit, bytes);
          for (let n = 0; ; n += 1) {
            const key = way.endsWith("pool") ? "pool" : `k${n}`;
            const before = cluster.machine.inspect.stateBytes;
            const error = linesOf(n).map(run).find(isError);
            assert.is(hasToken(key, `o${n}`), error === undefined, `${bytes} bytes, lock ${n}`);
            if (error === undefined) continue;
            assert.match(error.text, limit === "memory" ? "OOM" : "QUOTA");
            assert.is(cluster.machine.inspect.stateBytes, before);
            break;
          }
          assert.is(run(["EVAL", RENEW, "1", "pool", "first"]), 1);
          assert.is(cluster.restarted().machine.digest(), cluster.machine.digest());
          assert.is(run("ZREM pool first"), 1);
        }
      });
    }
  }

  test("COPY and HINCRBY do not create a holder without a token", () => {
    const { cluster, run, hasToken } = setUp("BYTES", 9_000);
    for (const line of ["HSET counts a 1 b 0", "PEXPIRE counts 9000"]) run(line);
    const { bytes } = cluster.machine.inspect.counts(cluster.login("shop-user").db);
    cluster.run(`TENANT SET shop BYTES ${bytes + 400}`);
    assert.match(String(textOf(run("COPY pool copy"))), /^QUOTA/);
    cluster.run(`TENANT SET shop BYTES ${bytes}`);
    assert.match(String(textOf(run("HINCRBY counts b 1"))), /^QUOTA/);

    assert.equal([run("EXISTS copy"), run("HGET counts b")], [0, "0"]);
    cluster.run("TENANT SET shop BYTES 1");
    assert.not.ok(isError(run("RENAME pool loop")), "a rename needs no memory");
    assert.ok(hasToken("loop", "first"));
  });

  test("a first TTL is refused once its reserve is used up", () => {
    const { cluster, run, hasToken } = setUp("BYTES", 100_000_000);
    const members = Array.from({ length: 1_000 }, (_, at) => `1 o${at}`).join(" ");
    const keys = Array.from({ length: 20 }, (_, at) => `k${at}`);
    for (const key of keys) run(`ZADD ${key} ${members}`);
    const { stateBytes } = cluster.machine.inspect;
    cluster.run(`TENANT SET shop BYTES ${stateBytes}`);
    const granted = keys.map((key) => run(`PEXPIRE ${key} 9000`) === 1);

    assert.equal([granted[0], granted.at(-1)], [true, false]);
    assert.equal(
      keys.map((key) => hasToken(key, "o999")),
      granted,
    );
    assert.ok(cluster.machine.inspect.stateBytes <= stateBytes + 2 * FIELD_LEASE_RESERVE_BYTES);
  });

  test("a holder without a token from below the feature level gets one with its renewal", () => {
    const { cluster, run, hasToken } = setUp("BYTES", 1_250, FEATURES.visibleHolders - 1);
    assert.is(run(["EVAL", SEMAPHORE, "1", "k", "me"]), null);
    assert.not.ok(hasToken("k", "me"));
    Object.assign(cluster, { level: FEATURE_LEVEL });

    assert.is(run(["EVAL", RENEW, "1", "k", "me"]), 1);
    assert.ok(hasToken("k", "me"));
  });
});

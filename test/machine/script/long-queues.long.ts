/** Scripts that walk a whole queue, as Redisson's do, serve as many waiters with fuel as they did without it. */
import * as assert from "uvu/assert";
import { Cluster } from "../../commands/tenant-fixture.ts";
import { suite } from "../../support/suite.ts";

/** About as many of Redisson's owner names as fit in a value. */
const LONGEST = 7_300;

const KEYS = ["queue", "timeouts", "readers"].map((name) => `redisson_lock_${name}:{orders:12345}`);

/** Each has the longest queue for a tenant with RATE 500. */
const WALKS = [
  [
    "moves all timeouts",
    LONGEST,
    `for _, waiter in ipairs(redis.call('zrange', KEYS[2], 0, -1)) do
    redis.call('zincrby', KEYS[2], -tonumber(ARGV[1]), waiter) end`,
  ],
  [
    "drops all waiters",
    1_900,
    `local waiter = redis.call('lindex', KEYS[1], 0)
    while waiter and tonumber(redis.call('zscore', KEYS[2], waiter)) > tonumber(ARGV[1]) do
      redis.call('zrem', KEYS[2], waiter) redis.call('lpop', KEYS[1]) waiter = redis.call('lindex', KEYS[1], 0) end`,
  ],
  [
    "checks all readers",
    3_800,
    `local longest = 0 for _, reader in ipairs(redis.call('hkeys', KEYS[3])) do
    for hold = 1, tonumber(redis.call('hget', KEYS[3], reader)) do
      longest = math.max(longest, redis.call('pttl', KEYS[3] .. reader .. hold)) end end`,
  ],
] as const;

function walk(body: string, length: number, limits: string): unknown {
  const cluster = new Cluster();
  const session = cluster.tenant("shop");
  const [queue = "", timeouts = "", readers = ""] = KEYS;
  const owners = Array.from({ length }, (_, thread) => `${"a".repeat(36)}:${thread}`);
  for (const fill of [
    ["RPUSH", queue, ...owners],
    ["ZADD", timeouts, ...owners.flatMap((owner, index) => [String(1.7e12 + index), owner])],
    ["HSET", readers, ...owners.flatMap((owner) => [owner, "1"])],
  ])
    assert.is(cluster.run(fill, session), length);
  assert.is(cluster.text(`TENANT SET shop${limits}`), "OK");
  return cluster.run(["EVAL", body, "3", ...KEYS, "300000"], session);
}

suite(
  "script/long queues",
  (test) => {
    for (const [name, tenantLength, body] of WALKS) {
      test(`a script that ${name} finishes`, () => {
        assert.is(walk(body, LONGEST, ""), null);
        assert.is(walk(body, tenantLength, " RATE 500"), null);
      });
    }
  },
  { timeoutMs: 120_000 },
);

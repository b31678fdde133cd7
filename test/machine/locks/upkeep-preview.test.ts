/** Only a command that is certain to renew or release a lock may extend its lease. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { NAMES_MAX } from "../../../src/server/admission/classify.ts";
import { suite } from "../../support/suite.ts";
import { clientScripts, semaphore } from "../script/client-scripts.ts";
import { newEngine, shaOf } from "../script/script-fixture.ts";
import { commandOf, CommandRig } from "./command-rig.ts";

const scripts = await newEngine();

const WALL_MS = 1_800_000_000_001;
const STRING = "set k me px 1000";
const HASH = "hincrby k me 1; pexpire k 1000";
const SORTED_SET = `zadd k ${WALL_MS} me; pexpire k 1000`;

const IS_MINE = "redis.call('get', KEYS[1]) == ARGV[1]";
const PEXPIRE = "redis.call('pexpire', KEYS[1], 5000)";

function bodyOf(client: string): string {
  return present(
    clientScripts.find((one) => one.client === client),
    client,
  ).body;
}

function call(body: string, args: string, keys = "k", access?: string): Operation {
  const script = { sha: shaOf(body), body, keys: keys.split(" "), args: args.split(" ") };
  return { kind: "eval", db: 0, ...script, readOnly: false, ...(access ? { access } : {}) };
}

/** Returns the lease that the command keeps for `k`. */
function leaseAfter(lines: string, operation: Operation): number | undefined {
  const rig = new CommandRig(0, { scripts });
  for (const line of lines.split("; ")) rig.run(line);
  const before = rig.machine.digest();
  const leases = rig.machine.leasesKeptBy(operation, { nowMs: rig.machine.nowMs, wallMs: WALL_MS });
  assert.is(rig.machine.digest(), before);
  return leases.get("k");
}

/** Each has the lock, the script, its arguments for a lease of 5 seconds, and its keys. */
const LIBRARIES: Record<string, readonly [string, string, string, string?]> = {
  "redlock 4": [STRING, bodyOf("redlock 4 extend"), "me 5000"],
  "redlock 5": [`${STRING}; set j me`, bodyOf("redlock 5 extend"), "me 5000", "j k"],
  "redis-semaphore's Mutex": [STRING, bodyOf("redis-semaphore refresh"), "me 5000"],
  "redis-py extend": [STRING, bodyOf("redis-py extend"), "me 4000 0"],
  "redis-py reacquire": [STRING, bodyOf("redis-py reacquire"), "me 5000"],
  "redsync, redislock, pottery and ShedLock": [STRING, bodyOf("redsync touch"), "me 5000"],
  "redsync with SetNXOnExtend": [STRING, bodyOf("redsync touch or set"), "me 5000"],
  rslock: [STRING, bodyOf("rslock extend"), "me 5000"],
  "redlock-rb": [STRING, bodyOf("redlock-rb lock"), "me 5000 no"],
  "Spring Integration": [STRING, bodyOf("Spring obtain"), "me 5000"],
  Laravel: [STRING, bodyOf("Laravel refresh"), "me 5"],
  "python-redis-lock": [
    STRING,
    `if not (${IS_MINE}) then return 1 elseif redis.call('ttl', KEYS[1]) < 0 then return 2 end
     redis.call('expire', KEYS[1], ARGV[2]) return 0`,
    "me 5",
  ],
  rueidislock: [
    STRING,
    `if ${IS_MINE} then local r = redis.call('PEXPIREAT', KEYS[1], ARGV[2]) redis.call('GET', KEYS[1]) return r end`,
    `me ${WALL_MS + 5_000}`,
  ],
  "Redisson's watchdog": [
    `${HASH}; hincrby j other 1; pexpire j 1000`,
    `for i = 1, #KEYS do
       if redis.call('hexists', KEYS[i], ARGV[i + 1]) == 1 then redis.call('pexpire', KEYS[i], ARGV[1]) end
     end`,
    "5000 other me",
    "j k",
  ],
  "Redisson's unlock": [
    HASH,
    `if (redis.call('hexists', KEYS[1], ARGV[3]) == 0) then return nil; end;
     local counter = redis.call('hincrby', KEYS[1], ARGV[3], -1);
     if (counter > 0) then redis.call('pexpire', KEYS[1], ARGV[2]); else redis.call('del', KEYS[1]); end`,
    "0 5000 me",
  ],
  "redis-semaphore's Semaphore": [
    SORTED_SET,
    semaphore("semaphore/refresh/lua.js", "refreshLua"),
    `2 me 5000 ${WALL_MS}`,
  ],
  "redis-semaphore's MultiSemaphore": [
    SORTED_SET.replace("me", "me_0"),
    semaphore("multiSemaphore/refresh/lua.js", "refreshLua"),
    `2 1 me 5000 ${WALL_MS}`,
  ],
  "Symfony Lock": [
    SORTED_SET,
    `local key = KEYS[1] local uniqueToken = ARGV[2] local ttl = tonumber(ARGV[3]) local now = ARGV[1] * 1000
     if not redis.call("ZSCORE", key, uniqueToken) then return false end
     redis.call("ZADD", key, now + ttl, uniqueToken)
     if redis.call("ZSCORE", key, "__write__") then redis.call("ZADD", key, now + ttl, "__write__") end
     redis.call("PEXPIREAT", key, redis.call("ZREVRANGE", key, 0, 0, "WITHSCORES")[2])`,
    `${WALL_MS / 1000} me 5000`,
  ],
};

const NO_RENEWALS: Record<string, string> = {
  "a comparison": `return ${IS_MINE} and 1 or 0`,
  "a compare-and-delete": bodyOf("the Redis documentation"),
  "redlock's release": bodyOf("redlock 5 release"),
  "a swap": `if ${IS_MINE} then redis.call('set', KEYS[1], 'used', 'px', 5000) end`,
  "an acquisition": `if redis.call('set', KEYS[1], ARGV[1], 'nx') then ${PEXPIRE} end`,
  "a SETNX": `if redis.call('setnx', KEYS[1], ARGV[1]) == 1 then ${PEXPIRE} end`,
  "the renewal of another key": `if ${IS_MINE} then redis.call('pexpire', 'j', 5000) end`,
  "a renewal in another database": `redis.call('select', 1) ${PEXPIRE}`,
  "a renewal and a deletion": `${PEXPIRE} redis.pcall('del', KEYS[1])`,
  "a renewal that is undone": `${PEXPIRE} redis.call('pexpire', KEYS[1], 1)`,
  "a renewal that depends on a write": `if redis.pcall('incr', 'n') ~= 1 then ${PEXPIRE} end`,
  "a renewal that depends on chance": `if math.random(100) < 100 then ${PEXPIRE} end`,
  "a renewal that depends on a missing key": `if redis.call('exists', 'n') == 0 then ${PEXPIRE} end`,
  "a renewal that depends on another key": `if redis.call('get', 'j') == 'x' then ${PEXPIRE} end`,
  "a renewal that depends on a failed write": `if redis.call('pexpire', 'n', 9) == 0 then ${PEXPIRE} end`,
  "a renewal that depends on another database": `redis.call('select', 1)
    if redis.call('exists', KEYS[1]) == 0 then redis.call('select', 0) ${PEXPIRE} end`,
  "a renewal whose condition fails": "redis.call('pexpire', KEYS[1], 5000, 'nx')",
  "a TTL of 0": "redis.call('pexpire', KEYS[1], 0)",
  "a script that may not write": `#!lua flags=no-writes\n${PEXPIRE}`,
  "a syntax error": `${PEXPIRE} end`,
  "an endless script": `${PEXPIRE} while true do end`,
  "an expensive read": `redis.call('keys', '*') ${PEXPIRE}`,
};

suite("machine/locks/upkeep-preview", (test) => {
  for (const [name, [lines, body, args, keys]] of Object.entries(LIBRARIES)) {
    test(`${name} keeps the lock only for a holder who may run its commands`, () => {
      const rival = args.replace(/\bme\b/, "rival");
      const rules = "~* +@all -pexpire -pexpireat -expire -set";

      assert.is(leaseAfter(lines, call(body, args, keys)), 5_000);
      assert.is(leaseAfter(lines, call(body, args, keys, "~* +@all -flushall")), 5_000);
      assert.is(leaseAfter(lines, call(body, rival, keys)), undefined);
      assert.is(leaseAfter(lines, call(body, args, keys, rules)), undefined);
    });
  }

  test("the locks that admission looks at in a batch fit into a preview", () => {
    const keys = Array.from({ length: NAMES_MAX - 1 }, (_, at) => `j${at}`).concat("k");
    const lines = keys.map((key) => HASH.replaceAll(" k ", ` ${key} `)).join("; ");
    const body = LIBRARIES["Redisson's watchdog"]?.[1] ?? "";

    assert.is(
      leaseAfter(lines, call(body, `5000${" me".repeat(NAMES_MAX)}`, keys.join(" "))),
      5_000,
    );
  });

  for (const [name, body] of Object.entries(NO_RENEWALS)) {
    test(`${name} keeps nothing`, () => {
      assert.is(leaseAfter(`${STRING}; set j x px 1000`, call(body, "me")), undefined);
    });
  }

  test("a command keeps a lock only if it would succeed", () => {
    const twice = "lock.acquire k me 1000 reentrant; lock.acquire k me 1000 reentrant";
    for (const [lines, line, leaseMs] of [
      [STRING, "lock.renew k me 5000", 5_000],
      [STRING, "lock.renew k rival 5000"],
      [STRING, "lock.renew k me 5000 token 99"],
      [STRING, "lock.renew k me 0"],
      [`${STRING}; lock.setoptions k maxttl 2000`, "lock.renew k me 5000"],
      [STRING, "lock.release k me", Infinity],
      [STRING, "lock.release k me token 99"],
      [twice, "lock.release k me"],
      [twice, "lock.release k me all", Infinity],
      [STRING, "set k me ifeq me px 5000", 5_000],
      [STRING, `set k me ifeq me pxat ${WALL_MS + 5_000}`, 5_000],
      [STRING, "set k me ifeq me keepttl"],
      [STRING, "set k me ifeq rival px 5000"],
      [STRING, "set k next ifeq me px 5000"],
      [STRING, "delex k ifeq me"],
    ] as const)
      assert.is(leaseAfter(lines, commandOf(line)), leaseMs, line);
  });

  test("a renewal beyond its tenant's longest lease keeps nothing", () => {
    const rig = new CommandRig(0, { scripts });
    const db = FIRST_TENANT_DATABASE;
    const args = `tenant set shop adopt database ${db} id 1 groups 1 lease 2000`.split(" ");
    rig.apply({ kind: "command", db: 0, args, keys: [], write: true }, commandOf(STRING, db));
    const leaseOf = (line: string): number | undefined =>
      rig.machine.leasesKeptBy(commandOf(line, db), { nowMs: 0, wallMs: WALL_MS }).get("k");

    const lines = ["lock.renew k me 2000", "lock.renew k me 2001", "set k me ifeq me px 2001"];
    assert.equal(lines.map(leaseOf), [2_000, undefined, undefined]);
  });
});

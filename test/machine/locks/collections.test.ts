/** Locks that are stored as hashes and sorted sets, and the keys that are not locks. */
import * as assert from "uvu/assert";
import {
  COLLECTION_LOCK_ELEMENTS_MAX,
  COLLECTION_RENEWALS_MAX,
  ELEMENT_OVERHEAD_BYTES,
  VALUE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { WRONG_TYPE } from "../../../src/machine/error-replies.ts";
import { clientScripts } from "../script/client-scripts.ts";
import { newEngine } from "../script/script-fixture.ts";
import { eventsOf, messagesOf } from "../../support/events.ts";
import { suite } from "../../support/suite.ts";
import { Disk } from "../machine-fixture.ts";
import { CommandRig } from "./command-rig.ts";
import { textOf, WAIT } from "./lock-rig.ts";

const UUID = "0b7e2f0c-1d2e-4f3a-8b4c-5d6e7f8a9b0c";
const [ONE, TWO] = [`${UUID}:1`, `${UUID}:2`];

/** A reentrant lock with the calls by which Redisson's script is recognised. */
const TAKE_HASH = `local free = redis.call('exists', KEYS[1]) == 0
if not free and redis.call('hexists', KEYS[1], ARGV[2]) == 0 then return 0 end
redis.call('hincrby', KEYS[1], ARGV[2], 1) redis.call('pexpire', KEYS[1], ARGV[1]) return 1`;

function scriptOf(client: string): string {
  return clientScripts.find((script) => script.client === client)?.body ?? "";
}

async function withLua(): Promise<CommandRig> {
  return new CommandRig(0, { scripts: await newEngine() });
}

function take(rig: CommandRig, key: string, owner: string): void {
  rig.run(`hincrby ${key} ${owner} 1`, `pexpire ${key} 1000`);
}

function rejections({ machine }: CommandRig): string[] {
  return eventsOf(machine, "rejected").map(({ key, owner, mode, leaseMs }) =>
    [key, owner, mode, leaseMs].join(" "),
  );
}

suite("machine/locks/collections", (test) => {
  test("re-entry and renewal keep the token of a hash lock, and the next owner gets a higher one", () => {
    const rig = new CommandRig(0);
    take(rig, "k", "a");
    const token = rig.token("k");
    take(rig, "k", "a");
    rig.pass(100).run("pexpire k 5000");

    assert.equal(rig.holders("k", "owner", "token", "holds", "remaining-ms", "since-ms"), [
      `a ${token} 2 5000 100`,
    ]);
    assert.is(rig.info("k", "mode"), "exclusive");
    assert.is(rig.run(`lock.check k ${token}`), 1);
    rig.run("hincrby k a -2", "del k");
    take(rig, "k", "b");
    assert.ok(rig.token("k") > token);
    assert.is(rig.run(`lock.check k ${token}`), 0);
    assert.equal(rig.news(), ["acquired a", "renewed a", "renewed a", "released a", "acquired b"]);
  });

  test("a writer that also reads is one holder, and keeps its token when it stops writing", () => {
    const rig = new CommandRig(0);
    rig.run("hset k mode write", "hset k a:write 1", "pexpire k 1000");
    const token = rig.token("k");
    take(rig, "k", "a");
    assert.equal(
      [rig.info("k", "mode"), rig.holders("k", "owner", "holds")],
      ["exclusive", ["a 2"]],
    );

    rig.run("hdel k a:write", "hset k mode read");
    take(rig, "k", "b");

    assert.equal([rig.info("k", "mode"), rig.tokenOf("k", "a")], ["shared", token]);
    assert.ok(rig.tokenOf("k", "b") > token);
    assert.equal(rig.news(), ["acquired a", "renewed a", "renewed a", "acquired b"]);
  });

  test("a Redisson reader whose lease key is gone has expired when the last reader deletes the lock", () => {
    const rig = new CommandRig(0);
    rig.run("hset k mode read", `hset k ${ONE} 1 ${TWO} 1`, "pexpire k 1000");
    rig.news();

    rig.run(`hdel k ${TWO}`, "del k");

    assert.equal(rig.news(), [`expired ${ONE}`, `released ${TWO}`]);
  });

  test("members have their own leases, and a purged member has expired", () => {
    const rig = new CommandRig(0);
    const read = (owner: string): void => {
      const end = rig.wallMs + 1000;
      rig.run(
        `zremrangebyscore k -inf ${rig.wallMs}`,
        `zadd k ${end} ${owner}`,
        `pexpireat k ${end}`,
      );
    };
    read("a");
    rig.pass(600);
    read("b");
    assert.equal(rig.holders("k", "owner", "remaining-ms"), ["a 400", "b 1000"]);

    rig.pass(600);
    read("c");

    assert.equal(rig.news(), ["acquired a", "acquired b", "expired a", "acquired c"]);
  });

  test("__write__ makes a sorted set exclusive, and the upgrade gets a new token", () => {
    const rig = new CommandRig(0);
    rig.run("zadd k 1 a", "pexpire k 1000");
    const shared = rig.token("k");

    rig.run("zadd k 1 __write__", "pexpire k 1000");

    assert.equal([rig.info("k", "mode"), rig.holders("k", "owner")], ["exclusive", ["a"]]);
    assert.ok(rig.token("k") > shared);
    assert.equal(rig.news(), ["acquired a", "released a", "acquired a"]);
  });

  test("the permits of a MultiSemaphore are one holder", () => {
    const rig = new CommandRig(0);
    rig.run(`zadd k 1 ${UUID}_0 1 ${UUID}_1 1 worker_0 1 worker_1`, "pexpire k 1000");

    assert.equal(rig.holders("k", "owner", "permits"), [`${UUID} 2`, "worker_0 1", "worker_1 1"]);
  });

  test("[K6] a holder that one operation removes and adds again keeps its token, unless it was broken", () => {
    const rig = new CommandRig(0);
    rig.run("zadd k 1 a", "pexpire k 1000");
    const token = rig.token("k");

    rig.run("zrem k a", "zadd k 2 a", "pexpire k 1000");
    assert.is(rig.token("k"), token);
    rig.run("lock.break k", "zadd k 2 a", "pexpire k 1000");

    assert.ok(rig.token("k") > token);
    assert.equal(rig.news(), ["acquired a", "renewed a", "broken a", "acquired a"]);
  });

  test("a script can read the token of the lock that it has just taken", async () => {
    const rig = await withLua();
    const script = `redis.call('hset', KEYS[1], 'a', 1) redis.call('pexpire', KEYS[1], 1000)
      return redis.call('lock.token', KEYS[1], 'owner', 'a')`;

    assert.is(rig.lua(script, ["k"]), String(rig.token("k")));
    assert.equal(rig.news(), ["acquired a"]);
  });

  for (const [lines, news] of [
    [["del k"], ["released a"]],
    [["flushdb"], ["released a"]],
    [["persist k"], ["renewed a"]],
    [["lock.revoke k"], ["revoked a"]],
    [["set k b"], ["broken a", "acquired b"]],
    [
      ["del k", "set k b"],
      ["released a", "acquired b"],
    ],
    [["rename k other"], ["released a", "acquired a"]],
    [["copy k other"], ["acquired a"]],
    [["sadd s m", "sunionstore k s"], ["broken a"]],
    [["hset k name bob"], ["released a"]],
  ] as const) {
    test(`${lines.join(", ")} on a hash lock: ${news.join(", ")}`, () => {
      const rig = new CommandRig(0);
      take(rig, "k", "a");
      rig.news();

      rig.run(...lines);

      assert.equal(rig.news(), news);
    });
  }

  test("replacing a string lock with a collection counts as a break", () => {
    const rig = new CommandRig(0);
    rig.run("set k a", "sadd s m", "rename s k");
    assert.equal(rig.news(), ["acquired a", "broken a"]);
  });

  test("a break wakes Redisson's waiters on the channel of the lock's kind", () => {
    const rig = new CommandRig(0);
    const published = (key: string): string[] => {
      assert.is(rig.run(`lock.break ${key}`), 1);
      return messagesOf(rig.machine).flatMap(({ channel, message, sharded }) =>
        sharded ? [] : [`${channel} ${message}`],
      );
    };
    for (const key of ["plain", "{fair}:1"]) take(rig, key, ONE);
    rig.run(`rpush redisson_lock_queue:{fair}:1 ${TWO}`);
    rig.run(`hset rw mode write ${ONE}:write 1`, "pexpire rw 1000");
    take(rig, "other", "not-redisson");

    assert.equal(["plain", "{fair}:1", "rw", "other"].flatMap(published), [
      "redisson_lock__channel:{plain} 0",
      `redisson_lock__channel:{fair}:1:${TWO} 0`,
      "redisson_rwlock:{rw} 1",
    ]);
  });

  test("a break wakes Redisson's waiters if the holder's thread ID is negative", () => {
    const rig = new CommandRig(0);
    take(rig, "k", `${UUID}:-8123456789012345678`);
    rig.run("lock.break k");

    assert.is(messagesOf(rig.machine).filter(({ sharded }) => !sharded).length, 1);
  });

  test("counters, helper keys and ordinary collections have no events and are not listed", async () => {
    const rig = await withLua();
    rig.run(
      "incr n",
      "incr n",
      "pexpire n 10",
      "set n 7",
      "set n 0 nx",
      "rename n m",
      "incrbyfloat f 0.5",
    );
    rig.run("set redisson_unlock_latch:{k}:1 1 px 10", `set {k}:${ONE}:rwlock_timeout:1 1`);
    rig.run("hset plain a 1", "hset session name bob visits 1", "pexpire session 10");
    rig.run("zadd redisson_lock_timeout:{k} 1 a", "pexpire redisson_lock_timeout:{k} 10");
    rig.lua("redis.call('set', KEYS[1], 5)", ["permits", "redisson_sc:{permits}"]);

    assert.equal(rig.listed(), []);
    assert.equal(rig.run("lock.token m", "lock.info m", "lock.break m"), [null, null, 0]);
    assert.is(rig.run("lock.info session"), WRONG_TYPE);
    rig.after(20).run("del m", "flushdb");
    assert.equal(rig.news(), []);
  });

  test("a large sorted set does not become a lock, and a new TTL emits no renewals if there are too many holders", () => {
    const rig = new CommandRig(0);
    const members = (count: number): string =>
      Array.from({ length: count }, (_, index) => `1 m${index}`).join(" ");
    rig.run(`zadd large ${members(COLLECTION_LOCK_ELEMENTS_MAX + 1)}`, "pexpire large 1000");
    rig.run(`zadd crowd ${members(COLLECTION_RENEWALS_MAX + 1)}`, "pexpire crowd 1000");
    assert.equal([rig.listed(), rig.news().length], [["crowd"], COLLECTION_RENEWALS_MAX + 1]);

    rig.run("pexpire crowd 2000");
    rig.run("zadd crowd 2 m7", "pexpire crowd 2000");

    assert.equal(rig.news(), ["renewed m7"]);
  });

  test("holders count against the memory limit until they end, also across a rollback, a checkpoint and a move", () => {
    const [rig, other] = [new CommandRig(0), new CommandRig(1)];
    const bytes = ({ machine }: Pick<CommandRig, "machine">): number => machine.inspect.stateBytes;
    rig.run("zadd k 1 a 1 b 1 c");
    const asData = bytes(rig);
    rig.run("pexpire k 1000");
    const asLock = bytes(rig);
    assert.ok(asLock > asData + 3 * ELEMENT_OVERHEAD_BYTES);

    rig.run("zrem k a", "lock.info k", "del k", `hset big a ${"x".repeat(VALUE_BYTES_MAX)}`);
    const disk = new Disk();
    disk.write(rig.machine);
    rig.move(other);
    assert.equal([rig, other, { machine: disk.restore() }].map(bytes), [0, asLock, asLock]);

    other.run("zrem k a");
    other.after(2_000);
    assert.is(bytes(other), 0);
  });

  test("[K5] an acquisition whose holder does not fit into memory is rolled back", () => {
    const rig = new CommandRig(0, { stateBytesMax: 2_000 });
    rig.run(`set filler ${"x".repeat(1_200)}`);
    rig.news();

    assert.match(textOf(rig.run("hset k a 1", "pexpire k 1000")), /^EXECABORT .*OOM/);
    assert.equal([rig.run("exists k"), rig.news()], [0, []]);
    rig.run("del filler", "hset k a 1", "pexpire k 1000");
    assert.equal(rig.holders("k", "owner"), ["a"]);
  });

  test("a script is charged for the work of inspecting holders", async () => {
    const rig = await withLua();
    rig.run("hset k a 1", "pexpire k 1000");
    rig.run(`hset k ${Array.from({ length: 2_000 }, (_, index) => `m${index} 1`).join(" ")}`);
    const inspect = "for i = 1, ARGV[1] do redis.call('lock.check', KEYS[1], 1) end return 1";

    assert.is(rig.lua(inspect, ["k"], 10), 1);
    assert.match(textOf(rig.lua(inspect, ["k"], 700)), /steps/);
  });

  test("a number that SET wrote is a lock until it is incremented", () => {
    const rig = new CommandRig(0);
    rig.run("set k 1 nx px 1000");
    assert.equal(rig.listed(), ["k"]);

    rig.run("incr k");
    rig.run("set k owner");

    assert.equal(rig.news(), ["acquired 1", "released 1", "acquired owner"]);
  });

  test("a counter's value is not an owner, and requests queue behind the counter", () => {
    const rig = new CommandRig(0);
    rig.run("incr k");

    assert.equal([rig.acquire("k", "1"), rig.release("k", "1")], [null, 0]);
    rig.acquire("k", "1", WAIT);
    assert.equal([rig.listed(), rig.listed(" held"), rig.who("k")], [["k"], [], " < 1"]);
    rig.run("del k");
    assert.ok(rig.token("k") < 2n ** 48n);
  });

  test("LOCK.LIST finds the holders of collections by owner", () => {
    const rig = new CommandRig(0);
    take(rig, "hash", "a");
    rig.run("zadd zset 1 a 1 b", "pexpire zset 1000");

    assert.equal([rig.listed(" owner a"), rig.listed(" owner b")], [["hash", "zset"], ["zset"]]);
  });

  test("an acquire script that finds the lock taken is reported as rejected", async () => {
    const rig = await withLua();
    const semaphore = scriptOf("redis-semaphore semaphore");
    const attempts: Record<string, (owner: string) => Reply> = {
      "h b exclusive 500": (owner) => rig.lua(TAKE_HASH, ["h"], 500, owner),
      "z b shared 500": (owner) => rig.lua(semaphore, ["z"], 1, owner, 500, rig.wallMs),
      "r4 b exclusive 500": (owner) => rig.lua(scriptOf("redlock 4 acquire"), ["r4"], owner, 500),
      "r5 b exclusive 500": (owner) => rig.lua(scriptOf("redlock 5 acquire"), ["r5"], owner, 500),
      "s b exclusive 500": (owner) => rig.lua(scriptOf("Spring obtain"), ["s"], owner, 500),
      "g b exclusive 500": (owner) => rig.lua(scriptOf("go-zero lock"), ["g"], owner, 500),
      "m b exclusive ": (owner) => rig.run(`msetnx m ${owner}`),
    };
    for (const [expected, attempt] of Object.entries(attempts)) {
      attempt("a");
      assert.equal(rejections(rig), []);
      attempt("b");
      assert.equal(rejections(rig), [expected]);
    }
    for (const { client, body } of clientScripts.filter((one) =>
      /extend|release|refresh/.test(one.client),
    )) {
      rig.lua(body, ["r5"], "b", 500, 0);
      assert.equal(rejections(rig), [], client);
    }
  });
});

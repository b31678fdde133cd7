/** The first vote on a Redlock port takes the lock, and a name has one holder on all ports. */
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { HELD_ELSEWHERE, STATE_TOO_LARGE, WRONG_TYPE } from "../../../src/machine/error-replies.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../src/machine/feature-level.ts";
import type { LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import { QUEUED } from "../../../src/machine/replies/results.ts";
import { redlockDatabase } from "../../../src/server/server.ts";
import { newEngine, shaOf } from "../script/script-fixture.ts";
import { suite } from "../../support/suite.ts";
import { PortDelaysTwin } from "../../twin/port-delays.twin.ts";
import { commandOf, CommandRig } from "../locks/command-rig.ts";
import { askingAll, field, permits, SHARED, WAIT, withOptions } from "../locks/lock-rig.ts";
import { Disk } from "../machine-fixture.ts";

const LEASE_MS = 1_000;

/** Stands in for a node id to address the main port. */
const MAIN = 0;

/** Has the calls and arguments of Redlock's acquire script. */
const ACQUIRE = `for _, key in ipairs(KEYS) do if redis.call('exists', key) == 1 then return 0 end end
for _, key in ipairs(KEYS) do redis.call('set', key, ARGV[1], 'PX', ARGV[2]) end return #KEYS`;

/** Redisson's acquire script. It returns nil for a grant, and otherwise the time to wait. */
const REDISSON = `if redis.call('exists', KEYS[1]) == 0 or redis.call('hexists', KEYS[1], ARGV[2]) == 1 then
redis.call('hincrby', KEYS[1], ARGV[2], 1) redis.call('pexpire', KEYS[1], ARGV[1]) return nil end
return redis.call('pttl', KEYS[1])`;

/** Each creates a key that is not a vote. */
const DATA = ["hset k a 1", "zadd k 1 a", "sadd k a", "rpush k a", "incr k", "set k a", "mset k a"];

function dbOf(port: number): number {
  return port === MAIN ? 0 : redlockDatabase(port);
}

class Ports extends CommandRig {
  /** Sends the command to each port, one millisecond apart. */
  at(ports: readonly number[], line: string): Reply[] {
    return ports.map((port) => this.pass(1).apply(commandOf(line, dbOf(port))));
  }

  vote(owner: string, ...ports: number[]): Reply[] {
    return this.at(ports, `set k ${owner} nx px ${LEASE_MS}`);
  }

  unlock(owner: string, ...ports: number[]): Reply[] {
    return this.at(ports, `delex k ifeq ${owner}`);
  }

  ask(port: number, owner: string, more: Partial<LockAcquireOperation> = {}): Reply {
    return this.acquire("k", owner, { db: dbOf(port), ...more });
  }

  script(port: number, body: string, keys: readonly string[], ...args: string[]): Reply {
    const db = dbOf(port);
    return this.apply({ kind: "eval", db, sha: shaOf(body), body, keys, args, readOnly: false });
  }

  get owner(): string {
    return this.holders("k", "owner").join();
  }

  assertRestorable(): void {
    const disk = new Disk();
    disk.write(this.machine);
    assert.is(disk.restore(this.options).digest(), this.machine.digest());
  }
}

const DELAY_MS = 500;

const engine = await newEngine();

/** Each takes the lock `k` for a lease, which a DELAY follows. */
const DELAYED_HOLDS: Record<string, (rig: Ports) => unknown> = {
  "a lock on the main port": (rig) =>
    rig.ask(MAIN, "alice", { ttlMs: LEASE_MS, delayMs: DELAY_MS }),
  "a lock on a Redlock port": (rig) => rig.ask(1, "alice", { ttlMs: LEASE_MS, delayMs: DELAY_MS }),
  "a reader on a Redlock port": (rig) =>
    rig.ask(1, "alice", { ...SHARED, ttlMs: LEASE_MS, delayMs: DELAY_MS }),
  "a Redlock port's option": (rig) => [
    rig.at([1], `lock.setoptions k delay ${DELAY_MS}`),
    rig.vote("alice", 1),
  ],
  "the main port's option for votes": (rig) => [
    rig.at([MAIN], `lock.setoptions k delay ${DELAY_MS}`),
    rig.vote("alice", 1, 2, 3),
  ],
  "the main port's option for a Redlock port's lock": (rig) => [
    rig.at([MAIN], `lock.setoptions k delay ${DELAY_MS}`),
    rig.ask(1, "alice", { ttlMs: LEASE_MS }),
  ],
};

interface Client {
  readonly owner: string;
  readonly list: readonly number[];
  /** The deadline of each vote that the client has not released. */
  readonly votes: Map<number, number>;
}

/**
 * Random requests of clients with any list, which reuse their values. A client holds the lock while a majority of its
 * list has its key. Returns the number of grants, or throws if two clients hold the lock or the name stays blocked.
 */
function contend(seed: number): number {
  const random = new Prng(seed);
  const groups = [new Ports(0), new Ports(1)];
  let [rig, spare] = groups as [Ports, Ports];
  const lists = [[MAIN], [1], [2], [1, 2], [2, 3], [1, 2, 3], [3, 4, 5], [1, 2, 3, 4, 5]];
  const clients = ["a", "b", "c"].map((owner): Client => ({
    owner,
    list: random.pick(lists),
    votes: new Map(),
  }));
  const disk = new Disk();
  let [nowMs, grants, lastToken, holder] = [0, 0, -1n, ""];
  const holdersNow = (): Client[] =>
    clients.filter(
      (each) => 2 * [...each.votes.values()].filter((ms) => ms >= nowMs).length > each.list.length,
    );
  for (let step = 0; step < 120; step += 1) {
    const { owner, list, votes } = random.pick(clients);
    const port = random.pick(list);
    const passedMs = random.chance(1, 12) ? random.below(LEASE_MS) : 0;
    rig.pass(passedMs);
    nowMs += passedMs + 1;
    if (holdersNow().length === 0) holder = "";
    const action = random.pick(["vote", "vote", "vote", "extend", "unlock"]);
    if (action === "unlock") {
      rig.unlock(owner, port);
      votes.delete(port);
    } else {
      const condition = action === "vote" ? "nx" : `ifeq ${owner}`;
      const [reply] = rig.at([port], `set k ${owner} ${condition} px ${LEASE_MS}`);
      if (reply === OK) votes.set(port, nowMs + LEASE_MS);
    }
    const holders = holdersNow();
    assert.ok(holders.length <= 1, `seed ${seed}: two holders at step ${step}`);
    const now = holders[0]?.owner ?? "";
    if (now !== "") {
      const token = rig.tokenOf("k", now);
      assert.ok(now === holder ? token === lastToken : token >= lastToken, `seed ${seed}: token`);
      if (token > lastToken) grants += 1;
      lastToken = token;
    }
    holder = now;
    if (random.chance(1, 30)) {
      rig.move(spare);
      [rig, spare] = [spare, rig];
    }
    if (rig === groups[0] && random.chance(1, 10)) {
      disk.write(rig.machine);
      assert.is(disk.restore(rig.options).digest(), rig.machine.digest());
    }
  }
  assert.equal(rig.after(LEASE_MS + 100).vote("last", MAIN), [OK]);
  return grants;
}

suite("machine/port-exclusion", (test) => {
  test("the first vote takes the lock, with one token on every port, and excludes other values [V7]", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1);
    const token = String(rig.tokenOf("k", "alice"));

    assert.equal(rig.vote("bob", 1, 2, 3, MAIN), [null, null, null, null]);
    assert.equal(rig.vote("alice", 2, 3, MAIN), [OK, OK, null]);
    for (const port of [MAIN, 1, 4])
      assert.is(rig.read(commandOf("lock.token k", dbOf(port))), token);
    assert.equal([rig.holders("k", "holds"), rig.listed()], [["1"], ["k"]]);
    assert.is(rig.apply(commandOf("set k bob nx", 1)), OK, "other databases have their own names");
  });

  test("no command creates the name in database 0 while votes hold it", async () => {
    const rig = new Ports(0, { scripts: await newEngine() });
    rig.run("set other x", "sadd set x");
    rig.vote("alice", 1);
    const writes = ["set k v", "mset a 1 k 2", "incr k", "append k v", "hset k f 1", "rpush k 1"];
    writes.push("zadd k 1 m", "rename other k", "copy other k replace", "sunionstore k set");

    for (const line of writes) assert.is(rig.run(line), HELD_ELSEWHERE, line);
    for (const line of ["setnx k v", "msetnx a 1 k 2", "renamenx other k", "copy other k"])
      assert.is(rig.run(line), 0, line);
    assert.equal([rig.ask(MAIN, "bob"), rig.ask(MAIN, "bob", SHARED)], [null, null]);
    assert.is(rig.apply(askingAll(["a", "k"], "bob")), null);
    assert.is(rig.lua(ACQUIRE, ["a", "k"], "bob", LEASE_MS), 0);
    const blind = "redis.call('set', 'a', 1) return redis.pcall('hset', KEYS[1], 'f', 1)";
    assert.ok(rig.lua(blind, ["k"]) !== 1);
    assert.is(rig.read(commandOf("exists a k")), 0, "a refusal leaves nothing behind");
    const leftMs = Number(rig.lua("return redis.call('pttl', KEYS[1])", ["k"]));
    assert.is(leftMs, LEASE_MS, "a script that finds the name taken learns how long to wait");
  });

  test("a script that waits for the lease, as Redisson does, tries again within a second", async () => {
    const rig = new Ports(0, { scripts: await newEngine() });
    rig.at([1], "set voted alice px 30000");
    rig.ask(1, "alice", { ttlMs: 0, bind: true });

    for (const key of ["voted", "k"])
      assert.is(rig.lua("return redis.call('pttl', KEYS[1])", [key]), 1_000, key);
  });

  for (const lines of [["set k bob"], ["hset k bob 1", "pexpire k 1000"], ["zadd k 1 bob"]]) {
    test(`no vote is cast after ${lines[0]} in database 0`, async () => {
      // Only an earlier level lets both keys exist.
      const rig = new Ports(0, { scripts: await newEngine(), level: FEATURES.portKeys - 1 });
      rig.at([1], "set source bob px 1000");
      rig.at([2], "set k bob");
      rig.run(...lines);
      Object.assign(rig, { level: FEATURE_LEVEL });

      assert.equal([rig.vote("bob", 1), rig.at([1], "setnx k bob")], [[null], [0]]);
      assert.equal([rig.script(1, ACQUIRE, ["k"], "bob", "1000"), rig.ask(1, "bob")], [0, null]);
      for (const line of ["set k bob px 9", "rename source k", "copy source k"])
        assert.equal(rig.at([1], line), [HELD_ELSEWHERE], line);
      for (const line of ["pexpire k 9", "getex k px 9", "set k bob px 9"])
        assert.equal(rig.at([2], line), [HELD_ELSEWHERE], line);
      rig.run("del k");
      assert.equal([rig.at([2], "pexpire k 9"), rig.owner], [[1], "bob"]);
    });
  }

  test("a script joins its own lock whichever argument has the value", async () => {
    const rig = new Ports(0, { scripts: await newEngine() });
    const take = (value: string, ttl: string): string =>
      `if redis.call('exists', KEYS[1]) == 1 then return 0 end redis.call('set', KEYS[1], ${value}, 'PX', ${ttl}) return 1`;
    const scripts = [
      [take("ARGV[1]", "ARGV[2]"), "alice", "1000"],
      [take("ARGV[2]", "ARGV[1]"), "1000", "alice"],
      [take("ARGV[1] .. ':' .. ARGV[2]", "ARGV[3]"), "alice", "7", "1000"],
    ] as const;

    for (const [index, [body, ...args]] of scripts.entries()) {
      const replies = [1, 2, 3].map((port) => rig.script(port, body, [`k${index}`], ...args));
      assert.equal(replies, [1, 1, 1]);
    }
  });

  for (const [votes, releases] of [
    [1, 1],
    [2, 2],
    [3, 2],
    [4, 3],
    [5, 3],
  ] as const) {
    test(`${releases} releases end a lock of ${votes} votes, and wake its waiter [V5]`, () => {
      const rig = new Ports(0);
      const ports = [1, 2, 3, 4, 5].slice(0, votes);
      rig.vote("alice", ...ports);
      assert.is(rig.ask(MAIN, "bob", WAIT), QUEUED);
      assert.equal(
        [rig.who("k"), rig.info("k", "waiters"), rig.listed()],
        ["alice < bob", 1, ["k"]],
      );
      const token = rig.tokenOf("k", "alice");
      rig.unlock("alice", ...ports.slice(0, releases - 1));
      rig.assertRestorable();

      assert.equal(rig.answers(), []);
      rig.unlock("alice", releases);
      assert.equal(rig.answers(), ["of bob: granted"]);
      assert.ok(rig.tokenOf("k", "bob") > token);
      const rest = ports.slice(releases);
      assert.equal(
        rig.at(rest, "pexpire k 500"),
        rest.map(() => 1),
      );
      assert.equal(
        rig.unlock("alice", ...rest),
        rest.map(() => 1),
        "the other releases succeed",
      );
      assert.equal(rig.news(), ["acquired alice", "queued bob", "released alice", "acquired bob"]);
    });
  }

  test("a vote that was not released blocks only its own port", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1, 2, 3);
    rig.unlock("alice", 1, 2);

    assert.equal([rig.vote("bob", 1, 2, 3), rig.owner], [[OK, OK, null], "bob"]);
  });

  test("the lock lasts until its last vote expires, and its waiter is then served [V5]", () => {
    const rig = new Ports(0);
    for (const port of [1, 2, 3]) rig.apply(commandOf(`set k alice px ${port}000`, dbOf(port)));
    rig.ask(MAIN, "bob", WAIT);

    assert.equal(rig.after(3_000).answers(), []);
    assert.equal(rig.after(1).answers(), ["of bob: granted"]);
    assert.equal(rig.news(), ["acquired alice", "queued bob", "expired alice", "acquired bob"]);
  });

  for (const line of ["lock.break k", "flushdb"]) {
    test(`${line} on the Redlock port wakes the waiter of the main port`, () => {
      const rig = new Ports(0);
      rig.vote("alice", 1);
      rig.ask(MAIN, "bob", WAIT);
      rig.apply(line === "flushdb" ? { kind: "flush", db: dbOf(1) } : commandOf(line, dbOf(1)));

      assert.equal([rig.answers(), rig.owner], [["of bob: granted"], "bob"]);
    });
  }

  test("a first vote overtakes no waiter and no DELAY, but further votes join their lock [L2]", () => {
    const rig = new Ports(0);
    rig.apply(withOptions("k", { delayMs: 500 }));
    rig.vote("alice", 1);
    rig.ask(MAIN, "bob", WAIT);

    assert.equal(rig.vote("alice", 2), [OK]);
    rig.unlock("alice", 1, 2);
    assert.equal(rig.after(LEASE_MS + 1).vote("alice", 1), [null]);
    assert.equal(rig.after(500).vote("alice", 1), [OK]);
  });

  for (const [name, take] of Object.entries(DELAYED_HOLDS)) {
    test(`the DELAY of ${name} keeps the name on every port [V10]`, () => {
      const [rig, other] = [new Ports(0, { scripts: engine }), new Ports(1, { scripts: engine })];
      take(rig);
      rig.after(LEASE_MS + 1).move(other);
      const disk = new Disk();
      disk.write(other.machine);
      Object.assign(other, { machine: disk.restore(other.options) });

      for (const port of [MAIN, 1, 2, 4]) {
        assert.equal([other.vote("bob", port), other.ask(port, "bob")], [[null], null]);
        assert.is(other.script(port, ACQUIRE, ["k"], "bob", "1000"), 0);
        assert.ok(Number(other.script(port, REDISSON, ["k"], "1000", "bob")) > 0);
        assert.ok(isError(other.at([port], "hset k bob 1")[0] ?? null));
      }
      assert.equal(other.after(DELAY_MS).vote("bob", MAIN), [OK]);
    });

    test(`the end of the DELAY of ${name} grants the lock to a waiter on any port [L1]`, () => {
      for (const port of [MAIN, 1, 4]) {
        for (const isFlushed of [false, true]) {
          const rig = new Ports(0);
          take(rig);
          assert.is(rig.ask(port, "bob", WAIT), QUEUED);
          const owner = (): Reply => rig.read(commandOf("get k", dbOf(port)));

          const db = rig.after(LEASE_MS + 1).info("k", "delay-ms") === DELAY_MS ? 0 : dbOf(1);
          rig.after(DELAY_MS);
          assert.is(owner(), null);
          if (isFlushed) rig.apply({ kind: "flush", db });
          else rig.after(1);
          assert.is(owner(), "bob");
        }
      }
    });
  }

  test("below the feature level, a DELAY on a Redlock port keeps only that port", () => {
    const rig = new Ports(0, { level: FEATURES.portDelays - 1 });
    rig.ask(1, "alice", { ttlMs: LEASE_MS, delayMs: DELAY_MS });

    assert.equal(rig.after(LEASE_MS + 1).vote("bob", 1, MAIN), [null, OK]);
  });

  test("a holder keeps renewing its votes while one port is in a DELAY, and a release starts none", () => {
    const rig = new Ports(0);
    rig.at([MAIN], `lock.setoptions k delay ${DELAY_MS}`);
    rig.vote("alice", 1, 2, 3);
    rig.unlock("alice", 1, 2, 3);
    rig.at([1], `lock.setoptions k delay ${DELAY_MS}`);
    assert.equal(rig.vote("bob", 1, 2, 3), [OK, OK, OK]);
    const renewal = `set k bob ifeq bob px ${LEASE_MS}`;
    rig.after(LEASE_MS - 100).at([2, 3], renewal);

    assert.equal(rig.after(200).at([1, 2, 3], renewal), [null, OK, OK]);
    assert.is(rig.owner, "bob");
  });

  test("[property] all ports together grant a lock with a DELAY like the reference model [V10]", () => {
    const outcomes = { granted: 0, refused: 0 };
    for (let seed = 1; seed <= 20; seed += 1) {
      const random = new Prng(seed);
      const [rig, twin] = [new Ports(0), new PortDelaysTwin()];
      const optionMs = random.pick([0, 5]);
      rig.apply(withOptions("k", { delayMs: optionMs }));
      for (let step = 0; step < 150; step += 1) {
        const [owner, port] = [`owner${step}`, random.below(4)];
        const ownMs = random.pick([0, 0, 3]);
        const isVote = ownMs === 0 && random.chance(1, 2);
        const line = isVote ? `set k ${owner} nx px 4` : `lock.acquire k ${owner} 4 delay ${ownMs}`;
        const isGranted = rig.at([port], line)[0] !== null;
        const expected = twin.acquire(rig.nowMs, owner, 4, ownMs || optionMs);
        assert.is(isGranted, expected, `seed ${seed}, step ${step}`);
        outcomes[isGranted ? "granted" : "refused"] += 1;
        if (!isGranted || random.chance(2, 3)) continue;
        rig.unlock(owner, port);
        twin.release(rig.nowMs, owner);
      }
      rig.assertRestorable();
    }

    assert.ok(Math.min(...Object.values(outcomes)) > 300, JSON.stringify(outcomes));
  });

  for (const ports of [[1], [1, 2], [1, 2, 3], [1, 2, 3, 4, 5]]) {
    test(`${ports.length} ports: a grant, each extension and the release are one event each`, () => {
      const rig = new Ports(0);
      for (const port of ports) rig.pass(10 - 2 * port).vote("alice", port);
      const token = rig.tokenOf("k", "alice");
      rig.pass(500).at(ports, `pexpire k ${LEASE_MS}`);
      rig.pass(500).apply(...ports.map((port) => commandOf("set k alice xx px 1000", dbOf(port))));

      assert.is(rig.tokenOf("k", "alice"), token);
      rig.unlock("alice", ...ports);
      assert.equal(rig.news(), [
        "acquired alice",
        "renewed alice",
        "renewed alice",
        "released alice",
      ]);
    });
  }

  test("a client that retries with a minority cannot keep the name blocked [V8]", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1);
    rig.pass(LEASE_MS / 2).vote("alice", 2);
    rig.ask(MAIN, "bob", WAIT);
    for (let ms = 0; ms <= LEASE_MS; ms += 100) rig.pass(100).vote("alice", 1, 2);

    assert.equal(rig.answers(), ["of bob: granted"]);
  });

  test("a holder that renews its lock can add a vote at any time [V8]", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1, 2);
    for (let round = 0; round < 5; round += 1) rig.pass(800).at([1, 2], `pexpire k ${LEASE_MS}`);

    assert.equal(rig.pass(800).vote("alice", 3), [OK]);
  });

  test("overwriting the votes one by one hands the lock over without a gap", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1, 2, 3);
    rig.ask(MAIN, "carol", WAIT);

    assert.equal(rig.at([1, 2, 3], "set k bob ifeq alice px 1000"), [OK, OK, OK]);
    assert.equal(rig.news(), ["acquired alice", "queued carol", "broken alice", "acquired bob"]);
  });

  for (const line of DATA) {
    test(`${line} on a Redlock port and the name in database 0 exclude each other [V9]`, () => {
      const [rig, next] = [new Ports(0), new Ports(1)];
      rig.run("set k bob");
      assert.equal(rig.at([1], line), [HELD_ELSEWHERE]);
      rig.run("del k");
      for (const reply of rig.at([1, 2], line)) assert.not.ok(isError(reply));
      rig.assertRestorable();
      rig.move(next);

      assert.equal([next.vote("bob", MAIN), next.run(line)], [[null], HELD_ELSEWHERE]);
      assert.is(next.ask(MAIN, "bob", WAIT), QUEUED);
      assert.equal(next.at([3], line), [HELD_ELSEWHERE], "a new key overtakes no waiter");
      next.at([1], "del k");
      assert.equal(next.answers(), []);
      next.at([2], "del k");
      assert.equal(next.answers(), ["of bob: granted"]);
    });
  }

  test("RENAME, COPY and a stored result do not create a name of database 0 on a Redlock port [V9]", () => {
    const rig = new Ports(0);
    rig.run("set k bob");
    rig.at([1], "sadd set x");

    for (const line of ["rename set k", "copy set k", "sunionstore k set", "smove set k x"])
      assert.equal(rig.at([1], line), [HELD_ELSEWHERE], line);
    assert.equal(rig.at([1], "scard set"), [1]);
  });

  test("Redisson's Redlock and its lock on the main port wait for each other [V9]", async () => {
    const rig = new Ports(0, { scripts: await newEngine() });
    // Redisson has another ID at each server.
    const take = (owner: string, ...ports: number[]): Reply[] =>
      ports.map((port) => rig.script(port, REDISSON, ["k"], "30000", `${owner}${port}:1`));

    assert.equal(take("alice", 1, 2, 3), [null, null, null]);
    assert.equal(take("alice", 1, 2, 3), [null, null, null], "a holder can re-enter");
    assert.equal(take("bob", MAIN, 1), [1_000, 30_000]);
    rig.after(30_001);
    assert.equal(take("bob", MAIN), [null]);
    assert.equal(take("alice", 1, 2, 3), [1_000, 1_000, 1_000]);
  });

  test("a collection and a lock on another Redlock port exclude each other [V9]", () => {
    const rig = new Ports(0);
    rig.at([1], "hset k alice 1");
    assert.equal([rig.vote("bob", 2), rig.ask(2, "bob")], [[null], null]);
    rig.at([1], "del k");

    for (const take of [() => rig.vote("bob", 2), () => rig.ask(2, "bob")]) {
      take();
      assert.equal(rig.at([1], "hset k alice 1"), [HELD_ELSEWHERE]);
      rig.at([2], "del k");
    }
  });

  test("nothing comes between SETNX and its EXPIRE [V9]", () => {
    const rig = new Ports(0);
    assert.equal(rig.at([1, 2], "setnx k alice"), [1, 1]);

    assert.equal([rig.at([3, MAIN], "setnx k bob"), rig.vote("bob", 3)], [[0, 0], [null]]);
    assert.is(rig.ask(MAIN, "bob", WAIT), QUEUED);
    assert.equal([rig.at([1, 2], "pexpire k 100"), rig.owner], [[1, 1], "alice"]);
    assert.equal(rig.after(101).answers(), ["of bob: granted"]);
  });

  test("a persisted vote holds its name until LOCK.BREAK deletes it [V9]", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1);
    rig.ask(MAIN, "bob", WAIT);
    rig.at([1], "persist k");

    assert.equal([rig.run("lock.break k token 1"), rig.answers()], [0, []]);
    assert.equal([rig.run("lock.break k"), rig.answers()], [1, ["of bob: granted"]]);
  });

  test("the helper keys of libraries are independent on each port", () => {
    const rig = new Ports(0);

    for (const line of ["set symfony_check_support_time 1 px 99", "rpush lock-signal:k 1"])
      for (const reply of rig.at([1, MAIN, 2], line)) assert.not.ok(isError(reply), line);
  });

  test("the liveness set of Redisson's fair lock is independent on each port from its feature level on", () => {
    const failures = (level: number) =>
      new Ports(0, { level }).at([1, MAIN, 2], "zadd redisson_lock_alive:{k} 1 me").filter(isError);

    assert.is(failures(FEATURES.newerLibraries).length, 0);
    assert.is(failures(FEATURES.newerLibraries - 1).length, 1);
  });

  test("keys from below the feature level can be renewed, and then exclude others [V9]", () => {
    const rig = new Ports(0, { level: FEATURES.portKeys - 1 });
    assert.equal(rig.at([MAIN, 1], "hset k alice 1"), [1, 1]);
    Object.assign(rig, { level: FEATURE_LEVEL });

    assert.equal(rig.at([MAIN, 1], "pexpire k 1000"), [1, 1]);
    rig.run("del k");
    assert.equal(rig.vote("bob", MAIN), [null]);
  });

  test("LOCK.ACQUIRE on a Redlock port excludes the other ports, and wakes their waiters [V7]", () => {
    const rig = new Ports(0);
    rig.ask(1, "alice");

    assert.ok(Array.isArray(rig.ask(2, "alice")), "one owner may take several ports");
    assert.equal([rig.vote("bob", 3, MAIN), rig.ask(3, "bob")], [[null, null], null]);
    rig.ask(MAIN, "bob", WAIT);
    rig.at([1, 2], "lock.release k alice");
    assert.equal(rig.answers(), ["of bob: granted"]);
    rig.ask(3, "carol", WAIT);
    rig.apply({ kind: "flush", db: 0 });
    assert.equal(rig.answers(), ["of carol: granted"]);
  });

  for (const stray of ["a vote that has outlasted its lock", "a string without a TTL"]) {
    test(`${stray} is not a hold for LOCK.ACQUIRE or LOCK.RENEW [V7]`, () => {
      const rig = new Ports(0);
      rig.vote("alice", 1, 2, 3);
      assert.ok(Array.isArray(rig.ask(3, "alice")), "a vote of the lock is a hold");
      rig.unlock("alice", 1, 2);
      assert.equal(rig.vote("bob", MAIN), [OK]);
      if (stray.endsWith("TTL")) rig.at([3], "persist k");

      for (const more of [{}, SHARED, { reentrant: true }])
        assert.is(rig.ask(3, "alice", more), WRONG_TYPE);
      assert.is(rig.apply(askingAll(["j", "k"], "alice", { db: dbOf(3) })), WRONG_TYPE);
      assert.equal(rig.at([3], "lock.renew k alice 1000"), [null]);
      assert.equal(rig.at([3], "lock.release k alice"), [1]);
    });
  }

  test("a waiter is not granted a string without a TTL that has its owner's name [V7]", () => {
    const rig = new Ports(0);
    rig.vote("bob", 2);
    rig.ask(1, "alice", WAIT);
    rig.at([1], "set k alice");
    rig.unlock("bob", 2);

    assert.equal(rig.answers(), [`of alice: ${WRONG_TYPE.text}`]);
  });

  test("a semaphore does not get its limit again on each Redlock port [V7]", () => {
    const rig = new Ports(0);
    const permit = permits(1, 2);
    const isGranted = (port: number, owner: string): boolean =>
      Array.isArray(rig.ask(port, owner, permit));

    assert.equal([isGranted(1, "alice"), isGranted(1, "bob")], [true, true]);
    assert.equal([isGranted(2, "alice"), isGranted(2, "carol")], [true, false]);
    assert.is(rig.ask(2, "carol", { ...permit, ...WAIT }), QUEUED);
    for (const owner of ["alice", "bob"]) rig.at([1], `lock.release k ${owner}`);
    assert.equal(rig.answers(), ["of carol: granted"]);
  });

  test("a rolled-back script leaves neither a lock nor a changed count", async () => {
    const rig = new Ports(0, { scripts: await newEngine() });
    rig.vote("alice", 1, 2);
    rig.run("set taken bob");
    const blind = "for _, key in ipairs(KEYS) do redis.call('set', key, 'alice', 'px', 1000) end";
    rig.script(3, blind, ["k", "new", "taken"]);

    assert.equal(rig.listed().sort(), ["k", "taken"]);
    rig.assertRestorable();
    rig.at([3], "set k alice px 1000");
    rig.unlock("alice", 1, 2);
    assert.is(rig.owner, "");
  });

  test("a slot move keeps the lock, its waiter and the number of its votes", () => {
    const [rig, next] = [new Ports(0), new Ports(1)];
    rig.vote("alice", 1, 2, 3);
    rig.ask(MAIN, "bob", WAIT);
    rig.unlock("alice", 1);
    const token = rig.tokenOf("k", "alice");
    rig.move(next);

    assert.equal([next.tokenOf("k", "alice"), next.vote("carol", 4)], [token, [null]]);
    next.unlock("alice", 2);
    assert.equal(next.answers(), ["of bob: granted"]);
    next.release("k", "bob");
    next.move(rig);
    assert.is(rig.owner, "", "the remaining vote forms no new lock");
  });

  test("at the memory limit, every accepted vote of a script has its lock [K5]", async () => {
    const scripts = await newEngine();
    for (let stateBytesMax = 3_000; stateBytesMax < 3_600; stateBytesMax += 40) {
      const rig = new Ports(0, { stateBytesMax, scripts });
      let count = 0;
      while (rig.script(1, ACQUIRE, [`a${count}`, `b${count}`], "alice", "1000") === 2) count += 1;

      assert.ok(count > 0);
      assert.is(rig.listed().length, 2 * count);
      assert.ok(rig.machine.inspect.stateBytes <= stateBytesMax);
      assert.equal(rig.at([1], `set k ${"x".repeat(900)} px 9`), [STATE_TOO_LARGE]);
    }
  });

  test("the record of a break is visible on the main port", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1, 2, 3);

    assert.is(rig.run("lock.break k reason stuck"), 1);
    assert.is(field(rig.info("k", "last-break"), "reason"), "stuck");
    assert.equal(rig.vote("bob", 1, 2, 3), [OK, OK, OK]);
  });

  test("[property] clients with any lists never hold one lock together, through moves and restarts", () => {
    let grants = 0;
    for (let seed = 1; seed <= 150; seed += 1) grants += contend(seed);

    assert.ok(grants > 500, `${grants} grants`);
  });
});

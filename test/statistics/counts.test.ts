/** What the statistics count for each kind of lock, and when they warn. */
import * as assert from "uvu/assert";
import { DATABASES } from "../../src/base/limits.ts";
import { isLeaseTooShort, leaseWarning } from "../../src/statistics/lease-warning.ts";
import { commandOf } from "../machine/locks/command-rig.ts";
import { ending, renewing, SHARED, WAIT } from "../machine/locks/lock-rig.ts";
import { newEngine } from "../machine/script/script-fixture.ts";
import { suite } from "../support/suite.ts";
import { rowsOf, StatisticsRig, UNLOCK } from "./statistics-rig.ts";

const MINUTE_MS = 60_000;

const scripted = async () => new StatisticsRig(0, { scripts: await newEngine() });

/** Runs `count` jobs with a lease of one second. `end` follows `workMs` after each grant. */
function work(rig: StatisticsRig, count: number, workMs: number, end: string | null): void {
  for (let job = 0; job < count; job += 1) {
    const key = `job:${rig.nowMs}`;
    rig.run(`set ${key} me nx px 1000`);
    rig.after(workMs);
    if (end !== null) rig.run(end.replace("KEY", key));
  }
}

/** A refusal shows that `SET NX` and `DEL` are not those of a cache. */
function contended(): StatisticsRig {
  const rig = new StatisticsRig(0);
  rig.run("set job:0 me nx px 1000", "set job:0 you nx px 1000", "del job:0");
  return rig;
}

suite("statistics/counts", (test) => {
  test("a string lock has its grants, refusals, hold times and lease", () => {
    const rig = new StatisticsRig(0);
    work(rig, 98, 100, "del KEY");
    work(rig, 2, 700, "del KEY");
    rig.run("set job:1 me nx px 5000");
    rig.run("set job:1 you nx px 5000");
    rig.run("pexpire job:1 6000");
    rig.run("lock.break job:1");
    rig.run("incr counter:1");

    const { holds, leaseMs } = rig.row().recent;
    assert.equal(rig.counts(), { grants: 101, refused: 1, renewals: 1, released: 100, broken: 1 });
    assert.equal([holds.quantileMs(0.5), holds.quantileMs(0.99), leaseMs], [104, 700, 1_000]);
    assert.is(rowsOf(rig.collector).length, 1);
    assert.is(rig.warning(), null);
  });

  test("waits count with their length, whether they end in a grant, a timeout or a deadlock", () => {
    const rig = new StatisticsRig(0);
    rig.acquire("job:1", "a");
    rig.acquire("job:1", "b", WAIT);
    rig.acquire("job:1", "c", { waitMs: 399 });
    rig.after(400).release("job:1", "a");
    for (const owner of ["a", "b"]) rig.acquire("job:2", owner, SHARED);
    for (const owner of ["a", "b"]) rig.acquire("job:2", owner, WAIT);

    const { waits } = rig.row().recent;
    assert.equal(rig.counts(), { grants: 4, refused: 1, released: 1, timedOut: 1, deadlocked: 1 });
    assert.equal([waits.count, waits.longestMs], [2, 400]);
  });

  test("the wait of a client that gives up counts with its length", () => {
    const rig = new StatisticsRig(0);
    rig.acquire("job:1", "a", { ttlMs: 100 * MINUTE_MS });
    rig.acquire("job:1", "b", { waitMs: 100 * MINUTE_MS });
    rig.after(80 * MINUTE_MS).apply(ending("of b", 0));

    const { waits } = rig.row().recent;
    assert.equal([waits.count, waits.longestMs], [1, 80 * MINUTE_MS]);
  });

  test("each holder of a hash or sorted set counts", () => {
    const rig = new StatisticsRig(0);
    rig.run("hincrby job:1 a 1", "pexpire job:1 1000");
    rig.run("zadd job:2 1 a 2 b", "pexpire job:2 1000");
    rig.after(10).run("del job:1");
    rig.run("zrem job:2 a");
    rig.after(1_000);

    assert.equal(rig.counts(), { grants: 3, released: 2, expired: 1 });
    assert.is(rig.row().recent.leaseMs, 1_000);
  });

  test("SETNX gets its lease from the EXPIRE that follows", () => {
    const rig = new StatisticsRig(0);
    rig.run("setnx job:1 me");
    rig.after(2).run("pexpire job:1 1000");
    rig.after(900).run("del job:1");

    assert.equal(rig.counts(), { grants: 1, released: 1, nearExpiry: 1 });
    assert.is(rig.row().recent.leaseMs, 1_000);
  });

  test("the votes on three Redlock ports are one grant", () => {
    const rig = new StatisticsRig(0);
    for (const line of ["set job:1 me nx px 1000", "del job:1"])
      for (const port of [0, 1, 2]) rig.apply(commandOf(line, DATABASES + port));

    assert.equal(rig.counts(), { grants: 1, released: 1 });
  });

  test("a script that is rolled back counts nothing", async () => {
    const rig = await scripted();
    rig.lua(`redis.call("set", KEYS[1], "me", "px", 1000) while true do end`, ["job:1"]);

    assert.equal(rowsOf(rig.collector), []);
  });

  test("a slot move is no grant, and keeps the age of a hold", () => {
    const [from, to] = [new StatisticsRig(0), new StatisticsRig(1)];
    from.run("set job:1 me nx px 1000");
    from.run("hincrby job:2 a 1", "pexpire job:2 1000");
    from.after(300).move(to);
    to.after(200).run("del job:1 job:2");

    assert.equal([from.counts(), to.counts()], [{ grants: 2 }, { released: 2 }]);
    // A move rounds in favour of the lease.
    assert.is(to.row().recent.holds.longestMs, 499);
  });

  const lateRequests: Record<string, (rig: StatisticsRig, owner: string) => unknown> = {
    "an unlock script": (rig, owner) => rig.lua(UNLOCK, ["job:1"], owner),
    "an unknown script": (rig, owner) => rig.lua("return 0", ["job:1"], 7, `${owner}:write`),
    DELEX: (rig, owner) => rig.run(`delex job:1 ifeq ${owner}`),
    "SET IFEQ": (rig, owner) => rig.run(`set job:1 ${owner} ifeq ${owner} px 1000`),
    "LOCK.RELEASE": (rig, owner) => rig.release("job:1", owner),
    "LOCK.RENEW": (rig, owner) => rig.apply(renewing("job:1", owner, 1_000)),
  };
  for (const [name, send] of Object.entries(lateRequests)) {
    test(`${name} of an expired owner counts as late once, and that of a stranger never`, async () => {
      const rig = await scripted();
      rig.run("set job:1 slow nx px 1000");
      rig.after(1_001).run("set job:1 next nx px 1000");
      send(rig, "stranger");
      assert.is(rig.warning(), null);
      send(rig, "slow");
      send(rig, "slow");

      assert.equal(rig.counts(), { grants: 2, expired: 1, late: 1 });
      assert.is(rig.warning(), "late");
    });
  }

  test("a semaphore's ZREM after the expiry is late", () => {
    const rig = new StatisticsRig(0);
    rig.run("zadd job:1 1 slow", "pexpire job:1 1000");
    rig.after(1_001).run("zrem job:1 slow");

    assert.is(rig.warning(), "late");
  });

  test("a DEL is late if it comes from the connection whose lock has expired", () => {
    const rig = new StatisticsRig(0);
    const send = (client: string, line: string) => rig.from(client, commandOf(line));
    for (let round = 0; round < 5; round += 1) {
      send("slow", "set job:1 1 nx px 1000");
      rig.after(1_001);
      // In the later rounds, the DEL removes the lock of the next holder.
      if (round > 0) send("next", "set job:1 1 nx px 1000");
      send("slow", "del job:1");
      if (round > 0) send("next", "del job:1");
    }
    send("crashed", "set job:2 1 nx px 1000");
    rig.after(1_001);
    send("restarted", "del job:2");

    assert.equal([rig.row().recent.late, rig.row().examples?.late], [5, ["job:1"]]);
  });

  test("a cache that is filled with SET NX and sometimes deleted has no late DEL", () => {
    const rig = contended();
    for (let id = 0; id < 100; id += 1) rig.from("web", commandOf(`set job:${id} x nx px 1000`));
    rig.after(1_001);
    for (let id = 0; id < 20; id += 1) rig.from("web", commandOf(`del job:${id}`));

    assert.is(rig.warning(), null);
  });

  test("keys that are deleted without a check warn only once a request has been refused", () => {
    const [bare, checked] = [new StatisticsRig(0), new StatisticsRig(0)];
    work(bare, 5, 900, "del KEY");
    work(checked, 5, 900, "delex KEY ifeq me");
    assert.equal([bare.warning(), checked.warning()], [null, "near-expiry"]);
    bare.run("set job:1 me nx px 1000", "set job:1 you nx px 1000");

    assert.is(bare.warning(), "near-expiry");
  });

  test("a one-time code that GETDEL takes is not released", () => {
    const rig = contended();
    work(rig, 5, 900, "getdel KEY");

    assert.equal([rig.row().recent.released, rig.warning()], [1, null]);
  });

  test("a SET without a condition is no lock, unless a script or WATCH has checked its key", async () => {
    const rig = await scripted();
    rig.run("set code:1 a px 1000", "set code:2 b px 1000", "mset code:3 c");
    rig.run("set code:1 d px 1000");
    rig.after(900).run("del code:1 code:3");
    const write = `return redis.call("set", KEYS[1], "me", "px", 1000)`;
    rig.after(200).lua(write, ["code:4"]);
    rig.lua(`if redis.call("exists", KEYS[1]) == 0 then ${write} end`, ["job:1"]);
    const keys = ["job:2"];
    const watch = { kind: "command", db: 0, args: ["watch", ...keys], keys, write: false } as const;
    const [version = ""] = rig.read(watch) as string[];
    const watched = [{ db: 0, key: "job:2", version }];
    rig.apply({ kind: "transaction", watched, operations: [commandOf("set job:2 me px 1000")] });

    assert.equal([rowsOf(rig.collector).length, rig.counts()], [1, { grants: 2 }]);
  });

  test("a wait counts even if a SET without a condition has created the key", () => {
    const rig = new StatisticsRig(0);
    rig.run("set job:1 maintenance px 5000");
    rig.acquire("job:1", "a", { waitMs: 399 });
    rig.after(400).run("get job:1");

    assert.equal([rig.row().recent.timedOut, rig.collector.waits.count], [1, 1]);
  });

  test("a repeated request continues its wait", () => {
    const rig = new StatisticsRig(0);
    rig.acquire("job:1", "leader", { ttlMs: MINUTE_MS });
    for (const [number, session] of ["a", "a", "b", "c"].entries()) {
      const sequence = { id: "id", number: number + 1 };
      rig.after(100).acquire("job:1", "standby", { ...WAIT, session, sequence });
    }
    assert.is(rig.row().recent.waits.count, 0);
    rig.after(100).release("job:1", "leader");

    const { waits } = rig.row().recent;
    assert.equal([waits.count, waits.longestMs], [1, 400]);
  });

  test("an expired owner that tries to acquire the lock again is not late", async () => {
    const rig = await scripted();
    const acquire = (owner: string) =>
      rig.lua(`return redis.call("set", KEYS[1], ARGV[1], "nx", "px", 1000)`, ["job:1"], owner);
    acquire("host-a");
    rig.after(1_001);
    acquire("host-b");
    acquire("host-a");

    assert.equal(rig.counts(), { grants: 2, refused: 1, expired: 1 });
  });

  test("a pattern that is normally released warns when its holds expire, until the window has passed", () => {
    const rig = contended();
    work(rig, 20, 100, "del KEY");
    rig.after(10 * MINUTE_MS);
    work(rig, 100, 1_001, null);
    assert.equal([rig.warning(), isLeaseTooShort("expiring")], ["expiring", false]);
    work(rig, 80, 100, "del KEY");

    rig.after(6 * MINUTE_MS);
    assert.equal([rig.warning(), leaseWarning(rig.row(), "hour")], [null, "expiring"]);
    rig.after(70 * MINUTE_MS);
    assert.equal(rig.collector.rowsOf(0).length, 1, "only the row of other patterns is left");
  });

  test("holds that come close to their lease warn, unless they are renewed", () => {
    const [close, renewed] = [contended(), new StatisticsRig(0)];
    work(close, 5, 900, "del KEY");
    renewed.acquire("job:1", "me");
    for (let step = 0; step < 9; step += 1)
      renewed.after(700).apply(renewing("job:1", "me", 1_000));
    renewed.after(700).release("job:1", "me");

    assert.equal([close.warning(), renewed.warning()], ["near-expiry", null]);
    assert.equal(renewed.counts(), { grants: 1, renewals: 9, released: 1 });
  });

  test("idempotency keys do not warn, even if some are deleted after a failure", () => {
    const rig = contended();
    for (let round = 0; round < 10; round += 1) {
      work(rig, 1, 10, "del KEY");
      work(rig, 4, 10, "set KEY result xx keepttl");
      work(rig, 4, 10, null);
    }
    rig.after(2_000);

    assert.is(rig.row().recent.expired, 80);
    assert.is(rig.warning(), null);
  });

  for (const keep of ["pexpire KEY 200", "set KEY me xx px 200", "set KEY newer xx px 200"]) {
    test(`a job that ends with ${keep} is released when its key expires`, () => {
      const rig = new StatisticsRig(0);
      work(rig, 5, 100, keep);
      rig.after(2_000);
      assert.equal(rig.counts(), { grants: 5, shortened: 5, released: 5 });
      assert.equal([rig.row().recent.holds.longestMs, rig.warning()], [300, null]);

      rig.run("set job:0 me nx px 1000", "set job:0 you nx px 1000");
      rig.after(1_001).run("get job:0");
      assert.is(rig.warning(), "expiring");
    });
  }

  test("a holder that shortens its lease and then goes on has not finished", async () => {
    const rig = await scripted();
    for (const id of [1, 2, 3]) rig.run(`set job:${id} me nx px 9000`, `pexpire job:${id} 1000`);
    rig.after(500).run("del job:1", "pexpire job:2 1000");
    rig.after(2_000).lua(UNLOCK, ["job:3"], "me");

    const ends = { released: 2, expired: 1, late: 1 };
    assert.equal(rig.counts(), { grants: 3, renewals: 1, shortened: 3, ...ends });
  });

  test("a cache or a rate limiter that writes a shorter TTL releases nothing", async () => {
    const rig = await scripted();
    rig.run("set job:1 a nx px 9000", "set job:1 b px 1000", "set job:2 a nx px 9000");
    rig.lua(`redis.call("get", KEYS[1]) redis.call("set", KEYS[1], "b", "px", 1000)`, ["job:2"]);
    rig.after(2_000);

    assert.equal(rig.counts(), { grants: 3, broken: 2, expired: 2 });
  });
});

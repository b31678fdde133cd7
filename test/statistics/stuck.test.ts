/** Which locks are reported as stuck or hot, in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import {
  CLOSED_CONNECTIONS_KEPT,
  DATABASE_CONTENDED_LOCKS_MAX,
  DATABASES,
} from "../../src/base/limits.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { encodeReport } from "../../src/statistics/report.ts";
import { commandOf } from "../machine/locks/command-rig.ts";
import { SHARED } from "../machine/locks/lock-rig.ts";
import { newEngine } from "../machine/script/script-fixture.ts";
import { suite } from "../support/suite.ts";
import { StatisticsRig, UNLOCK, word } from "./statistics-rig.ts";
import {
  every,
  INCIDENTS,
  job,
  JOB_KEY,
  MINUTE_MS,
  once,
  repeat,
  scheduledJob,
  STUCK_KEY,
  Traffic,
  warmedUp,
} from "./traffic.ts";

const STUCK = [`${STUCK_KEY} stuck`];
const HOUR_MS = 60 * MINUTE_MS;
const HOUR = { ttlMs: HOUR_MS, waitMs: HOUR_MS };

const ATTEMPTS = ["a", "b", "c", "d"].map((owner) => commandOf(`set key ${owner} nx px 600000`));
const attempts = (key: string) => ATTEMPTS.map((attempt) => ({ ...attempt, key }) as Operation);
const contended = (key: string): Operation[] => [
  ...attempts(key),
  { kind: "delete", db: 0, keys: [key] },
];

/** Returns the warnings that have appeared at any time. */
function warningsDuring(traffic: Traffic, minutes: number): string[] {
  const samples = Array.from({ length: 6 * minutes }, () => traffic.pass(10_000).warnings);
  return [...new Set(samples.flat())];
}

suite("statistics/stuck", (test) => {
  test("a crashed holder is named with its token and its closed connection, and never with its value", () => {
    const traffic = warmedUp();
    const { address } = INCIDENTS.crashed(traffic);
    assert.equal(traffic.pass(40_000).warnings, []);
    const [lock] = traffic.pass(20_000).locks;

    assert.equal(traffic.warnings, STUCK);
    assert.equal(lock?.holder, {
      token: String(traffic.rig.token(STUCK_KEY)),
      client: address,
      heldMs: MINUTE_MS,
      remainingMs: 119 * MINUTE_MS,
      closedAgoMs: MINUTE_MS,
      sharers: 0,
    });
    assert.is(lock?.refused, 900);
    assert.not.match(encodeReport(traffic.rig.collector, [0]), /secret|owner-/);
  });

  test("the first hold of a pattern is stuck if its connection has closed, and otherwise may be an election", () => {
    const [crashed, hung] = [new Traffic(), new Traffic()];
    INCIDENTS.crashed(crashed);
    INCIDENTS.hung(hung);

    assert.equal(
      [crashed.pass(MINUTE_MS).warnings, hung.pass(5 * MINUTE_MS).warnings],
      [STUCK, []],
    );
  });

  test("a holder that renews after its connection has closed is not reported as closed", () => {
    const traffic = warmedUp();
    INCIDENTS.hung(traffic).close();

    assert.is(traffic.pass(MINUTE_MS).locks[0]?.holder?.closedAgoMs, null);
  });

  test("a hung holder stays stuck after the pattern's counts have ended", () => {
    const traffic = warmedUp();
    INCIDENTS.hung(traffic);

    assert.equal(traffic.pass(MINUTE_MS).warnings, STUCK);
    assert.equal(traffic.pass(80 * MINUTE_MS).warnings, STUCK);
  });

  test("a break ends the warning, and does not hide the next incident", () => {
    const traffic = warmedUp();
    INCIDENTS.crashed(traffic);
    traffic.pass(10 * MINUTE_MS).rig.run(`lock.break ${STUCK_KEY}`);
    assert.equal(traffic.pass(5_000).warnings, []);
    INCIDENTS.hung(traffic);

    assert.equal(traffic.pass(MINUTE_MS).warnings, STUCK);
  });

  test("a long hold for which nobody waits is not stuck", () => {
    const traffic = warmedUp();
    for (const owner of ["a", "b", "c", "d"]) traffic.rig.run(`set ${STUCK_KEY} ${owner} nx`);

    assert.equal(traffic.pass(2 * MINUTE_MS).warnings, []);
  });

  test("a queue that never advances is stuck", () => {
    const traffic = warmedUp();
    for (const owner of ["hung", "next"]) traffic.rig.acquire(STUCK_KEY, owner, HOUR);

    assert.equal(traffic.pass(MINUTE_MS).warnings, STUCK);
    assert.is(traffic.locks[0]?.waiters, 1);
  });

  test("a reader that keeps a writer out is stuck while other readers come and go", () => {
    const traffic = warmedUp();
    const { rig } = traffic;
    rig.acquire(STUCK_KEY, "hung", { ...HOUR, ...SHARED });
    const token = String(rig.token(STUCK_KEY));
    for (let second = 0; second < 60; second += 1) {
      rig.acquire(STUCK_KEY, "reader", SHARED);
      rig.acquire(STUCK_KEY, "writer");
      traffic.pass(500).rig.release(STUCK_KEY, "reader");
      traffic.pass(500);
    }

    assert.equal([traffic.warnings, traffic.locks[0]?.holder?.token], [STUCK, token]);
  });

  test("a lock of Redlock votes is stuck, and each attempt counts once", () => {
    const traffic = warmedUp();
    for (let attempt = 0; attempt <= 60; attempt += 1) {
      const line = `set ${STUCK_KEY} owner-${attempt} nx px 600000`;
      for (const port of [0, 1, 2]) traffic.rig.apply(commandOf(line, DATABASES + port));
      traffic.pass(1_000);
    }

    assert.equal([traffic.warnings, traffic.locks[0]?.refused], [STUCK, 60]);
  });

  test("a stuck lock is found among a flood of duplicates", () => {
    const traffic = warmedUp();
    INCIDENTS.crashed(traffic);
    for (let step = 0; step < 1_200; step += 1) {
      for (let id = 0; id < 50; id += 1)
        traffic.rig.run(...["a", "b"].map((value) => `set event:${step}-${id} ${value} nx`));
      assert.ok(traffic.rig.collector.contended.all().length <= DATABASE_CONTENDED_LOCKS_MAX);
      traffic.pass(50);
    }

    assert.equal(traffic.warnings, STUCK);
  });

  const floods: Record<string, (id: number) => Operation[]> = {
    "briefly contended locks of its own pattern": (id) => contended(`invoice:${10_000 + id}`),
    "briefly contended locks of many patterns": (id) => contended(`${word(id % 500)}:${id}`),
    "throttles that refuse for longer, and more often": (id) => attempts(`throttle:${id % 900}`),
  };
  for (const [name, commandsOf] of Object.entries(floods)) {
    test(`a stuck lock that is seldom tried is found among ${name}`, () => {
      const traffic = warmedUp();
      const { rig } = traffic;
      for (let second = 0, id = 0; second < 80; second += 1) {
        for (const end = id + 300; id < end; id += 1) rig.apply(...commandsOf(id));
        // Each attempt comes when the others have taken all the room that they can get.
        if (second === 25) once(traffic, `set ${STUCK_KEY} crashed nx px 600000`);
        else if (second > 25 && second % 10 === 5) rig.run(`set ${STUCK_KEY} rival-${second} nx`);
        assert.ok(rig.collector.contended.all().length <= DATABASE_CONTENDED_LOCKS_MAX);
        traffic.pass(1_000);
      }

      assert.equal(traffic.warnings, STUCK);
    });
  }

  for (const isOld of [false, true]) {
    test(`a crashed job of ${isOld ? "an old" : "a new"} ShedLock is stuck, and no healthy run is`, () => {
      const traffic = new Traffic();
      const times = { everyMs: 30_000, atLeastMs: 80_000, atMostMs: 20 * MINUTE_MS };
      traffic.start(scheduledJob(traffic, { ...times, isOld, crashingRun: 4 }));
      assert.equal(warningsDuring(traffic, 6), []);
      const { grants, released, expired, broken } = traffic.rig.row(JOB_KEY).hour;
      assert.equal([grants, released, expired, broken], [4, 4, 0, 0]);

      assert.equal(traffic.pass(3 * MINUTE_MS).warnings, [`${JOB_KEY} stuck`]);
    });
  }

  test("a ShedLock job whose minimum hold is its whole lease counts as released", () => {
    const traffic = new Traffic();
    traffic.start(scheduledJob(traffic, { everyMs: 25_000, atLeastMs: 90_000, atMostMs: 90_000 }));

    assert.equal(warningsDuring(traffic, 4), []);
    const { released, expired } = traffic.rig.row(JOB_KEY).hour;
    assert.equal([released, expired], [2, 0]);
  });

  test("the first run of a known library's job is stuck if it crashes", () => {
    const traffic = new Traffic();
    const times = { everyMs: 30_000, atLeastMs: 5_000, atMostMs: HOUR_MS };
    traffic.start(scheduledJob(traffic, { ...times, crashingRun: 0 }, "renamed:7"));

    assert.equal(traffic.pass(MINUTE_MS).warnings, ["renamed:7 stuck"]);
  });

  test("one release shows a lock if it names the owner, which that of a one-time code does not", async () => {
    const traffic = new Traffic(new StatisticsRig(0, { scripts: await newEngine() }));
    once(traffic, "set code:1 a nx px 600000", "del code:1", "set report:1 a nx px 600000");
    traffic.rig.lua(UNLOCK, ["report:1"], "a");
    const take = (round: number) =>
      ["code:2", "report:2"].map((key) => `set ${key} ${round} nx px 600000`);
    traffic.start(every(10_000, (round) => once(traffic, ...take(round))));

    assert.equal(warningsDuring(traffic, 2), ["report:2 stuck"]);
  });

  test("a crashed job that runs twice an hour is stuck from its first skipped run on", () => {
    const traffic = new Traffic();
    const times = { everyMs: HOUR_MS / 2, atLeastMs: 30_000, atMostMs: 9 * HOUR_MS };
    traffic.start(scheduledJob(traffic, { ...times, crashingRun: 3 }));
    assert.equal(traffic.pass(2 * HOUR_MS - MINUTE_MS).warnings, []);

    for (const minutes of [2, 20])
      assert.equal(traffic.pass(minutes * MINUTE_MS).warnings, [`${JOB_KEY} stuck`]);
  });

  for (const pauseMs of [10_000, 6 * MINUTE_MS]) {
    test(`a lock without a lease is stuck if a new owner is refused every ${pauseMs} ms, until that stops`, () => {
      const traffic = new Traffic();
      for (let caller = 0; caller <= 5; caller += 1) {
        assert.equal(traffic.warnings, []);
        once(traffic, `setnx unique:Export owner-${caller}`);
        traffic.pass(pauseMs);
      }

      assert.equal(traffic.warnings, ["unique:Export stuck"]);
      assert.equal(traffic.pass(7 * MINUTE_MS).locks, []);
    });
  }

  test("a key without a TTL is not stuck if it may be an idempotency key, a flag or a setting", () => {
    const traffic = new Traffic();
    once(traffic, "setnx released:1 me", "del released:1");
    once(traffic, "set mode a nx px 1");
    once(traffic.pass(1_000), "set mode b");
    traffic.start(
      every(10_000, (round) => {
        once(traffic, `setnx request:7 id-${round}`, "setnx migrated 1", `setnx mode m${round}`);
        once(traffic, `set digest id-${round} nx px 600000`, `setnx released:2 id-${round}`);
      }),
    );

    assert.equal(warningsDuring(traffic, 3), ["released:2 stuck"]);
  });

  test("a holder whose closed connection has been forgotten among many others has gone", () => {
    const traffic = new Traffic();
    INCIDENTS.crashed(traffic);
    for (let count = 0; count <= 2 * CLOSED_CONNECTIONS_KEPT; count += 1) traffic.connect().close();

    assert.equal(traffic.pass(MINUTE_MS).warnings, STUCK);
    assert.is(traffic.locks[0]?.holder?.closedAgoMs, null);
  });

  test("a saturated lock is hot, and one that is mostly free is not", () => {
    const [hot, calm] = [warmedUp(), warmedUp()];
    const { address } = INCIDENTS.hot(hot);
    for (const client of [calm.connect(), calm.connect()]) {
      calm.start(
        repeat(Infinity, function* () {
          yield* job(client, STUCK_KEY);
          yield 1_000;
        }),
      );
    }

    assert.equal(hot.pass(MINUTE_MS).warnings, [`${STUCK_KEY} hot`]);
    assert.is(hot.locks[0]?.holder?.client, address);
    assert.equal(calm.pass(2 * MINUTE_MS).warnings, []);
  });
});

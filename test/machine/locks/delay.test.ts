/** No way of testing and then writing a key takes a lock during its DELAY. */
import * as assert from "uvu/assert";
import { OK } from "../../../src/base/reply.ts";
import { IN_DELAY } from "../../../src/machine/error-replies.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { newEngine } from "../script/script-fixture.ts";
import { suite } from "../../support/suite.ts";
import { CommandRig } from "./command-rig.ts";
import { textOf } from "./lock-rig.ts";

const scripts = await newEngine();

const DELAY_MS = 500;

/** Returns a machine in which the lease of `k` ends with the next entry. */
function delayed(level: number = FEATURES.strictDelay): CommandRig {
  const rig = new CommandRig(0, { scripts, level });
  rig.run("set other x");
  rig.acquire("k", "alice", { ttlMs: 100, delayMs: DELAY_MS });
  return rig.pass(101);
}

function testThenSet(isFree: string): string {
  return `if not (${isFree}) then return 0 end redis.call('set', KEYS[1], 'bob', 'px', 1000) return 1`;
}

const GET = "not redis.call('get', KEYS[1])";

suite("machine/locks/delay", (test) => {
  for (const isFree of [
    GET,
    "redis.call('exists', KEYS[1]) == 0",
    "redis.call('pttl', KEYS[1]) == -2",
  ]) {
    test(`a script that tests ${isFree} finds the lock taken [L8]`, () => {
      const rig = delayed();

      assert.is(rig.lua(testThenSet(isFree), ["k"]), 0);
      assert.is(rig.pass(DELAY_MS + 1).lua(testThenSet(isFree), ["k"]), 1);
    });
  }

  for (const isFree of [
    "not redis.call('mget', KEYS[1])[1]",
    "redis.call('strlen', KEYS[1]) == 0",
    "redis.call('type', KEYS[1]).ok == 'none'",
    "not redis.call('hget', KEYS[1], 'mode')",
    "redis.call('zcard', KEYS[1]) == 0",
  ]) {
    test(`a script that tests ${isFree} is rolled back [L8]`, () => {
      const rig = delayed().after(0);
      const body = `redis.call('del', 'other') ${testThenSet(isFree)}`;

      assert.match(textOf(rig.lua(body, ["k"])), /^TRYAGAIN .*DELAY.*rolled back/);
      assert.equal([rig.run("exists k other"), rig.info("k", "delay-ms")], [1, DELAY_MS]);
    });
  }

  test("only a plain SET or MSET outside a transaction creates the key [L8]", () => {
    for (const line of [
      ...["getset k v", "set k v ifne x", "incr k", "append k v", "setrange k 0 v"],
      ...["hsetnx k f 1", "hsetex k fnx px 9 fields 1 f v", "zadd k nx 1 m", "sadd k m"],
      ...["rpush k v", "rename other k", "copy other k replace"],
    ])
      assert.is(delayed().run(line), IN_DELAY, line);
    assert.match(textOf(delayed().run("get k", "set k v")), /^EXECABORT .*DELAY/);
    for (const line of ["set k v px 9", "mset k v"]) assert.is(delayed().run(line), OK, line);
  });

  test("outside a script, the key is missing", () => {
    const rig = delayed();

    assert.equal(rig.run("get k", "exists k", "pttl k"), [null, 0, -2]);
  });

  test("below the feature level, a script that tests with GET takes the lock", () => {
    assert.is(delayed(FEATURES.strictDelay - 1).lua(testThenSet(GET), ["k"]), 1);
  });
});

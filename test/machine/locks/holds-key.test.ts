/** Which arguments show that a command comes from the holder of a key. */
import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { Rig } from "../machine-fixture.ts";
import { commandOf } from "./command-rig.ts";

const UUID = "0a1b2c3d-0000-4000-8000-0123456789ab";

/** The commands that create the key `k`, and an argument of the holder's release. */
const LAYOUTS: Readonly<Record<string, readonly [string, string]>> = {
  "a string lock": ["set k me nx px 1000", "me"],
  "a string lock with further data": [`set k ${UUID}@host nx px 1000`, UUID],
  "Redisson's lock": ["hincrby k me:1 1; pexpire k 1000", "me:1"],
  "Redisson's write lock": ["hset k mode write; hset k me:1:write 1; pexpire k 1000", "me:1:write"],
  "a waiter of Redisson's fair lock": [`zadd k 1 ${UUID}:1`, `${UUID}:1`],
  "a semaphore": ["zadd k 1700000000000 me 1700000000000 you; pexpire k 1000", "me"],
  "a MultiSemaphore": [`zadd k 1700000000000 ${UUID}_0; pexpire k 1000`, UUID],
  "a MultiSemaphore with its own identifier": ["zadd k 1700000000000 me_0; pexpire k 1000", "me"],
  "a hash with an owner field": [`hset k owner ${UUID} host one`, UUID],
};

suite("machine/locks/holds-key", (test) => {
  for (const [name, [lines, owner]] of Object.entries(LAYOUTS)) {
    test(`${name} is held only by its owner`, () => {
      const rig = new Rig();
      rig.apply(...lines.split("; ").map((line) => commandOf(line)));
      const { inspect } = rig.machine;
      assert.ok(inspect.holds(0, "k", ["1000", owner]));
      assert.not.ok(inspect.holds(0, "k", ["1000", "other", UUID.replace("0a", "ff")]));
      assert.not.ok(inspect.holds(0, "free", [owner]) || inspect.holds(1, "k", [owner]));
    });
  }

  test("without an owner, a lock counts as held and a counter does not", () => {
    const rig = new Rig();
    rig.apply(commandOf("set lock me nx px 1000"), commandOf("incr counter"));
    const { inspect } = rig.machine;
    assert.ok(inspect.holds(0, "lock", []));
    assert.not.ok(inspect.holds(0, "counter", []) || inspect.holds(0, "counter", ["1"]));
  });
});

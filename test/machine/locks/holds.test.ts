/** When one owner holds a lock several times, no hold weakens the others. */
import * as assert from "uvu/assert";
import {
  HOLDER_AWAY,
  HOLDS_AT_ODDS,
  leaseTooLong,
  modeOfSeveralHolds,
  SHARES_ALREADY,
} from "../../../src/machine/error-replies.ts";
import { suite } from "../../support/suite.ts";
import { Disk } from "../machine-fixture.ts";
import {
  askingAll,
  confirming,
  ending,
  LockRig,
  permits,
  renewing,
  SHARED,
  WAIT,
  withOptions,
} from "./lock-rig.ts";

const AGAIN = { reentrant: true } as const;
const HERE = { ...AGAIN, session: "here" } as const;
const THERE = { ...AGAIN, session: "there" } as const;
const BOUND = { bind: true, ttlMs: 0 } as const;

suite("machine/locks/holds", (test) => {
  test("who writes and reads as well keeps the others out until the last hold is released", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", AGAIN);
    assert.equal(rig.acquire("k", "a", { ...AGAIN, ...SHARED }), ["1", 1_000, 2]);
    assert.is(rig.acquire("k", "b", SHARED), null);

    rig.release("k", "a");

    assert.is(rig.acquire("k", "b", SHARED), null);
    rig.release("k", "a");
    assert.equal(rig.acquire("k", "b", SHARED), ["2", 1_000, 1]);
  });

  test("who shares the lock gets no second hold that nobody shares", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...AGAIN, ...SHARED });

    assert.is(rig.acquire("k", "a", { ...AGAIN, ...WAIT }), SHARES_ALREADY);
    assert.is(rig.apply(askingAll(["other", "k"], "a", AGAIN)), SHARES_ALREADY);

    assert.is(rig.who("k"), "a < ");
    assert.equal(rig.acquire("k", "a"), ["2", 1_000, 1]);
  });

  test("who renews one of several holds leaves the others as long as they have", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...AGAIN, ttlMs: 3_000 });
    rig.acquire("k", "a", AGAIN);
    assert.equal(rig.apply(renewing("k", "a", 500)), ["1", 3_000]);
    assert.equal(rig.apply(renewing("k", "a", 4_000)), ["1", 4_000]);

    rig.release("k", "a");

    assert.equal(rig.apply(renewing("k", "a", 500)), ["1", 500]);
  });

  test("a renewal ends no hold that has no end", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...HERE, ...BOUND });
    rig.acquire("k", "a", { ...HERE, ...BOUND });

    assert.equal(rig.apply(renewing("k", "a", 500)), ["1", -1]);
  });

  test("the longest delay of several holds counts when they end uncleanly", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...AGAIN, delayMs: 500 });
    rig.acquire("k", "a", { ...AGAIN, delayMs: 2_000 });
    rig.acquire("k", "a", AGAIN);

    rig.after(1_001);

    rig.after(1_900);
    assert.is(rig.acquire("k", "b"), null);
    rig.after(200);
    assert.equal(rig.acquire("k", "b"), ["2", 1_000, 1]);
  });

  test("a grant that its owner was never told of is none that it has to release", () => {
    const rig = new LockRig();
    rig.apply(askingAll(["k"], "a", { ...AGAIN, provisional: true }));

    assert.equal(rig.acquire("k", "a", AGAIN), ["1", 1_000, 1]);

    rig.release("k", "a");
    assert.is(rig.who("k"), " < ");
  });

  test("a reader that is counted while it waits to write reads on", () => {
    const rig = new LockRig();
    rig.acquire("k", "b", SHARED);
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "a", WAIT);
    rig.acquire("k", "a", { ...AGAIN, ...SHARED });

    rig.release("k", "b");

    assert.equal(rig.answers(), [`of a: ${modeOfSeveralHolds(2).text}`]);
    assert.is(rig.info("k", "mode"), "shared");
    rig.release("k", "a");
    assert.is(rig.who("k"), "a < ");
    rig.release("k", "a");
    assert.is(rig.who("k"), " < ");
  });

  test("all holds end with one connection, or with none", () => {
    const leased = { ...HERE, ttlMs: 5_000 };
    const bound = { ...leased, bind: true };
    const endless = { ...HERE, ...BOUND };
    const cases = [
      [leased, { ...THERE, ttlMs: 50 }, 5_000],
      [leased, bound, null],
      [bound, leased, null],
      [bound, endless, -1],
      [endless, bound, -1],
      [bound, { ...bound, ...THERE }, null],
      [endless, { ...endless, ...THERE }, null],
      [endless, { ...THERE, ttlMs: 50 }, null],
    ] as const;
    for (const [first, second, remainingMs] of cases) {
      for (const mode of [{}, SHARED, permits(1, 2)]) {
        const rig = new LockRig();
        rig.acquire("k", "a", { ...first, ...mode });
        const reply = rig.acquire("k", "a", { ...second, ...mode });
        assert.equal(reply, remainingMs === null ? HOLDS_AT_ODDS : ["1", remainingMs, 2]);
      }
    }
  });

  test("who asks again and is not counted takes none of several holds along", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...HERE, ttlMs: 5_000 });
    rig.acquire("k", "a", HERE);
    assert.is(rig.acquire("k", "a", { bind: true, session: "there" }), HOLDS_AT_ODDS);
    assert.equal(rig.acquire("k", "a", { session: "there", ttlMs: 50 }), ["1", 5_000, 2]);

    rig.release("k", "a");

    assert.equal(rig.acquire("k", "a", { bind: true, session: "there" }), ["1", 5_000, 1]);
  });

  test("who waited for several locks and has one otherwise by then is refused at its turn", () => {
    const rig = new LockRig();
    rig.acquire("j", "x");
    rig.acquire("k", "x");
    rig.acquire("k", "a", { ...HERE, ...BOUND, ...WAIT });
    rig.apply(askingAll(["j", "k"], "a", { ...THERE, ...WAIT }));
    rig.release("k", "x");
    assert.equal(rig.answers(), ["here: granted"]);

    rig.release("j", "x");

    assert.equal(rig.answers(), [`there: ${HOLDS_AT_ODDS.text}`]);
    assert.equal([rig.who("j"), rig.who("k")], [" < ", "a < "]);
    rig.apply(ending("here", 0));
    assert.is(rig.who("k"), " < ");
  });

  test("what a request for other groups was granted is held as who asks for it says", () => {
    for (const bind of [false, true]) {
      const rig = new LockRig();
      const asked = askingAll(["k"], "a", { ...THERE, bind, provisional: true });
      rig.apply(asked);

      assert.equal(rig.acquire("k", "a", { ...HERE, ...BOUND }), ["1", -1, 1]);

      assert.is(rig.apply(confirming(asked, ["1"])), 0);
      rig.apply(ending("there", 0));
      assert.is(rig.who("k"), "a < ");
      rig.apply(ending("here", 0));
      assert.is(rig.who("k"), " < ");
    }
  });

  test("one more hold is granted by the lock's options of now, the same again by those of then", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 5_000 });
    rig.apply(withOptions("k", { maxTtlMs: 1_000 }));

    assert.equal(rig.acquire("k", "a", { ttlMs: 5_000 }), ["1", 5_000, 1]);
    assert.equal(rig.acquire("k", "a", { ...AGAIN, ttlMs: 2_000 }), leaseTooLong(2_000, 1_000));
    assert.equal(rig.acquire("k", "a", AGAIN), ["1", 5_000, 2]);
  });

  test("a delay of the lock's own counts beside one that is named", () => {
    const rig = new LockRig();
    rig.apply(withOptions("k", { delayMs: 5_000 }));
    rig.acquire("k", "a", AGAIN);
    rig.acquire("k", "a", { ...AGAIN, delayMs: 100 });
    rig.after(1_001);

    rig.after(4_900);

    assert.is(rig.acquire("k", "b"), null);
  });

  test("a hold of another connection takes over nothing from one that is being given up", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...HERE, ...BOUND });
    rig.apply(ending("here", 100));

    assert.is(rig.acquire("k", "a", { ...THERE, ...BOUND }), HOLDER_AWAY);
    assert.is(rig.acquire("k", "a", THERE), HOLDER_AWAY);

    rig.after(101);
    assert.is(rig.who("k"), " < ");
  });

  test("who waits to write and reads no more stands where it came", () => {
    const rig = new LockRig();
    rig.acquire("k", "b", SHARED);
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "x", WAIT);
    rig.acquire("k", "a", WAIT);
    assert.is(rig.who("k"), "b+a < a x");

    rig.release("k", "a");

    assert.is(rig.who("k"), "b < x a");
    rig.release("k", "b");
    assert.is(rig.who("k"), "x < a");
  });

  test("who has lost what it read is nobody's rival for the way to writing", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...SHARED, ttlMs: 50 });
    rig.acquire("k", "b", SHARED);
    rig.acquire("k", "a", WAIT);

    rig.pass(51);

    assert.equal(rig.acquire("k", "b"), ["3", 1_000, 1]);
  });

  test("a checkpoint after the first has the place of who reads no more", () => {
    const rig = new LockRig();
    const disk = new Disk();
    rig.acquire("k", "b", SHARED);
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "x", WAIT);
    rig.acquire("k", "a", WAIT);
    disk.write(rig.machine);

    rig.release("k", "a");
    disk.write(rig.machine);

    const other = new LockRig();
    Object.assign(other, { machine: disk.restore() });
    assert.is(other.who("k"), "b < x a");
    assert.is(other.machine.digest(), rig.machine.digest());
  });
});

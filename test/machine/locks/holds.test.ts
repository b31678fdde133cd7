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
  test("a writer that re-enters as a reader stays exclusive until its last hold is released", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", AGAIN);
    assert.equal(rig.acquire("k", "a", { ...AGAIN, ...SHARED }), ["1", 1_000, 2]);
    assert.is(rig.acquire("k", "b", SHARED), null);

    rig.release("k", "a");

    assert.is(rig.acquire("k", "b", SHARED), null);
    rig.release("k", "a");
    assert.equal(rig.acquire("k", "b", SHARED), ["2", 1_000, 1]);
  });

  test("a reader cannot add a reentrant exclusive hold", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...AGAIN, ...SHARED });

    assert.is(rig.acquire("k", "a", { ...AGAIN, ...WAIT }), SHARES_ALREADY);
    assert.is(rig.apply(askingAll(["other", "k"], "a", AGAIN)), SHARES_ALREADY);

    assert.is(rig.who("k"), "a < ");
    assert.equal(rig.acquire("k", "a"), ["2", 1_000, 1]);
  });

  test("a renewal cannot shorten the lease while the owner has several holds", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...AGAIN, ttlMs: 3_000 });
    rig.acquire("k", "a", AGAIN);
    assert.equal(rig.apply(renewing("k", "a", 500)), ["1", 3_000]);
    assert.equal(rig.apply(renewing("k", "a", 4_000)), ["1", 4_000]);

    rig.release("k", "a");

    assert.equal(rig.apply(renewing("k", "a", 500)), ["1", 500]);
  });

  test("a renewal sets no deadline on reentrant holds that have none", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...HERE, ...BOUND });
    rig.acquire("k", "a", { ...HERE, ...BOUND });

    assert.equal(rig.apply(renewing("k", "a", 500)), ["1", -1]);
  });

  test("the longest lock delay of several holds applies when they end without a release", () => {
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

  test("an unconfirmed provisional grant does not count as a reentrant hold", () => {
    const rig = new LockRig();
    rig.apply(askingAll(["k"], "a", { ...AGAIN, provisional: true }));

    assert.equal(rig.acquire("k", "a", AGAIN), ["1", 1_000, 1]);

    rig.release("k", "a");
    assert.is(rig.who("k"), " < ");
  });

  test("re-entering a shared lock makes the owner's pending upgrade fail", () => {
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

  test("reentrant holds must all be bound to one connection, or all be unbound", () => {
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

  test("a non-reentrant repeat cannot change the binding or lease of several holds", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...HERE, ttlMs: 5_000 });
    rig.acquire("k", "a", HERE);
    assert.is(rig.acquire("k", "a", { bind: true, session: "there" }), HOLDS_AT_ODDS);
    assert.equal(rig.acquire("k", "a", { session: "there", ttlMs: 50 }), ["1", 5_000, 2]);

    rig.release("k", "a");

    assert.equal(rig.acquire("k", "a", { bind: true, session: "there" }), ["1", 5_000, 1]);
  });

  test("a multi-key waiter is rejected if its owner has since taken a key with another binding", () => {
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

  test("a request that takes over a provisional grant determines its binding", () => {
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

  test("a lowered MAXTTL applies to a new reentrant hold, but not to a repeated request", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 5_000 });
    rig.apply(withOptions("k", { maxTtlMs: 1_000 }));

    assert.equal(rig.acquire("k", "a", { ttlMs: 5_000 }), ["1", 5_000, 1]);
    assert.equal(rig.acquire("k", "a", { ...AGAIN, ttlMs: 2_000 }), leaseTooLong(2_000, 1_000));
    assert.equal(rig.acquire("k", "a", AGAIN), ["1", 5_000, 2]);
  });

  test("a reentrant hold's shorter DELAY does not override the lock's DELAY option", () => {
    const rig = new LockRig();
    rig.apply(withOptions("k", { delayMs: 5_000 }));
    rig.acquire("k", "a", AGAIN);
    rig.acquire("k", "a", { ...AGAIN, delayMs: 100 });
    rig.after(1_001);

    rig.after(4_900);

    assert.is(rig.acquire("k", "b"), null);
  });

  test("another connection cannot re-enter a bound lock during its session's grace period", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...HERE, ...BOUND });
    rig.apply(ending("here", 100));

    assert.is(rig.acquire("k", "a", { ...THERE, ...BOUND }), HOLDER_AWAY);
    assert.is(rig.acquire("k", "a", THERE), HOLDER_AWAY);

    rig.after(101);
    assert.is(rig.who("k"), " < ");
  });

  test("an upgrade returns to its arrival position when its shared hold is released", () => {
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

  test("an upgrade whose shared hold has expired does not block another upgrade", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...SHARED, ttlMs: 50 });
    rig.acquire("k", "b", SHARED);
    rig.acquire("k", "a", WAIT);

    rig.pass(51);

    assert.equal(rig.acquire("k", "b"), ["3", 1_000, 1]);
  });

  test("an incremental checkpoint stores the new position of an upgrade that lost its shared hold", () => {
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

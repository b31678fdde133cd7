/** Lock modes, repeated requests by the same owner, upgrades and downgrades. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { suite } from "../../support/suite.ts";
import { one, set } from "../machine-fixture.ts";
import {
  asking,
  field,
  LockRig,
  permits,
  releasing,
  renewing,
  SHARED,
  textOf,
  WAIT,
  withOptions,
} from "./lock-rig.ts";

suite("machine/locks/modes", (test) => {
  test("a grant answers token, remaining time and holds; another owner gets nil", () => {
    const rig = new LockRig();

    assert.equal(rig.acquire("k", "a"), ["1", 1_000, 1]);
    assert.is(rig.acquire("k", "b"), null);
    assert.is(rig.acquire("k", "b", SHARED), null);
    assert.is(rig.apply({ kind: "get", db: 0, key: "k" }), "a");
  });

  test("each grant to a new holder has a higher token [L4]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "b", SHARED);
    assert.is(rig.read(one("lock-token", "k")), "2");
    rig.release("k", "a");
    assert.equal(rig.acquire("k", "a", SHARED), ["3", 1_000, 1]);

    const check = (token: string): unknown =>
      rig.read({ kind: "lock-check", db: 0, key: "k", token });
    assert.equal(["1", "2", "3", "4"].map(check), [0, 1, 1, 0]);
  });

  test("a holder's repeated request returns its existing grant, with the lease unchanged [L4]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.pass(100);

    assert.equal(rig.acquire("k", "a", { ttlMs: 9_000 }), ["1", 900, 1]);
    assert.is(rig.release("k", "a"), 1);
    assert.is(rig.release("k", "a"), 0);
  });

  test("the loss of a lock is reported to the connection that requested it last", () => {
    for (const mode of ["exclusive", "shared"] as const) {
      const rig = new LockRig();
      rig.acquire("k", "a", { mode, session: "first", address: "10.0.0.1:1" });
      const again = { mode, session: "second", address: "10.0.0.1:2" };
      assert.equal(rig.acquire("k", "a", again), ["1", 1_000, 1]);
      const [holder = null] = rig.info("k", "holders") as readonly Reply[];
      assert.equal([field(holder, "session"), field(holder, "address")], ["second", "10.0.0.1:2"]);

      rig.apply(set("k", "thief"), set("k", "a"));
      assert.equal(
        rig.events.map(({ kind, session }) => `${kind} ${session}`),
        ["acquired first", "broken second", "acquired ", "broken ", "acquired "],
      );
      rig.acquire("k", "a");
      assert.is(field((rig.info("k", "holders") as readonly Reply[])[0] ?? null, "session"), "");
    }
  });

  test("REENTRANT counts holds, and the lease becomes the longer of the two [L4]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    assert.equal(rig.acquire("k", "a", { reentrant: true, ttlMs: 10 }), ["1", 1_000, 2]);
    assert.equal(rig.acquire("k", "a", { reentrant: true, ttlMs: 5_000 }), ["1", 5_000, 3]);

    assert.is(rig.release("k", "a"), 1);
    assert.is(rig.who("k"), "a < ");
    assert.is(rig.apply(releasing("k", "a", "", true)), 1);
    assert.is(rig.who("k"), " < ");
  });

  test("RELEASE and RENEW reject a wrong token or owner [L7]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "b", SHARED);

    assert.is(rig.apply(releasing("k", "a", "2")), 0);
    assert.is(rig.apply(renewing("k", "c", 100)), null);
    assert.equal(rig.apply(renewing("k", "a", 100, "1")), ["1", 100]);
    assert.match(textOf(rig.apply(renewing("k", "a", 0))), "ERR ");
    rig.after(101);
    assert.is(rig.apply(renewing("k", "a", 100)), null, "renewing never revives");
    assert.is(rig.who("k"), "b < ");
  });

  test("the only reader becomes the writer at once, with a new token [L5]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "c", { ...SHARED, ...WAIT });
    rig.release("k", "c");

    assert.equal(rig.acquire("k", "a"), ["3", 1_000, 1]);
    assert.is(rig.info("k", "mode"), "exclusive");
  });

  test("an upgrade waits at the head of the queue, and a second upgrade gets DEADLOCK [L5]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "b", SHARED);
    rig.acquire("k", "c", WAIT);

    assert.is(rig.acquire("k", "a"), null, "without WAIT it is answered at once");
    assert.is(textOf(rig.acquire("k", "a", WAIT)), "QUEUED");
    assert.is(rig.who("k"), "a+b < a c");
    assert.is(textOf(rig.acquire("k", "b", WAIT)), "DEADLOCK b -> a -> b");
    rig.release("k", "b");
    assert.is(rig.who("k"), "a < c");
    assert.equal(rig.answers(), ["of a: granted"]);
  });

  test("a downgrade keeps the token, and admits waiting readers [L5]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.acquire("k", "b", { ...SHARED, ...WAIT });

    assert.equal(rig.acquire("k", "a", { ...SHARED, ttlMs: 50 }), ["1", 50, 1]);

    assert.is(rig.who("k"), "a+b < ");
  });

  test("a lock with several reentrant holds cannot be downgraded [L5]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.acquire("k", "a", { reentrant: true });

    assert.match(textOf(rig.acquire("k", "a", SHARED)), /^ERR the owner holds the lock 2 times/);
  });

  test("permits are granted up to the limit, which must be the same in all requests [L6]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", permits(2, 3));

    assert.is(rig.acquire("k", "b", permits(2, 3)), null);
    assert.equal(rig.acquire("k", "b", permits(1, 3)), ["2", 1_000, 1]);
    assert.equal(rig.acquire("k", "a", permits(2, 3)), ["1", 1_000, 1]);
    assert.match(textOf(rig.acquire("k", "a", permits(1, 3))), "ERR the owner holds 2 permits");
    assert.match(textOf(rig.acquire("k", "c", permits(1, 4))), "LIMITDIFFERS ");
    assert.match(textOf(rig.acquire("k", "c", permits(4, 3))), "ERR ");
    rig.release("k", "a");
    rig.release("k", "b");
    assert.equal(rig.acquire("k", "c", permits(4, 4)), ["3", 1_000, 1], "free, it has no limit");
  });

  test("permits cannot be mixed with holders or waiters of other modes [L6]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", permits(1, 1));
    assert.match(textOf(rig.acquire("k", "b")), "WRONGTYPE ");
    assert.match(textOf(rig.acquire("k", "b", SHARED)), "WRONGTYPE ");
    rig.acquire("l", "a", { delayMs: 50, ttlMs: 5 });
    rig.acquire("l", "b", WAIT);
    rig.after(6);

    assert.match(textOf(rig.acquire("l", "c", permits(1, 1))), "WRONGTYPE ");
  });

  test("a higher LIMIT lets waiters in, a lower one waits for holders to go [L6]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", permits(2, 2));
    rig.acquire("k", "b", { ...permits(1, 2), ...WAIT });

    rig.apply(withOptions("k", { limit: 3 }));
    assert.is(rig.who("k"), "a+b < ");
    rig.apply(withOptions("k", { limit: 1 }));
    assert.is(rig.who("k"), "a+b < ");
    rig.release("k", "b");
    assert.is(rig.acquire("k", "c", permits(1, 1)), null);
    rig.release("k", "a");
    assert.equal(rig.acquire("k", "c", permits(1, 1)), ["3", 1_000, 1]);
  });

  test("a TTL of 0 requires BIND [L7]", () => {
    const rig = new LockRig();

    assert.match(textOf(rig.acquire("k", "a", { ttlMs: 0 })), "ERR ");
    assert.equal(rig.acquire("k", "a", { ttlMs: 0, bind: true }), ["1", -1, 1]);
    assert.equal(rig.apply(renewing("k", "a", 100)), ["1", 100]);
    assert.equal(rig.apply(renewing("k", "a", 0)), ["1", -1]);
  });

  test("MAXTTL rejects longer leases, and shortens those of existing waiters", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.acquire("k", "b", { ...WAIT, ttlMs: 5_000 });
    rig.apply(withOptions("k", { maxTtlMs: 2_000 }));

    assert.match(textOf(rig.acquire("k", "c", { ttlMs: 2_001 })), "ERR a lease of 2001 ms");
    assert.match(textOf(rig.apply(renewing("k", "a", 2_001))), "ERR ");
    rig.release("k", "a");
    assert.equal(rig.outcomes.at(-1)?.reply, ["2", 2_000, 1]);
  });

  test("LOCK.INFO shows the data of the holder's request", () => {
    const rig = new LockRig();
    rig.apply(asking("k", "a", { session: "s", address: "1.2.3.4:5", data: "host-7" }));
    const [holder] = rig.info("k", "holders") as readonly unknown[];

    assert.equal(
      new Map((holder as { entries: [string, unknown][] }).entries).get("data"),
      "host-7",
    );
  });
});

/** Sessions: bound locks, session end, the grace period and node failures. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { suite } from "../../support/suite.ts";
import { expire, set } from "../machine-fixture.ts";
import {
  askingAll,
  confirming,
  ending,
  field,
  LockRig,
  permits,
  renewing,
  SHARED,
  textOf,
  WAIT,
  withOptions,
} from "./lock-rig.ts";

const BOUND = { bind: true, ttlMs: 0, session: "s" } as const;

/** Returns the remaining lease of the key's only holder. */
function remaining(rig: LockRig, key: string): Reply {
  const holders = rig.info(key, "holders");
  return Array.isArray(holders) ? field(holders[0] ?? null, "remaining-ms") : null;
}

function hasSessionsOf({ machine }: LockRig, node: number): boolean {
  return machine.inspect.sessionViews().some((session) => session.node === node);
}

suite("machine/locks/sessions", (test) => {
  test("a session's waiters and bound locks are removed after the grace period [L9]", () => {
    const rig = new LockRig();
    rig.acquire("bound", "a", BOUND);
    rig.acquire("read", "a", { ...BOUND, ...SHARED });
    rig.acquire("leased", "a", { session: "s" });
    rig.acquire("leased", "b", { ...WAIT, session: "s" });
    rig.news();

    assert.is(rig.apply(ending("s", 5, 2)), 0, "another node");
    assert.is(rig.apply(ending("s", 5, 1, 2)), 0, "another start");
    assert.is(rig.apply(ending("s", 5)), 1);
    rig.after(5);
    assert.is(rig.who("bound"), "a < ");
    assert.is(rig.who("leased"), "a < b");
    rig.after(1);

    assert.equal([rig.who("bound"), rig.who("read"), rig.who("leased")], [" < ", " < ", "a < "]);
    assert.equal(rig.news(), ["lost a", "lost a"]);
    assert.equal(rig.answers(), ["s: cancelled"]);
    assert.is(rig.apply(ending("s", 5)), 0, "it is forgotten");
  });

  test("a disconnected waiter is not granted, but keeps its position if it returns in time", () => {
    const reentrant = { ...WAIT, reentrant: true, session: "s" };
    for (const back of ["resumes", "asks", "asks once", "never"]) {
      const rig = new LockRig();
      rig.acquire("k", "x");
      rig.acquire("k", "a", reentrant);
      rig.acquire("k", "b", WAIT);
      rig.apply(ending("s", 100));
      rig.release("k", "x");
      assert.is(rig.who("k"), " < a b", "the lock is held for nobody");
      rig.after(50);

      if (back === "resumes") {
        rig.apply({ kind: "lock-session-attach", session: "s", node: 2, boot: 1 });
        assert.equal(rig.answers(), ["s: granted"]);
      } else if (back === "asks") {
        rig.acquire("k", "a", { ...reentrant, session: "t" });
        assert.equal(rig.answers(), ["s: cancelled"]);
      } else if (back === "asks once") {
        const reply = rig.acquire("k", "a", { ...reentrant, waitMs: 0, session: "t" });
        assert.equal(reply, ["2", 1_000, 1]);
      }

      rig.after(51);
      assert.is(rig.who("k"), back === "never" ? "b < " : "a < b", back);
    }
  });

  test("without a grace period, a session ends and its lock passes on in the same entry [L9]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", BOUND);
    rig.acquire("k", "b", WAIT);

    rig.apply(ending("s", 0));

    assert.is(rig.who("k"), "b < ");
  });

  test("the lock delay applies when a hold ends with its session [L8]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...BOUND, delayMs: 20 });
    rig.apply(ending("s", 0));

    rig.after(20);
    assert.is(rig.acquire("k", "b"), null);
    rig.after(1);
    assert.equal(rig.acquire("k", "b"), ["2", 1_000, 1]);
  });

  test("a session that is resumed in time keeps its locks, also on another node [L9]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", BOUND);
    rig.apply(ending("s", 5));
    rig.after(5);

    const attach = { kind: "lock-session-attach", session: "s", node: 2, boot: 9 } as const;
    assert.is(rig.apply(attach), 1);

    rig.after(1_000);
    assert.is(rig.who("k"), "a < ");
    assert.is(rig.apply(ending("s", 0, 1, 1)), 0, "the old connection is left alone");
    assert.ok(hasSessionsOf(rig, 2) && !hasSessionsOf(rig, 1));
    assert.equal(rig.machine.inspect.sessionViews(), [
      { session: "s", node: 2, boot: 9, endsMs: 0 },
    ]);
    rig.apply(ending("s", 5, 2, 9));
    rig.pass(6);
    assert.is(rig.apply(attach), 0, "too late, though the entry has yet to say so");
    assert.is(rig.who("k"), " < ");
  });

  test("losing a node ends its sessions, except those of a later boot [L9]", () => {
    const rig = new LockRig();
    rig.acquire("one", "a", { ...BOUND, session: "s1", boot: 1 });
    rig.acquire("two", "a", { ...BOUND, session: "s2", boot: 2 });
    rig.acquire("three", "a", { ...BOUND, session: "s3", node: 3 });

    assert.is(rig.apply({ kind: "lock-node-lost", node: 1, boot: 1, graceMs: 7 }), 1);
    rig.after(8);

    assert.equal(
      ["one", "two", "three"].map((key) => rig.who(key)),
      [" < ", "a < ", "a < "],
    );
  });

  test("a bound lock ends with the last session that was granted it, whichever came last [L9]", () => {
    for (const mode of [{}, SHARED, permits(2, 2)]) {
      const rig = new LockRig();
      const bound = { ...BOUND, ...mode, reentrant: false, delayMs: 50 };
      rig.acquire("k", "a", { ...bound, session: "present", address: "10.0.0.1:1" });
      // Requests that the client has abandoned are executed late, and then their sessions end.
      for (const session of ["late", "later", "late"]) {
        const again = rig.acquire("k", "a", { ...bound, session, node: 2, address: "10.0.0.1:2" });
        assert.equal(again, ["1", -1, 1]);
      }
      rig.news();
      rig.apply(ending("late", 5, 2), ending("later", 7, 2));
      const [holder = null] = rig.info("k", "holders") as readonly Reply[];
      assert.equal([field(holder, "session"), field(holder, "address")], ["present", "10.0.0.1:1"]);

      rig.after(8);
      assert.is(rig.who("k"), "a < ");
      assert.equal([rig.machine.inspect.sessionCount, rig.news()], [1, []], "nothing has happened");

      rig.apply(ending("present", 0));
      assert.is(rig.who("k"), " < ");
      assert.equal([rig.machine.inspect.sessionCount, rig.news()], [0, ["lost a"]]);
    }
  });

  test("resuming a waiter whose owner has become a reader grants its request", () => {
    const rig = new LockRig();
    rig.acquire("k", "x");
    rig.acquire("k", "a", { ...WAIT, ...SHARED });
    rig.apply(askingAll(["k"], "a", { ...WAIT, ...SHARED, session: "s" }), ending("s", 100));
    rig.release("k", "x");
    assert.equal(rig.answers(), ["of a: granted"]);

    rig.apply({ kind: "lock-session-attach", session: "s", node: 1, boot: 1 });

    assert.equal([rig.who("k"), rig.answers()], ["a < ", ["s: granted"]]);
  });

  test("a lock bound to several disconnected sessions lasts for the longest grace period", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...BOUND, session: "one" });
    rig.acquire("k", "a", { ...BOUND, session: "two" });
    rig.apply(ending("one", 20), ending("two", 10));
    rig.after(15);
    assert.is(rig.who("k"), "a < ");

    rig.apply({ kind: "lock-session-attach", session: "one", node: 3, boot: 1 });
    rig.after(1_000);
    assert.is(rig.who("k"), "a < ");
    rig.apply(ending("one", 0, 3));
    assert.is(rig.who("k"), " < ");
  });

  test("a release, expiry or unbinding detaches a lock from all of its sessions", () => {
    for (const end of ["release", "lease", "without BIND"]) {
      const rig = new LockRig();
      rig.acquire("k", "a", { ...BOUND, ttlMs: 100, session: "one" });
      rig.acquire("k", "a", { ...BOUND, ttlMs: 100, session: "two" });

      if (end === "release") rig.release("k", "a");
      else if (end === "lease") rig.after(101);
      else rig.acquire("k", "a", { ttlMs: 100, session: "three" });

      assert.is(rig.machine.inspect.sessionCount, 0, end);
      assert.is(rig.who("k"), end === "without BIND" ? "a < " : " < ");
    }
  });

  test("a session lasts until it has ended on every node that resumed it [L9]", () => {
    const rig = new LockRig();
    const attach = { kind: "lock-session-attach", session: "s", boot: 1 } as const;
    rig.acquire("k", "a", BOUND);
    rig.apply({ ...attach, node: 2 }, { ...attach, node: 3 }, { ...attach, node: 2 });
    assert.ok([1, 2, 3].every((node) => hasSessionsOf(rig, node)));

    assert.is(rig.apply(ending("s", 0, 1)), 1);
    assert.is(rig.apply(ending("s", 0, 1)), 0, "it has left before");
    assert.is(rig.apply({ kind: "lock-node-lost", node: 3, boot: 1, graceMs: 0 }), 0);
    assert.is(rig.who("k"), "a < ");
    assert.equal(rig.machine.inspect.sessionViews(), [
      { session: "s", node: 2, boot: 1, endsMs: 0 },
    ]);

    assert.is(rig.apply(ending("s", 0, 2)), 1);
    assert.equal([rig.who("k"), rig.machine.inspect.sessionCount], [" < ", 0]);
  });

  // The client resumed while its session had no state in this group. Its old node then executed a stale request.
  test("a request attaches its session to the node that sent it [L9]", () => {
    const away = { ...BOUND, node: 3 };
    const here = { ...BOUND, node: 2 };
    for (const ends of ["before", "after"]) {
      for (const ask of [
        (rig: LockRig) => rig.acquire("k", "a", here),
        (rig: LockRig) => rig.apply(askingAll(["k"], "a", here)),
      ]) {
        const rig = new LockRig();
        rig.acquire("late", "a", away);
        if (ends === "before") rig.apply(ending("s", 50, 3));
        ask(rig);
        if (ends === "after") rig.apply(ending("s", 50, 3));

        rig.after(1_000);
        assert.is(rig.who("k"), "a < ", `its old connection ends ${ends} it asks`);
        rig.apply(ending("s", 0, 2));
        assert.equal([rig.who("k"), rig.machine.inspect.sessionCount], [" < ", 0]);
      }
    }
  });

  test("a wait that begins during its session's grace period can be granted after that period", () => {
    const rig = new LockRig();
    rig.acquire("k", "x");
    rig.acquire("late", "a", { ...BOUND, node: 3 });
    rig.apply(ending("s", 50, 3));
    rig.acquire("k", "a", { ...WAIT, session: "s", node: 2 });

    rig.after(60).release("k", "x");

    assert.equal([rig.who("k"), rig.answers()], ["a < ", ["s: granted"]]);
  });

  test("a node that was declared lost keeps a session that sends a request in time", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", BOUND);
    rig.apply({ kind: "lock-node-lost", node: 1, boot: 1, graceMs: 50 });
    rig.acquire("l", "a", BOUND);

    rig.after(1_000);

    assert.equal([rig.who("k"), rig.who("l")], ["a < ", "a < "]);
  });

  test("a second, longer grace period does not postpone the end of a session", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", BOUND);
    rig.apply(ending("s", 5), { kind: "lock-node-lost", node: 1, boot: 1, graceMs: 50 });

    rig.after(6);

    assert.is(rig.who("k"), " < ");
  });

  test("a session is stored only while a waiter or bound lock needs it", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    assert.is(rig.machine.inspect.sessionCount, 0, "a lease does not need it");
    rig.acquire("k", "b", WAIT);
    assert.is(rig.machine.inspect.sessionCount, 1);

    rig.release("k", "a");

    assert.is(rig.machine.inspect.sessionCount, 0);
  });

  test("an overwritten or expired lock is detached from its session", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", BOUND);
    rig.acquire("l", "a", BOUND);
    rig.apply(set("k", "b"), expire("l", 5));
    rig.after(6);

    assert.is(rig.machine.inspect.sessionCount, 0);
    assert.is(rig.who("k"), "b < ");
  });

  test("a provisional grant ends with its session unless it is confirmed", () => {
    const rig = new LockRig();
    const asked = askingAll(["x", "y"], "a", { session: "s", provisional: true });
    assert.equal(rig.apply(asked), [
      [
        ["x", "1"],
        ["y", "2"],
      ],
      -1,
    ]);

    assert.is(rig.apply(confirming(asked, ["1", "3"])), 0);
    assert.is(rig.apply({ ...confirming(asked, ["1", "2"]), request: 0 }), 0);
    assert.equal(rig.apply(confirming({ ...asked, keys: ["x"] }, ["1"])), [1_000]);
    rig.apply(ending("s", 0));

    assert.equal([rig.who("x"), rig.who("y")], ["a < ", " < "]);
  });

  test("a provisional grant cannot be renewed with a TTL of 0", () => {
    const rig = new LockRig();
    rig.apply(askingAll(["k"], "a", { session: "s", provisional: true }));

    assert.match(textOf(rig.apply(renewing("k", "a", 0))), /^ERR a lease of 0 ms/);
    rig.after(9_999);
    assert.equal(rig.apply(renewing("k", "a", 1_000)), ["1", 1_000]);
    rig.after(1_001);
    assert.is(rig.who("k"), " < ");
  });

  test("the lease of a provisional grant starts at its first confirmation", () => {
    for (const mode of [{}, SHARED, permits(1, 2)]) {
      const rig = new LockRig();
      const asked = askingAll(["k", "l"], "a", { ...mode, session: "s", provisional: true });
      rig.apply(asked);
      rig.after(9_999);
      assert.equal([remaining(rig, "k"), remaining(rig, "l")], [-1, -1]);

      assert.equal(rig.apply(confirming(asked, ["1", "2"])), [1_000]);
      rig.after(400);
      assert.equal(rig.apply(confirming(asked, ["1", "2"])), [600], "it was answered before");

      rig.apply(ending("s", 0));
      rig.after(600);
      assert.equal([rig.who("k"), remaining(rig, "l")], ["a < ", 0]);
      rig.after(1);
      assert.equal([rig.who("k"), rig.who("l")], [" < ", " < "]);
    }
  });

  test("confirming a provisional grant limits the lease to the current MAXTTL", () => {
    const rig = new LockRig();
    const asked = askingAll(["k", "l"], "a", { provisional: true });
    rig.apply(asked, withOptions("l", { maxTtlMs: 300 }));

    assert.equal(rig.apply(confirming(asked, ["1", "2"])), [300]);
    assert.equal([remaining(rig, "k"), remaining(rig, "l")], [1_000, 300]);
  });

  test("a provisional grant ends when its node is lost, even if its session continues elsewhere", () => {
    for (const mode of [{}, SHARED, permits(1, 2)]) {
      const rig = new LockRig();
      const who = { ...mode, session: "s", provisional: true };
      rig.apply(askingAll(["k"], "a", who));
      rig.acquire("held", "a", { ...mode, session: "s" });
      rig.apply(askingAll(["held"], "a", who));
      rig.apply({ kind: "lock-session-attach", session: "s", node: 2, boot: 9 });
      const again = askingAll(["l"], "a", { ...who, node: 2, boot: 9 });
      rig.apply(again);
      assert.ok(hasSessionsOf(rig, 1), "something is left there");

      assert.is(rig.apply({ kind: "lock-node-lost", node: 1, boot: 1, graceMs: 500 }), 0);

      assert.equal([rig.who("k"), rig.who("held"), rig.who("l")], [" < ", "a < ", "a < "]);
      assert.not(hasSessionsOf(rig, 1));
      rig.after(1_001);
      assert.is(rig.who("held"), " < ", "nothing is left that would go on with it");
      assert.equal(rig.apply(confirming(again, ["3"])), [1_000]);
    }
  });

  test("an existing hold keeps its lease and binding until its owner's multi-group request is finally confirmed", () => {
    const rig = new LockRig();
    rig.acquire("leased", "a", { session: "s" });
    rig.acquire("bound", "a", BOUND);
    const other = { session: "t", ttlMs: 5 };

    const bind = askingAll(["leased"], "a", { ...other, bind: true, provisional: true });
    const lease = askingAll(["bound"], "a", { ...other, provisional: true });
    const asking = (): void => {
      rig.apply(bind);
      const reply = rig.apply(lease);
      assert.equal(reply, [[["bound", "2"]], -1]);
      assert.is(rig.apply(confirming(bind, ["1"])), 2);
      assert.is(rig.apply(confirming(lease, ["2"])), 2);
    };
    asking();
    rig.apply(ending("t", 0));
    rig.after(6);
    assert.equal([rig.who("leased"), rig.who("bound")], ["a < ", "a < "]);

    asking();
    assert.equal(rig.apply(confirming(bind, ["1"], true)), [994]);
    assert.equal(rig.apply(confirming(lease, ["2"], true)), [5]);
    rig.apply(ending("s", 0));
    assert.equal([rig.who("leased"), rig.who("bound")], ["a < ", "a < "], "s has none of them");
    rig.apply(ending("t", 0));
    assert.is(rig.who("leased"), " < ");
    rig.after(6);
    assert.is(rig.who("bound"), " < ");
  });
});

/** An owner requests a lock that it already holds, together with keys of other groups that may still deny the request. */
import * as assert from "uvu/assert";
import type { LockAcquireAllOperation } from "../../../src/machine/locks/lock-operation.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import {
  askingAll,
  confirming,
  ending,
  field,
  LockRig,
  permits,
  releasing,
  SHARED,
  stateOf,
  WAIT,
} from "./lock-rig.ts";

const OTHER = { session: "t", provisional: true } as const;
const MODES = [{}, SHARED, permits(2, 2)] as const;

function withdrawing({ session, node, boot, request }: LockAcquireAllOperation): Operation {
  return { kind: "lock-withdraw", session, node, boot, request };
}

function holds(rig: LockRig, key: string): unknown {
  const holders = rig.info(key, "holders");
  return Array.isArray(holders) ? field(holders[0] ?? null, "holds") : null;
}

suite("machine/locks/repeats", (test) => {
  test("a request that is withdrawn leaves its owner's lock as it was", () => {
    for (const mode of MODES) {
      const rig = new LockRig();
      rig.acquire("k", "a", mode);
      const before = rig.info("k", "holders");
      const asked = askingAll(["k"], "a", { ...OTHER, ...mode, reentrant: true, ttlMs: 9_000 });
      assert.equal(rig.apply(asked), [[["k", "1"]], 1_000]);

      assert.is(rig.apply(withdrawing(asked)), 1);

      assert.equal(rig.info("k", "holders"), before);
      assert.is(rig.machine.inspect.sessionCount, 0);
    }
  });

  test("an undelivered grant is still released after a repeated request was withdrawn", () => {
    for (const how of ["request", "ticket"]) {
      const rig = new LockRig();
      const first = askingAll(["k"], "a");
      if (how === "request") rig.apply(first);
      else rig.acquire("k", "a", { ...WAIT, async: true, claimMs: 50 });
      const asked = askingAll(["k"], "a", OTHER);
      rig.apply(asked);
      rig.apply(withdrawing(asked));

      if (how === "request") rig.apply(withdrawing(first));
      else rig.after(51);

      assert.is(rig.who("k"), " < ", how);
    }
  });

  test("a provisional request inherits its owner's hold and token when that hold ends", () => {
    for (const mode of MODES) {
      for (const end of ["lease", "session", "request"]) {
        const rig = new LockRig();
        const first = askingAll(["k"], "a", { ...mode, session: "s", bind: end === "session" });
        rig.apply(first);
        rig.acquire("k", "b", {
          ...mode,
          ...WAIT,
          ...(mode === SHARED ? { mode: "exclusive" } : {}),
        });
        const reentrant = end !== "session";
        const asked = askingAll(["k"], "a", { ...mode, ...OTHER, reentrant, ttlMs: 3_000 });
        rig.apply(asked);

        if (end === "lease") rig.after(1_001);
        else if (end === "session") rig.apply(ending("s", 0));
        else rig.apply(withdrawing(first));

        assert.match(rig.who("k"), /^a/, end);
        rig.after(5_000);
        assert.match(rig.who("k"), /^a/, "it has no lease yet");
        const reply = rig.apply(confirming(asked, ["1"]));
        assert.equal(reply, [3_000], "there is nothing left to take over");
        assert.is(holds(rig, "k"), 1);
        rig.apply(ending("t", 0));
        rig.after(2_000);
        assert.match(rig.who("k"), /^a/, "it has the lease that it asked for");
        rig.after(1_001);
        assert.match(rig.who("k"), /^b? < $/);
      }
    }
  });

  test("repeating the final confirmation of a provisional grant adds only one hold", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    const asked = askingAll(["k"], "a", { ...OTHER, reentrant: true });
    rig.apply(asked);
    assert.is(rig.apply(confirming(asked, ["1"])), 2);
    assert.is(rig.apply(confirming(asked, ["1"])), 2);
    assert.is(holds(rig, "k"), 1);

    assert.equal(rig.apply(confirming(asked, ["1"], true)), [1_000]);
    assert.is(rig.apply(confirming(asked, ["1"], true)), 0);

    assert.is(holds(rig, "k"), 2);
  });

  test("confirming a provisional grant late does not override the session binding of a newer request", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    const asked = askingAll(["k"], "a", { ...OTHER, bind: true });
    rig.apply(asked, confirming(asked, ["1"]));
    rig.acquire("k", "a", { session: "new", bind: true, ttlMs: 0 });

    assert.equal(rig.apply(confirming(asked, ["1"], true)), [1_000]);
    rig.apply(ending("t", 0));
    assert.is(rig.who("k"), "a < ");
    rig.apply(ending("new", 0));
    assert.is(rig.who("k"), " < ");
  });

  test("a provisional request that replaces another one applies its own binding", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 50 });
    const [first, second] = [{ session: "s" }, { session: "t", bind: true, ttlMs: 0 }].map((who) =>
      askingAll(["k"], "a", { provisional: true, ...who }),
    ) as [LockAcquireAllOperation, LockAcquireAllOperation];
    rig.apply(first, second, confirming(first, ["1"]), confirming(second, ["1"]));
    rig.acquire("k", "a");
    rig.after(51);

    assert.equal(rig.apply(confirming(second, ["1"], true)), [-1]);
    rig.apply(ending("s", 0));
    assert.is(rig.who("k"), "a < ");
    rig.apply(ending("t", 0));
    assert.is(rig.who("k"), " < ", "it is not held for ever");
  });

  test("confirming a reentrant hold fails if the lock's binding has changed meanwhile", () => {
    for (const last of [false, true]) {
      const rig = new LockRig();
      rig.acquire("k", "a", { bind: true });
      const asked = askingAll(["k"], "a", { provisional: true, bind: true, reentrant: true });
      rig.apply(asked);
      if (last) assert.is(rig.apply(confirming(asked, ["1"])), 2);
      rig.acquire("k", "a", { session: "new" });

      assert.is(rig.apply(confirming(asked, ["1"], last)), 0);

      if (!last) assert.is(rig.apply(withdrawing(asked)), 1);
      assert.is(holds(rig, "k"), 1);
      assert.is(rig.machine.inspect.sessionCount, 0);
      rig.after(1_001);
      assert.is(rig.who("k"), " < ");
    }
  });

  test("confirming a provisional grant overrides a session binding that was made while it waited for other groups", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    const asked = askingAll(["k"], "a", OTHER);
    rig.apply(asked);
    rig.acquire("k", "a", { session: "new", bind: true, ttlMs: 0 });

    rig.apply(confirming(asked, ["1"]), confirming(asked, ["1"], true));

    rig.apply(ending("new", 0));
    assert.is(rig.who("k"), "a < ");
  });

  test("a release or mode change cancels the owner's provisional request", () => {
    for (const how of ["release", "mode"]) {
      for (const mode of MODES.slice(0, 2)) {
        const rig = new LockRig();
        rig.acquire("k", "a", mode);
        const asked = askingAll(["k"], "a", { ...OTHER, ...mode });
        rig.apply(asked);
        if (how === "release") rig.apply(releasing("k", "a"));
        else rig.acquire("k", "a", mode === SHARED ? {} : SHARED);

        assert.is(rig.apply(confirming(asked, ["1"])), 0);
        assert.is(rig.who("k"), how === "release" ? " < " : "a < ");
        assert.is(rig.machine.inspect.sessionCount, 0);
      }
    }
  });

  test("losing one key of a request does not prevent the confirmation of the others", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.acquire("l", "a");
    const asked = askingAll(["k", "l"], "a", { ...OTHER, reentrant: true });
    rig.apply(asked, confirming(asked, ["1", "2"]), releasing("k", "a"));

    assert.is(rig.apply(confirming(asked, ["1", "2"], true)), 0);
    assert.is(holds(rig, "l"), 2);
    assert.is(rig.machine.inspect.sessionCount, 0);
  });

  test("a request lookup returns all of its keys, including one that its owner already held", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { session: "s", bind: true, ttlMs: 0 });
    const asked = askingAll(["j", "k"], "a", OTHER);
    const reply = rig.apply(asked);

    const found = stateOf(rig.machine, asked);

    assert.equal(typeof found === "object" ? found.reply : found, reply);
  });
});

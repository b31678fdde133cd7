/** A client that has received a grant can rely on it, whichever request produced the grant. */
import * as assert from "uvu/assert";
import { PERMITS_ABOVE_LIMIT } from "../../../src/machine/error-replies.ts";
import type { Asker } from "../../../src/machine/locks/lock-operation.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { set } from "../machine-fixture.ts";
import {
  asking,
  askingAll,
  ending,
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
import { eventsOf } from "../../support/events.ts";

const ASYNC = { ...WAIT, async: true, claimMs: 50 } as const;
const BOUND = { bind: true, ttlMs: 0 } as const;

/** Withdraws a request, as when its client disconnects. */
function withdrawing({ session, node, boot, request }: Asker): Operation {
  return { kind: "lock-withdraw", session, node, boot, request };
}

suite("machine/locks/told", (test) => {
  test("a ticket counts as claimed once its owner has received the grant in another reply [L4] [L10]", () => {
    for (const how of ["acquire", "all", "renew", "again", "share"]) {
      const rig = new LockRig();
      const ticket = rig.acquire("k", "a", ASYNC);
      if (how === "acquire") rig.acquire("k", "a");
      else if (how === "all") rig.apply(askingAll(["k"], "a"));
      else if (how === "renew") rig.apply(renewing("k", "a", 1_000));
      else if (how === "share") rig.acquire("k", "a", SHARED);
      else rig.acquire("k", "a", ASYNC);

      rig.after(51);

      assert.is(rig.who("k"), "a < ", how);
      const state = field(rig.apply({ kind: "lock-ticket", ticket: Number(ticket) }), "state");
      assert.is(state, "claimed", how);
    }
  });

  test("a provisional grant becomes final once another request of its owner receives it [L4]", () => {
    for (const how of ["acquire", "bind", "renew", "share"]) {
      const rig = new LockRig();
      const asked = askingAll(["k"], "a", { provisional: true, session: "old" });
      rig.apply(asked);
      if (how === "acquire") rig.acquire("k", "a", { session: "new" });
      else if (how === "bind") rig.acquire("k", "a", { ...BOUND, session: "new" });
      else if (how === "share") rig.acquire("k", "a", { ...SHARED, session: "new" });
      else rig.apply(renewing("k", "a", 1_000));

      assert.is(rig.apply(withdrawing(asked)), 0);
      rig.apply(ending("old", 0));
      assert.is(rig.who("k"), "a < ", how);
      rig.apply(ending("new", 0));
      assert.is(rig.who("k"), how === "bind" ? " < " : "a < ", how);
    }
  });

  test("a second provisional request leaves the grant provisional [L4]", () => {
    const rig = new LockRig();
    const asked = { provisional: true, session: "s" };
    rig.apply(askingAll(["k"], "a", asked));
    rig.apply(askingAll(["k"], "a", asked));

    rig.apply(ending("s", 0));
    assert.is(rig.who("k"), " < ");
  });

  test("withdrawing a request does not release a lock that was renewed since [L4] [L7]", () => {
    const rig = new LockRig();
    const asked = asking("k", "a");
    rig.apply(asked, renewing("k", "a", 1_000));

    assert.is(rig.apply(withdrawing(asked)), 0);
    assert.is(rig.who("k"), "a < ");
  });

  test("an upgrade can still be withdrawn after a renewal without a token [L5] [L7]", () => {
    for (const token of ["", "2"]) {
      const rig = new LockRig();
      rig.acquire("k", "a", SHARED);
      const upgrade = asking("k", "a");
      rig.apply(upgrade, renewing("k", "a", 1_000, token));

      rig.apply(withdrawing(upgrade));
      assert.is(rig.info("k", "mode"), token === "" ? "shared" : "exclusive");
      assert.is(rig.who("k"), "a < ");
    }
  });

  test("an unclaimed ticket does not release a lock that its owner took with SET [L10]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    const ticket = rig.acquire("k", "b", ASYNC);
    rig.apply(set("k", "b", { expireMode: "after", expireMs: 1_000 }));
    rig.after(51);

    assert.is(rig.who("k"), "b < ");
    const state = field(rig.apply({ kind: "lock-ticket", ticket: Number(ticket) }), "state");
    assert.is(state, "claimed");
  });

  test("repeating a BIND request on a new connection binds the lock to that connection [L9]", () => {
    for (const mode of [{}, SHARED, permits(1, 2)]) {
      const rig = new LockRig();
      rig.acquire("k", "a", { ...BOUND, ...mode, session: "old" });
      rig.apply(ending("old", 10));
      rig.after(5);
      assert.equal(rig.acquire("k", "a", { ...BOUND, ...mode, session: "new" }), ["1", -1, 1]);

      rig.after(1_000);
      assert.is(rig.who("k"), "a < ", "the old connection has ended");
      rig.apply(ending("new", 0));
      assert.is(rig.who("k"), " < ", "the new one as well");
    }
  });

  test("a repeated LOCK.ACQUIREALL binds all of its keys to the new connection [L9]", () => {
    const rig = new LockRig();
    rig.apply(askingAll(["k", "l"], "a", { ...BOUND, session: "old" }));
    rig.apply(askingAll(["k", "l"], "a", { ...BOUND, session: "new" }));

    rig.apply(ending("old", 0));
    assert.equal([rig.who("k"), rig.who("l")], ["a < ", "a < "]);
    rig.apply(ending("new", 0));
    assert.equal([rig.who("k"), rig.who("l")], [" < ", " < "]);
  });

  test("a request without BIND from another connection turns a bound lock into a lease [L9]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...BOUND, session: "old" });
    assert.equal(rig.acquire("k", "a", { session: "new", ttlMs: 500 }), ["1", 500, 1]);

    rig.apply(ending("old", 0));
    assert.is(rig.who("k"), "a < ");
    rig.after(501);
    assert.is(rig.who("k"), " < ");
  });

  test("a lease that its owner asks to bind ends with the connection, too [L9]", () => {
    for (const taken of ["set", "lock"]) {
      const rig = new LockRig();
      if (taken === "set") rig.apply(set("k", "a", { expireMode: "after", expireMs: 1_000 }));
      else rig.acquire("k", "a", { session: "s" });
      assert.equal(rig.acquire("k", "a", { ...BOUND, session: "s" }), ["1", 1_000, 1]);

      rig.apply(ending("s", 0));
      assert.is(rig.who("k"), " < ", taken);
    }
  });

  test("a lock stays bound if the same connection repeats its request without BIND [L9]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...BOUND, session: "s" });
    assert.equal(rig.acquire("k", "a", { session: "s" }), ["1", -1, 1]);

    rig.apply(ending("s", 0));
    assert.is(rig.who("k"), " < ");
  });

  test("REENTRANT counts in every mode, and for several keys [L4]", () => {
    for (const mode of [{}, SHARED, permits(1, 2)]) {
      const rig = new LockRig();
      const terms = { ...mode, reentrant: true };
      rig.acquire("k", "a", terms);
      rig.after(100);
      assert.equal(rig.acquire("k", "a", { ...terms, ttlMs: 2_000 }), ["1", 2_000, 2]);

      assert.is(rig.release("k", "a"), 1);
      assert.is(rig.who("k"), "a < ");
      assert.is(rig.release("k", "a"), 1);
      assert.is(rig.who("k"), " < ");
    }
    const rig = new LockRig();
    for (let round = 0; round < 2; round += 1) {
      rig.apply(askingAll(["k", "l"], "a", { reentrant: true }));
    }
    rig.apply(releasing("k", "a"), releasing("l", "a"));
    assert.equal([rig.who("k"), rig.who("l")], ["a < ", "a < "]);
  });

  test("a holder's repeated request ignores options that changed after its grant [L4]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", permits(2, 5));
    rig.acquire("l", "a", { ttlMs: 1_000 });
    rig.apply(withOptions("k", { limit: 3 }), withOptions("l", { maxTtlMs: 10 }));

    assert.equal(rig.acquire("k", "a", permits(2, 5)), ["1", 1_000, 1]);
    assert.equal(rig.acquire("l", "a", { ttlMs: 1_000 }), ["2", 1_000, 1]);
    assert.match(textOf(rig.acquire("k", "b", permits(4, 5))), "ERR more permits");
  });

  test("LIMIT overrides the limits of old and new clients until it is removed [L6]", () => {
    const rig = new LockRig();
    rig.acquire("k", "old-1", permits(1, 2));
    assert.match(textOf(rig.acquire("k", "new-1", permits(1, 4))), "LIMITDIFFERS ");

    rig.apply(withOptions("k", { limit: 3 }));
    assert.equal(rig.acquire("k", "new-1", permits(1, 4)), ["2", 1_000, 1]);
    assert.equal(rig.acquire("k", "old-2", permits(1, 2)), ["3", 1_000, 1]);
    assert.is(rig.acquire("k", "new-2", permits(1, 4)), null);

    rig.apply(withOptions("k", { limit: 0 }));
    assert.match(textOf(rig.acquire("k", "old-3", permits(1, 2))), "LIMITDIFFERS ");
    assert.is(rig.acquire("k", "new-2", permits(1, 3)), null);
  });

  test("below feature level 18, a request must name the LIMIT", () => {
    const rig = new LockRig({ level: 17 });
    rig.apply(withOptions("k", { limit: 3 }));
    assert.match(textOf(rig.acquire("k", "a", permits(1, 2))), "LIMITDIFFERS ");
  });

  test("a waiter gets an error if LIMIT drops below the permits that it requested [L6]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", permits(4, 5));
    rig.acquire("k", "b", { ...permits(4, 5), ...WAIT });
    rig.acquire("k", "c", { ...permits(1, 5), ...WAIT });
    assert.is(rig.who("k"), "a < b c", "c does not pass b");
    rig.apply(withOptions("k", { limit: 3 }));

    assert.equal(rig.answers(), [`of b: ${PERMITS_ABOVE_LIMIT.text}`]);
    assert.is(rig.who("k"), "a < c");
    rig.release("k", "a");
    assert.is(rig.who("k"), "c < ");
  });

  test("a multi-key waiter gets an error if one key's LIMIT drops below its permits [L6]", () => {
    for (const keys of [["k"], ["j", "k"]]) {
      const rig = new LockRig();
      rig.acquire("k", "a", permits(3, 3));
      rig.apply(askingAll(keys, "b", { ...permits(3, 3), ...WAIT }));
      rig.acquire("k", "c", { ...permits(1, 3), ...WAIT });
      rig.apply(withOptions("k", { limit: 2 }));

      assert.equal(rig.answers(), [`of b: ${PERMITS_ABOVE_LIMIT.text}`]);
      rig.release("k", "a");
      assert.equal([rig.who("j"), rig.who("k")], [" < ", "c < "]);
    }
  });

  test("every change to a holder in LOCK.INFO notifies the lock's watchers", () => {
    for (const mode of [{}, SHARED, permits(1, 2)]) {
      const rig = new LockRig();
      const asked = { ...mode, session: "s" };
      const changes: (() => void)[] = [
        () => rig.acquire("k", "a", asked),
        () => rig.acquire("k", "a", { ...asked, reentrant: true }),
        () => rig.acquire("k", "a", { ...asked, reentrant: true, ttlMs: 2_000 }),
        () => rig.release("k", "a"),
        () => rig.release("k", "a"),
        () => rig.acquire("k", "a", { ...asked, ...BOUND, session: "other" }),
        () => rig.apply(renewing("k", "a", 3_000)),
        () => rig.apply(releasing("k", "a", "", true)),
      ];
      for (const [step, change] of changes.entries()) {
        change();
        assert.ok(eventsOf(rig.machine, "lock-changed").length > 0, `step ${step}`);
      }
      const ticket = rig.acquire("k", "a", { ...asked, ...ASYNC });
      const claimer = { session: "t", node: 1, boot: 1, request: 9, address: "10.0.0.2:1" };
      rig.apply({ kind: "lock-ticket", ticket: Number(ticket), claimer });
      assert.ok(
        eventsOf(rig.machine, "lock-changed").length > 0,
        "a claim shows who has claimed it",
      );
    }
  });
});

/** LOCK.ACQUIREALL takes several keys atomically. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { suite } from "../../support/suite.ts";
import { lock, set } from "../machine-fixture.ts";
import { askingAll, LockRig, permits, SHARED, stateOf, textOf, WAIT } from "./lock-rig.ts";

suite("machine/locks/several-keys", (test) => {
  test("LOCK.ACQUIREALL grants all keys or none", () => {
    const rig = new LockRig();
    rig.acquire("y", "b");

    assert.is(rig.apply(askingAll(["x", "y"], "a")), null);
    assert.is(rig.who("x"), " < ");
    rig.release("y", "b");
    assert.equal(rig.apply(askingAll(["x", "y"], "a", { ttlMs: 70 })), [
      [
        ["x", "2"],
        ["y", "3"],
      ],
      70,
    ]);
  });

  test("a multi-key request cannot upgrade a lock with several shared holds [L5]", () => {
    const rig = new LockRig();
    rig.acquire("x", "a", SHARED);
    rig.acquire("x", "a", { ...SHARED, reentrant: true });

    const refusal = textOf(rig.apply(askingAll(["x", "y"], "a")));
    assert.match(refusal, /^ERR the owner holds the lock 2 times/);
    rig.release("x", "a");
    assert.is(rig.who("x"), "a < ", "one hold is left");
    assert.equal(rig.apply(askingAll(["x", "y"], "a")), [
      [
        ["x", "2"],
        ["y", "3"],
      ],
      1_000,
    ]);
  });

  test("a multi-key request skips the queue of a key that its owner holds", () => {
    for (const mode of [{}, SHARED]) {
      const rig = new LockRig();
      rig.acquire("x", "a", mode);
      rig.acquire("x", "b", WAIT);

      assert.equal(rig.apply(askingAll(["x", "y"], "a", mode)), [
        [
          ["x", "1"],
          ["y", "2"],
        ],
        1_000,
      ]);
      assert.equal([rig.who("x"), rig.who("y")], ["a < b", "a < "]);
    }
  });

  test("a multi-key request waits only for the keys that its owner does not hold", () => {
    const counted = permits(1, 1);
    const modes = [
      { mode: {}, others: {} },
      { mode: SHARED, others: {} },
      { mode: counted, others: counted },
    ];
    for (const { mode, others } of modes) {
      const rig = new LockRig();
      rig.acquire("x", "a", mode);
      rig.acquire("x", "c", { ...others, ...WAIT });
      rig.acquire("y", "b", others);
      rig.apply(askingAll(["x", "y"], "a", { ...mode, ...WAIT }));
      assert.equal([rig.who("x"), rig.who("y")], ["a < c a", "b < a"]);

      rig.release("y", "b");

      assert.equal([rig.who("x"), rig.who("y")], ["a < c", "a < "]);
      const [granted] = rig.outcomes.at(-1)?.reply as readonly Reply[];
      assert.equal(granted, [
        ["x", "1"],
        ["y", "3"],
      ]);
    }
  });

  test("a multi-key request does not overtake waiters for the keys that its owner lacks", () => {
    const rig = new LockRig();
    rig.acquire("x", "a");
    rig.acquire("x", "c", WAIT);
    rig.acquire("y", "b");
    rig.acquire("y", "d", WAIT);
    rig.apply(askingAll(["x", "y"], "a", WAIT));

    rig.release("y", "b");
    assert.equal([rig.who("x"), rig.who("y")], ["a < c a", "d < a"]);
    rig.release("y", "d");
    assert.equal([rig.who("x"), rig.who("y")], ["a < c", "a < "]);
  });

  test("a multi-key waiter does not block readers of a key that it already shares", () => {
    const rig = new LockRig();
    rig.acquire("x", "a", SHARED);
    rig.acquire("y", "b");
    rig.apply(askingAll(["x", "y"], "a", { ...SHARED, ...WAIT }));

    assert.ok(Array.isArray(rig.acquire("x", "c", SHARED)), "at once");
    rig.acquire("x", "d", WAIT);
    rig.release("x", "c");
    assert.is(rig.who("x"), "a < a d", "who writes waits for the holder");

    rig.release("x", "a");
    assert.is(rig.who("x"), " < a d", "which stands in line again");
  });

  test("a multi-key waiter that loses a held key queues for it in arrival order", () => {
    const ends = [
      (rig: LockRig) => rig.release("x", "a"),
      (rig: LockRig) => rig.after(1_001),
      (rig: LockRig) => rig.apply({ kind: "lock-break", db: 0, key: "x", reason: "", address: "" }),
    ];
    for (const end of ends) {
      const rig = new LockRig();
      rig.acquire("x", "a");
      rig.acquire("y", "b", { ttlMs: 5_000 });
      rig.acquire("x", "c", WAIT);
      rig.apply(askingAll(["x", "y"], "a", WAIT));
      rig.acquire("x", "d", WAIT);

      end(rig);
      assert.is(rig.who("x"), "c < a d");
      rig.release("y", "b");
      assert.equal([rig.who("x"), rig.who("y")], ["c < a d", " < a"]);
      rig.release("x", "c");
      assert.equal([rig.who("x"), rig.who("y")], ["a < d", "a < "]);
    }
  });

  test("a multi-key waiter is granted when its owner takes the missing key with SET", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.acquire("x", "c", WAIT);
    rig.apply(askingAll(["x", "y"], "a", WAIT));

    rig.apply(set("x", "a"));

    assert.equal([rig.who("x"), rig.who("y")], ["a < c", "a < "]);
  });

  test("a multi-key waiter is granted when another request of its owner gets the missing key", () => {
    for (const mode of [{}, SHARED]) {
      const rig = new LockRig();
      rig.acquire("x", "b");
      rig.apply(askingAll(["x"], "a", { ...mode, ...WAIT }));
      rig.acquire("x", "c", WAIT);
      rig.apply(askingAll(["x", "y"], "a", { ...mode, ...WAIT }));

      rig.release("x", "b");

      assert.equal([rig.who("x"), rig.who("y")], ["a < c", "a < "]);
    }
  });

  test("a multi-key upgrade is queued after existing waiters", () => {
    const rig = new LockRig();
    rig.acquire("x", "a", SHARED);
    rig.acquire("x", "c", WAIT);
    rig.acquire("y", "b");
    rig.apply(askingAll(["x", "y"], "a", WAIT));

    rig.release("y", "b");

    assert.equal([rig.who("x"), rig.who("y")], ["a < c a", " < a"]);
  });

  test("a reentrant multi-key grant adds a hold to an already held key, and extends its lease", () => {
    const rig = new LockRig();
    rig.acquire("x", "a", { reentrant: true });
    rig.acquire("x", "c", WAIT);
    rig.acquire("y", "b");
    rig.apply(askingAll(["x", "y"], "a", { ...WAIT, reentrant: true, ttlMs: 1_200 }));
    rig.after(300);

    rig.release("y", "b");

    assert.equal(rig.outcomes.at(-1)?.reply, [
      [
        ["x", "1"],
        ["y", "3"],
      ],
      1_200,
    ]);
    rig.release("x", "a");
    assert.is(rig.who("x"), "a < c", "it is held once more");
  });

  test("a multi-key waiter reserves all of its keys, and gets them atomically", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.apply(askingAll(["x", "y"], "a", WAIT));

    assert.is(rig.acquire("y", "c"), null, "reserved");
    assert.is(rig.apply(lock("y", "c", 10)), null);
    rig.acquire("y", "d", WAIT);
    assert.is(rig.who("y"), " < a d");
    rig.release("x", "b");

    assert.equal([rig.who("x"), rig.who("y")], ["a < ", "a < d"]);
    const [outcome] = rig.outcomes;
    assert.equal(outcome?.reply, [
      [
        ["x", "2"],
        ["y", "3"],
      ],
      1_000,
    ]);
  });

  test("a multi-key waiter is granted only when it is first in every queue", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.acquire("y", "c");
    rig.acquire("y", "d", WAIT);
    rig.apply(askingAll(["x", "y"], "a", WAIT));
    rig.release("x", "b");
    assert.is(rig.who("x"), " < a");

    rig.release("y", "c");
    assert.equal([rig.who("x"), rig.who("y")], [" < a", "d < a"]);
    rig.release("y", "d");
    assert.equal([rig.who("x"), rig.who("y")], ["a < ", "a < "]);
  });

  test("a multi-key waiter cannot take a free key that an earlier waiter has reserved", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.acquire("z", "b");
    rig.apply(askingAll(["y", "z"], "first", WAIT), askingAll(["x", "y"], "second", WAIT));

    rig.release("x", "b");

    assert.equal([rig.who("x"), rig.who("y")], [" < second", " < first second"]);
    rig.release("z", "b");
    assert.equal([rig.who("y"), rig.who("x")], ["first < second", " < second"]);
  });

  test("when a multi-key wait times out, the next waiters for its free keys are granted", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.apply(askingAll(["x", "y", "z"], "a", { waitMs: 5 }));
    rig.acquire("y", "c", WAIT);
    rig.acquire("z", "d", WAIT);

    rig.after(6);

    assert.equal([rig.who("y"), rig.who("z")], ["c < ", "d < "]);
  });

  test("a shared multi-key request is granted together with other readers", () => {
    const rig = new LockRig();
    rig.acquire("x", "b", SHARED);
    assert.ok(Array.isArray(rig.apply(askingAll(["x", "y"], "a", SHARED))));
    assert.equal([rig.who("x"), rig.who("y")], ["b+a < ", "a < "]);
  });

  test("withdrawing a multi-key request releases nothing after the owner has repeated it", () => {
    const rig = new LockRig();
    rig.apply(set("x", "a"));
    const asked = askingAll(["x", "y"], "a");
    assert.ok(Array.isArray(rig.apply(asked)));
    assert.ok(Array.isArray(rig.apply(askingAll(["x", "y"], "a"))), "again");

    const { session, node, boot, request } = asked;
    assert.is(rig.apply({ kind: "lock-withdraw", session, node, boot, request }), 0);
    assert.equal([rig.who("x"), rig.who("y")], ["a < ", "a < "]);
  });

  test("withdrawing a multi-key request releases all of its keys", () => {
    const rig = new LockRig();
    const asked = askingAll(["x", "y"], "a");
    rig.apply(asked);
    rig.acquire("y", "b", WAIT);
    const { session, node, boot, request } = asked;
    const found = stateOf(rig.machine, asked);
    assert.is(typeof found === "object" && found.keys, 2);

    assert.is(rig.apply({ kind: "lock-withdraw", session, node, boot, request }), 1);

    assert.equal([rig.who("x"), rig.who("y")], [" < ", "b < "]);
    assert.is(stateOf(rig.machine, asked), "unknown");
  });

  test("one key with an incompatible mode fails the whole request", () => {
    const rig = new LockRig();
    rig.acquire("y", "b", permits(1, 2));

    assert.match(textOf(rig.apply(askingAll(["x", "y"], "a", WAIT))), "WRONGTYPE ");
    assert.is(rig.machine.inspect.waiterCount, 0);
  });

  test("a shared multi-key request is rejected if its owner holds one key exclusively", () => {
    const rig = new LockRig();
    rig.acquire("y", "a");

    assert.match(
      textOf(rig.apply(askingAll(["x", "y"], "a", { ...SHARED, ...WAIT }))),
      "ERR the owner holds one",
    );
    assert.is(rig.machine.inspect.waiterCount, 0);
    assert.equal([rig.who("x"), rig.who("y")], [" < ", "a < "]);
  });

  test("waiting for a reserved key adds an edge to the wait-for graph", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.apply(askingAll(["x", "y"], "a", WAIT));
    rig.acquire("y", "b", WAIT);

    const edges = rig.read({ kind: "lock-edges", count: 10, waiters: [] }) as unknown[][];
    assert.equal(
      edges.map(([, key, , , owner, holder]) => [key, owner, holder]),
      [
        ["x", "a", "b"],
        ["y", "b", "a"],
      ],
    );
  });
});

/** LOCK.ACQUIREALL takes several keys atomically. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { suite } from "../../support/suite.ts";
import { lock, set } from "../machine-fixture.ts";
import { askingAll, LockRig, permits, SHARED, stateOf, textOf, WAIT } from "./lock-rig.ts";

suite("machine/locks/several-keys", (test) => {
  test("all are granted or none is", () => {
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

  test("what is shared and held several times does not become exclusive with others [L5]", () => {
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

  test("who holds one of them needs not wait for those who wait for that", () => {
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

  test("who holds one of them waits for the others alone, whoever waits for that one", () => {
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

  test("it does not pass those who wait for the others", () => {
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

  test("it holds up nobody who would share with it what it holds", () => {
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

  test("who loses meanwhile what it holds stands in line for that, at its place", () => {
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

  test("who comes to hold meanwhile what it lacks has its turn", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.acquire("x", "c", WAIT);
    rig.apply(askingAll(["x", "y"], "a", WAIT));

    rig.apply(set("x", "a"));

    assert.equal([rig.who("x"), rig.who("y")], ["a < c", "a < "]);
  });

  test("so it has by one request what another one waits for", () => {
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

  test("who reads one of them and would write all stands behind those who wait", () => {
    const rig = new LockRig();
    rig.acquire("x", "a", SHARED);
    rig.acquire("x", "c", WAIT);
    rig.acquire("y", "b");
    rig.apply(askingAll(["x", "y"], "a", WAIT));

    rig.release("y", "b");

    assert.equal([rig.who("x"), rig.who("y")], ["a < c a", " < a"]);
  });

  test("its turn is worth to what it holds what asking again is", () => {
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

  test("who waits for several holds up each of them, and gets them in one step", () => {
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

  test("it is granted only when it is the first for each of them", () => {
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

  test("a key that is free but reserved for another one is not for it", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.acquire("z", "b");
    rig.apply(askingAll(["y", "z"], "first", WAIT), askingAll(["x", "y"], "second", WAIT));

    rig.release("x", "b");

    assert.equal([rig.who("x"), rig.who("y")], [" < second", " < first second"]);
    rig.release("z", "b");
    assert.equal([rig.who("y"), rig.who("x")], ["first < second", " < second"]);
  });

  test("when its wait is over those behind it are granted, at every key", () => {
    const rig = new LockRig();
    rig.acquire("x", "b");
    rig.apply(askingAll(["x", "y", "z"], "a", { waitMs: 5 }));
    rig.acquire("y", "c", WAIT);
    rig.acquire("z", "d", WAIT);

    rig.after(6);

    assert.equal([rig.who("y"), rig.who("z")], ["c < ", "d < "]);
  });

  test("readers of several keys come in together with other readers", () => {
    const rig = new LockRig();
    rig.acquire("x", "b", SHARED);
    assert.ok(Array.isArray(rig.apply(askingAll(["x", "y"], "a", SHARED))));
    assert.equal([rig.who("x"), rig.who("y")], ["b+a < ", "a < "]);
  });

  test("what the owner holds already is part of it, and is not given back with the request", () => {
    const rig = new LockRig();
    rig.apply(set("x", "a"));
    const asked = askingAll(["x", "y"], "a");
    assert.ok(Array.isArray(rig.apply(asked)));
    assert.ok(Array.isArray(rig.apply(askingAll(["x", "y"], "a"))), "again");

    const { session, node, boot, request } = asked;
    assert.is(rig.apply({ kind: "lock-withdraw", session, node, boot, request }), 0);
    assert.equal([rig.who("x"), rig.who("y")], ["a < ", "a < "]);
  });

  test("a withdrawn request gives all of it back", () => {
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

  test("one key that does not go with the mode refuses all", () => {
    const rig = new LockRig();
    rig.acquire("y", "b", permits(1, 2));

    assert.match(textOf(rig.apply(askingAll(["x", "y"], "a", WAIT))), "WRONGTYPE ");
    assert.is(rig.machine.inspect.waiterCount, 0);
  });

  test("who has one of the keys alone cannot share all: it would wait for itself", () => {
    const rig = new LockRig();
    rig.acquire("y", "a");

    assert.match(
      textOf(rig.apply(askingAll(["x", "y"], "a", { ...SHARED, ...WAIT }))),
      "ERR the owner holds one",
    );
    assert.is(rig.machine.inspect.waiterCount, 0);
    assert.equal([rig.who("x"), rig.who("y")], [" < ", "a < "]);
  });

  test("two that wait for each other's place are both edges of the search for deadlocks", () => {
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

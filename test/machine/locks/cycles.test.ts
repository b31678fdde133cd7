/** Wait-for edges of overlapping multi-key requests must reveal every cycle. */
import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { lock } from "../machine-fixture.ts";
import { asking, askingAll, LockRig, permits, SHARED, WAIT, withOptions } from "./lock-rig.ts";

/** `owner -> holder at key` of each edge. */
function edgesOf(rig: LockRig, count = 1_000): string[] {
  const edges = rig.read({ kind: "lock-edges", count, waiters: [] }) as unknown[][];
  return edges.map(
    ([, key, , , owner, holder]) => `${String(owner)} -> ${String(holder)} at ${String(key)}`,
  );
}

suite("machine/locks/cycles", (test) => {
  test("a waiter inherits the blockers of a compatible waiter ahead of it", () => {
    const rig = new LockRig();
    rig.acquire("y", "h");
    rig.apply(askingAll(["x", "y"], "a", { ...SHARED, ...WAIT }));
    rig.acquire("x", "b", { ...SHARED, ...WAIT });

    assert.equal(edgesOf(rig), ["a -> h at y", "b -> h at y"]);
  });

  test("compatible waiters inherit blockers even if two queues order them differently", () => {
    const rig = new LockRig();
    rig.apply(withOptions("x", { policy: "priority" }));
    rig.acquire("y", "reads", SHARED);
    rig.acquire("y", "other", SHARED);
    rig.acquire("y", "reads", WAIT);
    rig.apply(askingAll(["x", "y"], "low", { ...SHARED, ...WAIT, priority: 5 }));
    rig.apply(askingAll(["x", "y"], "high", { ...SHARED, ...WAIT, priority: 9 }));

    assert.equal(edgesOf(rig), [
      "reads -> other at y",
      "low -> reads at y",
      "low -> high at x",
      "high -> reads at y",
      "high -> low at y",
    ]);
  });

  test("two compatible waiters that are queued in opposite orders wait for each other", () => {
    const rig = new LockRig();
    rig.apply(withOptions("x", { policy: "priority" }));
    rig.acquire("x", "h", { ttlMs: 5 });
    rig.apply(askingAll(["x", "y"], "low", { ...SHARED, ...WAIT }));
    rig.apply(askingAll(["x", "y"], "high", { ...SHARED, ...WAIT, priority: 9 }));

    rig.after(6);

    assert.equal([rig.who("x"), rig.who("y")], [" < high low", " < low high"]);
    assert.equal(edgesOf(rig), ["low -> high at x", "high -> low at y"]);
  });

  test("three compatible waiters can form a cycle, which excludes waiters queued after them", () => {
    const rig = new LockRig();
    const reads = { ...SHARED, ...WAIT };
    for (const key of ["x", "y"]) rig.apply(withOptions(key, { policy: "priority" }));
    for (const key of ["x", "y", "z"]) rig.acquire(key, "h", { ttlMs: 5 });
    rig.apply(askingAll(["z", "x"], "a", reads));
    rig.apply(askingAll(["x", "y"], "b", { ...reads, priority: 1 }));
    rig.apply(askingAll(["y", "z"], "c", { ...reads, priority: 2 }));
    rig.acquire("x", "d", reads);

    rig.after(6);

    assert.equal([rig.who("x"), rig.who("y"), rig.who("z")], [" < b a d", " < c b", " < a c"]);
    assert.equal(edgesOf(rig), ["a -> b at x", "b -> c at y", "c -> a at z"]);
  });

  test("an owner that is queued after a waiter for its own lock forms a cycle with that waiter", () => {
    const rig = new LockRig();
    rig.acquire("x", "h", { ttlMs: 5 });
    rig.apply(lock("y", "b", 1_000));
    rig.apply(askingAll(["x", "y"], "a", { ...SHARED, ...WAIT }));
    rig.acquire("x", "b", { ...SHARED, ...WAIT });
    rig.after(6);

    assert.equal([rig.who("x"), rig.who("y")], [" < a b", "b < a"]);
    assert.equal(edgesOf(rig), ["a -> b at y", "b -> a at x"]);
  });

  test("a request has no wait-for edge at a key that its owner holds", () => {
    const rig = new LockRig();
    rig.acquire("x", "a");
    rig.acquire("y", "b");
    rig.acquire("x", "c", WAIT);
    rig.apply(askingAll(["x", "y"], "a", WAIT));
    rig.acquire("x", "d", WAIT);
    assert.equal(edgesOf(rig), ["c -> a at x", "a -> b at y", "d -> a at x", "d -> c at x"]);

    rig.apply(askingAll(["x", "y"], "b", WAIT));

    assert.equal(edgesOf(rig).slice(-2), ["b -> a at x", "b -> d at x"], "a cycle through y");
  });

  test("requests that share a queue position count as one waiter, and get DEADLOCK together", () => {
    const rig = new LockRig();
    rig.acquire("x", "a");
    rig.acquire("y", "b");
    rig.acquire("y", "c", WAIT);
    const asked = ["first", "second", "third"].map((session) =>
      asking("y", "a", { ...WAIT, session }),
    );
    rig.apply(...asked, asking("x", "b", WAIT), asking("y", "a", { ...WAIT, session: "last" }));
    assert.is(rig.who("y"), "b < c a a a a");
    const edges = rig.read({ kind: "lock-edges", count: 10, waiters: [] }) as unknown[][];
    assert.equal(edgesOf(rig), ["c -> b at y", "a -> b at y", "a -> c at y", "b -> a at x"]);

    const waiter = Number(edges[1]?.[2]);
    assert.is(rig.apply({ kind: "lock-victim", look: 0, waiter, cycle: ["a", "b", "a"] }), 1);

    const sessions = ["first", "second", "third", "last"];
    assert.equal(
      rig.answers(),
      sessions.map((session) => `${session}: DEADLOCK a -> b -> a`),
    );
    assert.equal([rig.who("x"), rig.who("y")], ["a < b", "b < c"]);
  });

  test("a semaphore waiter has edges only to the holders and waiters whose permits it needs", () => {
    const rig = new LockRig();
    rig.acquire("k", "one", permits(1, 4));
    rig.acquire("k", "three", permits(3, 4));
    rig.acquire("k", "a", { ...permits(2, 4), ...WAIT });
    rig.acquire("k", "b", { ...permits(1, 4), ...WAIT });
    rig.acquire("k", "c", { ...permits(4, 4), ...WAIT });

    assert.equal(edgesOf(rig), [
      "a -> three at k",
      "b -> three at k",
      "c -> one at k",
      "c -> three at k",
      "c -> b at k",
      "c -> a at k",
    ]);
  });

  test("the edges of a long chain of requests are computed in bounded time", () => {
    const rig = new LockRig({ limits: { expiredPerEntryMax: 100_000 } });
    const count = 4_000;
    const numbers = Array.from({ length: count }, (_, number) => number);
    rig.apply(...numbers.map((number) => asking(`k${number}`, "h", { ttlMs: 5 })));
    rig.apply(...numbers.map((number) => withOptions(`k${number}`, { policy: "priority" })));
    rig.acquire(`k${count}`, "h");
    rig.apply(
      ...numbers.map((number) => {
        const keys = [`k${number}`, `k${number + 1}`];
        return askingAll(keys, `w${number}`, { ...SHARED, ...WAIT, priority: number });
      }),
    );
    assert.is(edgesOf(rig, 20_000).length, 20_000, "each waits for all that are in front");

    rig.after(6);

    const edges = edgesOf(rig, count - 1);
    assert.is(edges.length, count - 1);
    assert.is(edges[0], `w0 -> h at k${count}`);
    assert.is(edges.at(-1), `w${count - 2} -> h at k${count}`);
  });
});

/** Lock queues: waiters are served in order and are never overtaken. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { lookUpOperation, requestStates } from "../../../src/machine/locks/find-request.ts";
import { giveUpOperation } from "../../../src/machine/locks/release.ts";
import { suite } from "../../support/suite.ts";
import { copy, lock, many, mset, rename, set } from "../machine-fixture.ts";
import {
  asking,
  ending,
  field,
  LockRig,
  releasing,
  SHARED,
  textOf,
  WAIT,
  withOptions,
} from "./lock-rig.ts";

suite("machine/locks/queue", (test) => {
  test("waiters are granted in the order in which they came [L2]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    for (const owner of ["b", "c", "d"]) rig.acquire("k", owner, WAIT);
    assert.is(rig.who("k"), "a < b c d");

    for (const owner of ["a", "b", "c"]) rig.release("k", owner);

    assert.is(rig.who("k"), "d < ");
    assert.equal(rig.answers(), ["of b: granted", "of c: granted", "of d: granted"]);
  });

  test("the outcome of a wait names the request and what it was granted", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    const asked = asking("k", "b", { ...WAIT, node: 3, boot: 7 });
    rig.apply(asked);
    rig.release("k", "a");

    assert.equal(rig.outcomes, [
      {
        kind: "wait-ended",
        group: 0,
        index: 3,
        position: 6,
        session: "of b",
        node: 3,
        boot: 7,
        request: asked.request,
        ticket: 0,
        reply: ["2", 1_000, 1],
        elsewhere: false,
        endsMs: 0,
      },
    ]);
  });

  test("consecutive readers are granted together, up to the first writer [L2]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    for (const owner of ["b", "c"]) rig.acquire("k", owner, { ...SHARED, ...WAIT });
    rig.acquire("k", "d", WAIT);
    rig.acquire("k", "e", { ...SHARED, ...WAIT });

    rig.release("k", "a");

    assert.is(rig.who("k"), "b+c < d e");
  });

  test("POLICY PRIORITY grants the highest priority first, and 10 s of waiting add one to the priority [L2]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 1_000_000 });
    rig.acquire("k", "low", { waitMs: 1_000_000, priority: 0 });
    rig.pass(5_000);
    rig.acquire("k", "high", { waitMs: 1_000_000, priority: 1 });
    rig.pass(90_000);
    rig.acquire("k", "late", { waitMs: 1_000_000, priority: 9 });
    assert.is(rig.who("k"), "a < low high late", "first come, first served");

    rig.apply(withOptions("k", { policy: "priority" }));
    assert.is(rig.who("k"), "a < high low late", "95 s later is too late for any priority");
    rig.apply(withOptions("k", { policy: "fifo" }));
    assert.is(rig.who("k"), "a < low high late");
  });

  test("a newcomer never passes a waiter, however it asks [L2]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ...SHARED });
    rig.acquire("k", "b", WAIT);
    assert.is(rig.acquire("k", "c", SHARED), null);

    // Inside the script the lock is briefly free. Even then, the script's SET NX must not overtake the waiter.
    rig.acquire("free", "a");
    rig.acquire("free", "b", WAIT);
    const attempts = [
      lock("free", "x", 10),
      set("free", "x", { when: "nx", answer: "integer" }),
      mset({ free: "x" }, true),
      rename("other", "free", true),
      copy("other", "free"),
    ];
    for (const attempt of attempts) {
      rig.apply(set("other", "o"));
      const steps = [many("delete", "free"), attempt];
      const reply = rig.evaluate(steps) as unknown[];
      assert.ok(reply[1] === null || reply[1] === 0, attempt.kind);
      assert.is(rig.who("free"), "b < ", attempt.kind);
      rig.apply(releasing("free", "b"));
      rig.acquire("free", "a");
      rig.acquire("free", "b", WAIT);
    }
  });

  test("a wait lasts through its deadline, and is never granted after it [L3] [L13]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 20 });
    rig.acquire("k", "b", { waitMs: 20 });

    assert.is(rig.machine.inspect.nextDeadlineMs(), rig.nowMs + 20);
    rig.after(20);
    assert.is(rig.who("k"), "a < b");
    rig.after(1);
    assert.is(rig.who("k"), " < ");
    assert.equal(rig.answers(), ["of b: null"]);
  });

  test("a release skips a waiter that has timed out [L3]", () => {
    const rig = new LockRig({ limits: { expiredPerEntryMax: 0 } });
    rig.acquire("k", "a");
    rig.acquire("k", "b", { waitMs: 5 });
    rig.acquire("k", "c", { waitMs: 50 });
    rig.pass(6);

    rig.release("k", "a");

    assert.is(rig.who("k"), "c < ");
    assert.equal(rig.answers(), ["of b: null", "of c: granted"]);
  });

  test("waiters whose time is over do not keep a newcomer out", () => {
    const rig = new LockRig({ limits: { expiredPerEntryMax: 0 } });
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "b", { waitMs: 5 });
    rig.pass(6);

    assert.equal(rig.acquire("k", "c", SHARED), ["2", 1_000, 1]);
  });

  test("a reconnected owner keeps its queue position, and its old request gets an error [L4]", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.acquire("k", "b", { waitMs: 50 });
    rig.acquire("k", "c", WAIT);

    rig.apply(ending("of b", 500));
    rig.acquire("k", "b", { waitMs: 90, session: "anew" });

    assert.is(rig.who("k"), "a < b c");
    assert.equal(rig.answers(), ["of b: cancelled"]);
    rig.after(51).release("k", "a");
    assert.equal(rig.answers(), ["anew: granted"]);
  });

  test("requests of one owner over two open connections wait side by side, and are granted together", () => {
    for (const mode of [{ bind: true }, SHARED]) {
      const rig = new LockRig();
      rig.acquire("k", "a");
      rig.acquire("k", "b", { ...mode, ...WAIT });
      rig.acquire("k", "c", WAIT);
      // A request that its client has abandoned arrives late, and is then withdrawn.
      const late = asking("k", "b", { ...mode, ...WAIT, session: "late" });
      const { session, node, boot, request } = late;
      rig.apply(late, { kind: "lock-withdraw", session, node, boot, request });
      assert.is(rig.who("k"), "a < b c");

      rig.acquire("k", "b", { ...mode, ...WAIT, session: "anew" });
      assert.is(rig.who("k"), "a < b b c");
      assert.equal(rig.answers(), []);
      rig.release("k", "a");
      assert.equal(rig.answers(), ["anew: granted", "of b: granted"]);
      rig.apply(ending("anew", 0));
      assert.is(rig.who("k"), "b < c");
      rig.release("k", "b");
      assert.is(rig.who("k"), "c < ");
    }
  });

  test("an owner's parallel requests share one queue position, and count as one", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    for (const session of ["late", "anew"]) rig.acquire("k", "b", { ...WAIT, session });
    rig.acquire("k", "c", WAIT);
    rig.acquire("k", "d", WAIT);
    const first = (count: number): string[] => {
      const queue = rig.read({ kind: "lock-queue", db: 0, key: "k", count });
      return (Array.isArray(queue) ? (queue as readonly Reply[]) : []).map(
        (waiter) => `${String(field(waiter, "owner"))} ${String(field(waiter, "position"))}`,
      );
    };

    assert.equal(first(1), ["b 1", "b 1"]);
    assert.equal(first(2), ["b 1", "b 1", "c 2"]);
    assert.equal(first(9), ["b 1", "b 1", "c 2", "d 3"]);
  });

  test("an owner's new request with a shorter wait replaces its older one", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.acquire("k", "b", WAIT);
    rig.acquire("k", "c", WAIT);
    rig.acquire("k", "b", { waitMs: 1, session: "anew" });

    assert.equal([rig.who("k"), rig.answers()], ["a < b c", ["of b: cancelled"]]);
    rig.pass(2).apply();
    assert.equal([rig.who("k"), rig.answers()], ["a < c", ["anew: null"]]);
  });

  test("an owner has at most 16 parallel requests in a queue, and the oldest is dropped", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    for (let number = 1; number <= 18; number += 1) {
      rig.acquire("k", "b", { ...WAIT, session: `s${number}` });
    }
    assert.is(rig.who("k"), `a <${" b".repeat(16)}`);
    assert.equal(rig.answers(), ["s1: cancelled", "s2: cancelled"]);
  });

  test("an owner may wait to read and to write at once", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.acquire("k", "b", { ...SHARED, ...WAIT });
    rig.acquire("k", "b", WAIT);
    assert.is(rig.who("k"), "a < b b");
    rig.release("k", "a");
    assert.is(rig.who("k"), "b < ");
    assert.is(rig.info("k", "mode"), "exclusive");
  });

  test("MAXWAITERS rejects new waiters, but not a repeated request", () => {
    const rig = new LockRig();
    rig.apply(withOptions("k", { maxWaiters: 2 }));
    rig.acquire("k", "a");
    for (const owner of ["b", "c"]) rig.acquire("k", owner, WAIT);

    assert.match(textOf(rig.acquire("k", "d", WAIT)), "QUEUEFULL ");
    assert.is(textOf(rig.acquire("k", "c", WAIT)), "QUEUED");
    assert.is(rig.acquire("k", "d"), null);
  });

  test("a withdrawal removes a waiter, or releases a grant that no other request has received", () => {
    const rig = new LockRig();
    const first = asking("k", "a");
    const second = asking("k", "b", WAIT);
    const { session, node, boot } = first;
    const withdraw = (request: number, of = session): unknown =>
      rig.apply({ kind: "lock-withdraw", session: of, node, boot, request });
    rig.apply(first, second, asking("k", "c", WAIT));

    assert.is(withdraw(second.request, second.session), 1);
    assert.is(rig.who("k"), "a < c");
    assert.is(withdraw(first.request + 1_000), 0);
    assert.is(withdraw(first.request), 1);
    assert.is(rig.who("k"), "c < ");
    assert.equal(rig.answers(), ["of c: granted"]);
    rig.apply(asking("k", "c"));
    assert.is(withdraw(second.request + 1, "of c"), 0, "asked again, it is nobody's request");
    assert.is(rig.who("k"), "c < ");
  });

  test("the victim of a deadlock is refused if it still waits, and the cycle is shown", () => {
    const rig = new LockRig();
    rig.apply(asking("x", "a"), asking("y", "b"));
    rig.acquire("y", "a", WAIT);
    rig.acquire("x", "b", WAIT);
    const edges = rig.read({ kind: "lock-edges", count: 10, waiters: [] }) as unknown[][];
    assert.equal(
      edges.map(([, key, , , owner, holder, token]) => [key, owner, holder, token]),
      [
        ["y", "a", "b", "2"],
        ["x", "b", "a", "1"],
      ],
    );
    const waiter = Number(edges[1]?.[2]);
    const victim = { kind: "lock-victim", look: 0, waiter, cycle: ["b", "a", "b"] } as const;

    assert.is(rig.apply(victim), 1);

    assert.equal(rig.answers(), ["of b: DEADLOCK b -> a -> b"]);
    assert.is(rig.apply(victim), 0);
    const [shown] = rig.read({ kind: "lock-deadlocks" }) as unknown as {
      entries: [string, unknown][];
    }[];
    assert.equal(new Map(shown?.entries).get("cycle"), ["b", "a", "b"]);
  });

  test("the choice of a deadlock victim is ignored once a newer search has begun", () => {
    const rig = new LockRig();
    rig.apply(asking("x", "a"), { kind: "lock-look", look: 5 });
    rig.acquire("x", "b", WAIT);
    const [edge] = rig.read({ kind: "lock-edges", count: 10, waiters: [] }) as unknown[][];
    const victim = {
      kind: "lock-victim",
      waiter: Number(edge?.[2]),
      cycle: ["b", "a", "b"],
    } as const;

    assert.is(rig.apply({ kind: "lock-look", look: 5 }), 0, "a number counts once");
    assert.is(rig.apply({ kind: "lock-look", look: 4 }), 0);
    assert.is(rig.apply({ kind: "lock-look", look: 6 }), 1);
    assert.is(rig.apply({ ...victim, look: 5 }), 0);
    assert.is(rig.who("x"), "a < b");
    assert.is(rig.apply({ ...victim, look: 6 }), 1);
  });

  test("a long queue is in order, and each owner is found in it", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    const names = Array.from({ length: 300 }, (_, index) => `w${index}`);
    rig.apply(...names.map((owner) => asking("k", owner, WAIT)));
    rig.apply(asking("k", "w299", { waitMs: 77 }));
    assert.is(rig.who("k"), `a < ${names.join(" ")}`);
    assert.is(rig.machine.inspect.waiterCount, 300);

    for (const owner of ["a", ...names.slice(0, 299)]) rig.release("k", owner);

    assert.is(rig.who("k"), "w299 < ");
  });

  test("giving up a wait also ends the owner's parallel requests, but a disconnect does not", () => {
    const rig = new LockRig();
    rig.acquire("k", "x");
    const silent = asking("k", "a", { ...WAIT, session: "silent" });
    const live = asking("k", "a", { ...WAIT, session: "live", node: 2 });
    rig.apply(silent);
    rig.acquire("k", "b", WAIT);
    rig.apply(live);
    assert.is(rig.who("k"), "x < a a b");

    assert.is(rig.apply(giveUpOperation({ ...live, kind: "lock-withdraw" })), 1);
    assert.is(rig.who("k"), "x < b");
    assert.equal(rig.answers(), ["silent: cancelled"]);

    // Closing a connection removes only that connection's waiter.
    rig.apply(silent);
    rig.apply(live);
    rig.apply({ ...silent, kind: "lock-withdraw" });
    assert.is(rig.who("k"), "x < b a");
  });

  test("looking up a request stays fast when its session has 10,000 requests", () => {
    const count = 10_000;
    const timeOf = (sessionOf: (at: number) => string): number => {
      const rig = new LockRig();
      const all = Array.from({ length: count }, (_, at) =>
        asking(`k${at % 50}`, `o${at}`, { ...WAIT, session: sessionOf(at) }),
      );
      rig.apply(...all);
      const { node, boot } = asking("k", "o");
      const question = lookUpOperation({ node, boot }, all.slice(50));
      const times = [1, 2, 3].map(() => {
        const began = performance.now();
        const states = requestStates(rig.machine.read(question, { nowMs: 0, wallMs: 0 }));
        assert.ok(states.every((state) => state === "waiting"));
        return performance.now() - began;
      });
      return Math.min(...times);
    };

    const alone = timeOf((at) => `s${at}`);
    const together = timeOf(() => "s");

    assert.ok(together < 20 * alone, `${together} ms, and ${alone} ms alone`);
  });
});

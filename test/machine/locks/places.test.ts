/** The queue places of clients that poll with SET NX [L18]. */
import * as assert from "uvu/assert";
import { NX_PLACE_KEPT_MS, NX_TURN_MS_MAX, VALUE_BYTES_MAX } from "../../../src/base/limits.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { isQueued } from "../../../src/machine/replies/results.ts";
import { suite } from "../../support/suite.ts";
import { askingAll, field, permits, SHARED, WAIT, withOptions } from "./lock-rig.ts";
import { runFleet } from "./polling-fleet.ts";
import { attempt, PollingRig } from "./polling-rig.ts";

/** Returns a rig in which the key is held, and a client with each value has tried twice to take it. */
function contended(values: readonly string[], retryMs = 100): PollingRig {
  const rig = new PollingRig(0);
  rig.poll("holder");
  for (const value of values) rig.poll(value);
  rig.wait(retryMs);
  for (const value of values) rig.poll(value);
  return rig;
}

suite("machine/locks/places", (test) => {
  test("a free lock is reserved for the first polling client, which takes it with its next attempt", () => {
    const rig = contended(["a", "b"]);
    rig.acquire("k", "native", WAIT);
    rig.run("del k");
    assert.equal(
      [rig.run("get k"), rig.poll("new"), rig.poll("b"), rig.poll("a")],
      [null, false, false, true],
    );
    rig.run("del k");
    assert.ok(rig.poll("b"));
    rig.run("del k");
    assert.is(rig.who("k"), "native < new");
  });

  test("the events report all attempts of a polling client as one wait", () => {
    const rig = contended(["a"]);
    rig.run("del k");
    rig.after(30).poll("a");
    const events = rig.events.filter(({ owner, kind }) => owner === "a" && kind !== "rejected");
    assert.equal(
      events.map(({ kind, waitedMs }) => `${kind} ${waitedMs}`),
      ["queued null", "acquired 130"],
    );
  });

  test("a client that tries once keeps nobody from the lock or the queue, and is forgotten", () => {
    const rig = contended([]);
    rig.poll("once");
    rig.run("del k");
    assert.instance(rig.acquire("k", "semaphore", permits(1, 2)), Array);
    rig.release("k", "semaphore");
    assert.ok(rig.poll("other"));
    rig.wait(NX_PLACE_KEPT_MS + 1);
    assert.is(rig.places(), "");
    rig.poll("once");
    rig.apply(withOptions("k", { maxWaiters: 1 }));
    assert.ok(isQueued(rig.acquire("k", "native", WAIT)));
    assert.is(rig.who("k"), "other < native");
  });

  test("a free lock whose queued clients have all stopped polling is shown as free", () => {
    const info = { kind: "lock-info", db: 0, key: "k" } as const;
    const rig = contended(["a"]);
    rig.run("del k");
    assert.is(field(rig.read(info), "mode"), "exclusive");
    rig.wait(NX_TURN_MS_MAX + 1);
    assert.is(rig.places(), "a:idle");
    assert.is(field(rig.read(info), "mode"), "free");

    assert.is(field(rig.apply(info), "mode"), "free");
  });

  test("any number of absent polling clients or failed nodes delay a waiter by less than 700 ms", () => {
    const values = Array.from({ length: 50 }, (_, index) => `v${index}`);
    for (const isBlocked of [false, true]) {
      const rig = contended(values, 500);
      for (const value of isBlocked ? values : []) rig.apply(attempt(value, 2_000));
      rig.acquire("k", "native", WAIT);
      rig.run("del k");
      rig.wait(699);
      assert.is(rig.run("get k"), "native");
    }
  });

  test("a polling client that misses its reservation of the lock regains its queue position", () => {
    const rig = contended(["a", "b", "c"], 300);
    rig.run("del k");
    rig.wait(NX_TURN_MS_MAX + 1);
    assert.equal(
      [rig.poll("b"), rig.poll("a"), rig.places()],
      [true, false, "a:expected c:expected"],
    );
  });

  test("no lock is reserved for a client that retries slowly", () => {
    const rig = contended(["slow"], 1_000);
    rig.run("del k");
    assert.ok(rig.poll("other"));
  });

  test("workers with the same value share a queue position between attempts, but blocked attempts are woken singly", () => {
    const rig = contended(["1", "1", "1"]);
    assert.is(rig.places(), "1:expected");
    const [first, second] = [attempt("1", 50), attempt("1", 50)];
    rig.apply(first, second);
    rig.run("del k");
    assert.equal([rig.places(), rig.run("set k 1 nx px 1000")], ["1:called 1:blocked", null]);
    assert.instance(rig.apply(first), Array);
  });

  test("a client's SET NX attempts together block for at most a quarter of the TTL", () => {
    const rig = contended([]);
    const blocks = [1, 2, 3].map(() => {
      const reply = rig.apply(attempt("a", 60, 400));
      rig.wait(41);
      const state = [isQueued(reply), rig.places()];
      rig.wait(40);
      return state;
    });
    assert.equal(blocks, [
      [true, "a:blocked"],
      [true, "a:expected"],
      [false, "a:expected"],
    ]);
  });

  test("a transaction that is rolled back does not consume a polling client's queue position", () => {
    const rig = contended(["a"]);
    rig.run("del k");
    assert.ok(
      isError(rig.run("set k a nx px 1000", `hset h field ${"x".repeat(VALUE_BYTES_MAX)}`)),
    );
    assert.equal(
      [rig.places(), rig.run("set k a nx px 1000"), rig.places()],
      ["a:offered", OK, ""],
    );
  });

  test("a polling client between attempts cannot cause a deadlock between readers, or through its other keys", () => {
    const rig = new PollingRig(0);
    rig.acquire("k", "reader", SHARED);
    rig.acquire("held", "worker");
    for (const session of ["nx-first", "nx-second"]) {
      rig.after(10).poll("writer");
      rig.apply(askingAll(["held", "free"], "both", { session }));
    }
    assert.instance(rig.acquire("k", "second", SHARED), Array);
    assert.instance(rig.acquire("free", "worker"), Array);
  });

  test("the queue positions of polling clients add no edges to the wait-for graph", () => {
    assert.equal(contended(["a", "b"]).read({ kind: "lock-edges", count: 100, waiters: [] }), []);
  });

  const redlock = {
    workers: 20,
    waitMs: 50,
    retryMs: [100, 300],
    attempts: 11,
    durationMs: 15_000,
  } as const;

  test("20 workers with the retry settings of redlock get similar shares", () => {
    const grants = runFleet({ ...redlock, holdMs: 20 }, "shares");
    assert.ok(Math.max(...grants) <= 1.5 * Math.min(...grants), grants.join());
  });

  test("the lock stays in use although the first clients in line keep giving up", () => {
    const total = runFleet({ ...redlock, holdMs: 300 }, "giving up").reduce((a, b) => a + b);
    assert.ok(total * 300 >= 0.7 * redlock.durationMs, `${total} grants`);
  });
});

/** The queued form of SET NX, and how it differs from LOCK.ACQUIRE [L16]. */
import * as assert from "uvu/assert";
import type { LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import { nxSessionId } from "../../../src/machine/locks/polling/nx-request.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { upgraded } from "../frozen-rig.ts";
import {
  asking,
  askingAll,
  LockRig,
  permits,
  SHARED,
  textOf,
  WAIT,
  withOptions,
} from "./lock-rig.ts";

/** Queues requests at a feature level that grants them directly. `places.test.ts` covers those of today. */
function withoutPlaces(...operations: readonly Operation[]): LockRig {
  return upgraded(new LockRig(), { level: 9 }, (old) => void old.apply(...operations));
}

/** Builds a queued SET NX request. `name` identifies it in `LockRig.answers`. */
function nx(key: string, value: string, name = value): LockAcquireOperation {
  return asking(key, value, { ...WAIT, session: nxSessionId(name) });
}

function set(key: string, value: string): Operation {
  const expiry = { expireMode: "after", expireMs: 1_000 } as const;
  return {
    kind: "set",
    db: 0,
    key,
    value,
    when: "always",
    compare: "",
    ...expiry,
    answer: "status",
  };
}

function del(key: string): Operation {
  return { kind: "delete", db: 0, keys: [key] };
}

function withdrawal({ session, node, boot, request }: LockAcquireOperation): Operation {
  return { kind: "lock-withdraw", session, node, boot, request };
}

suite("machine/locks/nx-requests", (test) => {
  test("queued SET NX requests with the holder's value are granted one at a time", () => {
    const rig = withoutPlaces(set("k", "1"), nx("k", "1", "a"), nx("k", "1", "b"));
    assert.equal([rig.who("k"), rig.answers()], ["1 < 1 1", []]);
    rig.apply(del("k"));
    assert.equal(rig.answers(), ["nx-a: granted"]);
    rig.after(1_001);
    assert.equal(rig.answers(), ["nx-b: granted"]);
  });

  test("a queued NX request for several keys waits for a key that has its own value", () => {
    const rig = withoutPlaces(
      set("a", "1"),
      set("b", "other"),
      askingAll(["a", "b"], "1", { ...WAIT, session: nxSessionId("all") }),
    );
    rig.apply(del("b"));
    assert.equal(rig.answers(), []);
    rig.apply(del("a"));
    assert.equal(rig.answers(), ["nx-all: granted"]);
  });

  test("LOCK.ACQUIRE with the same owner neither replaces nor joins a queued SET NX", () => {
    const rig = new LockRig();
    rig.apply(set("k", "holder"), nx("k", "me"));
    rig.acquire("k", "between", WAIT);
    rig.acquire("k", "me", WAIT);
    assert.equal([rig.who("k"), rig.answers()], ["holder < me between me", []]);
  });

  test("a queued SET NX waits for readers, including one with its value, but not for a semaphore", () => {
    const rig = withoutPlaces(asking("rw", "me", SHARED), nx("rw", "me"));
    assert.equal(rig.answers(), []);
    rig.release("rw", "me");
    assert.equal(rig.answers(), ["nx-me: granted"]);
    rig.acquire("semaphore", "other", permits(1, 2));
    assert.match(textOf(rig.apply(nx("semaphore", "me"))), /^WRONGTYPE/);
  });

  test("withdrawing a queued SET NX removes the waiter, or reports its grant without releasing it", () => {
    const [first, second] = [nx("k", "first"), nx("k", "second")];
    const rig = withoutPlaces(set("k", "holder"), first, second);
    rig.apply(del("k"));
    assert.is(rig.apply(withdrawal(second)), 1);
    // Withdrawing the request still returns its grant after the lock was renewed.
    rig.apply(set("k", "first"));
    assert.instance(rig.apply(withdrawal(first)), Array);
    assert.is(rig.who("k"), "first < ");
    rig.apply(del("k"));
    assert.is(rig.apply(withdrawal(first)), 0);
  });

  test("the lease starts with the grant, and MAXTTL does not shorten it", () => {
    const rig = withoutPlaces(
      set("k", "holder"),
      withOptions("k", { maxTtlMs: 10 }),
      nx("k", "me"),
    );
    rig.after(500).apply(del("k"));
    assert.is(rig.read({ kind: "ttl", db: 0, key: "k", unit: "ms", absolute: false }), 1_000);
  });

  test("queued SET NX requests add no edges to the wait-for graph", () => {
    const rig = new LockRig();
    rig.apply(set("a", "1"), set("b", "worker"), nx("b", "1"));
    rig.acquire("a", "worker", WAIT);
    rig.acquire("b", "late", WAIT);
    const edges = rig.read({ kind: "lock-edges", count: 100, waiters: [] }) as unknown[][];
    const pairs = edges.map(([, , , , owner, holder]) => `${String(owner)} -> ${String(holder)}`);
    assert.equal(pairs, ["worker -> 1", "late -> worker"]);
  });
});

/** The pre-check for wait cycles must never miss a deadlock, and should rarely give a false positive. */
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import type { WaitParties } from "../../src/group/wait-suspects.ts";
import {
  countFronts,
  findSuspects,
  mayBeDeadlocked,
  mergeFronts,
} from "../../src/group/wait-suspects.ts";
import { suite } from "../support/suite.ts";

function passesFilter(groups: readonly WaitParties[]): boolean {
  const fronts = mergeFronts(groups.map(countFronts));
  return mayBeDeadlocked(groups.map((group) => findSuspects(group, fronts)));
}

/** Each lock's holder and its waiters, in queue order. */
type Locks = readonly { readonly holder: string | null; readonly queue: readonly string[] }[];

/** The owners in `several` wait for multiple locks with one request. */
function groupOf(locks: Locks, several: ReadonlySet<string> = new Set()): WaitParties {
  return {
    visitFronts: (visit) => {
      for (const { holder, queue } of locks) {
        const [first] = queue;
        if (first === undefined) continue;
        visit(0, first);
        if (holder !== null) visit(0, holder);
      }
    },
    visitWaiting: (visit) => {
      for (const { queue } of locks) {
        for (const [place, owner] of queue.entries()) {
          const isSeveral = several.has(owner);
          const holdsOne =
            isSeveral && locks.some((lock) => lock.holder === owner && lock.queue.includes(owner));
          if (!visit(0, owner, place === 0 && !isSeveral, holdsOne)) return;
        }
      }
    },
  };
}

/**
 * Simulates exclusive single-lock requests, where a holder releases its locks unless it is waiting. Returns the
 * deadlocked state, or null if all requests were granted.
 */
function untilStill(locks: Locks): Locks | null {
  let left = locks;
  for (;;) {
    const waiting = new Set(left.flatMap(({ queue }) => queue));
    const next = left.map(({ holder, queue }) => {
      if (holder !== null && waiting.has(holder)) return { holder, queue };
      const [first = null, ...rest] = queue;
      return { holder: first, queue: rest };
    });
    if (next.every(({ queue }) => queue.length === 0)) return null;
    const moved = next.some(({ queue }, at) => queue.length !== left[at]?.queue.length);
    if (!moved) return left;
    left = next;
  }
}

suite("group/wait-suspects", (test) => {
  test("the deadlock pre-check flags every deadlocked set of locks", () => {
    const owner = fc.constantFrom("a", "b", "c", "d", "e");
    const lock = fc.record({ holder: owner, queue: fc.uniqueArray(owner, { maxLength: 4 }) });
    let still = 0;
    fc.assert(
      fc.property(fc.array(lock, { maxLength: 6 }), (drawn) => {
        const locks = drawn.map(({ holder, queue }) => ({
          holder,
          queue: queue.filter((one) => one !== holder),
        }));
        const left = untilStill(locks);
        if (left === null) return;
        still += 1;
        assert.ok(passesFilter(left.map((one) => groupOf([one]))));
      }),
      { numRuns: 2_000 },
    );
    assert.ok(still > 100, `only ${still} stood still`);
  });

  test("the deadlock pre-check ignores queues of owners that hold nothing, however long", () => {
    const queue = Array.from({ length: 100 }, (_, index) => `waiter ${index}`);
    assert.not(
      passesFilter([
        groupOf([
          { holder: "h", queue },
          { holder: "i", queue: ["x"] },
        ]),
      ]),
    );
  });

  test("a cycle is possible if two owners both hold and wait, but not if only one does", () => {
    const one = groupOf([
      { holder: "a", queue: ["b"] },
      { holder: "c", queue: ["a"] },
    ]);
    const two = groupOf([
      { holder: "d", queue: ["c"] },
      { holder: "a", queue: ["x"] },
    ]);
    assert.not(passesFilter([one]));
    assert.ok(passesFilter([one, two]));
  });

  test("an owner that waits for several free locks by one request may be in a cycle", () => {
    const locks = [
      { holder: null, queue: ["all", "x"] },
      { holder: "x", queue: ["all"] },
    ];
    assert.ok(passesFilter([groupOf(locks, new Set(["all"]))]));
  });

  test("the deadlock pre-check flags a multi-key request if it is queued after a waiter for its owner's lock", () => {
    const locks = [
      { holder: "all", queue: ["x", "all"] },
      { holder: "y", queue: ["all"] },
    ];
    assert.ok(passesFilter([groupOf(locks, new Set(["all"]))]));
    assert.not(passesFilter([groupOf(locks)]), "one request each goes on");
  });
});

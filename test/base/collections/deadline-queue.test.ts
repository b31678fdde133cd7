/** Compares the deadline queue with a sorted array. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { DeadlineQueue } from "../../../src/base/collections/deadline-queue.ts";
import { NOT_IN_HEAP } from "../../../src/base/collections/heap.ts";
import { suite } from "../../support/suite.ts";

interface Lease {
  deadlineMs: number;
  heapIndex: number;
  readonly id: number;
}

const compare = (a: Lease, b: Lease): number => a.deadlineMs - b.deadlineMs || a.id - b.id;

const change = fc.record({
  kind: fc.constantFrom("push", "push", "push", "expire", "remove", "renew"),
  at: fc.nat(1_000),
  ttlMs: fc.constantFrom(10, 10, 10, 10, 10, 0, 9, 500),
});

suite("base/deadline-queue", (test) => {
  test("the earliest deadline is first after any pushes, removals and renewals", () => {
    const changes = fc.array(change, { maxLength: 200, size: "max" });
    fc.assert(
      fc.property(changes, fc.constantFrom(2, 8, 64), (list, recentMax) => {
        const queue = new DeadlineQueue<Lease>(
          (a, b) => compare(a, b) < 0,
          (lease) => lease.deadlineMs,
          recentMax,
        );
        const leases: Lease[] = [];
        for (const [id, { kind, at, ttlMs }] of list.entries()) {
          const deadlineMs = (id >> 2) + ttlMs;
          const index = kind === "expire" ? 0 : at % Math.max(1, leases.length);
          const lease = leases[index];
          if (kind === "push" || lease === undefined) {
            const added = { deadlineMs, id, heapIndex: NOT_IN_HEAP };
            leases.push(added);
            queue.push(added);
          } else if (kind === "renew") {
            lease.deadlineMs = deadlineMs;
            queue.moved(lease);
          } else {
            leases.splice(index, 1);
            queue.remove(lease);
            assert.is(lease.heapIndex, NOT_IN_HEAP);
          }
          assert.is(queue.peek(), leases.sort(compare)[0] ?? null);
          assert.is(queue.size, leases.length);
        }
        for (const lease of leases) {
          assert.is(queue.peek(), lease);
          queue.remove(lease);
        }
        assert.is(queue.peek(), null);
      }),
    );
  });
});

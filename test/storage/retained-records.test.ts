/** Compares the index of retained log records with a naive reference model that scans everything. */
import * as assert from "uvu/assert";
import fc from "fast-check";
import type { AcceptedRecord } from "../../src/base/ports.ts";
import { RetainedRecords } from "../../src/storage/retained-records.ts";
import { suite } from "../support/suite.ts";
import { accepted } from "./support.ts";

const GROUPS = 3;

/** A record that a group still needs, and the segment that contains it. */
interface Needed {
  readonly record: AcceptedRecord;
  readonly segment: number;
}

suite("storage/retained-records", (test) => {
  test("a segment's needed records are those that no group has truncated, in any truncation order", () => {
    const step = fc.oneof(
      fc.record({
        turn: fc.array(fc.nat({ max: GROUPS - 1 }), { minLength: 1, maxLength: 6 }),
        roll: fc.boolean(),
        carry: fc.boolean(),
      }),
      fc.record({ cut: fc.nat({ max: GROUPS - 1 }), behind: fc.nat({ max: 5 }) }),
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
        const retained = new RetainedRecords();
        const twin = Array.from({ length: GROUPS }, (): Needed[] => []);
        const lastIndex = new Array<number>(GROUPS).fill(0);
        const cut = new Array<number>(GROUPS).fill(0);
        let segment = 1;
        const oldestOf = (): number | null => {
          const segments = twin.flat().map((needed) => needed.segment);
          return segments.length === 0 ? null : Math.min(...segments);
        };
        for (const next of steps) {
          if ("turn" in next) {
            if (next.roll) segment += 1;
            const oldest = oldestOf();
            if (next.roll && next.carry && oldest !== null) {
              retained.move(oldest, segment);
              for (const [group, needed] of twin.entries()) {
                const moved = needed.filter((entry) => entry.segment === oldest);
                needed.splice(0, moved.length);
                // A truncated record is not copied, even if it was retained behind one with a higher log index.
                const kept = moved.filter(({ record }) => record.index > (cut[group] ?? 0));
                needed.push(...kept.map(({ record }) => ({ record, segment })));
              }
            }
            for (const group of next.turn) {
              const record = accepted(group, (lastIndex[group] = (lastIndex[group] ?? 0) + 1));
              twin[group]?.push({ record, segment });
              retained.add(segment, [record]);
            }
          } else {
            const through = (lastIndex[next.cut] ?? 0) - next.behind;
            retained.cut(next.cut, through);
            cut[next.cut] = Math.max(cut[next.cut] ?? 0, through);
            const needed = twin[next.cut] ?? [];
            while ((needed[0]?.record.index ?? Infinity) <= through) needed.shift();
          }

          const left = twin.flat();
          assert.is(retained.oldestSegment, oldestOf());
          assert.equal(
            retained.oldestRecords(),
            left.filter((entry) => entry.segment === oldestOf()).map(({ record }) => record),
          );
          const bytes = left.reduce((sum, { record }) => sum + record.value.length + 20, 0);
          assert.is(retained.totalBytes, bytes);
        }
        lastIndex.forEach((index, group) => {
          retained.cut(group, index);
        });
        assert.is(retained.oldestSegment, null);
        assert.is(retained.totalBytes, 0);
      }),
      { numRuns: 100 },
    );
  });

  test("a record written out of order retains later records until it is truncated", () => {
    const retained = new RetainedRecords();
    retained.add(1, [accepted(0, 9), accepted(0, 2)]);
    retained.add(2, [accepted(0, 3)]);

    retained.cut(0, 5);
    const early = retained.oldestSegment;
    retained.cut(0, 9);

    assert.is(early, 1);
    assert.is(retained.oldestSegment, null);
  });

  test("a record for an already truncated log index is not retained", () => {
    const retained = new RetainedRecords();
    retained.cut(0, 5);
    retained.add(1, [accepted(0, 5)]);

    assert.is(retained.oldestSegment, null);
    assert.is(retained.bytes(0), 0);
  });

  test("the log's size grows with each record, and is zero once all are truncated", () => {
    const retained = new RetainedRecords();
    for (let index = 1; index <= 1_000; index++) retained.add(index, [accepted(1, index, 100)]);
    const full = retained.bytes(1);
    retained.cut(1, 500);
    const half = retained.bytes(1);
    retained.cut(1, 1_000);

    assert.ok(full >= 100_000 && full <= 150_000);
    assert.is(half * 2, full);
    assert.is(retained.bytes(1), 0);
    assert.is(retained.bytes(0), 0);
  });
});

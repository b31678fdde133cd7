/** The shortcuts by which a group finds the slot of an operation and the rows of a slot. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { hashSlot } from "../../src/base/slots/hash-slot.ts";
import { Prng } from "../../src/base/prng.ts";
import { KeyedRows } from "../../src/machine/keyspace/keyed-rows.ts";
import { needsGuard, slotsOf, soleSlotOf } from "../../src/machine/operations/table.ts";
import { suite } from "../support/suite.ts";
import { operation } from "../wire/samples.ts";

interface Row {
  readonly row: number;
  readonly key: string;
}

suite("machine/slot-lookup", (test) => {
  test("an operation with a sole slot has no other, and needs no guard", () => {
    let found = 0;
    const property = fc.property(operation, (one) => {
      if (soleSlotOf(one) < 0) return;
      found += 1;
      assert.equal([slotsOf(one), needsGuard(one)], [[soleSlotOf(one)], false]);
    });
    fc.assert(property, { numRuns: 1_000, seed: 1 });
    assert.ok(found > 20);
  });

  test("a search finds the rows in order, however far the index has got", () => {
    for (let seed = 0; seed < 30; seed += 1) {
      const random = new Prng(String(seed));
      const rows = new KeyedRows<Row>();
      const [live, removed]: [Row[], Row[]] = [[], []];
      for (let row = 1; row < 400; row += 1) {
        const action = random.below(10);
        if (action < 3) {
          const item = { row, key: random.pick(["a", "b"]) };
          rows.append(item);
          live.push(item);
        } else if (action < 6) {
          const [from, to] = action < 5 ? [live, removed] : [removed, live];
          for (const item of from.splice(random.below(from.length + 1), 1)) {
            rows[from === live ? "remove" : "insert"](item);
            to.push(item);
          }
        } else if (random.chance(9, 10)) rows.index(random.below(4));
        else {
          const found: Row[] = [];
          rows.visitBucket(hashSlot("a"), (item) => found.push(item));
          assert.equal(
            found,
            live.filter(({ key }) => key === "a").sort((a, b) => a.row - b.row),
          );
        }
      }
    }
  });

  test("new rows join the index only after a while, unless there are many", () => {
    const rows = new KeyedRows<Row>();
    for (let row = 1; row <= 5_000; row += 1) rows.append({ row, key: String(row) });
    const added = Array.from({ length: 200 }, () => rows.index(Infinity));
    assert.equal([added[0], added.reduce((sum, one) => sum + one)], [5_000 - 4_096, 5_000]);
  });
});

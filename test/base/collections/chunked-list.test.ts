/** Compares the chunked list with an array. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { CHUNK_ITEMS_MAX, ChunkedList } from "../../../src/base/collections/chunked-list.ts";
import { suite } from "../../support/suite.ts";

suite("base/chunked-list", (test) => {
  test("the list matches an array after random insertions and removals", () => {
    const step = fc.record({
      place: fc.double({ min: 0, max: 1, noNaN: true }),
      taken: fc.oneof(fc.nat(2), fc.nat(4 * CHUNK_ITEMS_MAX)),
      added: fc.oneof(fc.nat(2), fc.nat(4 * CHUNK_ITEMS_MAX)),
      /** Repeats an operation so that chunks fill up and become empty. */
      times: fc.oneof(fc.constant(1), fc.nat(2 * CHUNK_ITEMS_MAX)),
    });
    fc.assert(
      fc.property(fc.array(step, { maxLength: 10 }), (steps) => {
        const array: number[] = [];
        const list = new ChunkedList<number>();
        let next = 0;
        for (const { place, taken, added, times } of steps) {
          for (let time = 0; time < (taken + added > 4 ? 1 : times); time += 1) {
            const start = Math.round(place * (array.length + 1));
            const items = Array.from({ length: added }, () => next++);
            assert.equal(list.splice(start, taken, items), array.splice(start, taken, ...items));
          }
          const middle = Math.round(place * array.length);
          assert.is(list.length, array.length);
          assert.is(list.at(middle), array[middle]);
          assert.equal(list.slice(middle), array.slice(middle));
          assert.equal(list.slice(middle, middle + taken), array.slice(middle, middle + taken));
          assert.equal([...list], array);
        }
        const sorted = new ChunkedList(array.toSorted((a, b) => a - b));
        const limit = next / 2;
        assert.is(
          sorted.countWhile((item) => item < limit),
          array.filter((item) => item < limit).length,
        );
      }),
    );
  });

  test("out-of-range indexes select no items", () => {
    const list = new ChunkedList(["a", "b"]);
    assert.is(list.at(-1), undefined);
    assert.is(list.at(2), undefined);
    assert.equal(list.slice(5), []);
    assert.equal(new ChunkedList().slice(), []);
    assert.equal(list.splice(3, -1, []), []);
    assert.equal(list.splice(0, 5, []), ["a", "b"]);
    assert.is(list.length, 0);
  });
});

/** Compares the sequence map with a `Map`. */
import * as assert from "uvu/assert";
import fc from "fast-check";
import { SequenceMap } from "../../../src/base/collections/sequence-map.ts";
import { suite } from "../../support/suite.ts";

suite("base/sequence-map", (test) => {
  test("SequenceMap matches a Map, also for colliding keys and keys above 2^32", () => {
    const near = fc.nat({ max: 200 });
    const far = fc.nat({ max: 6 }).map((times) => times * 2 ** 30 + 5);
    const sequences = fc.array(fc.oneof({ arbitrary: near, weight: 4 }, far), {
      maxLength: 400,
      size: "max",
    });
    fc.assert(
      fc.property(sequences, fc.constantFrom(0, 2 ** 40 - 50), (steps, start) => {
        const map = new SequenceMap<number | undefined>();
        const twin = new Map<number, number | undefined>();
        for (const [index, step] of steps.entries()) {
          const sequence = start + step;
          assert.is(map.has(sequence), twin.has(sequence));
          assert.is(map.get(sequence), twin.get(sequence));
          const wasThere = twin.delete(sequence);
          map.delete(sequence);
          if (!wasThere) {
            const value = index % 5 === 0 ? undefined : index;
            map.add(sequence, value);
            twin.set(sequence, value);
          }
          assert.is(map.size, twin.size);
        }
        const ascending = (a: number, b: number): number => a - b;
        assert.equal(map.keys().sort(ascending), [...twin.keys()].sort(ascending));
      }),
    );
  });
});

/** Compares the collections for long names with `Map` and `Set`. */
import * as assert from "uvu/assert";
import fc from "fast-check";
import { HASHED_BYTES_MAX, NameMap, NameSet } from "../../../src/base/collections/name-map.ts";
import { suite } from "../../support/suite.ts";

const NAMES = [0, HASHED_BYTES_MAX, HASHED_BYTES_MAX + 1].flatMap((length) =>
  ["", "a", "b"].map((end) => end.padStart(length, "x")),
);

suite("base/name-map", (test) => {
  test("NameMap and NameSet match a Map, also during an iteration", () => {
    const action = fc.constantFrom("set", "set", "set", "delete", "delete", "next", "clear");
    const step = fc.tuple(action, fc.nat({ max: NAMES.length - 1 }));
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
        const [map, set, twin] = [new NameMap<number>(), new NameSet(), new Map<string, number>()];
        const [keys, twinKeys] = [map.keys(), twin.keys()];
        for (const [value, [verb, index]] of steps.entries()) {
          const name = NAMES[index] ?? "";
          const isPresent = twin.has(name);
          assert.equal([map.has(name), set.has(name)], [isPresent, isPresent]);
          assert.is(map.get(name), twin.get(name));
          if (verb === "set") {
            for (const each of [map, twin]) each.set(name, value);
            set.add(name);
          } else if (verb === "delete") {
            for (const each of [map, set, twin]) assert.is(each.delete(name), isPresent);
          } else if (verb === "clear") {
            for (const each of [map, set, twin]) each.clear();
          } else assert.equal(keys.next(), twinKeys.next());
          assert.equal([[...map], [...set]], [[...twin], [...twin.keys()]]);
          assert.equal([map.size, set.size], [twin.size, twin.size]);
        }
      }),
    );
  });
});

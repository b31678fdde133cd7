/** Sets of key slots, and the namespaces of databases. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { HASH_SLOTS, hashSlot } from "../../../src/base/slots/hash-slot.ts";
import {
  databasesOf,
  keySlot,
  KeySlots,
  namespaceOf,
  NAMESPACES,
} from "../../../src/base/slots/key-slots.ts";
import { STATE_DATABASES, TENANTS_DATABASE, USERS_DATABASE } from "../../../src/base/limits.ts";
import { suite } from "../../support/suite.ts";

const SOME = Array.from({ length: 24 }, (_, slot) => slot);

suite("base/key-slots", (test) => {
  test("union, intersection and difference match those of plain sets", () => {
    const property = fc.property(fc.subarray(SOME), fc.subarray(SOME), (left, right) => {
      const [one, other] = [KeySlots.of(left), KeySlots.of(right)];
      const where = (has: (a: boolean, b: boolean) => boolean) =>
        KeySlots.of(SOME.filter((slot) => has(left.includes(slot), right.includes(slot))));

      assert.equal(
        SOME.filter((slot) => one.has(slot)),
        left,
      );
      assert.is(one.size, left.length);
      assert.equal(
        one.union(other),
        where((a, b) => a || b),
      );
      assert.equal(
        one.intersection(other),
        where((a, b) => a && b),
      );
      assert.equal(
        one.without(other),
        where((a, b) => a && !b),
      );
    });
    fc.assert(property, { seed: 1 });
  });

  test("set operations, bounds and text agree across word and namespace boundaries", () => {
    const points = [0, 1, 2, NAMESPACES - 1].flatMap((namespace) =>
      [0, 1, 31, 32, 33, 95, HASH_SLOTS - 1].map((slot) => namespace * HASH_SLOTS + slot),
    );
    const anyBounds = fc
      .subarray([...points, KeySlots.ALL.size])
      .map((list) => list.slice(list.length % 2));
    const isIn = (bounds: readonly number[], slot: number) =>
      bounds.filter((bound) => bound <= slot).length % 2 === 1;
    const property = fc.property(anyBounds, anyBounds, (left, right) => {
      const [one, other] = [new KeySlots(left), new KeySlots(right)];
      const results = [one.union(other), one.intersection(other), one.without(other)];

      assert.equal([one.bounds, new KeySlots(one.text).bounds, one.first], [left, left, left[0]]);
      for (const slot of points) {
        const [a, b] = [isIn(left, slot), isIn(right, slot)];
        assert.equal(
          results.map((result) => result.has(slot)),
          [a || b, a && b, a && !b],
        );
      }
      for (const result of results) assert.is(result.text, new KeySlots(result.bounds).text);
    });
    fc.assert(property, { seed: 1 });
  });

  test("the stored text lists up to 256 ranges per run of namespaces, and is a bitmap beyond that", () => {
    const some = KeySlots.ofHashSlots(0, 99).union(KeySlots.of([512]));
    const everyOther = (length: number) => KeySlots.of(Array.from({ length }, (_, at) => 2 * at));
    const bitmap = `0:#${"55555555".repeat(16)}00000001${"00000000".repeat(495)}`;

    assert.equal([KeySlots.NONE.text, some.text], ["", "0:0-99,512 1-200:0-99"]);
    assert.match(everyOther(256).text, /^0:0,2,4,.*,510$/);
    assert.is(everyOther(257).text, bitmap);
    assert.equal(new KeySlots(bitmap).bounds, everyOther(257).bounds);
  });

  test("each database with keys belongs to one namespace, and a range of hash slots covers all namespaces", () => {
    const databases = Array.from({ length: NAMESPACES }, (_, one) => databasesOf(one));
    const slot = hashSlot("key");

    for (let db = 0; db < STATE_DATABASES; db += 1) {
      if (db === USERS_DATABASE || db === TENANTS_DATABASE) continue;
      assert.ok(databasesOf(namespaceOf(db)).includes(db));
      assert.ok(KeySlots.ofHashSlots(slot, slot).has(keySlot(db, "key")));
    }
    assert.is(databases.flat().length, STATE_DATABASES - 2);
    assert.equal(KeySlots.ofHashSlots(0, HASH_SLOTS - 1), KeySlots.ALL);
  });
});

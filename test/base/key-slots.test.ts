/** Sets of key slots, and the namespaces of databases. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { HASH_SLOTS, hashSlot } from "../../src/base/hash-slot.ts";
import {
  databasesOf,
  keySlot,
  KeySlots,
  namespaceOf,
  NAMESPACES,
} from "../../src/base/key-slots.ts";
import { STATE_DATABASES, TENANTS_DATABASE, USERS_DATABASE } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";

const SOME = Array.from({ length: 24 }, (_, slot) => slot);

suite("base/key-slots", (test) => {
  test("sets of slots are joined, cut and taken from one another as sets of numbers are", () => {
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

  test("each database with keys is in one namespace, and a range of hash slots in all", () => {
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

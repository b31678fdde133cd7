/** The keys of a migration, and the ACL patterns that leave them out. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { parseUsers } from "../../../src/cli/migrate/acl.ts";
import { LockKeys } from "../../../src/cli/migrate/lock-keys.ts";
import { matchesGlob } from "../../../src/machine/keyspace/glob.ts";
import "../../support/property-seed.ts";
import { suite } from "../../support/suite.ts";

const text = (minLength: number, maxLength: number) =>
  fc.string({ unit: fc.constantFrom(..."ab{}-]^\\*["), minLength, maxLength });
const range = fc
  .tuple(text(1, 3), fc.constantFrom("", "*"))
  .map(([name, end]) => name.replaceAll(/[\\*[]/g, "\\$&") + end);
const ranges = fc.array(range, { minLength: 1, maxLength: 3 });

suite("cli/migrate/lock-keys", (test) => {
  test("two fences in a row leave a user exactly the keys that belong to neither", () => {
    const keys = fc.array(text(1, 5), { minLength: 30, maxLength: 30 });
    const property = fc.property(
      ranges,
      ranges,
      fc.oneof(fc.constant("*"), range),
      keys,
      (one, other, own, names) => {
        const fences = [new LockKeys(one), new LockKeys(other)] as const;
        let [kept, removed] = [[own], [] as string[]];
        for (const fence of fences) {
          const parts = kept.map((glob) => present(fence.divide(glob), "it is a range"));
          kept = parts.flatMap((part) => part.others);
          removed = [...removed, ...parts.flatMap((part) => part.locks)];
        }
        for (const name of names) {
          const matches = (globs: string[]) => globs.some((glob) => matchesGlob(glob, name));
          const isLock = fences.some((fence) => fence.has(name));
          assert.equal(
            [matches(kept), matches(removed)],
            [matches([own]) && !isLock, matches([own]) && isLock],
            name,
          );
          assert.is(matches(fences[0].globs), fences[0].has(name), name);
        }
      },
    );
    fc.assert(property, { numRuns: 25 });
  });

  test("the keys include the companions of prefixes and whole names", () => {
    const keys = new LockKeys(["order:*", "jobs", "lock:a*"]);
    const companions = [
      ...[
        "{order:7}:id:1:rwlock_timeout:1",
        "redisson_lock_queue:{order:7}",
        "redisson_lock_token:order:{7}",
      ],
      ...[
        "redisson_sc:{jobs}",
        "{jobs}:timeout",
        "redisson_unlock_latch:{jobs}:1f",
        "lock-signal:ab",
      ],
    ];
    for (const key of companions) assert.ok(keys.has(key), key);
    for (const key of ["jobs:1", "redisson_sc:{jobs2}", "lock-signal:b", "cache:order:7"])
      assert.not.ok(keys.has(key), key);
    const tagged = new LockKeys(["{app}:lock:*", "{jobs}:ti*"]);
    assert.equal(
      ["{app}:cache:1", "{apple}", "{jobs}:weight"].map((key) => tagged.has(key)),
      [false, false, true],
    );
    assert.equal(new LockKeys(["*"]).relayGlobs, ["*"]);
    assert.ok(keys.isShared("symfony_check_support_time"));
    for (const one of keys.prefixes)
      assert.is(keys.prefixes.filter((other) => one.startsWith(other)).length, 1);
  });

  test("patterns that Redis's ACL cannot express are refused", () => {
    assert.throws(() => new LockKeys(["cart:*:lock"]), /Use "cart:\*"/);
    assert.throws(() => new LockKeys(["my lock*"]), /has a space/);
    const keys = new LockKeys(["app:lock:*"]);
    assert.is(keys.divide("app:*:cache"), null);
    assert.equal(keys.divide("web:*:cache"), { others: ["web:*:cache"], locks: [] });
  });

  test("selectors are told from a user's own patterns", () => {
    const [user] = parseUsers([
      "user a on #00 ~x* %R~y &* +@all (~lock:* resetchannels +set) (+get ~z)",
    ]);
    assert.equal(
      [user?.patterns, user?.selectorPatterns],
      [
        ["~x*", "%R~y"],
        ["~lock:*", "~z"],
      ],
    );
  });
});

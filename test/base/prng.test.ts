/** The seeded random number generator: reproducibility, uniform distribution and independent streams. */
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { suite } from "../support/suite.ts";

const GOLDEN = [42, 955, 520, 779, 875, 375, 6, 325];

const draw = (random: Prng, count: number): number[] =>
  Array.from({ length: count }, () => random.below(1000));

suite("base/prng", (test) => {
  test("a seed yields the same numbers for ever", () => {
    // The values are pinned because a change would invalidate every recorded simulator seed.
    assert.equal(draw(new Prng(1), 8), GOLDEN);
    assert.equal(draw(new Prng("1"), 8), GOLDEN);
  });

  test("different seeds, and streams of different names, yield different numbers", () => {
    const root = new Prng("root");
    const sequences = [root, new Prng("root2"), root.split("disk"), root.split("network")].map(
      (random) => draw(random, 8).join(),
    );

    assert.is(new Set(sequences).size, sequences.length);
  });

  test("a random stream depends on its name and seed, not on the use of other streams", () => {
    const fresh = new Prng("root");
    const used = new Prng("root");
    draw(used, 100);

    assert.equal(draw(used.split("disk"), 8), draw(fresh.split("disk"), 8));
  });

  test("every number below a bound comes up about equally often", () => {
    const random = new Prng(7);
    const counts = new Array<number>(10).fill(0);

    for (let drawn = 0; drawn < 100_000; drawn += 1) {
      const number = random.below(10);
      counts[number] = (counts[number] ?? 0) + 1;
    }

    for (const count of counts) assert.ok(Math.abs(count - 10_000) < 500, counts.join(" "));
  });

  test("a range includes both ends", () => {
    const random = new Prng(3);
    const seen = new Set(Array.from({ length: 200 }, () => random.between(4, 6)));

    assert.equal([...seen].sort(), [4, 5, 6]);
  });

  test("a chance of 0% is never true, and a chance of 100% always is", () => {
    const random = new Prng(3);
    for (let drawn = 0; drawn < 100; drawn += 1) {
      assert.is(random.chance(0, 7), false);
      assert.is(random.chance(7, 7), true);
    }
  });

  test("a shuffle keeps the items and leaves its input alone", () => {
    const items = [1, 2, 3, 4, 5, 6, 7, 8];

    const shuffled = new Prng(5).shuffle(items);

    assert.equal(items, [1, 2, 3, 4, 5, 6, 7, 8]);
    assert.not.equal(shuffled, items);
    assert.equal(shuffled.slice().sort(), items);
  });

  test("an invalid upper bound and an empty list are rejected", () => {
    for (const bound of [0, -1, 1.5, 2 ** 32 + 1]) {
      assert.throws(() => new Prng(1).below(bound), /bound/);
    }
    assert.throws(() => new Prng(1).pick([]), /pick/);
  });
});

/** The index of folds gives the results of a search through all patterns, without its cost. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { FoldIndex, foldsOf } from "../../src/statistics/name-folding.ts";
import { PatternTable } from "../../src/statistics/pattern-table.ts";
import { suite } from "../support/suite.ts";
import { word } from "./statistics-rig.ts";

function search(pattern: string, patterns: readonly string[]): unknown {
  for (const { pattern: folded, prefix, suffix } of foldsOf(pattern)) {
    const middleOf = (one: string): string => one.slice(prefix.length, one.length - suffix.length);
    const children = patterns.filter(
      (one) => one.startsWith(prefix) && one.endsWith(suffix) && /^[^:]+$/.test(middleOf(one)),
    );
    if (children.length < (suffix.includes("*") ? 60 : 20)) continue;
    const words = children.map((one) => middleOf(one).split("-")[0]);
    const isMajority = (first: unknown): boolean =>
      2 * words.filter((other) => other === first).length > words.length;
    if (!words.some(isMajority)) return { pattern: folded, children };
  }
  return null;
}

/** Counts the string operations with which a table admits one more name of two variable words. */
function costWith(rows: number): number {
  const table = new PatternTable(0, []);
  const add = (number: number) => table.rowFor(0, `lock:${word(number)}:${word(number)}`, 1);
  for (let number = 0; number < rows; number += 1) add(number);
  assert.is(table.rowsOf(0).length, rows + 1);
  let count = 0;
  const { startsWith, endsWith, slice } = String.prototype;
  for (const [name, method] of Object.entries({ startsWith, endsWith, slice })) {
    Reflect.set(String.prototype, name, function (this: string, ...args: unknown[]): unknown {
      count += 1;
      return Reflect.apply(method, this, args);
    });
  }
  try {
    add(999);
  } finally {
    Object.assign(String.prototype, { startsWith, endsWith, slice });
  }
  return count;
}

suite("statistics/fold-index", (test) => {
  test("after any additions and deletions, the index finds what a search finds", () => {
    const name = fc
      .tuple(
        fc.constantFrom("u:", "u:*:"),
        fc.constantFrom("ann", "ann", "bob", "cy"),
        fc.nat(30),
        fc.constantFrom("", ":*"),
      )
      .map(([prefix, first, second, suffix]) => `${prefix}${first}-${word(second)}${suffix}`);
    let crowded = 0;
    const check = (names: readonly string[]): void => {
      const [index, patterns] = [new FoldIndex(), new Set<string>()];
      for (const pattern of names) {
        if (patterns.delete(pattern)) index.delete(pattern);
        else {
          patterns.add(pattern);
          index.add(pattern);
        }
        const fold = index.crowdedFold(pattern);
        assert.equal(fold, search(pattern, [...patterns]));
        if (fold !== null) crowded += 1;
      }
    };
    fc.assert(fc.property(fc.array(name, { minLength: 400, maxLength: 400 }), check), {
      numRuns: 5,
    });
    assert.ok(crowded > 0);
  });

  test("the cost of a new pattern does not depend on the number of rows", () => {
    assert.is(costWith(900), costWith(30));
  });
});

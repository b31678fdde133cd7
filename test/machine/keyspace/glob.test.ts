/** Glob patterns: vectors verified with Redis 7.0, a comparison with the reference model, and a complexity limit. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { matchesGlob } from "../../../src/machine/keyspace/glob.ts";
import { suite } from "../../support/suite.ts";
import { matchesGlobTwin } from "../../twin/glob.twin.ts";

const MATCHES: readonly (readonly [string, string])[] = [
  ["*", ""],
  ["", ""],
  ["*", "anything\0\xff"],
  ["lock:*", "lock:"],
  ["lock:*:x", "lock:a:x:b:x"],
  ["h?llo", "hallo"],
  ["h[ae]llo", "hello"],
  ["h[^e]llo", "hallo"],
  ["h[a-c]llo", "hbllo"],
  ["h[c-a]llo", "hbllo"],
  ["\\*", "*"],
  ["a\\", "a\\"],
  ["[\\]]", "]"],
  ["[a\\-c]", "-"],
  ["[a-]b", "]"],
  ["[abc", "c"],
  ["[^", "x"],
  ["[a-\xff]", "\xe9"],
  ["a**", "a"],
];

const MISMATCHES: readonly (readonly [string, string])[] = [
  ["**", ""],
  ["?", ""],
  ["", "a"],
  ["h?llo", "hllo"],
  ["h[^e]llo", "hello"],
  ["h[a-c]llo", "hdllo"],
  ["\\*", "a"],
  ["[", "["],
  ["[]", "]"],
  ["[a\\-c]", "b"],
  ["lock:*:x", "lock:a:xb"],
  ["a", "ab"],
];

const readBudget = (comparisonsLeft = Infinity) => ({ comparisonsLeft, isUnmetered: true });

suite("machine/glob", (test) => {
  test("patterns match as in Redis", () => {
    for (const [pattern, text] of MATCHES) assert.ok(matchesGlob(pattern, text), pattern);
    for (const [pattern, text] of MISMATCHES) assert.not(matchesGlob(pattern, text), pattern);
  });

  test("random patterns match the same strings as in the reference model", () => {
    const character = fc.constantFrom(..."abc*?[]^-\\\xe9");
    const text = fc.string({ unit: character, maxLength: 8, size: "max" });
    fc.assert(
      fc.property(
        fc.string({ unit: character, maxLength: 10, size: "max" }),
        text,
        (pattern, subject) => {
          assert.is(matchesGlob(pattern, subject), matchesGlobTwin(pattern, subject));
        },
      ),
      { numRuns: 20_000 },
    );
  });

  test("a read's table divides a pattern into the same tokens", () => {
    const bytes = [..."a[]^-\\"];
    const names = ["", ...bytes].flatMap((first) => ["", ...bytes].map((second) => first + second));
    fc.assert(
      fc.property(fc.string({ unit: fc.constantFrom("*", ...bytes), maxLength: 6 }), (end) => {
        // The prefix makes the read switch to its table.
        const pattern = `*[${"y".repeat(70)}]${end}`;
        for (const name of names)
          assert.is(
            matchesGlob(pattern, `xy${name}`, readBudget()),
            matchesGlobTwin(`y${end}`, `y${name}`),
          );
      }),
      { numRuns: 1_000 },
    );
  });

  test("a read matches long patterns as a script does", () => {
    const plain = fc.constantFrom(["a", "a"], ["?", "a"], ["\\b", "b"], ["[^b-]]", "c"]);
    const star = fc.nat(70).map((length) => ["*", "a".repeat(length)]);
    const part = fc.oneof({ arbitrary: plain, weight: 25 }, star);
    fc.assert(
      fc.property(fc.array(part, { maxLength: 140, size: "max" }), fc.nat(140), (parts, cut) => {
        const pattern = parts.map(([token]) => token).join("");
        const text = parts.map(([, bytes]) => bytes).join("");
        for (const name of [text, text.slice(0, cut) + text.slice(cut + 1), text + text])
          assert.is(matchesGlob(pattern, name, readBudget()), matchesGlob(pattern, name));
      }),
      { numRuns: 200 },
    );
  });

  test("a read never counts more comparisons than a script, and stops at its limit", () => {
    const pattern = `*${"a".repeat(100)}b`;
    const name = `${"a".repeat(1_000)}b`;
    const metered = { comparisonsLeft: 1e6 };
    assert.ok(matchesGlob(pattern, name, metered));
    const budget = readBudget(1e6 - metered.comparisonsLeft);
    assert.ok(matchesGlob(pattern, name, budget));
    assert.not(matchesGlob(pattern, name, budget));
    assert.ok(budget.comparisonsLeft < 0);
  });

  test("matching a pattern with many stars costs at most its length times the text's length", () => {
    // A naive recursive matcher would take exponential time on this pattern.
    const pattern = "*a".repeat(40) + "*b";
    assert.not(matchesGlob(pattern, "a".repeat(10_000)));
    assert.ok(matchesGlob(pattern, "a".repeat(10_000) + "b"));
  });
});

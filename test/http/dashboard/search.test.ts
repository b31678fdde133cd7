/** What a search in the dashboard finds. */
import * as assert from "uvu/assert";
import { PATTERN_BYTES_MAX } from "../../../src/base/limits.ts";
import { globOf } from "../../../src/http/dashboard/model/search.ts";
import { notationOf } from "../../../src/http/notation.ts";
import { matchesGlob } from "../../../src/machine/keyspace/glob.ts";
import { suite } from "../../support/suite.ts";

const { bytes } = notationOf({ escaped: true });

function finds(search: string, key: string): boolean {
  return matchesGlob(bytes(globOf(search)), Buffer.from(key).toString("latin1"));
}

suite("http/dashboard/search", (test) => {
  test("a search without * is literal text in any case", () => {
    for (const [search, key] of [
      ["invoice", "billing:INVOICE:7"],
      ["job[1]", "cron:Job[1]:run"],
      ["a?b=1", "/A?b=1&c"],
      ["App\\Jobs", "app\\jobs\\mail"],
      ["école", "ÉCOLE:1"],
      ["straße 東京", "Straße 東京"],
      ["\\x0a", "a\nb"],
    ] as const)
      assert.ok(finds(search, key), search);
    assert.not(finds("job[1]", "job1"));
    assert.not(finds("a?b", "axb"));
  });

  test("a search with * is a glob", () => {
    assert.ok(finds("job:[12]*", "job:20"));
    assert.not(finds("job:*", "cron:job:1"));
  });

  test("ignoring the case never makes the glob too long", () => {
    for (let length = 1; length <= 250; length += 1)
      for (const letter of ["a", "я", "ⴀ", "𐐨"])
        assert.ok(bytes(globOf(letter.repeat(length))).length <= PATTERN_BYTES_MAX);
  });
});

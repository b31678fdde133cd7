/** The results of a search in the dashboard. */
import * as assert from "uvu/assert";
import { PATTERN_BYTES_MAX } from "../../../src/base/limits.ts";
import { mayChange } from "../../../src/http/dashboard/model/permissions.ts";
import type { Me } from "../../../src/http/dashboard/model/responses.ts";
import { globOf, matcherOf, requestedGlobs } from "../../../src/http/dashboard/model/search.ts";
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

  test("a long search in any script ignores case, and its request stays within the limit", () => {
    for (const length of [1, 64, 350]) {
      for (const letter of ["a", "я", "ⴀ", "𐐨", "東", "["]) {
        const search = letter.repeat(length);
        const key = `x${search.toUpperCase()}`;
        const [sent = ""] = requestedGlobs(globOf(search), ["*"]);
        assert.ok(bytes(sent).length <= PATTERN_BYTES_MAX);
        assert.ok(matchesGlob(bytes(sent), bytes(key)) && matcherOf([globOf(search)])(key));
        assert.not(matcherOf([globOf(`${search}!`)])(key));
      }
    }
  });

  test("a user with key patterns requests only globs that those patterns cover", () => {
    const readable = ["billing:*", "*:shared"];
    assert.equal(requestedGlobs(globOf("billing:9*"), readable), ["billing:9*"]);
    for (const search of ["billing:9", "9*", "*"])
      assert.equal(requestedGlobs(globOf(search), readable), readable);
  });

  test("a lock can be changed only with write permission on its key and in its tenant", () => {
    const me = { user: "u", tenant: null, seesAllTenants: true, interventions: [] };
    const may = (tenant: string, key: string, fields: Partial<Me>): boolean =>
      mayChange({ ...me, changeableKeys: ["é:*"], ...fields }, { tenant, db: 0, key });
    assert.ok(may("", "é:1", { changesAllTenants: false }));
    assert.not(may("", "e:1", { changesAllTenants: true }));
    assert.not(may("shop", "é:1", { changesAllTenants: false }));
    assert.ok(may("shop", "é:1", { changesAllTenants: true }));
    assert.ok(may("shop", "é:1", { changesAllTenants: false, tenant: "shop" }));
  });
});

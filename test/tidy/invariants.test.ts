/** Every invariant label that code or tests cite is defined once, in the contributor notes or in a file header. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import type { Files } from "./invariants.ts";
import { citedIn, definitionsIn, readSources } from "./invariants.ts";
import { readPages } from "./pages.ts";

/** Returns `path: label` for each citation without a definition. */
function undefinedCitations(sources: Files, pages: Files): string[] {
  const defined = new Set(definitionsIn(sources, pages).map(({ label }) => label));
  return [...sources, ...pages].flatMap(([path, text]) =>
    citedIn(text)
      .filter((label) => !defined.has(label))
      .map((label) => `${path}: ${label}`),
  );
}

/** Returns `path: label` for each definition of a label that is already defined. */
function duplicates(sources: Files, pages: Files): string[] {
  return definitionsIn(sources, pages)
    .filter(({ label }, index, all) => all.findIndex((other) => other.label === label) < index)
    .map(({ label, path }) => `${path}: ${label}`);
}

suite("tidy/invariants", (test) => {
  test("every cited invariant is defined, and no label is defined twice", () => {
    const sources = readSources();
    const cited = new Set([...sources.values()].flatMap(citedIn));

    assert.ok(["C1", "K1", "L15", "M1", "P13", "V1"].every((label) => cited.has(label)));
    assert.equal(undefinedCitations(sources, readPages()), []);
    assert.equal(duplicates(sources, readPages()), []);
  });

  test("[planted] a second definition is found, but a comment may repeat a page's", () => {
    const pages = new Map(["a.md", "b.md"].map((path) => [path, "- **[S1] Rule.**\n"]));
    const header = "/**\n * [K1] Rule.\n * [S1] Rule.\n */\n";
    const sources = new Map(["a.ts", "b.ts"].map((path) => [path, header]));

    assert.equal(duplicates(sources, pages), ["b.md: S1", "b.ts: K1"]);
  });

  test("[planted] an unknown label, and a label missing from its page, are found", () => {
    const pages = new Map([["README.md", "- **[L1] Order.** See [L9].\n"]]);
    const sources = new Map([
      ["a.ts", "/**\n * [K1] Defined here.\n * [L2] Missing from the page.\n */\n"],
      ["b.ts", "// [L1] [K1 K2]\nconst I32 = 0x7f;\nconst types = [I32];\n"],
    ]);

    assert.equal(undefinedCitations(sources, pages), ["a.ts: L2", "b.ts: K2", "README.md: L9"]);
  });
});

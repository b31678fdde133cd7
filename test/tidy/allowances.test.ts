/**
 * A checker may excuse only what the manual states. Its comment quotes the sentence, after `Allowed by PAGE:` or
 * `Promised by PAGE:`, and this test finds the sentence on that page under `docs/`.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import type { Pages } from "./pages.ts";
import { readPages } from "./pages.ts";
import { projectFiles } from "./project-files.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));

const CITATION = /(?:Allowed|Promised) by (\S+)(?: "([^"]+)")?/g;

/** Removes links, code spans, emphasis and line breaks. */
function plainText(markdown: string): string {
  return markdown
    .replaceAll(/\[([^\]]+)\]\([^)]+\)/g, "$1")
    .replaceAll(/`|\*\*|(?<!\w)_|_(?!\w)/g, "")
    .replaceAll(/\s+/g, " ");
}

function citationsIn(source: string): { readonly page: string; readonly quote: string }[] {
  const text = source.replaceAll(/\s*\n\s*(?:\/\/|\*(?!\/))\s*/g, " ");
  return [...text.matchAll(CITATION)].map(([, page = "", quote = ""]) => ({
    page: `docs/${page.replace(/:$/, "")}`,
    quote: plainText(quote),
  }));
}

function problemsOf(source: string, pages: Pages): string[] {
  return citationsIn(source)
    .filter(({ page, quote }) => quote === "" || !plainText(pages.get(page) ?? "").includes(quote))
    .map(({ page, quote }) => `${page} does not say "${quote}"`);
}

suite("tidy/allowances", (test) => {
  test("the manual has every sentence that a checker quotes", () => {
    const pages = readPages();
    const sources = projectFiles(root)
      .filter((path) => /^test\/sim\/.*\.ts$/.test(path))
      .map((path) => ({ path, source: readFileSync(join(root, path), "utf8") }));

    const problems = sources.flatMap(({ path, source }) =>
      problemsOf(source, pages).map((problem) => `${path}: ${problem}`),
    );

    assert.equal(problems, [], "update each quotation, or remove its allowance from the checker");
    assert.ok(sources.some(({ source }) => citationsIn(source).length > 0));
  });

  test("a quotation may span lines and omit markup, but must name its page and keep its words", () => {
    const pages = new Map([["docs/a.md", "A [lease](b.md) **never** ends `early`."]]);
    const count = (comment: string): number => problemsOf(comment, pages).length;

    assert.is(count('// Allowed by a.md: "A lease never\n  // ends early."'), 0);
    assert.is(count('/**\n * Promised by a.md: "lease\n * never ends"\n */'), 0);
    assert.is(count('// Allowed by a.md: "A lease rarely ends early."'), 1);
    assert.is(count('// Allowed by b.md: "A lease never ends early."'), 1);
    assert.is(count("// Allowed by a.md: the first sentence."), 1);
  });
});

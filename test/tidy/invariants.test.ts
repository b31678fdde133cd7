/** Every invariant label that code or tests cite is defined, in the contributor notes or in a file header. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { readPages } from "./pages.ts";

/** File contents by path. */
type Files = ReadonlyMap<string, string>;

const root = fileURLToPath(new URL("../../", import.meta.url));

function readSources(): Files {
  const paths = ["src", "test"]
    .flatMap((directory) =>
      readdirSync(join(root, directory), { recursive: true, encoding: "utf8" }).map((path) =>
        join(directory, path),
      ),
    )
    .filter((path) => path.endsWith(".ts") && !path.endsWith("invariants.test.ts"));
  return new Map(paths.map((path) => [path, readFileSync(join(root, path), "utf8")]));
}

function labelsIn(texts: Iterable<string>, pattern: RegExp): string[] {
  return [...texts].flatMap((text) =>
    [...text.matchAll(pattern)].flatMap(([, labels = ""]) => labels.split(" ")),
  );
}

/** The labels that a file cites, as `[P1]` or `[P1 P2]`. An array of the file's own constants is no citation. */
function citedIn(text: string): string[] {
  return labelsIn([text], /\[([A-Z]\d+(?: [A-Z]\d+)*)\]/g).filter(
    (label) => !text.includes(`const ${label} =`),
  );
}

/**
 * Returns `path: label` for each citation without a definition. A page defines a label with a list item that starts with
 * it in bold. A comment line that starts with a label defines it only if no page lists labels with that letter, so that
 * a page's list must be complete.
 */
function undefinedCitations(sources: Files, pages: Files): string[] {
  const listed = labelsIn(pages.values(), /^- \*\*\[([A-Z]\d+)\]/gm);
  const letters = new Set(listed.map((label) => label.charAt(0)));
  const inComments = labelsIn(sources.values(), /^ \* \[([A-Z]\d+)\] \w/gm).filter(
    (label) => !letters.has(label.charAt(0)),
  );
  const defined = new Set([...listed, ...inComments]);
  return [...sources, ...pages].flatMap(([path, text]) =>
    citedIn(text)
      .filter((label) => !defined.has(label))
      .map((label) => `${path}: ${label}`),
  );
}

suite("tidy/invariants", (test) => {
  test("every cited invariant is defined", () => {
    const sources = readSources();
    const cited = new Set([...sources.values()].flatMap(citedIn));

    assert.ok(["C1", "K1", "L15", "M1", "P13", "V1"].every((label) => cited.has(label)));
    assert.equal(undefinedCitations(sources, readPages()), []);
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

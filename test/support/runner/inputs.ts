/** Decides which changes to the checkout can affect the result of a test file. */
import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { TestFile } from "./test-files.ts";

/** The contents of the project's files, by path. */
export type Sources = ReadonlyMap<string, string>;

/** The library tests rewrite these files, so they are not inputs. */
export const RECORDED = ["test/clients/results.tsv", "docs/reference/libraries.md"];

const digest = (text: string): string => createHash("sha256").update(text).digest("hex");

/**
 * Returns a function that computes the digest of a test file's inputs. Every file of the project is an input, with two
 * exceptions for the slow kinds of tests: other test files, and Markdown pages if the test's code names none.
 */
export function inputDigests(sources: Sources): (file: Pick<TestFile, "name" | "kind">) => string {
  const all = [...sources]
    .filter(([path]) => !RECORDED.includes(path))
    .map(([path, text]) => [path, digest(text)] as const);
  return ({ name, kind }) => {
    const own = testCodeOf(name, sources);
    const readsPages = [...own].some((path) => /\.md("|`[,);])/.test(sources.get(path) ?? ""));
    const isInput = (path: string): boolean => {
      if (kind === "test" || own.has(path)) return true;
      if (path.endsWith(".md")) return readsPages;
      // The planted bugs run unit tests and other long tests.
      if (/\.(test|long)\.ts$/.test(path)) return kind === "long";
      return !/\.(e2e|clients)\.ts$/.test(path);
    };
    return digest([process.version, ...all.filter(([path]) => isInput(path))].join("\n"));
  };
}

/** Returns a file and the files outside `src` that it imports or starts, directly or not. */
function testCodeOf(entry: string, sources: Sources): Set<string> {
  const found = new Set([entry]);
  for (const file of found) {
    for (const [, named = ""] of (sources.get(file) ?? "").matchAll(/"([\w./-]+\.ts)"/g)) {
      for (const path of [named, posix.join(posix.dirname(file), named)]) {
        if (sources.has(path) && !path.startsWith("src/")) found.add(path);
      }
    }
  }
  return found;
}

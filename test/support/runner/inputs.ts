/** Decides which changes to the checkout can affect the result of a test file. */
import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { TestFile } from "./test-files.ts";

/** The contents of the project's files, by path. */
export type Sources = ReadonlyMap<string, string>;

/** The library tests rewrite these files, so they are not inputs. */
export const RECORDED = ["test/libraries/results.tsv", "docs/reference/libraries.md"];

const digest = (text: string): string => createHash("sha256").update(text).digest("hex");

const RUNNER = "test/support/run.ts";
/** A test that uses this module may read every page and run its commands. */
const PAGE_LIST = "test/tidy/pages.ts";

const isPage = (path: string): boolean => path.endsWith(".md") && !path.startsWith(".build/");
const isTest = (path: string): boolean => /\.(test|long|e2e|clients)\.ts$/.test(path);
const isTestCode = (path: string): boolean => /^(test|bench)\/.*\.ts$/.test(path);

/**
 * Returns a function that computes the digest of a test file's inputs. Every file of the project is an input, with two
 * exceptions for the slow kinds of tests: code that only other tests use, and pages that the test does not read.
 */
export function inputDigests(sources: Sources): (file: Pick<TestFile, "name" | "kind">) => string {
  const all = [...sources]
    .filter(([path]) => !RECORDED.includes(path))
    .map(([path, text]) => [path, digest(text)] as const);
  const code = [...sources.keys()].filter(isTestCode);
  // The programs that npm scripts and the examples of the manual start.
  const commands = [...sources]
    .filter(([path]) => path === "package.json" || isPage(path))
    .flatMap(([, text]) => text.match(/(?<=--import tsx )[\w./-]+\.ts/g) ?? []);
  const scripts = codeOf(commands, sources);
  const named = codeOf([...code.filter(isTest), ...scripts], sources);
  // If nothing names a program, any test may compute its path.
  const shared = codeOf([RUNNER, ...code.filter((path) => !named.has(path))], sources);
  return ({ name, kind }) => {
    const own = codeOf([name], sources);
    const text = [...own].map((path) => sources.get(path)).join("\n");
    const runsManual = own.has(PAGE_LIST);
    const isInput = (path: string): boolean => {
      if (kind === "test" || own.has(path) || shared.has(path)) return true;
      if (isPage(path)) return runsManual || text.includes(`${posix.basename(path)}"`);
      return !isTestCode(path) || (runsManual && scripts.has(path));
    };
    return digest([process.version, ...all.filter(([path]) => isInput(path))].join("\n"));
  };
}

/** Returns the entries and the files outside `src` that they import or start, directly or not. */
function codeOf(entries: readonly string[], sources: Sources): Set<string> {
  const found = new Set(entries);
  for (const file of found) {
    for (const [, named = ""] of (sources.get(file) ?? "").matchAll(/"([\w./-]+\.ts)"/g)) {
      for (const base of [".", "test", posix.dirname(file)]) {
        const path = posix.join(base, named);
        if (sources.has(path) && !path.startsWith("src/")) found.add(path);
      }
    }
  }
  return found;
}

/** `npm run bench:publish -- FILE…`: writes the tables of the manual, the benchmark notes and the README from the files of `--json`. */
import { readFileSync, writeFileSync } from "node:fs";
import type { Report } from "../results.ts";
import { hasResults, withResults } from "./page.ts";

const PAGES = ["../../docs/benchmarks.md", "../README.md", "../../README.md"].map(
  (path) => new URL(path, import.meta.url),
);

function readReport(path: string): Report {
  const text = readFileSync(path, "utf8");
  if (!/^\{\s*"date":/.test(text))
    throw new Error(`${path} is not a file of npm run bench -- --json`);
  return JSON.parse(text) as Report;
}

try {
  const reports = process.argv.slice(2).map(readReport);
  const pages = PAGES.filter((page) => hasResults(readFileSync(page, "utf8"), reports));
  if (pages.length === 0)
    throw new Error("name files of npm run bench -- --json that have a table of the manual");
  for (const page of pages) writeFileSync(page, withResults(readFileSync(page, "utf8"), reports));
} catch (thrown) {
  console.error(`bench:publish: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
  process.exitCode = 1;
}

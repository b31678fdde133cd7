/** `npm run bench:publish -- FILE…`: writes the tables of `docs/benchmarks.md` from the files of `--json`. */
import { readFileSync, writeFileSync } from "node:fs";
import type { Report } from "../results.ts";
import { withResults } from "./page.ts";

const page = new URL("../../docs/benchmarks.md", import.meta.url);

function readReport(path: string): Report {
  const text = readFileSync(path, "utf8");
  if (!/^\{\s*"date":/.test(text))
    throw new Error(`${path} is not a file of npm run bench -- --json`);
  return JSON.parse(text) as Report;
}

try {
  const reports = process.argv.slice(2).map(readReport);
  writeFileSync(page, withResults(readFileSync(page, "utf8"), reports));
} catch (thrown) {
  console.error(`bench:publish: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
  process.exitCode = 1;
}

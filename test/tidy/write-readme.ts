/** `npm run docs`: regenerates the generated sections of all pages, and reports problems. */
import { writeFileSync } from "node:fs";
import { readPages } from "./pages.ts";
import { withSections } from "./readme-sections.ts";

const before = readPages();
const { pages, problems } = withSections(before);
const changed = [...pages].filter(([path, text]) => text !== before.get(path));
for (const [path, text] of changed) {
  writeFileSync(new URL(`../../${path}`, import.meta.url), text);
  console.log(`${path} is written anew`);
}
if (changed.length === 0) console.log("all documents are up to date");
for (const problem of problems) console.error(problem);
process.exitCode = problems.length === 0 ? 0 : 1;

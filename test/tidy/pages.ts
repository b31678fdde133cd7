/** Finds the Markdown pages: `README.md`, the manual under `docs/` and the contributor notes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { projectFiles } from "./project-files.ts";

/** The texts of the documents by their path from the root; a path has slashes on every system. */
export type Pages = ReadonlyMap<string, string>;

export const README = "README.md";

const root = fileURLToPath(new URL("../../", import.meta.url));

/** All documents as they are on disk, the README first. */
export function readPages(): Pages {
  const paths = projectFiles(root).filter((path) => /\/README\.md$|^docs\/.*\.md$/.test(path));
  return new Map([README, ...paths].map((path) => [path, readFileSync(join(root, path), "utf8")]));
}

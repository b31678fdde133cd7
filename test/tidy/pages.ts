/** Finds the Markdown pages: `README.md`, the manual under `docs/` and the contributor notes. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The texts of the documents by their path from the root; a path has slashes on every system. */
export type Pages = ReadonlyMap<string, string>;

export const README = "README.md";

const root = fileURLToPath(new URL("../../", import.meta.url));
/** Directories with installed, built or temporary files. */
const NOT_OURS = new Set(["node_modules", "dist", ".git", ".tmp", "paxlock-data"]);

/** All documents as they are on disk, the README first. */
export function readPages(): Pages {
  const paths = pathsBelow("").sort();
  return new Map(
    [README, ...paths.filter((path) => path !== README)].map((path) => [
      path,
      readFileSync(join(root, path), "utf8"),
    ]),
  );
}

function pathsBelow(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
    if (entry.isDirectory()) return NOT_OURS.has(entry.name) ? [] : pathsBelow(path);
    return entry.name === README || /^docs\/.*\.md$/.test(path) ? [path] : [];
  });
}

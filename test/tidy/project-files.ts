/** Lists the files of the project. It avoids git, which rejects a checkout owned by another user. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import ignore from "ignore";

/** Returns the files that `.gitignore` does not exclude, as paths from `root` with slashes. */
export function projectFiles(root: string): string[] {
  const rules = ignore()
    .add(".git")
    .add(readFileSync(join(root, ".gitignore"), "utf8"));
  const below = (prefix: string): string[] =>
    readdirSync(join(root, prefix), { withFileTypes: true }).flatMap((entry) => {
      const path = `${prefix}${entry.name}${entry.isDirectory() ? "/" : ""}`;
      if (rules.ignores(path)) return [];
      if (entry.isDirectory()) return below(path);
      return entry.isFile() ? [path] : [];
    });
  return below("").sort();
}

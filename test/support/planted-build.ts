/** A copy of the built server with a planted bug. It needs the test runner, which builds `dist`. */
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { withTemporaryDirectory } from "./temporary-directory.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

export interface PlantedBug {
  /** Text of the built JavaScript. */
  readonly after: string;
  readonly insert: string;
}

/** Runs `body` with the root of the changed build, for the `root` option of a node. */
export function withPlantedBug<T>(
  { after, insert }: PlantedBug,
  body: (root: URL) => Promise<T>,
): Promise<T> {
  return withTemporaryDirectory((root) => {
    for (const name of ["package.json", "dist/cli"])
      cpSync(join(ROOT, name), join(root, name), { recursive: true });
    symlinkSync(join(ROOT, "node_modules"), join(root, "node_modules"));
    const paths = readdirSync(join(root, "dist/cli"))
      .map((name) => join(root, "dist/cli", name))
      .filter((path) => path.endsWith(".js") && readFileSync(path, "utf8").includes(after));
    if (paths.length === 0) throw new Error(`the build does not contain ${after}`);
    for (const path of paths)
      writeFileSync(
        path,
        readFileSync(path, "utf8").replace(after, () => after + insert),
      );
    return body(pathToFileURL(join(root, "/")));
  });
}

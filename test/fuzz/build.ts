/** Bundles the fuzz targets. */
import { readdirSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { present } from "../../src/base/assert.ts";
import { bundle } from "../support/bundle.ts";
import { ROOT } from "./target.ts";

export const TARGETS = readdirSync(join(import.meta.dirname, "targets")).map((file) =>
  file.replace(/\.ts$/, ""),
);

/** A change of one file in `src`. */
export interface Patch {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

const CHECKSUMS = join(import.meta.dirname, "checksums.ts");

/** Returns the path of the bundle. `directory` must be inside the checkout, so that the bundle finds its packages. */
export async function buildTarget(name: string, directory: string, patch?: Patch): Promise<string> {
  const edit = (text: string, path: string): string => {
    const isPatched = patch !== undefined && path === join(ROOT, "src", patch.file);
    if (isPatched) present(text.includes(patch.find) || null, `${patch.file} has ${patch.find}`);
    const source = isPatched ? text.replace(patch.find, () => patch.replace) : text;
    if (path === CHECKSUMS) return source;
    return source.replace(/"[./\w]*\/crc32c\.ts"/, `"${relative(dirname(path), CHECKSUMS)}"`);
  };
  const outfile = join(directory, `${name}.mjs`);
  await bundle({ entry: join(import.meta.dirname, "targets", `${name}.ts`), outfile, edit });
  return outfile;
}

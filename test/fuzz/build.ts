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

/** The frozen machine is compiled at run time, and has checksum functions of its own. */
const FROZEN_CHECKSUMS: Patch = {
  file: "node/load-frozen.ts",
  find: 'compileFunction(frozenSource().toString(), ["module"], { filename: NAME }).call(null, module);',
  replace: `compileFunction(frozenSource() + "\\n({ crc32c, crc32cOfView } = checksums);", ["module", "checksums"],
    { filename: NAME }).call(null, module, require("../base/encoding/crc32c.ts"));`,
};

function patched(text: string, path: string, patch?: Patch): string {
  if (patch === undefined || path !== join(ROOT, "src", patch.file)) return text;
  present(text.includes(patch.find) || null, `${patch.file} has ${patch.find}`);
  return text.replace(patch.find, () => patch.replace);
}

/** Returns the path of the bundle. `directory` must be inside the checkout, so that the bundle finds its packages. */
export async function buildTarget(name: string, directory: string, patch?: Patch): Promise<string> {
  const edit = (text: string, path: string): string => {
    const source = patched(patched(text, path, patch), path, FROZEN_CHECKSUMS);
    if (path === CHECKSUMS) return source;
    return source.replace(/"[./\w]*\/crc32c\.ts"/, `"${relative(dirname(path), CHECKSUMS)}"`);
  };
  const outfile = join(directory, `${name}.mjs`);
  await bundle({ entry: join(import.meta.dirname, "targets", `${name}.ts`), outfile, edit });
  return outfile;
}

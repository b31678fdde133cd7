/**
 * Writes the package `paxlock-client` to `dist/client-package`, from the built client and its type declarations.
 * `npm run pack:client` runs this file after the build.
 */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

interface Manifest {
  readonly version: string;
  readonly license: string;
  readonly engines: unknown;
  readonly dependencies: { readonly ioredis: string };
}

const root = fileURLToPath(new URL("../", import.meta.url));
const target = join(root, "dist/client-package");
const main = "client/index.cjs";
const types = "types/client/index.d.ts";

/** Returns the declaration files that `entry` needs, including itself. Paths are relative to `dist`. */
function declarationsOf(entry: string): Set<string> {
  const found = new Set([entry]);
  for (const file of found) {
    const text = readFileSync(join(root, "dist", file), "utf8");
    for (const [, path = ""] of text.matchAll(/(?:from |import\()"(\.[^"]*)\.[jt]s"/g)) {
      found.add(join(dirname(file), `${path}.d.ts`));
    }
  }
  return found;
}

const server = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Manifest;
const manifest = {
  name: "paxlock-client",
  version: server.version,
  description: "The TypeScript client of the Paxlock lock server.",
  license: server.license,
  type: "commonjs",
  main,
  types,
  exports: {
    ".": { types: `./${types}`, default: `./${main}` },
    "./package.json": "./package.json",
  },
  engines: server.engines,
  dependencies: { ioredis: server.dependencies.ioredis },
};

rmSync(target, { recursive: true, force: true });
for (const file of [main, `${main}.map`, ...declarationsOf(types)]) {
  cpSync(join(root, "dist", file), join(target, file));
}
cpSync(join(root, ".build/client-readme.md"), join(target, "README.md"));
cpSync(join(root, "LICENSE"), join(target, "LICENSE"));
writeFileSync(join(target, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);

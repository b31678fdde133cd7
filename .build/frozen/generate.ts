/**
 * `generate.ts check` rebuilds the frozen machine from its commit, and compares it with the committed file.
 * `generate.ts write` replaces that file, and prints the hash to pin. Both need the git history.
 */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { FROZEN_PATH, frozenSource } from "../../src/node/load-frozen.ts";
import { sha256 } from "../../src/node/lua/files.ts";
import { root } from "../bundles.ts";

/** Release 0.14.0. */
const COMMIT = "a9c9b34edbe32628ed7e296d978e1f76b426765a";

const ENTRY = ".build/frozen/entry.ts";

/** The output depends only on the commit and the entry file, because the commit's lock file selects the bundler. */
function generate(): Buffer {
  const tree = join(root, ".tmp/frozen-machine");
  const run = (program: string, args: readonly string[], input?: Buffer): Buffer =>
    execFileSync(program, args, {
      cwd: program === "git" ? root : tree,
      input,
      maxBuffer: 2 ** 28,
    });
  rmSync(tree, { recursive: true, force: true });
  mkdirSync(tree, { recursive: true });
  const files = ["src", "tsconfig.json", "package-lock.json"];
  run("tar", ["-x"], run("git", ["archive", COMMIT, ...files]));
  cpSync(join(root, ENTRY), join(tree, ENTRY));
  const { packages } = JSON.parse(readFileSync(join(tree, "package-lock.json"), "utf8")) as {
    packages: { "node_modules/esbuild": { version: string } };
  };
  const esbuild = `esbuild@${packages["node_modules/esbuild"].version}`;
  const options = ["--bundle", "--format=cjs", "--target=node20", "--log-level=warning"];
  const source = run("npx", ["--yes", esbuild, ENTRY, ...options]);
  rmSync(tree, { recursive: true });
  return source;
}

const [action] = process.argv.slice(2);
if (action === "write") {
  const source = generate();
  writeFileSync(FROZEN_PATH, brotliCompressSync(source));
  console.log(`pin ${sha256(source)} in src/node/load-frozen.ts`);
} else if (action === "check") {
  if (!generate().equals(frozenSource()))
    throw new Error(`${FROZEN_PATH} is not the build of ${ENTRY} at commit ${COMMIT}`);
  console.log(`${FROZEN_PATH} is the build of commit ${COMMIT}`);
} else throw new Error("give one of these actions: check, write");

/** Finds test files, and reads how each one is run from its name and its `// runner:` lines. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join, relative, resolve, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { nodelessFolders } from "../../tidy/layers.cjs";

export const root = fileURLToPath(new URL("../../../", import.meta.url));

const KINDS = ["test", "long", "e2e", "clients"] as const;
export type Kind = (typeof KINDS)[number];

/** `test/README.md` describes the tags. */
const TAGS = ["timed", "timed-light", "slow", "smoke", "online", "same-node", "release"] as const;
export type Tag = (typeof TAGS)[number];

const TAGS_OF_KIND: Readonly<Record<Kind, readonly Tag[]>> = {
  test: ["slow"],
  long: ["release"],
  e2e: TAGS,
  clients: [],
};

export interface TestFile {
  readonly path: string;
  /** The path within the checkout. */
  readonly name: string;
  /** The kind of test, from the file name's suffix. Null for an explicitly named file with no known suffix. */
  readonly kind: Kind | null;
  readonly tags: readonly Tag[];
}

/** True for a unit test of code that imports no Node module. The script tests load Lua through `src/node`. */
export function isPure({ kind, name }: TestFile): boolean {
  if (name.startsWith(join("test", "machine", "script", sep))) return false;
  return kind === "test" && nodelessFolders.includes(name.split(sep)[1] ?? "");
}

/** `patterns` are files, or parts of a path. Without patterns, returns all files of the kinds. */
export function findTests(patterns: readonly string[], kinds: readonly Kind[]): TestFile[] {
  const named = patterns.filter(isFile).map((path) => resolve(path));
  const parts = patterns.filter((path) => !isFile(path));
  const found = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
    .filter((path) => kinds.some((kind) => kind === kindOf(path)))
    .map((path) => join(root, "test", path))
    .filter((path) => parts.some((part) => nameOf(path).includes(part)) || patterns.length === 0);
  return [...new Set([...named, ...found])]
    .sort()
    .map((path) => parseTestFile(path, readFileSync(path, "utf8")));
}

/** Throws if a tag is misspelt or would have no effect, so that a timed test cannot silently share its cores. */
export function parseTestFile(path: string, source: string): TestFile {
  const [name, kind] = [nameOf(path), kindOf(path)];
  const allowed = TAGS_OF_KIND[kind ?? "e2e"];
  const tags = [...source.matchAll(/^\/\/ *runner: *(.*?)(?: \(.*\))?$/gm)].map(([, text]) => {
    const tag = allowed.find((each) => each === text);
    if (tag !== undefined) return tag;
    throw new Error(
      `${name}: invalid tag "${text}"; this kind of file allows ${allowed.join(", ") || "none"}`,
    );
  });
  // Client library tests download their libraries, and run one at a time.
  return { path, name, kind, tags: kind === "clients" ? ["timed", "online"] : tags };
}

function kindOf(path: string): Kind | null {
  return KINDS.find((kind) => path.endsWith(`.${kind}.ts`)) ?? null;
}

export function nameOf(file: string): string {
  const path = relative(root, file);
  return path.startsWith("..") ? file : path;
}

export function isFile(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isFile() ?? false;
}

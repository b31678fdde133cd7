/** Prepares the context for building the image with `APP=checkout`. */
import { cpSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../../", import.meta.url));

/** Creates a build context that contains a built checkout and its runtime dependencies. */
export function makeContext(folder: string): string {
  const context = join(folder, "context");
  mkdirSync(context);
  for (const name of ["package.json", "package-lock.json", "docker", "dist"]) {
    cpSync(join(root, name), join(context, name), { recursive: true });
  }
  for (const path of runtimePackages()) {
    mkdirSync(dirname(join(context, path)), { recursive: true });
    cpSync(join(root, path), join(context, path), { recursive: true, dereference: true });
  }
  return context;
}

interface LockFile {
  readonly packages: Readonly<Record<string, { readonly dev?: boolean }>>;
}

/** Returns the directories of the installed packages, excluding development dependencies. */
function runtimePackages(): string[] {
  const text = readFileSync(join(root, "package-lock.json"), "utf8");
  const { packages } = JSON.parse(text) as LockFile;
  return Object.entries(packages)
    .filter(([path, { dev = false }]) => path !== "" && !dev && existsSync(join(root, path)))
    .map(([path]) => path);
}

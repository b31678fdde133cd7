/** The bundles in `dist`. */
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import type { BuildOptions, OnResolveArgs, Plugin } from "esbuild";
import { build } from "esbuild";
import { FROZEN_PATH } from "../src/node/load-frozen.ts";
import { inFunctionScope } from "./function-scope.ts";
import { buildLua } from "./lua.ts";

export const root = fileURLToPath(new URL("../", import.meta.url));

const COMMON = { absWorkingDir: root, bundle: true, logLevel: "warning" } satisfies BuildOptions;

const FOR_NODE = {
  ...COMMON,
  outdir: "dist",
  packages: "external",
  platform: "node",
  target: "node20",
  sourcemap: true,
  sourcesContent: false,
} satisfies BuildOptions;

/** Bundles the command-line program, its threads and the ES module client, and adds the frozen machine and Lua. */
export async function bundlePrograms(): Promise<void> {
  const options = { ...FOR_NODE, format: "esm", write: false } satisfies BuildOptions;
  const results = await Promise.all([
    build({
      ...options,
      splitting: true,
      plugins: [external(/\/exec-bundle\.ts$/, () => "./exec.js")],
      chunkNames: "cli/[name]-[hash]",
      entryPoints: {
        "cli/main": "src/cli/main.ts",
        "cli/end-job": "src/cli/exec/end-job.ts",
        "cli/history-thread": "src/history/embedded/history-thread.ts",
        "cli/test-server": "src/testing/test-server.ts",
      },
    }),
    // One file each: a thread then starts faster, and users' bundlers can remove the unused parts of the client.
    build({
      ...options,
      entryPoints: {
        "cli/log-thread": "src/storage/log-thread.ts",
        "cli/state-thread": "src/storage/state-thread.ts",
        "client/index": "src/client/index.ts",
      },
    }),
  ]);

  for (const { path, text } of results.flatMap(({ outputFiles }) => outputFiles)) {
    const isChunk = /^chunk-.*\.js$/.test(basename(path));
    write(path, isChunk ? withAsciiComments(inFunctionScope(path, text)) : text);
  }
  chmodSync(join(root, "dist/cli/main.js"), 0o755);
  copyFileSync(FROZEN_PATH, join(root, "dist/cli", basename(FROZEN_PATH)));
  await bundleExec();
  await buildLua();
}

/**
 * `paxlock exec` starts once per job, and loading its 130 modules one by one would take most of its CPU time. It therefore
 * gets one file, which includes ioredis.
 */
async function bundleExec(): Promise<void> {
  const { outputFiles, metafile } = await build({
    ...FOR_NODE,
    format: "esm",
    write: false,
    metafile: true,
    sourcemap: false,
    packages: "bundle",
    // The package `debug` uses this one if it happens to be installed.
    external: ["supports-color"],
    entryPoints: { "cli/exec": "src/cli/exec/exec-bundle.ts" },
    plugins: [
      external(/\.ts$/, ({ kind, importer, path }) => {
        const isCommand = kind === "dynamic-import" && importer.endsWith("command-table.ts");
        return isCommand && !path.endsWith("/exec.ts") ? path : null;
      }),
    ],
    banner: {
      js: 'import { createRequire as newRequire } from "node:module"; const require = newRequire(import.meta.url);',
    },
  });
  const packages = Object.keys(metafile.inputs).flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? [],
  );
  for (const { path, text } of outputFiles) {
    write(path, withAsciiComments(text));
    write(`${path}.LICENSE`, `${licencesOf(new Set(packages))}\n`);
  }
}

/** Leaves the imports for which `pathOf` returns a path out of the bundle. */
function external(filter: RegExp, pathOf: (found: OnResolveArgs) => string | null): Plugin {
  return {
    name: "external",
    setup(bundler) {
      bundler.onResolve({ filter }, (found) => {
        const path = pathOf(found);
        return path === null ? null : { path, external: true };
      });
    },
  };
}

/** Throws if one of the package directories has no licence file. */
function licencesOf(directories: Iterable<string>): string {
  const texts = [...directories].map((directory) => {
    const name = readdirSync(join(root, directory)).find((file) => /^license/i.test(file));
    const path = `${directory}/${name ?? "LICENSE"}`;
    return `==> ${path} <==\n${readFileSync(join(root, path), "utf8")}`;
  });
  return texts.join("\n").trimEnd();
}

/** Bundles `paxlock/client` and `paxlock/testing` as CommonJS, and marks their type declarations as such. */
export async function bundleCommonJs(): Promise<void> {
  await build({
    ...FOR_NODE,
    format: "cjs",
    entryPoints: ["src/client/index.ts", "src/testing/index.ts"],
    outExtension: { ".js": ".cjs" },
    define: { "import.meta.dirname": "__dirname" },
  });
  write(join(root, "dist/types/package.json"), '{ "type": "commonjs" }\n');
}

export const DASHBOARD_LIBRARIES = ["preact", "uplot"];

/** Bundles the dashboard with its libraries and their licences. */
export async function bundleDashboard(): Promise<void> {
  const notices = `/*! ${licencesOf(DASHBOARD_LIBRARIES.map((name) => `node_modules/${name}`))} */`;
  await build({
    ...COMMON,
    outdir: "dist/cli/dashboard",
    entryPoints: [
      { in: "src/http/dashboard/main.tsx", out: "dashboard" },
      "src/http/dashboard/dashboard.css",
      "src/http/dashboard/index.html",
    ],
    loader: { ".html": "copy" },
    minify: true,
    format: "esm",
    target: "es2022",
    banner: { js: notices, css: notices },
  });
}

/** One character beyond Latin-1 makes V8 store the whole source in two bytes per character, and load it more slowly. */
function withAsciiComments(text: string): string {
  const escaped = (character: string): string =>
    `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return text.replaceAll(/^ *(\/\/|\/?\*).*/gm, (line) => line.replaceAll(/[^\t -~]/g, escaped));
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

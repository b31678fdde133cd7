/** Bundles the command-line program, its threads and the ES module client into `dist`, for `npm run build`. */
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import type { BuildOptions } from "esbuild";
import { build } from "esbuild";
import { inFunctionScope } from "./function-scope.ts";

const root = fileURLToPath(new URL("../", import.meta.url));

const COMMON = {
  absWorkingDir: root,
  outdir: "dist",
  bundle: true,
  packages: "external",
  platform: "node",
  format: "esm",
  target: "node20",
  sourcemap: true,
  sourcesContent: false,
  logLevel: "warning",
  write: false,
} satisfies BuildOptions;

const results = await Promise.all([
  build({
    ...COMMON,
    splitting: true,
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
    ...COMMON,
    entryPoints: {
      "cli/log-thread": "src/storage/log-thread.ts",
      "cli/state-thread": "src/storage/state-thread.ts",
      "client/index": "src/client/index.ts",
    },
  }),
]);

for (const { path, text } of results.flatMap(({ outputFiles }) => outputFiles)) {
  const isChunk = /^chunk-.*\.js$/.test(basename(path));
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, isChunk ? inFunctionScope(path, text) : text);
}
chmodSync(join(root, "dist/cli/main.js"), 0o755);

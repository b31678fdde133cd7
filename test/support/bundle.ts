/**
 * Bundles programs and their imports into JavaScript. For programs that start often or run for long, this is
 * cheaper than tsx, which compiles and loads hundreds of files in each process.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const root = fileURLToPath(new URL("../../", import.meta.url));

interface Source {
  readonly contents: string;
  readonly loader: "ts";
}

/** The part of the esbuild API used here. esbuild is installed as a dependency of tsx. */
interface Esbuild {
  build(
    options: Output & {
      readonly absWorkingDir: string;
      readonly entryPoints: readonly string[];
      readonly bundle: true;
      readonly packages: "external";
      readonly platform: "node";
      readonly format: "esm";
      readonly target: string;
      readonly logLevel: "silent";
      readonly define: Readonly<Record<string, string>>;
      readonly plugins: readonly {
        readonly name: string;
        readonly setup: (build: {
          onLoad(of: { readonly filter: RegExp }, load: (file: { path: string }) => Source): void;
        }) => void;
      }[];
    },
  ): Promise<unknown>;
}

type Output =
  | { readonly outfile: string }
  | {
      readonly outdir: string;
      readonly outbase: string;
      readonly splitting: boolean;
      readonly sourcemap: "linked";
      readonly sourcesContent: false;
    };

/** Sources that start sibling files as threads or processes. Those files must be built next to them. */
const STARTING: Readonly<Record<string, readonly string[]>> = {
  "src/storage/work-thread.ts": ["src/storage/log-thread.ts", "src/storage/state-thread.ts"],
  "src/history/embedded/database.ts": ["src/history/embedded/history-thread.ts"],
  "src/cli/exec/job-guard.ts": ["src/cli/exec/end-job.ts"],
};

/** Changes the text of a source file; `path` is absolute. */
type Edit = (text: string, path: string) => string;

export interface Bundle {
  /** Absolute, or relative to the checkout. */
  readonly entry: string;
  /** The path of the bundle. Its package imports are resolved from this location. */
  readonly outfile: string;
  readonly edit?: Edit;
}

/** Builds a single file. Paths relative to a source file still resolve from the bundle. */
export async function bundle({ entry, outfile, edit = (text) => text }: Bundle): Promise<void> {
  await build([entry], { outfile }, (text, path) => located(edit(text, path), path));
}

/** Returns the output path of `bundleAll` for a source file. */
export function bundled(source: string, outdir: string): string {
  return join(outdir, relative(root, source).replace(/\.ts$/, ".js"));
}

/**
 * Builds one file per program, and shared files for the code that several programs import. Each thread is a single
 * file, because tests start hundreds of threads and loading many small files would dominate their startup.
 */
export async function bundleAll(entries: readonly string[], outdir: string): Promise<void> {
  const output = { outdir, outbase: root, sourcemap: "linked", sourcesContent: false } as const;
  const edit: Edit = (text, path) =>
    located(text, relative(root, path) in STARTING ? bundled(path, outdir) : path);
  await Promise.all([
    build(entries, { ...output, splitting: true }, edit),
    build(Object.values(STARTING).flat(), { ...output, splitting: false }, edit),
  ]);
}

/** Rewrites `import.meta` as if the source were at `path`. Line numbers are preserved. */
function located(text: string, path: string): string {
  if (!text.includes("import.meta.")) return text;
  const [url, folderName] = [pathToFileURL(path).href, dirname(path)].map((it) =>
    JSON.stringify(it),
  );
  const known = `const sourceUrl = ${url}, sourceFolder = ${folderName}; `;
  return text.startsWith("#!") ? text.replace("\n", `\n${known}`) : known + text;
}

async function build(entryPoints: readonly string[], output: Output, edit: Edit): Promise<void> {
  const esbuild = createRequire(import.meta.resolve("tsx"))("esbuild") as Esbuild;
  await esbuild.build({
    ...output,
    absWorkingDir: root,
    entryPoints,
    bundle: true,
    packages: "external",
    platform: "node",
    format: "esm",
    target: `node${process.versions.node}`,
    logLevel: "silent",
    define: { "import.meta.url": "sourceUrl", "import.meta.dirname": "sourceFolder" },
    plugins: [
      {
        name: "edit",
        setup: (build) => {
          build.onLoad({ filter: /\.ts$/ }, ({ path }) => ({
            contents: edit(readFileSync(path, "utf8"), path),
            loader: "ts",
          }));
        },
      },
    ],
  });
}

let folder: string | null = null;
const compiled = new Map<string, Promise<string>>();

/** Bundles a program on first use. The bundle exists until this process exits. */
export function compile(entry: string): Promise<string> {
  if (folder === null) {
    const made = join(root, ".tmp");
    mkdirSync(made, { recursive: true });
    folder = mkdtempSync(join(made, "programs-"));
  }
  const [source, outdir] = [resolve(root, entry), join(folder, String(compiled.size))];
  const program =
    compiled.get(entry) ?? bundleAll([source], outdir).then(() => bundled(source, outdir));
  compiled.set(entry, program);
  return program;
}

process.on("exit", () => {
  if (folder !== null) rmSync(folder, { recursive: true, force: true });
});

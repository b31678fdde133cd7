/** Builds Python, Go and Java programs with pinned libraries. */
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ManagedProcess } from "../support/managed-process.ts";
import type { SpawnOptions } from "../support/managed-process.ts";

export const TOOLCHAINS = ["python3", "pip3", "go", "java", "javac", "mvn"] as const;

const root = fileURLToPath(new URL("../../", import.meta.url));

/** These programs are too short to benefit from the optimising compiler. */
export const JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/** Runs a program that must succeed, and returns its output. */
export async function output(options: SpawnOptions): Promise<string> {
  const program = new ManagedProcess(options);
  if ((await program.waitForExit(600_000)).code !== 0) throw new Error(program.describe());
  return program.stdout;
}

/** Returns a directory that `install` has filled. It is reused until one of the files in `inputs` changes. */
export async function cached(
  inputs: readonly string[],
  install: (to: string) => SpawnOptions,
): Promise<string> {
  const hash = createHash("sha256");
  for (const path of inputs) hash.update(readFileSync(path));
  const digest = hash.digest("hex").slice(0, 16);
  const directory = join(root, ".tmp", `libraries-${digest}`);
  if (existsSync(directory)) return directory;
  mkdirSync(join(root, ".tmp"), { recursive: true });
  const partial = mkdtempSync(`${directory}-`);
  await output(install(partial));
  if (!existsSync(directory)) renameSync(partial, directory);
  return directory;
}

/** Installs the libraries of a requirements file, and returns their directory. */
export async function pythonLibraries(manifest: string): Promise<string> {
  return cached([manifest], (to) => ({
    command: "python3",
    args: ["-m", "pip", "install", "--quiet", "--target", to, "-r", manifest],
  }));
}

/** Returns the command that runs `main` with the libraries of a requirements file, and with `wheels`. */
export async function pythonProgram(
  cwd: string,
  manifest: string,
  main: string,
  ...wheels: readonly string[]
): Promise<SpawnOptions> {
  const PYTHONPATH = [await pythonLibraries(manifest), ...wheels].join(":");
  return { command: "python3", args: [main], cwd, env: { ...process.env, PYTHONPATH } };
}

/** Builds `main` with the `go.mod` and `go.sum` of the directory `module`, and returns the command that runs it. */
export async function goProgram(cwd: string, module: string, main: string): Promise<SpawnOptions> {
  for (const name of ["go.mod", "go.sum"]) cpSync(join(module, name), join(cwd, name));
  await output({ command: "go", args: ["build", "-o", "app", main], cwd });
  return { command: join(cwd, "app"), args: [], cwd };
}

/** Downloads the libraries of a `pom.xml`, and returns their directory. */
export async function javaLibraries(manifest: string): Promise<string> {
  return cached([manifest], (to) => ({
    command: "mvn",
    args: ["-B", "-q", "-f", manifest, "dependency:copy-dependencies", `-DoutputDirectory=${to}`],
  }));
}

/** Compiles `main` and the sources that it uses with the libraries of a `pom.xml`, and returns the command that runs it. */
export async function javaProgram(
  cwd: string,
  manifest: string,
  main: string,
  ...moreJars: readonly string[]
): Promise<SpawnOptions> {
  const jars = await javaLibraries(manifest);
  const classes = ["-cp", [".", `${jars}/*`, ...moreJars].join(":")];
  await output({
    command: "javac",
    args: [...JVM.map((flag) => `-J${flag}`), ...classes, main],
    cwd,
  });
  return { command: "java", args: [...JVM, ...classes, main.replace(".java", "")], cwd };
}

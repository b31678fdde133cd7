/** Sets up a user's Python, Go and Java projects, each with its file from `docs/examples` and a pinned Redis library. */
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ManagedProcess } from "../support/managed-process.ts";
import type { SpawnOptions } from "../support/managed-process.ts";

export const TOOLCHAINS = ["python3", "pip3", "go", "java", "javac", "mvn"] as const;

const root = fileURLToPath(new URL("../../", import.meta.url));
const here = join(root, "test/sdk");

/** These programs are too short to benefit from the optimising compiler. */
const JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/** Runs a program that must succeed, and returns its output. */
export async function output(options: SpawnOptions): Promise<string> {
  const program = new ManagedProcess(options);
  if ((await program.waitForExit(600_000)).code !== 0) throw new Error(program.describe());
  return program.stdout;
}

/** Installs the libraries that `manifest` pins, unless an earlier run has done so. Returns their directory. */
async function libraries(manifest: string, install: (to: string) => SpawnOptions): Promise<string> {
  const digest = createHash("sha256").update(readFileSync(manifest)).digest("hex").slice(0, 16);
  const directory = join(root, ".tmp", `libraries-${digest}`);
  if (existsSync(directory)) return directory;
  mkdirSync(join(root, ".tmp"), { recursive: true });
  const partial = mkdtempSync(`${directory}-`);
  await output(install(partial));
  if (!existsSync(directory)) renameSync(partial, directory);
  return directory;
}

/** Returns the command that runs `main` with the libraries of a requirements file. */
export async function pythonProgram(
  cwd: string,
  manifest: string,
  main: string,
): Promise<SpawnOptions> {
  const PYTHONPATH = await libraries(manifest, (to) => ({
    command: "python3",
    args: ["-m", "pip", "install", "--quiet", "--target", to, "-r", manifest],
  }));
  return { command: "python3", args: [main], cwd, env: { ...process.env, PYTHONPATH } };
}

/** Builds `main` with the `go.mod` and `go.sum` of the directory `module`, and returns the command that runs it. */
export async function goProgram(cwd: string, module: string, main: string): Promise<SpawnOptions> {
  for (const name of ["go.mod", "go.sum"]) cpSync(join(module, name), join(cwd, name));
  await output({ command: "go", args: ["build", "-o", "app", main], cwd });
  return { command: join(cwd, "app"), args: [], cwd };
}

/** Compiles `main` and the sources that it uses with the libraries of a `pom.xml`, and returns the command that runs it. */
export async function javaProgram(
  cwd: string,
  manifest: string,
  main: string,
): Promise<SpawnOptions> {
  const jars = await libraries(manifest, (to) => ({
    command: "mvn",
    args: ["-B", "-q", "-f", manifest, "dependency:copy-dependencies", `-DoutputDirectory=${to}`],
  }));
  const classes = ["-cp", `.:${jars}/*`];
  await output({
    command: "javac",
    args: [...JVM.map((flag) => `-J${flag}`), ...classes, main],
    cwd,
  });
  return { command: "java", args: [...JVM, ...classes, main.replace(".java", "")], cwd };
}

/** Each function takes the project's directory and that of the examples, and returns the command that runs `main`. */
export const PROJECTS = {
  async python(cwd: string, examples: string, main: string): Promise<SpawnOptions> {
    cpSync(join(examples, "paxlock.py"), join(cwd, "paxlock.py"));
    return pythonProgram(cwd, join(here, "python/requirements.txt"), main);
  },

  async go(cwd: string, examples: string, main: string): Promise<SpawnOptions> {
    cpSync(join(examples, "paxlock.go"), join(cwd, "paxlock/paxlock.go"));
    return goProgram(cwd, join(here, "go"), main);
  },

  async java(cwd: string, examples: string, main: string): Promise<SpawnOptions> {
    cpSync(join(examples, "Paxlock.java"), join(cwd, "Paxlock.java"));
    return javaProgram(cwd, join(here, "java/pom.xml"), main);
  },
};

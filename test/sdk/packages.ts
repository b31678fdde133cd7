/** Builds the packages of the Python and Java clients with their ordinary tools. */
import { cpSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { VERSION } from "../../src/config/version.ts";
import { projectFiles } from "../tidy/project-files.ts";
import { cached, JVM } from "./projects.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
export const SDK = join(root, "src/sdk");

/** Runs a command in a copy of a client's sources, and returns the directory of the copy. */
async function build(language: string, command: string, args: readonly string[]): Promise<string> {
  const sources = projectFiles(root)
    .filter((path) => path.startsWith(`src/sdk/${language}/`))
    .map((path) => join(root, path));
  return cached(sources, (cwd) => {
    for (const path of sources) cpSync(path, join(cwd, relative(join(SDK, language), path)));
    const MAVEN_OPTS = [process.env["MAVEN_OPTS"] ?? "", ...JVM].join(" ");
    return { command, args, cwd, env: { ...process.env, MAVEN_OPTS } };
  });
}

export async function buildWheel(): Promise<string> {
  const directory = await build("python", "python3", ["-m", "pip", "wheel", "--no-deps", "."]);
  return join(directory, `paxlock-${VERSION}-py3-none-any.whl`);
}

/** Fails on any warning of `-Xlint` or `-Xdoclint`. A user's build does not, because newer compilers add warnings. */
export async function buildJar(): Promise<string> {
  const directory = await build("java", "mvn", [
    "-B",
    "-ntp",
    "-Dmaven.compiler.failOnWarning",
    "package",
  ]);
  return join(directory, `target/paxlock-client-${VERSION}.jar`);
}

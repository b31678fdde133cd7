/** Builds Java programs with the libraries that the client library tests pin. */
import { readFileSync } from "node:fs";
import { basename, delimiter } from "node:path";
import { fileURLToPath } from "node:url";
import type { SpawnOptions } from "../test/support/managed-process.ts";
import { missingPrograms } from "../test/support/programs.ts";
import { outputOf } from "./program-output.ts";

export const POM = fileURLToPath(new URL("../test/libraries/java/pom.xml", import.meta.url));

/** Keeps the installed libraries from run to run. */
export const JAVA_CACHE = fileURLToPath(new URL("../.tmp/clients/bench-java/", import.meta.url));

/** Compiles one source file, and returns the command that runs it. */
export async function buildJava(source: string): Promise<SpawnOptions> {
  const missing = missingPrograms(["java", "javac", "mvn"]);
  if (missing.length > 0) throw new Error(missing.join("\n"));
  const project = [
    "-f",
    POM,
    `-Dcache=${JAVA_CACHE}`,
    `-Dmaven.repo.local=${JAVA_CACHE}repository`,
  ];
  await outputOf({ command: "mvn", args: ["-B", "-q", ...project, "dependency:build-classpath"] });
  const classes = ["-cp", JAVA_CACHE + delimiter + readFileSync(`${JAVA_CACHE}classpath`, "utf8")];
  await outputOf({ command: "javac", args: [...classes, "-d", JAVA_CACHE, source] });
  return {
    command: "java",
    args: ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", ...classes, basename(source, ".java")],
  };
}

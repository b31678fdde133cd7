/** Installs the pinned Python and Java libraries of these tests into a git-ignored cache. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { installing } from "../libraries/library.ts";

const CACHE = fileURLToPath(new URL("../../.tmp/clients/migration/", import.meta.url));

export function pathOf(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url));
}

/** Runs `install` unless the cache was filled from the same list of versions. */
async function cached(list: string, stamp: string, install: () => Promise<void>): Promise<void> {
  const wanted = readFileSync(pathOf(list), "utf8");
  if (existsSync(CACHE + stamp) && readFileSync(CACHE + stamp, "utf8") === wanted) return;
  mkdirSync(CACHE, { recursive: true });
  await install();
  writeFileSync(CACHE + stamp, wanted);
}

/** Returns the path of the interpreter. */
export async function python(): Promise<string> {
  const command = `${CACHE}venv/bin/python`;
  const list = "python/requirements.txt";
  await cached(list, "python.txt", async () => {
    await installing({ command: "python3", args: ["-m", "venv", `${CACHE}venv`] });
    await installing({ command, args: ["-m", "pip", "install", "-r", pathOf(list)] });
  });
  return command;
}

/** Returns the options of `java`. */
export async function javaOptions(): Promise<string[]> {
  const goal = ["dependency:build-classpath", `-Dmdep.outputFile=${CACHE}classpath`];
  await cached("java/pom.xml", "java.txt", () =>
    installing({ command: "mvn", args: ["-B", "-ntp", "-q", "-f", pathOf("java"), ...goal] }),
  );
  const classes = readFileSync(`${CACHE}classpath`, "utf8");
  return ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes];
}

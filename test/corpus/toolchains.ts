/** Installs the libraries of the subjects, in the versions that the client library tests pin, and starts their workers. */
import { existsSync, readFileSync } from "node:fs";
import { cp, mkdir, writeFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { install as installC } from "../libraries/c/install.ts";
import { installing } from "../libraries/library.ts";
import type { SpawnOptions } from "../support/managed-process.ts";

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const CACHE = pathOf("../../.tmp/clients/corpus/");
const run = (command: string, ...args: string[]): Promise<void> => installing({ command, args });

/** Returns the command of a worker for the subject with this name. */
export type Toolchain = (name: string, port: number) => Promise<SpawnOptions>;

function toolchain(
  install: () => Promise<unknown>,
  words: (name: string, port: string) => readonly string[],
): Toolchain {
  let installed: Promise<unknown> | undefined;
  return async (name, port) => {
    await (installed ??= install());
    const [command = "", ...args] = words(name, String(port));
    return { command, args };
  };
}

/** Runs `install` unless it has already succeeded with the same `inputs`. */
async function cached(stamp: string, inputs: string, install: () => Promise<void>): Promise<void> {
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === inputs) return;
  await install();
  await writeFile(stamp, inputs);
}

const nothing = (): Promise<void> => Promise.resolve();

function nodeWorker(name: string, port: string): string[] {
  return [process.execPath, "--import", "tsx", pathOf("workers/worker.ts"), name, port];
}

export const node = toolchain(nothing, nodeWorker);

/** redis-lock is not among the project's own dependencies. */
export const redisLock = toolchain(
  async () => {
    await cp(pathOf("../libraries/node/redis-lock"), `${CACHE}redis-lock`, { recursive: true });
    await run(
      "npm",
      "install",
      "--ignore-scripts",
      "--prefer-offline",
      "--prefix",
      `${CACHE}redis-lock`,
    );
  },
  (name, port) => [...nodeWorker(name, port), `${CACHE}redis-lock/`],
);

export const php = toolchain(nothing, (name, port) => [
  ...["php", pathOf("workers/worker.php"), name, port],
]);

export const python = toolchain(
  () => {
    const lists = ["../libraries/python/requirements.txt", "workers/requirements.txt"].map(pathOf);
    const pins = lists.map((list) => readFileSync(list, "utf8")).join("");
    return cached(`${CACHE}python.txt`, pins, async () => {
      await run("python3", "-m", "venv", `${CACHE}venv`);
      await run(`${CACHE}venv/bin/pip`, "install", ...lists.flatMap((list) => ["-r", list]));
    });
  },
  (name, port) => [`${CACHE}venv/bin/python`, pathOf("workers/worker.py"), name, port],
);

export const go = toolchain(
  () => run("go", "build", "-C", pathOf("../libraries/go"), "-buildvcs=false", "-o", `${CACHE}go`),
  (name, port) => [`${CACHE}go`, "-worker", "-library", name.replace(/-lock$/, ""), port],
);

export const rust = toolchain(
  () => {
    const manifest = ["--manifest-path", pathOf("../libraries/rust/Cargo.toml")];
    return run("cargo", "build", "--locked", ...manifest, "--target-dir", `${CACHE}rust`);
  },
  (name, port) => [
    `${CACHE}rust/debug/lock-clients`,
    name.replace(/-lock$/, ""),
    "worker",
    ".",
    port,
  ],
);

export const c = toolchain(
  async () => {
    await mkdir(`${CACHE}c`, { recursive: true });
    await installC(`${CACHE}c`);
  },
  (_, port) => [`${CACHE}c/worker`, port],
);

/** `redisson` replaces the pinned version of that library. */
export function java(redisson?: string): Toolchain {
  const cache = `${CACHE}java-${redisson ?? "pinned"}/`;
  const sources = pathOf("../libraries/java");
  const classes = (): string[] => ["-cp", `${cache}:${readFileSync(`${cache}classpath`, "utf8")}`];
  const options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
  return toolchain(
    async () => {
      await mkdir(cache, { recursive: true });
      const pom = readFileSync(`${sources}/pom.xml`, "utf8").replace(
        /(?<=<artifactId>redisson<\/artifactId>\s*<version>)[^<]+/,
        (pinned) => redisson ?? pinned,
      );
      await cached(`${cache}installed.xml`, pom, async () => {
        await writeFile(`${cache}pom.xml`, pom);
        await run("mvn", "-B", "-q", "-f", cache, `-Dcache=${cache}`, "dependency:build-classpath");
      });
      const worker = pathOf("workers/Worker.java");
      await cached(`${cache}compiled.txt`, pom + readFileSync(worker, "utf8"), () =>
        run("javac", ...classes(), "-sourcepath", sources, "-d", cache, worker),
      );
    },
    (name, port) => ["java", ...options, ...classes(), "Worker", name, port],
  );
}

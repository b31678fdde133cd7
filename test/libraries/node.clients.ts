/** Node.js lock libraries: their own tests, a walk through each operation, contention, and the `*.e2e.ts` files here. */
import { readFileSync } from "node:fs";
import { copyFile, mkdir } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { fencing } from "./fencing.ts";
import {
  endToEnd,
  installing,
  language,
  sumOf,
  withMinoritiesDown,
  type LibraryRun,
  type Mode,
} from "./library.ts";

const folder = fileURLToPath(new URL("node/", import.meta.url));

/** Libraries whose packages include their tests. Each has a directory that lists the tests' dependencies. */
const tested = { redlock: "test.js", "redis-lock": "test/test.js" } as const;
const REDIS_LOCK =
  /"redis-lock": "(.+)"/.exec(readFileSync(`${folder}/redis-lock/package.json`, "utf8"))?.[1] ?? "";

async function install(cache: string): Promise<void> {
  for (const library of Object.keys(tested)) {
    const place = `${cache}/${library}`;
    await mkdir(place, { recursive: true });
    for (const file of ["package.json", "package-lock.json"]) {
      await copyFile(`${folder}/${library}/${file}`, `${place}/${file}`);
    }
    const args = ["install", "--ignore-scripts", "--prefer-offline"];
    await installing({ command: "npm", args, cwd: place });
  }
}

function ownTests(library: keyof typeof tested, version: string): LibraryRun {
  return {
    library,
    version,
    mode: "one address",
    what: "its own tests",
    command: ({ cache, ports: [port] }) => ({
      command: process.execPath,
      args: [
        "node_modules/mocha/bin/_mocha",
        ...["--exit", "--timeout", "20000", "--require", `${folder}/address.cjs`],
        `node_modules/${library}/${tested[library]}`,
      ],
      cwd: `${cache}/${library}`,
      env: { ...process.env, PORT: String(port) },
    }),
    passed: sumOf(/^ *(\d+) passing/gm),
  };
}

function versionOf(installed: string): string {
  const manifest = new URL(`../../node_modules/${installed}/package.json`, import.meta.url);
  const packed = JSON.parse(readFileSync(manifest, "utf8")) as { version: string };
  return packed.version.replace(/^v/, "");
}

function walk(library: string, installed: string, mode: Mode): LibraryRun {
  return {
    ...{ library, version: versionOf(installed), mode, what: "a user's walk" },
    command: ({ ports }) => ({
      command: process.execPath,
      args: ["--import", "tsx", `${folder}/walk.ts`, installed, mode, ...ports.map(String)],
    }),
    passed: sumOf(/^(\d+) passed/gm),
  };
}

/** Returns a library's contention test. `installed` is its name in `node_modules`, here or in the cache. */
function contention(library: string, installed: string, mode: Mode): LibraryRun {
  const version = installed === "redis-lock" ? REDIS_LOCK : versionOf(installed);
  return {
    ...{ library, version, mode, what: "contention", leadersDie: true },
    command: ({ cache, ports, scratch }) => ({
      command: process.execPath,
      args: [
        ...["--import", "tsx", `${folder}/contention.ts`, installed, mode, cache, scratch],
        ...(mode === "one address" ? ports.slice(0, 1) : ports).map(String),
      ],
    }),
    passed: sumOf(/^passed: (\d+)$/gm),
  };
}

/** Returns a library's fencing test. `kind` is a key of `kinds` in `node/fencing.ts`. */
function tokens(library: string, installed: string, kind: string, mode: Mode): LibraryRun {
  const command: LibraryRun["command"] = ({ ports }) => ({
    command: process.execPath,
    args: [
      ...["--import", "tsx", `${folder}/fencing.ts`, kind],
      ...(mode === "one address" ? ports.slice(0, 1) : ports).map(String),
    ],
  });
  return fencing({ library, version: versionOf(installed), mode, command }, kind);
}

language({
  name: "Node",
  needs: [],
  install,
  runs: [
    ownTests("redlock", "4.2.0"),
    ownTests("redis-lock", REDIS_LOCK),
    endToEnd("ioredis", versionOf("ioredis"), "ioredis.e2e.ts"),
    endToEnd("node-redis", versionOf("redis"), "node-redis.e2e.ts"),
    endToEnd("redlock", versionOf("redlock5"), "redlock5.e2e.ts"),
    endToEnd("redis-semaphore", versionOf("redis-semaphore"), "redis-semaphore.e2e.ts"),
    ...(["one address", "Sentinel", "cluster"] as const).flatMap((mode) => [
      walk("ioredis", "ioredis", mode),
      contention("ioredis", "ioredis", mode),
    ]),
    ...withMinoritiesDown(walk("redlock", "redlock4", "Redlock")),
    ...withMinoritiesDown(walk("redlock", "redlock5", "Redlock")),
    ...(["one address", "Redlock"] as const).flatMap((mode) => [
      contention("redlock", "redlock5", mode),
      contention("redis-semaphore", "redis-semaphore", mode),
    ]),
    ...["Mutex", "Semaphore", "MultiSemaphore"].map((kind) =>
      tokens("redis-semaphore", "redis-semaphore", kind, "one address"),
    ),
    tokens("redlock", "redlock5", "lock", "Redlock"),
    contention("redlock", "redlock4", "one address"),
    contention("redlock", "redlock4", "Redlock"),
    contention("node-redis", "redis", "one address"),
    contention("redis-lock", "redis-lock", "one address"),
  ],
});

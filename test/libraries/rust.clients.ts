/** Rust lock libraries: rslock's own tests, a walk through each operation, and contention. */
import { readFileSync } from "node:fs";
import { copyFile, cp, readdir } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import type { SpawnOptions } from "../support/managed-process.ts";
import { installing, language, sumOf, type LibraryRun, type Mode } from "./library.ts";

const folder = fileURLToPath(new URL("rust", import.meta.url));
const versions = {
  rslock: versionOf("rslock"),
  "redis-rs": versionOf("redis"),
  "deadpool-redis": versionOf("deadpool-redis"),
};

function versionOf(crate: string): string {
  const entries = readFileSync(`${folder}/Cargo.lock`, "utf8").split(
    `name = "${crate}"\nversion = "`,
  );
  return entries.at(-1)?.split('"')[0] ?? "";
}

async function install(cache: string): Promise<void> {
  await installing(cargo(cache, ["build", "--locked", "--manifest-path", `${folder}/Cargo.toml`]));
  const [index = ""] = await readdir(`${cache}/home/registry/src`);
  const packed = `${cache}/home/registry/src/${index}/rslock-${versions.rslock}`;
  await cp(packed, `${cache}/rslock`, { recursive: true, preserveTimestamps: true });
  await copyFile(`${folder}/Cargo.lock`, `${cache}/rslock/Cargo.lock`);
  await installing(testRslock(cache, ["--no-run"]));
}

function cargo(cache: string, args: readonly string[]): SpawnOptions {
  const places = { CARGO_HOME: `${cache}/home`, CARGO_TARGET_DIR: `${cache}/target` };
  return { command: "cargo", args, env: { ...process.env, ...places } };
}

/** rslock's tests start three servers in Docker. They get the Paxlock nodes instead. */
function testRslock(cache: string, options: readonly string[]): SpawnOptions {
  const containers = `patch.crates-io.testcontainers.path="${folder}/containers"`;
  const own = ["--manifest-path", `${cache}/rslock/Cargo.toml`, "--config", containers];
  const config = ["--config", "profile.dev.debug=false", "--features", "tokio-comp"];
  return cargo(cache, ["test", "--lib", ...own, ...config, ...options]);
}

interface Kind extends Pick<LibraryRun, "leadersDie" | "down"> {
  readonly mode?: Mode;
}

function run(
  library: keyof typeof versions,
  task: "walk" | "contention",
  { mode = "one address", ...kind }: Kind = {},
): LibraryRun {
  return {
    ...{ library, version: versions[library], mode, ...kind },
    what: task === "walk" ? "a user's walk" : task,
    command: ({ cache, ports, scratch }) => ({
      command: `${cache}/target/debug/lock-clients`,
      args: [
        library,
        task,
        scratch,
        ...(mode === "Redlock" ? ports : ports.slice(0, 1)).map(String),
      ],
    }),
    passed: sumOf(/^passed: (\d+)$/gm),
  };
}

language({
  name: "Rust",
  needs: ["cargo", "cc"],
  install,
  runs: [
    {
      ...{ library: "rslock", version: versions.rslock, mode: "Redlock", what: "its own tests" },
      command: ({ cache, ports }) => {
        // The tests share lock names, so they must run sequentially.
        const { env, ...program } = testRslock(cache, ["--", "--test-threads=1"]);
        return { ...program, env: { ...env, PORTS: ports.join(" ") } };
      },
      passed: sumOf(/^test result: ok\. (\d+) passed/gm),
    },
    run("rslock", "walk"),
    run("rslock", "walk", { mode: "Redlock" }),
    run("rslock", "walk", { mode: "Redlock", down: 1 }),
    run("redis-rs", "walk"),
    run("deadpool-redis", "walk"),
    run("deadpool-redis", "contention", { leadersDie: true }),
    run("rslock", "contention", { leadersDie: true }),
    run("rslock", "contention", { mode: "Redlock", leadersDie: true }),
    run("redis-rs", "contention", { leadersDie: true }),
  ],
});

/** Builds a driver around each recipe in `docs/without-an-agent.md`. Only the addresses differ from the printed code. */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { HASH_SLOTS, hashSlot } from "../../src/base/slots/hash-slot.ts";
import type { Driver, Job } from "../sdk/driver.ts";
import { printed } from "../sdk/printed.ts";
import { goProgram, javaProgram, pythonProgram } from "../sdk/projects.ts";
import { compile } from "../support/bundle.ts";
import type { SpawnOptions } from "../support/managed-process.ts";
import { untilWith } from "../support/until.ts";
import { readMarkdown } from "../tidy/markdown.ts";

export type Programs = Readonly<Record<string, SpawnOptions>>;
/** The ports of three nodes, and their hosts if those are not 127.0.0.1. */
export interface Ports {
  readonly main: readonly number[];
  readonly sentinel: readonly number[];
  readonly cluster?: readonly number[];
  readonly hosts?: readonly string[];
}
/** Builds programs below `scratch`. */
export type Build = (scratch: string, ports: Ports) => Promise<Programs>;

export const LEASE_MS = 10_000;

const root = fileURLToPath(new URL("../../", import.meta.url));
const drivers = join(root, "test/without-agent/drivers");

/** Returns the code block whose first line is a comment with this file name. */
export function printedFile(name: string, page = "docs/without-an-agent.md"): string {
  const { blocks } = readMarkdown(readFileSync(join(root, page), "utf8"));
  const block = blocks.find(({ text }) => /^\S+ (\S+)\n/.exec(text)?.[1] === name);
  if (block === undefined) throw new Error(`${page} does not show ${name}`);
  return block.text;
}

/** Gives a project the Node.js libraries, with the chosen version of redlock. */
export function linkPackages(cwd: string, redlock: "redlock4" | "redlock5"): void {
  mkdirSync(join(cwd, "node_modules"));
  for (const name of ["ioredis", "redis-semaphore", "redlock"]) {
    const installed = join(root, "node_modules", name === "redlock" ? redlock : name);
    symlinkSync(installed, join(cwd, "node_modules", name), "dir");
  }
}

/** Replaces the addresses of `npm start`. */
function withAddresses(code: string, ports: Ports): string {
  const moved = (_: string, between: string, thousands: string, rest: string): string => {
    const index = Number(rest) - 379;
    const own = { 6: ports.main, 7: ports.cluster, 26: ports.sentinel }[thousands];
    return `${ports.hosts?.[index] ?? "127.0.0.1"}${between}${own?.[index]}`;
  };
  return code.replace(/127\.0\.0\.1(\D+)(6|7|26)(379|380|381)\b/g, moved);
}

/** Creates a directory with the drivers and some of the printed files. */
export function project(scratch: string, ports: Ports, files: readonly string[]): string {
  const cwd = mkdtempSync(join(scratch, "project-"));
  cpSync(drivers, cwd, { recursive: true });
  for (const name of files) writeFileSync(join(cwd, name), withAddresses(printedFile(name), ports));
  return cwd;
}

let nodeDriver: Promise<string> | undefined;

async function nodeProgram(cwd: string, file: string): Promise<SpawnOptions> {
  linkPackages(cwd, file === "redlock4.mjs" ? "redlock4" : "redlock5");
  const driver = await (nodeDriver ??= compile("test/without-agent/drivers/node.ts"));
  return { command: process.execPath, args: [driver, join(cwd, file)] };
}

export const nodeRecipes: Build = async (scratch, ports) => {
  const build = async (file: string) =>
    nodeProgram(project(scratch, ports, ["connection.mjs", file]), file);
  return {
    redlock5: await build("redlock5.mjs"),
    redlock4: await build("redlock4.mjs"),
    "redis-semaphore": await build("semaphore.mjs"),
  };
};

export const otherRecipes: Build = async (scratch, ports) => {
  const cwd = project(scratch, ports, [
    "locks.py",
    "locks.go",
    "RedissonLocks.java",
    "SpringLocks.java",
  ]);
  const [python, redsync, java] = await Promise.all([
    pythonProgram(cwd, join(drivers, "requirements.txt"), "driver.py"),
    goProgram(cwd, join(root, "test/libraries/go"), "."),
    javaProgram(cwd, join(root, "test/libraries/java/pom.xml"), "Driver.java"),
  ]);
  const jvm = (name: string): SpawnOptions => ({ ...java, args: [...java.args, name] });
  return {
    "redis-py": python,
    redsync,
    Redisson: jvm("Redisson"),
    Spring: jvm("Spring"),
    ShedLock: jvm("ShedLock"),
  };
};

export const nodeClusterRecipe: Build = async (scratch, ports) => {
  const cwd = project(scratch, ports, ["redlock5.mjs"]);
  writeFileSync(join(cwd, "connection.mjs"), withAddresses(printedFile("cluster.mjs"), ports));
  return { "redlock5-cluster": await nodeProgram(cwd, "redlock5.mjs") };
};

export const goClusterRecipe: Build = async (scratch, ports) => {
  const cwd = project(scratch, ports, []);
  const [locks = ""] = printed("without-an-agent.md", /^var locks .*NewClusterClient[^`]+/gm);
  const code = printedFile("locks.go").replace(/^var locks .*?^\}\)+\n/ms, locks);
  writeFileSync(join(cwd, "locks.go"), withAddresses(code, ports));
  return { "redsync-cluster": await goProgram(cwd, join(root, "test/libraries/go"), ".") };
};

export function both(first: Build, second: Build): Build {
  return async (scratch, ports) => ({
    ...(await first(scratch, ports)),
    ...(await second(scratch, ports)),
  });
}

export function withVariables(programs: Programs, variables: NodeJS.ProcessEnv): Programs {
  return Object.fromEntries(
    Object.entries(programs).map(([name, { env = process.env, ...program }]) => [
      name,
      { ...program, env: { ...env, ...variables } },
    ]),
  );
}

/** Returns three copies of redlock 5 behind HAProxy, which sends one to each node. */
export async function balancedRecipes(
  scratch: string,
  port: number,
  host = "127.0.0.1",
): Promise<Programs> {
  const cwd = project(scratch, { main: [], sentinel: [] }, ["redlock5.mjs"]);
  writeFileSync(
    join(cwd, "connection.mjs"),
    printedFile("haproxy.mjs").replace("127.0.0.1:6300", `${host}:${port}`),
  );
  const program = await nodeProgram(cwd, "redlock5.mjs");
  return { "HAProxy#1": program, "HAProxy#2": program, "HAProxy#3": program };
}

const KEY_PREFIXES = new Map([
  ["redis-semaphore", "mutex:"],
  ["python-redis-lock", "lock:"],
  ["rueidislock", "rueidislock:0:"],
  ["Spring", "locks:"],
  ["ShedLock", "job-lock:default:"],
]);
const untilReported = untilWith({ everyMs: 25 });
const retry = untilWith({ everyMs: 100 });
let locks = 0;

export interface Attempt {
  readonly job: Job;
  /** The key under which the library stores the lock. */
  readonly key: string;
}

/**
 * The drivers read the kind from the end of a lock's name. A `semaphore` has two permits, and a `reentrant` lock is
 * taken twice. A `counter` is not a lock: it is incremented until its release, and fails if a value is skipped.
 */
export type Kind = "mutex" | "reentrant" | "fair" | "read" | "write" | "semaphore" | "counter";

/** Returns an unused name that the manual's user may lock. */
export function newName({ language }: Driver): string {
  return `billing:${(locks += 1)}-of-${language}`;
}

/** Returns an unused name for each node that a program uses. Each of the `nodes` advertises an equal range of slots. */
export function nameAtEachNode(driver: Driver, nodes = 3): string[] {
  const length = driver.language.endsWith("-cluster") ? nodes : 1;
  return Array.from({ length }, (_, index) => {
    for (;;) {
      const name = newName(driver);
      if (Math.floor((hashSlot(name) * length) / HASH_SLOTS) === index) return name;
    }
  });
}

/** Starts to acquire a lock, by default one that has never been used. */
export function attempt(driver: Driver, kind: Kind = "mutex", name = newName(driver)): Attempt {
  const prefix = KEY_PREFIXES.get(driver.language)?.replace("mutex", kind) ?? "";
  return { job: driver.client(LEASE_MS, [])(`${name}/${kind}`), key: `${prefix}${name}` };
}

/** Waits for the result of an attempt. Hundreds may wait at once in the process that also relays the peer traffic, so the probe is cheap. */
export async function isGranted(driver: Driver, { name }: Job): Promise<boolean> {
  let scanned = 0;
  const event = await untilReported(`${name} has a result`, () => {
    const from = scanned;
    scanned = driver.stdout.lastIndexOf("\n") + 1;
    return (
      ["granted", "ended"].find((word) => driver.stdout.includes(`${name} ${word}`, from)) ?? null
    );
  });
  return event === "granted";
}

/** Repeats {@link attempt} until the library grants a lock. */
export async function acquire(driver: Driver): Promise<Attempt> {
  return acquireNamed(driver, () => newName(driver));
}

/** Like {@link acquire}, with one lock for each node that each program uses. */
export async function acquireAtEachNode(drivers: readonly Driver[], nodes = 3): Promise<Attempt[]> {
  return Promise.all(
    drivers.flatMap((driver) =>
      nameAtEachNode(driver, nodes).map(async (_, index) =>
        acquireNamed(driver, () => nameAtEachNode(driver, nodes)[index]),
      ),
    ),
  );
}

async function acquireNamed(driver: Driver, name: () => string | undefined): Promise<Attempt> {
  return retry(`${driver.language} acquires a lock`, async () => {
    const started = attempt(driver, "mutex", name());
    return (await isGranted(driver, started.job)) && started;
  });
}

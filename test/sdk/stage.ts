/** Builds and runs the clients for the scenes of the conformance test. */
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import type { Client } from "../../src/client/index.ts";
import { compile } from "../support/bundle.ts";
import type { SpawnOptions } from "../support/managed-process.ts";
import { paxlockCommand, withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { ReleasingClient } from "../support/releasing-client.ts";
import type { Test } from "../support/suite.ts";
import { untilWith } from "../support/until.ts";
import { withPrograms, type Driver, type Job } from "./driver.ts";
import { overlapping, type OverlappingTest } from "./overlap.ts";
import { buildJar, buildWheel } from "./packages.ts";
import { javaProgram, output, pythonLibraries, pythonProgram } from "./projects.ts";

const until = untilWith({ everyMs: 25 });
export const LEASE_MS = {
  short: 3_000,
  faults: 6_000,
  manual: 10_000,
  long: 60_000,
  unrenewed: 600_000,
} as const;
export const WAIT_MS = 120_000;

export const urlOf = (port: number): string => `redis://127.0.0.1:${port}`;

/** `all` adds the CLI, gevent, eventlet and the oldest supported versions of redis-py and Jedis. */
export type Clients = "libraries" | "all";
export type Programs = Record<string, SpawnOptions>;

const BUILDS: Record<Clients, () => Promise<Programs>> = {
  libraries: buildLibraries,
  // Two Maven processes must not fill the local repository at once.
  all: async () => ({
    ...(await programsOf("libraries")),
    cli: await buildCli(),
    ...(await buildOldest()),
    ...(await buildGreenlets()),
  }),
};

const built: Partial<Record<Clients, Promise<Programs>>> = {};

export async function programsOf(clients: Clients): Promise<Programs> {
  return (built[clients] ??= BUILDS[clients]());
}

/** Copies the driver of a language to a temporary directory. */
function project(language: string): string {
  const directory = mkdtempSync(join(tmpdir(), "paxlock-driver-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  cpSync(new URL(language, import.meta.url), directory, { recursive: true });
  return directory;
}

async function buildTypeScript(): Promise<SpawnOptions> {
  return {
    command: process.execPath,
    args: [await compile("test/sdk/typescript/driver.ts")],
  };
}

async function buildPython(requirements: string): Promise<SpawnOptions> {
  const cwd = project("python");
  return pythonProgram(cwd, join(cwd, requirements), "driver.py", await buildWheel());
}

async function buildGo(): Promise<SpawnOptions> {
  const command = join(project("go"), "driver");
  const cwd = fileURLToPath(new URL("go", import.meta.url));
  await output({ command: "go", args: ["build", "-buildvcs=false", "-o", command], cwd });
  return { command, args: [] };
}

async function buildJava(pom: string): Promise<SpawnOptions> {
  const cwd = project("java");
  return javaProgram(cwd, join(cwd, pom), "Driver.java", await buildJar());
}

async function buildLibraries(): Promise<Programs> {
  const [python, go, java, typescript] = await Promise.all([
    buildPython("requirements.txt"),
    buildGo(),
    buildJava("pom.xml"),
    buildTypeScript(),
  ]);
  return { python, asyncio: { ...python, args: ["async-driver.py"] }, go, java, typescript };
}

async function buildCli(): Promise<SpawnOptions> {
  const paxlock = paxlockCommand([]);
  const args = [await compile("test/sdk/cli/driver.ts"), ...paxlock.args];
  return { ...paxlock, args };
}

async function buildOldest(): Promise<Programs> {
  return {
    "python-oldest": await buildPython("requirements-oldest.txt"),
    "java-oldest": await buildJava("pom-oldest.xml"),
  };
}

async function buildGreenlets(): Promise<Programs> {
  const cwd = project("python");
  const libraries = await pythonLibraries(join(cwd, "requirements-greenlets.txt"));
  const manifest = join(cwd, "requirements.txt");
  const python = await pythonProgram(cwd, manifest, "", await buildWheel(), libraries);
  const under = (library: string) => ({ ...python, args: ["green-driver.py", library] });
  return { "python-gevent": under("gevent"), "python-eventlet": under("eventlet") };
}

/** Runs `body` with a driver for each client. `observer` is the test's own client. */
export async function withDrivers(
  urls: readonly string[],
  body: (drivers: readonly Driver[], observer: Client) => Promise<unknown>,
  clients: Clients | Programs = "libraries",
): Promise<void> {
  await using observer = new ReleasingClient({ addresses: urls });
  const programs = typeof clients === "string" ? await programsOf(clients) : clients;
  await withPrograms(programs, async (drivers) => body(drivers, observer));
}

export interface Scene {
  readonly driver: Driver;
  readonly key: string;
  readonly node: Paxlock;
  readonly urls: readonly string[];
  readonly observer: Client;
}

export type Play = (scene: Scene) => Promise<unknown>;

/** Starts one node and all drivers. Each driver has taken a lock, so its startup cannot delay a timed step. */
export async function withScenes(
  clients: Clients | Programs,
  body: (scenes: readonly Scene[]) => Promise<unknown>,
): Promise<void> {
  await withPaxlock({}, async (node) => {
    const urls = [urlOf(node.port)];
    const start = async (drivers: readonly Driver[], observer: Client) => {
      const scenes = drivers.map(async (driver) => {
        const key = driver.language;
        await takeTurns([driver.client(LEASE_MS.long, urls)(`${key}-first`)]);
        return { driver, key, node, urls, observer };
      });
      await body(await Promise.all(scenes));
    };
    await withDrivers(urls, start, clients);
  });
}

/** Runs a scenario in all languages at once, on one node and with one key per language. */
export async function inEachLanguage(play: Play): Promise<void> {
  await withScenes("libraries", async (scenes) => Promise.all(scenes.map(play)));
}

/** Spreads out the CPU time that overlapping scenes need when they start. */
const STAGGER_MS = 1_500;

/** Like {@link inEachLanguage}, for tests that overlap and share the node and the drivers. Declare the longest first. */
export function sharedStage(test: Test, clients: Clients): OverlappingTest<Scene> {
  const declare = overlapping<readonly Scene[]>(test, async (use) => withScenes(clients, use));
  let count = 0;
  return (title, play) => {
    const index = count;
    count += 1;
    declare(title, async (scenes) => {
      await sleep(index * STAGGER_MS);
      await Promise.all(
        scenes.map(async (scene) => play({ ...scene, key: `${scene.key}-${index}` })),
      );
    });
  };
}

export async function untilQueued(observer: Client, key: string, count: number): Promise<void> {
  await until(
    `${key} has ${count} waiters`,
    async () => (await observer.queue(key, { count: 1_000 })).length === count,
  );
}

/** Waits until a driver has logged exactly `count` matching lines. The TypeScript client and the CLI have no log. */
export async function untilLogged(driver: Driver, pattern: string, count: number): Promise<void> {
  if (/^(typescript|cli)/.test(driver.language)) return;
  await until(
    `${driver.language} logs ${pattern} ${count} times`,
    () => driver.stderr.match(new RegExp(pattern, "g"))?.length === count,
  );
}

/** Checks that the jobs hold their lock one at a time, in this order and with increasing tokens. */
export async function takeTurns(jobs: readonly Job[]): Promise<void> {
  let last = 0n;
  for (const [index, job] of jobs.entries()) {
    const token = await job.token();
    assert.ok(token > last, `${job.name}: token ${token} after ${last}`);
    last = token;
    assert.is(await job.check(), "held", job.name);
    for (const later of jobs.slice(index + 1)) assert.equal(later.seen("granted"), [], later.name);
    assert.is(await job.end(), "released", job.name);
    assert.equal(job.seen("notified"), [], job.name);
  }
}

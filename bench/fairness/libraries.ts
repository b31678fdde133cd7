/**
 * Installs the lock libraries of the fairness benchmark, in the versions that the client library tests pin. A program in
 * another language receives the two arguments of `Workers` as JSON, and prints its workers' results as JSON.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildJava } from "../java-programs.ts";
import { outputOf } from "../program-output.ts";
import { installRedisPy } from "../python-programs.ts";
import type { LibraryName } from "./cases.ts";
import type { WorkerResult, Workers } from "./workers.ts";
import { redisSemaphore, redlock4, redlock5 } from "./workers.ts";

interface Library {
  readonly install: () => Workers | Promise<Workers>;
  readonly hasNoPool?: true;
  /** The default retries end before every worker has held the lock for 300 ms. */
  readonly givesUpEarly?: true;
  /** Each attempt has a new value, so the library keeps no place. Its timeout also rules out a long wait. */
  readonly changesValue?: true;
}

const REDLOCK_RB_VERSION = "2.0.6";

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Keeps the installed libraries from run to run. */
const CACHE = pathOf("../../.tmp/clients/fairness");

export const LIBRARIES: Readonly<Record<LibraryName, Library>> = {
  redlock4: { install: () => redlock4, hasNoPool: true, givesUpEarly: true },
  redlock5: { install: () => redlock5, hasNoPool: true, givesUpEarly: true },
  "redis-semaphore": { install: () => redisSemaphore, hasNoPool: true },
  "redis-py": { install: async () => asProgram(await installRedisPy(), pathOf("redis-py.py")) },
  redsync: { install: installRedsync, givesUpEarly: true },
  "redlock-rb": { install: installRedlockRb, changesValue: true },
  jedis: { install: installJedis },
};

async function installRedsync(): Promise<Workers> {
  const [program, cwd] = [join(CACHE, "redsync"), pathOf("../../test/libraries/go")];
  await outputOf({ command: "go", args: ["build", "-o", program, "./fairness"], cwd });
  return asProgram(program);
}

async function installRedlockRb(): Promise<Workers> {
  const home = `GEM_HOME=${join(CACHE, "gems")}`;
  const gem = ["redlock", "--version", REDLOCK_RB_VERSION];
  await outputOf({
    command: "env",
    args: [home, "gem", "list", "--installed", "--exact", ...gem],
  }).catch(async () =>
    outputOf({ command: "env", args: [home, "gem", "install", "--no-document", ...gem] }),
  );
  return asProgram("env", home, "ruby", pathOf("redlock-rb.rb"));
}

async function installJedis(): Promise<Workers> {
  const { command, args } = await buildJava(pathOf("JedisWorkers.java"));
  return asProgram(command, ...args);
}

function asProgram(command: string, ...args: readonly string[]): Workers {
  return async (...workloads) => {
    const texts = workloads.map((workload) => JSON.stringify(workload));
    const output = await outputOf({ command, args: [...args, ...texts] });
    return JSON.parse(output) as readonly WorkerResult[];
  };
}

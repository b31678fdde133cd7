/**
 * `npm run bench:clients [PAIRS]`: compares each client's CPU time per pair with that of its language's Redis library.
 *
 * Each program receives a URL, the release script, the pairs per round and the number of rounds. For each round, it
 * prints the CPU time of its process for the library and then for the client, in microseconds.
 */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildJar, buildWheel } from "../../test/sdk/packages.ts";
import { javaProgram, output, pythonProgram } from "../../test/sdk/projects.ts";
import { compile } from "../../test/support/bundle.ts";
import type { SpawnOptions } from "../../test/support/managed-process.ts";
import { withPaxlock } from "../../test/support/paxlock-process.ts";
import { withTemporaryDirectory } from "../../test/support/temporary-directory.ts";
import { buildPaxlock } from "../lock-server.ts";
import { median } from "../statistics.ts";

const RELEASE =
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";
/** The first round only warms up. */
const ROUNDS = 4;

const pairs = Number(process.argv[2] ?? 5_000);
const sdk = (path: string): string =>
  fileURLToPath(new URL(`../../test/sdk/${path}`, import.meta.url));

async function build(cwd: string): Promise<Record<string, SpawnOptions>> {
  cpSync(new URL(".", import.meta.url), cwd, { recursive: true });
  const go = join(cwd, "pairs");
  await output({
    command: "go",
    args: ["build", "-buildvcs=false", "-o", go, `${go}.go`],
    cwd: sdk("go"),
  });
  const python = await pythonProgram(
    cwd,
    sdk("python/requirements.txt"),
    "pairs.py",
    await buildWheel(),
  );
  return {
    "Node.js": { command: process.execPath, args: [await compile("bench/clients/pairs.ts")] },
    Python: { ...python, args: ["pairs.py", "blocking"] },
    asyncio: { ...python, args: ["pairs.py", "asyncio"] },
    Go: { command: go, args: [] },
    Java: await javaProgram(cwd, sdk("java/pom.xml"), "Pairs.java", await buildJar()),
  };
}

if (!Number.isInteger(pairs) || pairs < 1) throw new Error("PAIRS must be a positive integer");
buildPaxlock();
await withTemporaryDirectory(async (cwd) => {
  const programs = await build(cwd);
  await withPaxlock({}, async ({ port }) => {
    console.log(
      "| client | library, µs per pair | client, µs per pair | ratio |\n|---|---|---|---|",
    );
    for (const [name, program] of Object.entries(programs)) {
      const args = [...program.args, `redis://127.0.0.1:${port}`, RELEASE, `${pairs}`, `${ROUNDS}`];
      const lines = (await output({ ...program, args })).trim().split("\n");
      const rounds = lines
        .slice(1)
        .map((line) => line.split(" ").map((time) => Number(time) / pairs));
      const times = [0, 1].map((index) =>
        median(rounds.map((round) => round[index] ?? NaN)).toFixed(0),
      );
      const ratio = median(rounds.map(([library = NaN, client = NaN]) => client / library));
      console.log(`| ${name} | ${times.join(" | ")} | ${ratio.toFixed(2)} |`);
    }
  });
});

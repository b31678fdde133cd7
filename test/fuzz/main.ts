/** `npm run fuzz`: searches for inputs that crash or hang a parser. `README.md` has the options. */
import { availableParallelism } from "node:os";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";
import { present } from "../../src/base/assert.ts";
import { checkoutNumber } from "../support/checkout.ts";
import { TARGETS } from "./build.ts";
import { findNode } from "./jazzer.ts";
import { PLANTED_BUGS } from "./planted-bugs.ts";
import { search } from "./search.ts";
import { ROOT } from "./target.ts";

/** The other targets are faster, and reach all their code sooner. */
const SHARES = new Map([
  ["command", 5],
  ["agent-frames", 2],
  ["backup", 2],
  ["checkpoint", 2],
]);

/** Most planted bugs are found within seconds. */
const PLANTED_SECONDS = 300;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    planted: { type: "boolean" },
    minutes: { type: "string" },
    seed: { type: "string" },
    jobs: { type: "string" },
  },
});
const minutes = Number(values.minutes ?? 20);
// The seed follows from the commit, so the date does not matter. For libFuzzer, 0 means a random one.
const seed = Number(values.seed ?? 1 + (checkoutNumber(ROOT) % 2 ** 30));
const targets = positionals.length > 0 ? positionals : TARGETS;
const jobs = Math.min(Number(values.jobs ?? availableParallelism()), targets.length);
if (![minutes, seed, jobs].every((n) => n > 0) || !targets.every((one) => TARGETS.includes(one))) {
  console.error(
    `usage: npm run fuzz -- [--minutes=N] [--seed=N] [--jobs=N] [--planted] [${TARGETS.join("|")}]…`,
  );
  process.exit(2);
}

const found = findNode();
if (typeof found === "string") {
  console.error(`Jazzer.js cannot run here; see test/fuzz/README.md. ${found}`);
  process.exit(2);
}
const node = found;

const shareOf = (target: string): number => SHARES.get(target) ?? 1;
const shares = targets.reduce((sum, target) => sum + shareOf(target), 0);

async function searchIn(target: string): Promise<boolean> {
  const directory = join(ROOT, ".tmp/fuzz", target);
  const seconds = Math.ceil(60 * minutes * Math.min(1, (jobs * shareOf(target)) / shares));
  const { hasPassed, summary } = await search({ node, target, directory, seconds, seed });
  if (hasPassed) console.log(`ok   ${target}, ${seconds} s: ${summary}`);
  else console.log(`FAIL ${target}: ${summary}; see ${relative(ROOT, directory)}`);
  return hasPassed;
}

/** Each target has a fixed seed, so that only a change of the code can make the search miss its bug. */
async function findPlanted(target: string): Promise<boolean> {
  const directory = join(ROOT, ".tmp/fuzz", `planted-${target}`);
  const patch = present(PLANTED_BUGS.get(target), "every target has a planted bug");
  const limits = { seconds: PLANTED_SECONDS, hangSeconds: patch.hangSeconds };
  const { summary, inputs } = await search({ node, target, directory, seed: 1, patch, ...limits });
  const isFound = patch.failure.test(summary);
  console.log(
    `${isFound ? "ok  " : "FAIL"} ${target}, ${patch.title}: input ${inputs}: ${summary}`,
  );
  return isFound;
}

const waiting = targets.toSorted((one, other) => shareOf(other) - shareOf(one));

async function work(): Promise<void> {
  const run = values.planted === true ? findPlanted : searchIn;
  for (let target = waiting.shift(); target !== undefined; target = waiting.shift())
    if (!(await run(target))) process.exitCode = 1;
}

if (values.planted !== true) console.log(`fuzzing with --seed=${seed}`);
await Promise.all(Array.from({ length: jobs }, work));

/** `npm run bench:scripts`: runs the search of `search.ts`. Exits with 1 after a crash, a stall or a difference. */
import { parseArgs } from "node:util";
import { describe } from "../../test/machine/script/generator/programs.ts";
import type { SearchOptions } from "./search.ts";
import { search } from "./search.ts";

const USAGE = `npm run bench:scripts -- [options]

  --seconds <n>    CPU time of the search (default 60)
  --seed <text>    seed of the generator (default 1)
  --only <regex>   tests only the matching functions and commands, such as 'cjson|^ZADD'
  --node <binary>  compares results with a cold engine on this Node.js; may be repeated
                   (default: the running one)`;

function readOptions(): SearchOptions {
  try {
    const { values } = parseArgs({
      options: {
        seconds: { type: "string", default: "60" },
        seed: { type: "string", default: "1" },
        only: { type: "string", default: "" },
        node: { type: "string", multiple: true, default: [process.execPath] },
      },
    });
    const seconds = Number(values.seconds);
    if (!(seconds > 0)) throw new Error("--seconds must be a positive number");
    return { seconds, seed: values.seed, only: new RegExp(values.only), nodes: values.node };
  } catch (thrown) {
    console.error(`${String(thrown)}\n\n${USAGE}`);
    return process.exit(2);
  }
}

const { programs, compared, faults, emptyLoopMs, slowest } = await search(
  readOptions(),
  console.log,
);
for (const { program, ratio, reply } of slowest) {
  console.log(
    `## ${program.subject}: ${ratio.toFixed(2)} times the empty loop\n${describe(program)}\n=> ${reply}\n`,
  );
}
console.log(
  `${programs} programs, ${compared} compared with a cold engine, ${faults.length} faults.`,
);
console.log(
  `An endless empty loop takes ${emptyLoopMs.toFixed(0)} ms on Node.js ${process.versions.node}.`,
);
process.exitCode = faults.length > 0 ? 1 : 0;

/** The simulator as a program. */
import { setFlagsFromString } from "node:v8";
import { restoreFastStrings } from "../support/fast-strings.ts";
import { simulate } from "./command-line.ts";

// The simulator has thousands of warm functions and no hot loop, so aggressive inlining costs more than it saves.
setFlagsFromString("--max-inlined-bytecode-size=100");
setFlagsFromString("--max-inlined-bytecode-size-cumulative=200");
restoreFastStrings();
process.exitCode = await simulate(process.argv.slice(2), (...lines) => {
  for (const line of lines) process.stdout.write(`${line}\n`);
});

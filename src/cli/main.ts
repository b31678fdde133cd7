#!/usr/bin/env node
/** The entry point of the `paxlock` command. */
import { disableMemoryReducer } from "../node/memory-reducer.ts";

const argv = process.argv.slice(2);

// The reducer must be disabled before the heap grows. The other modules are therefore imported dynamically.
const command = argv[0] === "kubernetes" ? argv[1] : argv[0];
if (command === "serve" || command === "local") disableMemoryReducer();

// Ignore a closed pipe or terminal (`paxlock help serve | head`), because it must not crash a running node.
for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);

const { dispatch } = await (argv[0] === "exec"
  ? import("./exec/exec-bundle.ts")
  : import("./dispatch.ts"));
await dispatch(argv);

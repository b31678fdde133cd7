/**
 * Turns off V8's memory reducer, which runs up to three extra full collections to shrink the heap. On an idle node,
 * these collections free the hidden classes of request objects, which invalidates most of the compiled code. The next
 * burst of requests would then need up to four times the CPU time.
 *
 * `--no-memory-reducer` works only on the command line of Node.js, which Paxlock does not control.
 */
import { setFlagsFromString } from "node:v8";

/** The first major version of Node.js that can limit the number of these collections. */
const GC_COUNT_NODE_VERSION = 22;

/** Almost 25 days, the highest value that the flag accepts. */
const START_DELAY_MS = 2 ** 31 - 1;

/**
 * Call it before the server's modules are loaded. V8 schedules the reducer as soon as the heap has grown by 1 MB, and
 * Node.js 20 can postpone the reducer only before then.
 */
export function disableMemoryReducer(): void {
  setFlagsFromString(
    Number(process.versions.node.split(".")[0]) >= GC_COUNT_NODE_VERSION
      ? "--memory-reducer-gc-count=0"
      : `--gc-memory-reducer-start-delay-ms=${START_DELAY_MS}`,
  );
}

/** Loaded into a node with `--import`. On SIGURG, it collects all garbage and prints the size of the live heap and buffers. */
import { isMainThread } from "node:worker_threads";

if (isMainThread) {
  process.on("SIGURG", () => {
    globalThis.gc?.();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    process.stderr.write(`live heap ${heapUsed + arrayBuffers}\n`);
  });
}

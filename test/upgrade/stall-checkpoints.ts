/**
 * Makes a node's state file as slow as a hung disk, while its log stays writable. A node checkpoints each membership
 * change at once, so only a slow checkpoint leaves one in the log.
 */
import { DATA_FILE } from "../../src/storage/format.ts";

/** Returns the environment of a node whose writes to its state file block while the file `signal` exists. */
export function stallingEnvironment(signal: string): Record<string, string> {
  const preload = `
    import fs from "node:fs";
    import { syncBuiltinESMExports } from "node:module";
    import { isMainThread } from "node:worker_threads";
    const { writeSync } = fs;
    if (!isMainThread) fs.writeSync = (file, ...rest) => {
      if (fs.readlinkSync("/proc/self/fd/" + file).endsWith(${JSON.stringify(DATA_FILE)}))
        while (fs.existsSync(${JSON.stringify(signal)})) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
      return writeSync(file, ...rest);
    };
    syncBuiltinESMExports();`;
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}` };
}

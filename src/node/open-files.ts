/** Keeps client connections from using up the file descriptors that a node needs for its log and its peers. */
import { readFileSync } from "node:fs";

/** Covers the data files, the threads, the peer links, the history sinks and a few HTTP connections. */
const RESERVED_FILES = 256;

/** Returns the number of clients that fit in the open-file limit, or Infinity if the system does not report it. */
export function clientsWithinFileLimit(): number {
  const limit = openFileLimit();
  return Math.max(limit - RESERVED_FILES, Math.floor(limit / 2));
}

/** Node.js raises the soft limit to the hard limit when it starts. */
function openFileLimit(): number {
  try {
    const limits = readFileSync("/proc/self/limits", "latin1");
    return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
  } catch {
    return Infinity;
  }
}

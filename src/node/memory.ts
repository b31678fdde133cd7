/** Determines how much memory the process may use, from the V8 heap limit and the container or machine limit. */
import { totalmem } from "node:os";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import type { MemoryLimits } from "../machine/state-bytes.ts";

/** Node knows the limits of control groups of both versions; without one it answers nothing, 0 or 2^64. */
export function memoryLimits(): MemoryLimits {
  const container = process.constrainedMemory();
  const machineBytes = totalmem();
  return {
    heapBytes: getHeapStatistics().heap_size_limit,
    memoryBytes: container > 0 ? Math.min(container, machineBytes) : machineBytes,
  };
}

/** A heap below this is small, and may grow to four times what is alive where the machine has so much memory. */
const SMALL_HEAP_BYTES = 96 * 1024 * 1024;
const AMPLE_MEMORY_BYTES = 1024 * 1024 * 1024;
const HEAP_LOOK_MS = 1_000;

/**
 * Lets a small heap grow for longer between two full collections. V8 goes by what is allocated on the heap, and
 * counts the bytes of the log against the result: a busy follower with few locks collected everything once a second.
 * A large heap is left to V8.
 */
export function slackenSmallHeap(): void {
  if (memoryLimits().memoryBytes < AMPLE_MEMORY_BYTES) return;
  let wasSmall = false;
  const look = (): void => {
    const isSmall = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES;
    if (isSmall !== wasSmall) setFlagsFromString(`--heap-growing-percent=${isSmall ? 300 : 0}`);
    wasSmall = isSmall;
  };
  look();
  setInterval(look, HEAP_LOOK_MS).unref();
}

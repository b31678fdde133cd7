/** Determines how much memory the process may use, and configures the garbage collector. */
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

export function tuneGarbageCollector(): void {
  // After a burst of requests, V8 concludes that request objects live long, and from then on allocates them in the old
  // generation. At 14,000 requests per second, that makes 6 MB per second that only a full collection can free.
  setFlagsFromString("--no-allocation-site-pretenuring");
  slackenHeap();
}

/** With ample memory, a heap below this size may grow to four times the live data, and a larger one to twice. */
const SMALL_HEAP_BYTES = 96 * 1024 * 1024;
const AMPLE_MEMORY_BYTES = 1024 * 1024 * 1024;
const HEAP_LOOK_MS = 1_000;

/**
 * Lets the heap grow to a fixed multiple of the live data between two full collections. V8's own rule allows as
 * little as 10 % growth and aims to spend 3 % of the time collecting, which is enough to determine the p99 latency.
 */
function slackenHeap(): void {
  if (memoryLimits().memoryBytes < AMPLE_MEMORY_BYTES) return;
  let wasSmall: boolean | null = null;
  const look = (): void => {
    const isSmall = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES;
    if (isSmall !== wasSmall) setFlagsFromString(`--heap-growing-percent=${isSmall ? 300 : 100}`);
    wasSmall = isSmall;
  };
  look();
  setInterval(look, HEAP_LOOK_MS).unref();
}

/** Determines how much memory the process may use, and configures the garbage collector. */
import { totalmem } from "node:os";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import type { MemoryLimits } from "../machine/state-bytes.ts";

/** Node reads the limits of cgroups v1 and v2. Without a limit, it returns undefined, 0 or 2^64. */
export function memoryLimits(): MemoryLimits {
  const container = process.constrainedMemory();
  const machineBytes = totalmem();
  const memoryBytes = container > 0 ? Math.min(container, machineBytes) : machineBytes;
  const limitBytes = getHeapStatistics().heap_size_limit;
  const oldBytes = oldGenerationBytes(limitBytes, memoryBytes);
  return { heapBytes: Math.min(limitBytes, oldBytes + YOUNG_BYTES_COUNTED), memoryBytes };
}

const MB = 1024 * 1024;

/**
 * The heap limit includes the young generation, which cannot store keys. `HEAP_BASE_BYTES` allows for its size in
 * Node.js 20. It is four times as large in Node.js 24, even if a flag makes the old generation small.
 */
const YOUNG_BYTES_COUNTED = 48 * MB;

/**
 * Estimates the size limit of the old generation, which V8 does not report. Without flags, the young generation is a
 * small part of the heap and is ignored.
 */
function oldGenerationBytes(limitBytes: number, memoryBytes: number): number {
  const percentage = flagValue("max-old-space-size-percentage");
  if (percentage > 0) return Math.floor((memoryBytes * percentage) / 100);
  // The young generation consists of three semi-spaces, whose size V8 rounds up to a power of two.
  const youngMb = 3 * 2 ** Math.ceil(Math.log2(flagValue("max-semi-space-size")));
  return flagValue("max-old-space-size") * MB || limitBytes - youngMb * MB;
}

/** Returns the last value of a numeric flag of Node.js, or 0. */
function flagValue(name: string): number {
  const flags = [process.env["NODE_OPTIONS"], ...process.execArgv].join(" ").replaceAll("_", "-");
  return Number([...flags.matchAll(new RegExp(`-${name}[= ]"?([\\d.]+)`, "g"))].at(-1)?.[1] ?? 0);
}

const AMPLE_MEMORY_BYTES = 1024 * MB;

export function tuneGarbageCollector(): void {
  // After a burst of requests, V8 concludes that request objects live long, and from then on allocates them in the old
  // generation. At 14,000 requests per second, that makes 6 MB per second that only a full collection can free.
  setFlagsFromString("--no-allocation-site-pretenuring");
  // Let the heap double between two full collections. V8's own rule allows as little as 10 % growth and aims to spend
  // 3 % of the time collecting, which is enough to determine the p99 latency.
  if (memoryLimits().memoryBytes >= AMPLE_MEMORY_BYTES)
    setFlagsFromString("--heap-growing-percent=100");
}

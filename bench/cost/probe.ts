/**
 * Counts the function calls and allocations of a node's main thread. It is loaded with `--import`, so it works with any
 * release. Each connection to its socket receives the counts since the previous connection.
 */
import { Session } from "node:inspector/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { GCProfiler, getHeapStatistics } from "node:v8";
import { isMainThread } from "node:worker_threads";

export interface ProbeReading {
  /** Calls by function name. Empty unless calls are counted. */
  readonly calls: readonly (readonly [name: string, count: number])[];
  readonly allocatedBytes: number;
}

async function countCalls(): Promise<() => Promise<ProbeReading["calls"]>> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  return async () => {
    const { result } = await session.post("Profiler.takePreciseCoverage");
    // Node's own modules are left out, so that the count does not depend on the Node version.
    return result
      .filter(({ url }) => url.startsWith("file:") && url !== import.meta.url)
      .flatMap(({ functions }) => functions)
      .map(({ functionName, ranges }) => [functionName, ranges[0]?.count ?? 0] as const);
  };
}

/** The allocated bytes are the growth of the heap plus what the garbage collector has freed. */
function countAllocations(): () => number {
  const profiler = new GCProfiler();
  let usedBytes = getHeapStatistics().used_heap_size;
  profiler.start();
  return () => {
    let bytes = getHeapStatistics().used_heap_size - usedBytes;
    for (const { beforeGC, afterGC } of profiler.stop().statistics) {
      bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
    }
    usedBytes = getHeapStatistics().used_heap_size;
    profiler.start();
    return bytes;
  };
}

if (isMainThread) {
  const takeCalls = process.env["PROBE_CALLS"] ? await countCalls() : () => Promise.resolve([]);
  const takeBytes = countAllocations();
  createServer((socket) => {
    const allocatedBytes = takeBytes();
    void takeCalls().then((calls) => socket.end(JSON.stringify({ calls, allocatedBytes })));
  })
    .listen(join(process.env["PROBE_DIRECTORY"] ?? "", String(process.pid)))
    .unref();
}

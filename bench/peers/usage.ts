/** Reads the resource usage of processes from Linux's `/proc` and `/sys`. */
import { processMemory, processorSeconds } from "../machine.ts";
import { deviceBytes } from "./device.ts";

export interface Usage {
  /** CPU time of all threads of all processes, in seconds. */
  readonly processorSeconds: number;
  /** The bytes that the data device has written for any process, or null if unknown. */
  readonly deviceBytes: number | null;
}

/**
 * Returns the total usage of the processes, and the bytes that `device` (a file from `findDevice`, or null) has
 * written. Throws if one of the processes has exited.
 */
export function usageOf(pids: readonly number[], device: string | null): Usage {
  let seconds = 0;
  for (const pid of pids) {
    const used = processorSeconds(pid);
    if (used === null) throw new Error(`the server process ${pid} has ended`);
    seconds += used;
  }
  return {
    processorSeconds: seconds,
    deviceBytes: device === null ? null : deviceBytes(device),
  };
}

/** Returns the difference between two readings. */
export function usedSince(before: Usage, after: Usage): Usage {
  const known = before.deviceBytes !== null && after.deviceBytes !== null;
  return {
    processorSeconds: after.processorSeconds - before.processorSeconds,
    deviceBytes: known ? after.deviceBytes - before.deviceBytes : null,
  };
}

/** Returns the total resident memory of the processes, in bytes. Shared pages count once per process. */
export function residentBytes(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + processMemory(pid).resident, 0);
}

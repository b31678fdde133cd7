/** Describes the machine on which the benchmarks run. */
import { closeSync, fdatasyncSync, openSync, readFileSync, writeSync } from "node:fs";
import { availableParallelism, cpus, loadavg, release, totalmem, type } from "node:os";
import { join } from "node:path";
import { quantile } from "./statistics.ts";

export interface Machine {
  readonly processor: string;
  readonly cores: number;
  readonly memoryGigabytes: number;
  readonly system: string;
  /** The one-minute load average before the run. Other busy processes distort the results. */
  readonly loadBefore: number;
  /** The time of one small append and fdatasync in the run's directory, in ms. */
  readonly diskSyncMs: { readonly median: number; readonly p99: number };
}

const SYNCS = 200;
const SYNC_BYTES = 512;

/** Describes this machine and the disk that holds `directory`. */
export function describeMachine(directory: string): Machine {
  return {
    processor: cpus()[0]?.model.trim() ?? "unknown",
    cores: availableParallelism(),
    memoryGigabytes: Math.round((totalmem() / 1024 ** 3) * 10) / 10,
    system: `${type()} ${release()} ${process.arch}`,
    loadBefore: loadavg()[0] ?? NaN,
    diskSyncMs: measureDisk(directory),
  };
}

function measureDisk(directory: string): Machine["diskSyncMs"] {
  const file = openSync(join(directory, "sync-latency"), "w");
  const bytes = Buffer.alloc(SYNC_BYTES, "x");
  const times: number[] = [];
  try {
    for (let count = 0; count < SYNCS; count += 1) {
      const startedMs = performance.now();
      writeSync(file, bytes);
      fdatasyncSync(file);
      times.push(performance.now() - startedMs);
    }
  } finally {
    closeSync(file);
  }
  return { median: quantile(times, 0.5), p99: quantile(times, 0.99) };
}

/** Memory of a process in bytes, of which `anonymous` is its own and `file` is mapped from files. */
export interface ProcessMemory {
  readonly resident: number;
  readonly anonymous: number;
  readonly file: number;
}

/** Linux only, like the other readers of `/proc` here. */
export function processMemory(pid: number): ProcessMemory {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const field = (name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(status)?.[1] ?? NaN) * 1024;
  return { resident: field("VmRSS"), anonymous: field("RssAnon"), file: field("RssFile") };
}

/** Clock ticks per second of `/proc`, the same on every Linux that Node runs on. */
const TICKS_PER_SECOND = 100;

/** CPU time a process has used with all its threads, in seconds; null if unknown. */
export function processorSeconds(pid: number): number | null {
  let line: string;
  try {
    line = readFileSync(`/proc/${pid}/stat`, "utf8");
  } catch {
    return null;
  }
  // The format is `pid (command) state …`, and the command may contain spaces. User and system time are fields 14 and
  // 15.
  const fields = line.slice(line.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

/** Returns the total time, in ms, for which a process's main thread has been runnable but waiting for a CPU. */
export function waitedMs(pid: number): number {
  const [, waitedNanos] = readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8").split(" ");
  return Number(waitedNanos) / 1e6;
}

/** Returns the time that all CPUs have been idle or waiting for a disk, and their total time, in clock ticks. */
export function machineTicks(): { readonly idle: number; readonly total: number } {
  const fields = readFileSync("/proc/stat", "utf8").split(/\s+/, 9).slice(1).map(Number);
  const [, , , idle = NaN, waiting = NaN] = fields;
  return { idle: idle + waiting, total: fields.reduce((sum, ticks) => sum + ticks) };
}

/** Returns the CPU time that the main thread of a process has used since its start, in µs. */
export function mainThreadMicros(pid: number): number {
  const [usedNanos] = readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8").split(" ");
  return Number(usedNanos) / 1e3;
}

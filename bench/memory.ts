/**
 * Measures the memory of a held lock, and the restart time of a node with a million locks.
 *
 * Keys have 17 bytes. Each lock has its own owner of 32 bytes, as with `redlock`.
 *
 * The result is the resident memory with a million locks, minus that of the same node when empty but warmed up, so that
 * compiled code and buffers are not counted. File-mapped memory is page cache, which the system can reclaim. It is
 * included, and also shown separately.
 *
 * The restart time runs from the start of the process to the first correct reply about a held lock.
 */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fillLocks, lockKey, uniqueOwner } from "./fill.ts";
import { LockServer, type LockSystem } from "./lock-server.ts";
import { processMemory, type ProcessMemory } from "./machine.ts";
import { reached, type FigureRow, type Target, type Unit } from "./report.ts";

export interface MemoryRun {
  readonly system: LockSystem;
  /** An empty directory for the node's data. */
  readonly directory: string;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

const LOCKS = 1_000_000;
const LOCKS_SHORT = 10_000;
const WARM_UP_LOCKS = 20_000;
const LEASE_MS = 3_600_000;
const RESTART_LIMIT_MS = 300_000;
const MEGABYTE = 1024 * 1024;
/** Memory has settled once it changes by less than this fraction during the settling time. */
const SETTLED_SHARE = 0.01;
const SETTLED_MS = 3_000;
const SETTLED_WITHIN_MS = 30_000;

/** Fills a node, reads its memory, and restarts it after a kill and after a graceful stop. */
export async function measureMemory(run: MemoryRun): Promise<FigureRow[]> {
  const { system, directory, short, progress } = run;
  const count = short ? LOCKS_SHORT : LOCKS;
  const server = await LockServer.start(system, directory);
  try {
    const fill = (locks: number): Promise<void> =>
      fillLocks({ port: server.port, count: locks, leaseMs: LEASE_MS, owner: uniqueOwner });
    await fill(Math.min(WARM_UP_LOCKS, count));
    await server.clear();
    const before = await settledMemory(server, short);
    progress(`empty: ${(before.resident / MEGABYTE).toFixed(1)} MB`);

    const startedMs = performance.now();
    await fill(count);
    const fillSeconds = (performance.now() - startedMs) / 1000;
    const after = await settledMemory(server, short);
    progress(`${count} locks held: ${(after.resident / MEGABYTE).toFixed(1)} MB`);

    const killedSeconds = await restartSeconds(server, { signal: "SIGKILL", count });
    progress(`replies ${killedSeconds.toFixed(2)} s after kill -9`);
    const restarted = await settledMemory(server, short);
    const stoppedSeconds = await restartSeconds(server, { signal: "SIGTERM", count });
    progress(`replies ${stoppedSeconds.toFixed(2)} s after a graceful stop`);

    const figure = (
      name: string,
      unit: Unit,
      { value, bound = null }: { value: number; bound?: number | null },
    ): FigureRow => {
      const target: Target | null = bound === null ? null : { relation: "at most", bound };
      return { name, unit, value, target, reached: reached(value, target, !short) };
    };
    const each = (part: keyof ProcessMemory): number => (after[part] - before[part]) / count;
    const held = `${count.toString().replace(/\B(?=(\d{3})+$)/g, ",")} held locks`;
    return [
      figure("memory of an empty node", "MB", { value: before.resident / MEGABYTE }),
      figure(`memory with ${held}`, "MB", { value: after.resident / MEGABYTE }),
      figure("memory for each held lock", "bytes", { value: each("resident"), bound: 600 }),
      figure("of that its own", "bytes", { value: each("anonymous") }),
      figure("of that mapped from files", "bytes", { value: each("file") }),
      figure("memory after a restart", "MB", { value: restarted.resident / MEGABYTE }),
      figure("disk for each held lock", "bytes", { value: diskBytes(server.directory) / count }),
      figure(`time to take ${held}, one connection`, "s", { value: fillSeconds }),
      figure("first reply after kill -9", "s", { value: killedSeconds, bound: 8 }),
      figure("first reply after a graceful stop", "s", { value: stoppedSeconds, bound: 8 }),
    ];
  } finally {
    await server.stop("SIGTERM");
  }
}

/** Stops and restarts the node, and checks that it has kept its locks. */
async function restartSeconds(
  server: LockServer,
  { signal, count }: { signal: "SIGKILL" | "SIGTERM"; count: number },
): Promise<number> {
  await server.stop(signal);
  const startedMs = performance.now();
  server.restart();
  const key = lockKey(count - 1);
  const owner = await server.untilAnswers(["GET", key], RESTART_LIMIT_MS);
  const seconds = (performance.now() - startedMs) / 1000;
  if (owner !== uniqueOwner(count - 1)) throw new Error(`${key} is lost: ${String(owner)}`);
  const size = await server.size();
  if (size !== count) throw new Error(`${size} locks are held instead of ${count}`);
  return seconds;
}

/** Returns the memory once it has stopped changing, because an idle node still writes checkpoints. */
async function settledMemory({ pid }: LockServer, short: boolean): Promise<ProcessMemory> {
  if (short) return processMemory(pid);
  let steady = processMemory(pid);
  let sinceMs = performance.now();
  for (const endMs = sinceMs + SETTLED_WITHIN_MS; performance.now() < endMs; await sleep(250)) {
    const now = processMemory(pid);
    if (Math.abs(now.resident - steady.resident) > SETTLED_SHARE * steady.resident) {
      steady = now;
      sinceMs = performance.now();
    } else if (performance.now() - sinceMs >= SETTLED_MS) return now;
  }
  return processMemory(pid);
}

/** Returns the disk space of the files in a directory tree, excluding the holes of sparse files. */
function diskBytes(directory: string): number {
  const blockBytes = 512;
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .map((path) => statSync(join(directory, path)))
    .reduce((sum, { blocks }) => sum + blocks * blockBytes, 0);
}

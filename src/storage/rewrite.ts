/**
 * Rewrites and fsyncs the most recent data at startup, before the node relies on it.
 *
 * If the previous process died before its fsync, or the fsync failed, that data may exist only in the page
 * cache and would be lost in a power failure. Another fsync is not enough, because Linux marks pages as clean
 * after a failed fsync. Only the last write to the log and the last write to the state file can be affected.
 */
import {
  closeSync,
  fstatSync,
  fsyncSync,
  openSync,
  realpathSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { LogEnd } from "./log-reader.ts";
import { segmentName } from "./log-segment.ts";

/** The size of each write of zeros; see `segment-files.ts`. */
const CALL_BYTES = 128 * 1024;

/**
 * Rewrites the last commit, and fills the rest of its segment with zeros. A segment without commits is deleted instead,
 * and created again later.
 */
export function rewriteLogEnd(
  directory: string,
  { segment, position, lastWrite }: Pick<LogEnd, "segment" | "position" | "lastWrite">,
): void {
  const path = join(directory, segmentName(segment));
  if (position === 0) {
    rmSync(path, { force: true });
  } else {
    withFile(path, "r+", (file) => {
      writeThrough(file, () => {
        writeAll(file, lastWrite, position - lastWrite.length);
        writeZeros(file, position, fstatSync(file).size);
      });
    });
  }
  syncFolder(directory);
}

/** Fsyncs a directory, which makes its entries durable. */
export function syncFolder(directory: string): void {
  withFile(directory, "r", fsyncSync);
}

/** Errors of a directory that this user may not read, or whose file system has no fsync for directories. */
const CANNOT_SYNC: ReadonlySet<unknown> = new Set([
  "EACCES",
  "EPERM",
  "EINVAL",
  "EROFS",
  "ENOTSUP",
]);

/**
 * Makes the path to a directory durable, by an fsync of each ancestor on the same file system.
 * Without it, a power loss can remove a new directory together with its fsynced files.
 */
export function syncAncestors(directory: string): void {
  let path = realpathSync(directory);
  const { dev } = statSync(path);
  while (path !== dirname(path) && statSync(dirname(path)).dev === dev) {
    path = dirname(path);
    try {
      syncFolder(path);
    } catch (thrown) {
      if (!CANNOT_SYNC.has((thrown as NodeJS.ErrnoException).code)) throw thrown;
    }
  }
}

/** Opens a file, calls `use` and closes the file. */
export function withFile<T>(path: string, flags: string, use: (file: number) => T): T {
  const file = openSync(path, flags);
  try {
    return use(file);
  } finally {
    closeSync(file);
  }
}

/** Repeats partial writes, which can occur when the disk is nearly full. */
export function writeAll(file: number, bytes: Uint8Array, position: number): void {
  for (let written = 0; written < bytes.length;) {
    written += writeSync(file, bytes, written, bytes.length - written, position + written);
  }
}

export function writeZeros(file: number, start: number, end: number): void {
  const zeros = new Uint8Array(CALL_BYTES);
  for (let at = start; at < end; at += CALL_BYTES) {
    writeAll(file, zeros.subarray(0, Math.min(CALL_BYTES, end - at)), at);
  }
}

/** True if the error means that the disk or the quota is full. */
export function isFull(thrown: unknown): boolean {
  const { code } = thrown instanceof Error ? (thrown as NodeJS.ErrnoException) : {};
  return code === "ENOSPC" || code === "EDQUOT";
}

/** Writes and fsyncs, with one retry: the first fsync may report a write-back error of the previous process. */
export function writeThrough(file: number, write: (file: number) => void): void {
  try {
    write(file);
    fsyncSync(file);
  } catch {
    write(file);
    fsyncSync(file);
  }
}

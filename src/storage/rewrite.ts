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

/** Zeros written by one call; see `segment-files.ts`. */
const CALL_BYTES = 128 * 1024;

/**
 * Writes the last turn again as it was read, and zeros from there to the end of its segment. A segment
 * without a turn is deleted instead, to be made anew.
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

/** Makes the names in a folder durable. */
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

/** Opens a file for the time of `use`. */
export function withFile<T>(path: string, flags: string, use: (file: number) => T): T {
  const file = openSync(path, flags);
  try {
    return use(file);
  } finally {
    closeSync(file);
  }
}

/** Writes all of the bytes; a full disk may take a part. */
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

/** True when the file system said that it has no room. */
export function isFull(thrown: unknown): boolean {
  const { code } = thrown instanceof Error ? (thrown as NodeJS.ErrnoException) : {};
  return code === "ENOSPC" || code === "EDQUOT";
}

/** Writes and flushes. Of a flush that failed when its process was dead, the next one is told, whatever it flushes. */
export function writeThrough(file: number, write: (file: number) => void): void {
  try {
    write(file);
    fsyncSync(file);
  } catch {
    write(file);
    fsyncSync(file);
  }
}

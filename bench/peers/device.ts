/**
 * Finds the block device of a directory, and reads how many bytes it has written.
 *
 * Unlike `write_bytes` in `/proc/PID/io`, this cannot distinguish processes. However, `write_bytes` counts dirtied page
 * cache in whole folios. A 2 KB commit to a file that was filled by 128 KB writes can count as 128 KB, although the
 * disk receives only one block and its journal entry.
 */
import {
  closeSync,
  fdatasyncSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";

/** The unit of the `stat` file, regardless of the device's real sector size. */
const SECTOR_BYTES = 512;
/** Index of "sectors written" in `stat`. */
const SECTORS_WRITTEN = 6;
const PROBE_BYTES = 64 * 1024;

/**
 * Returns the statistics file in `/sys` of the disk or partition that holds `directory`. Returns null if there is none,
 * as for an in-memory or container file system, or if its counters do not change. `devices` has one subdirectory per
 * device.
 */
export function findDevice(directory: string, devices = "/sys/dev/block"): string | null {
  const mounts = readFileSync("/proc/self/mountinfo", "utf8");
  const source = mountSource(mounts, realpathSync(directory));
  const numbers = [statSync(directory).dev, ...(source === null ? [] : deviceNode(source))];
  const files = numbers.map((number) => join(devices, deviceName(number), "stat"));
  return files.find((file) => counts(file, directory)) ?? null;
}

/** Returns the total bytes that a device has written. `file` comes from {@link findDevice}. */
export function deviceBytes(file: string): number {
  return writtenBytes(readFileSync(file, "utf8"));
}

/** Parses the bytes written from the text of a device's `stat` file. */
export function writtenBytes(text: string): number {
  const sectors = text.trim().split(/\s+/)[SECTORS_WRITTEN] ?? "";
  if (!/^\d+$/.test(sectors)) throw new Error(`no sectors written in: ${text}`);
  return Number(sectors) * SECTOR_BYTES;
}

/** Formats a `dev` or `rdev` as "major:minor", using glibc's encoding of 12 and 20 bits. */
export function deviceName(number: number): string {
  const major = (number >>> 8) & 0xfff;
  const minor = (number & 0xff) | ((number >>> 12) & 0xfff00);
  return `${major}:${minor}`;
}

/**
 * Returns the source of the mount that contains `path`, from `/proc/self/mountinfo`, or null. The source is a word such
 * as "tmpfs", or a device node. File systems such as btrfs need this lookup, because they report their own device
 * numbers.
 */
export function mountSource(mounts: string, path: string): string | null {
  let longest = "";
  let source: string | null = null;
  for (const line of mounts.split("\n")) {
    // The number of fields before the "-" varies. The type, the source and the options follow it.
    const [mount = "", system = ""] = line.split(" - ");
    const point = unescaped(mount.split(" ")[4] ?? "");
    const holds = point !== "" && `${path}/`.startsWith(point.endsWith("/") ? point : `${point}/`);
    // If two mounts have the same mount point, the later one hides the earlier one.
    if (!holds || point.length < longest.length) continue;
    longest = point;
    source = unescaped(system.split(" ")[1] ?? "");
  }
  return source;
}

/** Decodes a mountinfo field, in which characters such as spaces are a backslash and three octal digits. */
function unescaped(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) =>
    String.fromCharCode(Number(`0o${octal}`)),
  );
}

/** Returns the device number of a device node, or an empty list if `source` is not one. */
function deviceNode(source: string): number[] {
  if (!source.startsWith("/")) return [];
  const node = statSync(source, { throwIfNoEntry: false });
  return node?.isBlockDevice() === true ? [node.rdev] : [];
}

/**
 * True if a write to the directory increases the counter. Statistics may be disabled, or the device may be the wrong
 * one.
 */
function counts(file: string, directory: string): boolean {
  if (statSync(file, { throwIfNoEntry: false }) === undefined) return false;
  const probe = join(directory, "device-probe");
  const descriptor = openSync(probe, "w");
  try {
    const before = deviceBytes(file);
    writeSync(descriptor, Buffer.alloc(PROBE_BYTES, "x"));
    fdatasyncSync(descriptor);
    return deviceBytes(file) > before;
  } finally {
    closeSync(descriptor);
    rmSync(probe);
  }
}

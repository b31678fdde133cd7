/** Reads a copy of a cluster from a backup file, from standard input, or from the data directories of stopped nodes. */
import { createReadStream, statSync } from "node:fs";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import type { ClusterCopy } from "../../backup/copy.ts";
import { CopyError } from "../../backup/copy.ts";
import { BackupReader } from "../../backup/file-reader.ts";
import { frozenMachines } from "../../node/load-frozen.ts";
import { HASHES } from "../../server/hashes.ts";

const GZIP_MAGIC = Buffer.of(0x1f, 0x8b);

const READ_BYTES = 1024 * 1024;

const FILE_ERRORS: ReadonlyMap<unknown, string> = new Map([
  ["ENOENT", "no such file or directory"],
  ["EACCES", "permission denied"],
  ["Z_BUF_ERROR", "the backup is incomplete: its gzip stream is cut off"],
  ["Z_DATA_ERROR", "the backup is damaged: its gzip stream is invalid"],
]);

/**
 * `paths` is one backup file, which may be compressed with gzip, or `-` for standard input, or one or more data
 * directories. Rejects with a `CopyError` whose message names the path.
 */
export async function readCopy(paths: readonly string[]): Promise<ClusterCopy> {
  const files: string[] = [];
  for (const path of paths) {
    if (path === "-" || !(await naming(path, () => statSync(path).isDirectory()))) files.push(path);
  }
  const [file] = files;
  if (file === undefined) {
    const { readDirectories } = await import("./read-directories.ts");
    return readDirectories(paths, naming);
  }
  if (paths.length > 1) {
    throw new CopyError(`${file} is not a directory; only data directories can be combined`);
  }
  if (file !== "-") {
    return naming(file, () => readBackup(createReadStream(file, { highWaterMark: READ_BYTES })));
  }
  if (process.stdin.isTTY) throw new CopyError("standard input is a terminal, not a backup");
  return naming("standard input", () => readBackup(process.stdin));
}

/** Runs `read`, and turns the errors that an operator can fix into a `CopyError` that names the source. */
async function naming<T>(source: string, read: () => T | Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (thrown) {
    if (!(thrown instanceof CopyError) && !(thrown instanceof Error && "code" in thrown))
      throw thrown;
    const reason = FILE_ERRORS.get((thrown as NodeJS.ErrnoException).code) ?? thrown.message;
    const isNamed = thrown.name === "StorageOpenError";
    throw new CopyError(isNamed ? reason : `${source}: ${reason}`, { cause: thrown });
  }
}

async function readBackup(input: AsyncIterable<Buffer>): Promise<ClusterCopy> {
  const reader = new BackupReader(frozenMachines, HASHES);
  for await (const bytes of decompressed(input)) reader.push(bytes);
  return reader.finish();
}

async function* decompressed(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const iterator = input[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  while (head.length < GZIP_MAGIC.length) {
    const next = await iterator.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
  }
  async function* whole(): AsyncGenerator<Buffer> {
    try {
      yield head;
      yield* { [Symbol.asyncIterator]: () => iterator };
    } finally {
      // An open pipe would keep the process running after an error.
      await iterator.return?.();
    }
  }
  if (!head.subarray(0, GZIP_MAGIC.length).equals(GZIP_MAGIC)) return yield* whole();
  // The pipeline passes any error on to its last stream, whose iterator throws it.
  yield* pipeline(whole(), createGunzip(), () => undefined) as AsyncIterable<Buffer>;
}

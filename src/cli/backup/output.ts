/** The destination of a backup: a new file that appears only when it is complete, or standard output. */
import { randomBytes } from "node:crypto";
import { linkSync, lstatSync, renameSync, rmSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { syncFolder } from "../../storage/rewrite.ts";

export interface Output {
  write(bytes: Uint8Array): Promise<void>;
  /** Discards what has been written. Returns false if that is impossible. */
  rewind(): Promise<boolean>;
  /** Makes the backup durable under its final name. */
  commit(): Promise<void>;
  /** Removes an uncommitted file. */
  close(): Promise<void>;
}

/** The backup cannot be written. The message names the destination. */
export class OutputError extends Error {
  override readonly name = "OutputError";
}

const REASONS: ReadonlyMap<unknown, string> = new Map([
  ["ENOSPC", "the disk is full"],
  ["EDQUOT", "the disk quota is exceeded"],
  ["EFBIG", "the file size limit is exceeded"],
  ["ENOENT", "its directory does not exist"],
  ["EACCES", "permission denied"],
  ["EROFS", "the file system is read-only"],
  ["EEXIST", "it already exists; choose another name"],
  ["EPIPE", "the reader has closed the pipe"],
]);

/** Errors of file systems that have no hard links, or no fsync for directories. */
const UNSUPPORTED: ReadonlySet<unknown> = new Set([
  "EPERM",
  "ENOTSUP",
  "ENOSYS",
  "EINVAL",
  "EACCES",
]);

/** The file is fsynced after this many bytes, so that a backup on a node's disk does not delay the node's own fsyncs. */
const SYNC_BYTES = 4 * 1024 * 1024;

function codeOf(thrown: unknown): unknown {
  return (thrown as NodeJS.ErrnoException).code;
}

async function writing<T>(name: string, write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (thrown) {
    if (!(thrown instanceof Error) || codeOf(thrown) === undefined) throw thrown;
    const reason = REASONS.get(codeOf(thrown)) ?? thrown.message;
    throw new OutputError(`cannot write ${name}: ${reason}`, { cause: thrown });
  }
}

export function standardOutput(): Output {
  let hasWritten = false;
  return {
    write: (bytes) =>
      writing("to standard output", async () => {
        hasWritten = true;
        await new Promise<void>((resolve, reject) => {
          process.stdout.write(bytes, (error) => (error ? reject(error) : resolve()));
        });
      }),
    rewind: () => Promise.resolve(!hasWritten),
    commit: () => Promise.resolve(),
    close: () => Promise.resolve(),
  };
}

export class FileOutput implements Output {
  readonly #path: string;
  readonly #temporary: string;
  readonly #file: FileHandle;
  #unsyncedBytes = 0;

  private constructor(path: string, temporary: string, file: FileHandle) {
    this.#path = path;
    this.#temporary = temporary;
    this.#file = file;
  }

  /** This and all methods reject with {@link OutputError}. */
  static create(path: string): Promise<FileOutput> {
    return writing(path, async () => {
      refuseExisting(path);
      if (path.endsWith("/")) throw new OutputError(`cannot write ${path}: give a file name`);
      const name = `.${basename(path).slice(0, 50)}.${randomBytes(4).toString("hex")}.partial`;
      const temporary = join(dirname(path), name);
      // The backup contains password hashes and lock owners.
      return new FileOutput(path, temporary, await open(temporary, "ax", 0o600));
    });
  }

  write(bytes: Uint8Array): Promise<void> {
    return writing(this.#path, async () => {
      await this.#file.appendFile(bytes);
      this.#unsyncedBytes += bytes.length;
      if (this.#unsyncedBytes < SYNC_BYTES) return;
      this.#unsyncedBytes = 0;
      await this.#file.datasync();
    });
  }

  async rewind(): Promise<boolean> {
    await writing(this.#path, () => this.#file.truncate(0));
    return true;
  }

  commit(): Promise<void> {
    return writing(this.#path, async () => {
      await this.#file.sync();
      await this.#file.close();
      try {
        // Unlike a rename, a link never replaces a file that has appeared in the meantime.
        linkSync(this.#temporary, this.#path);
      } catch (thrown) {
        if (!UNSUPPORTED.has(codeOf(thrown))) throw thrown;
        refuseExisting(this.#path);
        renameSync(this.#temporary, this.#path);
      }
      rmSync(this.#temporary, { force: true });
      try {
        syncFolder(dirname(this.#path));
      } catch (thrown) {
        if (!UNSUPPORTED.has(codeOf(thrown))) throw thrown;
      }
    });
  }

  async close(): Promise<void> {
    await this.#file.close().catch(() => undefined);
    rmSync(this.#temporary, { force: true });
  }
}

function refuseExisting(path: string): void {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) return;
  const reason = found.isDirectory()
    ? "it is a directory; give a file name"
    : REASONS.get("EEXIST");
  throw new OutputError(`cannot write ${path}: ${reason}`);
}

/** The destinations of JSON lines: regular files, pipes and devices, and standard output. */
import { constants, fstatSync, writeSync } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { open, stat } from "node:fs/promises";
import type { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";

const NEWLINE = 0x0a;

/** On Linux, the output of other processes cannot interrupt a write to a pipe of up to this size. */
const PIPE_ATOMIC_BYTES = 4096;
const PIPE_POLL_MS = 5;

export interface LineOutput {
  /**
   * Resolves once all lines are as durable as the destination allows. A failure may leave an incomplete line, which the
   * next call ends. Calls must not overlap.
   */
  append(lines: string): Promise<void>;
  close(): Promise<void>;
}

export class FileOutput implements LineOutput {
  readonly #path: string;
  /** A pipe stays open, because closing it would end its reader and discard unread lines. */
  #pipe: { readonly handle: FileHandle; readonly inode: number } | null = null;
  #isMidLine = false;

  constructor(path: string) {
    this.#path = path;
  }

  async append(lines: string): Promise<void> {
    const found = await stat(this.#path).catch(() => null);
    if (this.#pipe?.inode !== found?.ino) await this.close();
    if (found === null || found.isFile()) return appendToFile(this.#path, lines);
    if (found.isSocket()) {
      throw new Error(`${this.#path} is a socket; give a file, a named pipe or --history stdout`);
    }
    this.#pipe ??= { handle: await openPipe(this.#path), inode: found.ino };
    return this.#writeToPipe(this.#pipe.handle, lines);
  }

  async close(): Promise<void> {
    const pipe = this.#pipe;
    this.#pipe = null;
    await pipe?.handle.close();
  }

  /** Waits for a slow reader instead of failing, because a retry would repeat the lines that it has received. */
  async #writeToPipe(handle: FileHandle, lines: string): Promise<void> {
    let rest = Buffer.from(this.#isMidLine ? `\n${lines}` : lines);
    while (rest.length > 0) {
      const length =
        rest.lastIndexOf(NEWLINE, PIPE_ATOMIC_BYTES - 1) + 1 || rest.indexOf(NEWLINE) + 1;
      try {
        const { bytesWritten } = await handle.write(rest, 0, length);
        this.#isMidLine = bytesWritten < length;
        rest = rest.subarray(bytesWritten);
      } catch (thrown) {
        if ((thrown as NodeJS.ErrnoException).code !== "EAGAIN") throw thrown;
        await sleep(PIPE_POLL_MS, null, { ref: false });
      }
    }
  }
}

/** Opens the pipe for writing only. With read access, writes would succeed although no other process reads them. */
async function openPipe(path: string): Promise<FileHandle> {
  try {
    return await open(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "ENXIO") throw cause;
    throw new Error(`no process is reading from ${path}`, { cause });
  }
}

/** Opens the file for each batch, so that it can be rotated by renaming it. */
async function appendToFile(path: string, lines: string): Promise<void> {
  const file = await open(path, "a+", 0o640);
  try {
    if (lines === "") return;
    const { size } = await file.stat();
    const last = Buffer.of(NEWLINE);
    if (size > 0) await file.read(last, 0, 1, size - 1);
    const bytes = Buffer.from(last[0] === NEWLINE ? lines : `\n${lines}`);
    // A single write keeps the lines whole if several nodes share the file.
    checkComplete((await file.write(bytes)).bytesWritten, bytes);
    await file.datasync();
  } finally {
    await file.close();
  }
}

function checkComplete(written: number, { length }: Buffer): void {
  if (written < length)
    throw new Error(`only ${written} of ${length} bytes were written; is the disk full?`);
}

export function standardOutput(stream: Writable & { readonly fd?: number }): LineOutput {
  const { fd } = stream;
  // Node's stream for a redirected standard output reports a partial write as a success.
  const isFile = fd !== undefined && fstatSync(fd).isFile();
  let hasFailed = false;
  return {
    async append(lines) {
      if (lines === "") return;
      if (isFile) {
        const bytes = Buffer.from(hasFailed ? `\n${lines}` : lines);
        hasFailed = true;
        checkComplete(writeSync(fd, bytes), bytes);
        hasFailed = false;
        return;
      }
      await new Promise<void>((resolve, reject) => {
        stream.write(lines, (error) => (error ? reject(error) : resolve()));
      });
    },
    close: async () => undefined,
  };
}

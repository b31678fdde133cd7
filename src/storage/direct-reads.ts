/**
 * Reads that bypass the page cache, which would hide damage on the disk until the next reboot. They need `O_DIRECT`.
 * Where the platform or the file system lacks it, the callers read through the cache.
 */
import { closeSync, constants, openSync, readSync } from "node:fs";

/** `O_DIRECT` requires offsets, lengths and buffer addresses that are multiples of the disk's sector size. */
const ALIGNMENT = 4096;

/** The smallest read of a {@link DirectFile}, so that neighbouring small records share one disk operation. */
const READ_AHEAD_BYTES = 64 * 1024;

export const DIRECT_FLAGS =
  constants.O_RDONLY | (process.platform === "linux" ? constants.O_DIRECT : 0);

/** True if an open or a read has failed because the file system does not support {@link DIRECT_FLAGS}. */
export function isDirectUnsupported(thrown: unknown): boolean {
  return (thrown as NodeJS.ErrnoException | null)?.code === "EINVAL";
}

/** V8 maps whole memory pages for a resizable buffer, so its address is aligned. The ES2023 types lack the option. */
const ResizableBuffer: new (bytes: number, options: { maxByteLength: number }) => ArrayBuffer =
  ArrayBuffer;

/** Reusable memory for aligned reads. */
export class AlignedBuffer {
  #memory = new ArrayBuffer(0);

  /** Returns the file offset and the target of a read that includes the given range. */
  covering(position: number, length: number): { start: number; target: Uint8Array } {
    const start = position - (position % ALIGNMENT);
    const bytes = Math.ceil((position + length - start) / ALIGNMENT) * ALIGNMENT;
    if (bytes > this.#memory.byteLength)
      this.#memory = new ResizableBuffer(bytes, { maxByteLength: bytes });
    return { start, target: new Uint8Array(this.#memory, 0, bytes) };
  }
}

/** Synchronous reads from the disk, at any offset. */
export class DirectFile {
  /** The total size of the disk reads. */
  bytesRead = 0;
  readonly #file: number;
  readonly #buffer = new AlignedBuffer();
  #start = 0;
  #ahead: Uint8Array = new Uint8Array(0);

  /** This and {@link read} may throw an error for which {@link isDirectUnsupported} is true. */
  constructor(path: string) {
    this.#file = openSync(path, DIRECT_FLAGS);
  }

  /** Fills `bytes`, or less at the end of the file. Returns the count. */
  read(bytes: Uint8Array, position: number): number {
    const end = position + bytes.length;
    if (position < this.#start || end > this.#start + this.#ahead.length) {
      const { start, target } = this.#buffer.covering(
        position,
        Math.max(bytes.length, READ_AHEAD_BYTES),
      );
      this.discardReadAhead();
      this.#ahead = target.subarray(0, readSync(this.#file, target, 0, target.length, start));
      this.#start = start;
      this.bytesRead += target.length;
    }
    const found = this.#ahead.subarray(position - this.#start, end - this.#start);
    bytes.set(found);
    return found.length;
  }

  /** Call this before reading bytes that may have been written since the last read. */
  discardReadAhead(): void {
    this.#ahead = new Uint8Array(0);
  }

  close(): void {
    closeSync(this.#file);
  }
}

/** Reads a log segment slowly while the log is being written, to find the damage that would prevent the next start. */
import { open, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { AlignedBuffer, DIRECT_FLAGS, isDirectUnsupported } from "./direct-reads.ts";
import {
  endOfBytes,
  hasSegmentHead,
  SEGMENT_HEAD_BYTES,
  segmentName,
  verifyFrame,
} from "./log-segment.ts";
import { isDamage, StateDamage } from "./state-rows.ts";

/** The bytes that one step reads. They are checked on the main thread, so a step must take well under a millisecond. */
const FRAME_STEP_BYTES = 64 * 1024;
const ZERO_STEP_BYTES = 256 * 1024;

const ZEROS = Buffer.alloc(ZERO_STEP_BYTES);

/** The contents that a segment must have: a header, some frames, and then zeros. */
export interface ExpectedSegment {
  readonly segment: number;
  readonly seed: number;
  readonly frames: number;
  /** Returns the offset up to which later commits may have replaced the zeros by now. */
  writtenThrough(): number;
}

export class LogVerifier {
  readonly #directory: string;
  readonly #pause: () => Promise<void>;
  readonly #aligned = new AlignedBuffer();
  readonly #buffer = new Uint8Array(ZERO_STEP_BYTES);
  #isDirect = true;

  /** `pause` is awaited before each read. It may reject to cancel the verification. */
  constructor(directory: string, pause: () => Promise<void>) {
    this.#directory = directory;
    this.#pause = pause;
  }

  /** Returns the reason why the segment is damaged, or null. Rejects if it could not be checked. */
  async verify(expected: ExpectedSegment): Promise<string | null> {
    let file: FileHandle | undefined;
    try {
      file = await open(
        join(this.#directory, segmentName(expected.segment)),
        this.#isDirect ? DIRECT_FLAGS : "r",
      );
      const head = await this.#read(file, 0, SEGMENT_HEAD_BYTES);
      if (!hasSegmentHead(head, expected.segment)) return "its header is damaged";
      await this.#verifyZeros(file, await this.#verifyFrames(file, expected), expected);
      return null;
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return "it is missing";
      if (isDamage(thrown)) return thrown.message;
      if (!this.#isDirect || !isDirectUnsupported(thrown)) throw thrown;
      this.#isDirect = false;
      return await this.verify(expected);
    } finally {
      await file?.close();
    }
  }

  /** Returns the offset after the last frame. */
  async #verifyFrames(
    file: FileHandle,
    { segment, seed, frames }: ExpectedSegment,
  ): Promise<number> {
    let position = SEGMENT_HEAD_BYTES;
    let bytes: Uint8Array = new Uint8Array(0);
    for (let left = frames; left > 0;) {
      const size = verifyFrame(bytes, { seed, segment, position });
      if (typeof size === "string") throw new StateDamage(`at byte ${position}, ${size}`);
      if (size > bytes.length) {
        bytes = await this.#read(file, position, Math.max(size, FRAME_STEP_BYTES));
        if (size > bytes.length) throw new StateDamage(`it ends before byte ${position + size}`);
      } else {
        bytes = bytes.subarray(size);
        position += size;
        left -= 1;
      }
    }
    return position;
  }

  async #verifyZeros(file: FileHandle, start: number, expected: ExpectedSegment): Promise<void> {
    for (let position = start; expected.writtenThrough() < Infinity; position += ZERO_STEP_BYTES) {
      const bytes = await this.#read(file, position, ZERO_STEP_BYTES);
      if (bytes.length === 0) return;
      if (ZEROS.subarray(0, bytes.length).equals(bytes)) continue;
      const end = position + endOfBytes(bytes);
      if (end > expected.writtenThrough())
        throw new StateDamage(`the free space at byte ${end - 1} is damaged`);
    }
  }

  /** The result is valid until the next read, and is shorter at the end of the file. */
  async #read(file: FileHandle, position: number, length: number): Promise<Uint8Array> {
    await this.#pause();
    const isLarge = length > this.#buffer.length;
    const { start, target } = (isLarge ? new AlignedBuffer() : this.#aligned).covering(
      position,
      length,
    );
    const { bytesRead } = await file.read(target, 0, target.length, start);
    const found = target.subarray(position - start, Math.min(bytesRead, position - start + length));
    // The decoders also serve requests, and would be compiled again for views of a resizable buffer.
    const buffer = isLarge ? new Uint8Array(length) : this.#buffer;
    buffer.set(found);
    return buffer.subarray(0, found.length);
  }
}

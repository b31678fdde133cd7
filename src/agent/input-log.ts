/** The input of a stream that is unsent, or that the agent may have to send again. */
import type { WallMillis } from "../base/ids.ts";
import { DATA_BYTES_MAX, DATA_OVERHEAD_BYTES } from "./frames.ts";

/** The payload of one `data` frame. */
export interface Chunk {
  bytes: Uint8Array;
  /** The offset after its last byte. */
  readonly end: number;
  /** Null until the chunk is first sent. All copies of a command that can run have the same stamp. */
  stamp: WallMillis | null;
  next: Chunk | null;
}

/** The memory of the chunks of all streams. */
export interface InputTotal {
  bytes: number;
}

export class InputLog {
  /** The offset after the last byte that the application has sent. */
  end = 0;
  /** The offset of the first byte that is kept. */
  start = 0;
  /** The memory of the chunks. */
  bytes = 0;
  /** The next chunk to send on the current link. */
  unsent: Chunk | null = null;
  #first: Chunk | null = null;
  #last: Chunk | null = null;
  readonly #total: InputTotal;

  constructor(total: InputTotal) {
    this.#total = total;
  }

  append(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length; from += DATA_BYTES_MAX) {
      const part =
        bytes.length <= DATA_BYTES_MAX ? bytes : bytes.subarray(from, from + DATA_BYTES_MAX);
      this.end += part.length;
      const chunk: Chunk = { bytes: part, end: this.end, stamp: null, next: null };
      if (this.#last === null) this.#first = chunk;
      else this.#last.next = chunk;
      this.#last = chunk;
      this.unsent ??= chunk;
      this.#count(part.length + DATA_OVERHEAD_BYTES);
    }
  }

  /** Forgets the chunks that end at or before `offset`, except unsent ones. */
  dropThrough(offset: number): void {
    let first = this.#first;
    for (; first !== null && first !== this.unsent && first.end <= offset; first = first.next) {
      this.start = first.end;
      this.#count(-first.bytes.length - DATA_OVERHEAD_BYTES);
    }
    this.#first = first;
    if (first === null) this.#last = null;
  }

  /** Marks the input from `offset` on as unsent. That input must be kept, and all before it must have been dropped. */
  rewind(offset: number): void {
    const first = this.#first;
    this.unsent = first;
    if (first === null) return;
    first.bytes = first.bytes.subarray(offset - this.start);
    this.#count(this.start - offset);
    this.start = offset;
  }

  /** Gives the input that has been sent on the current link a new stamp. None of its commands may have started. */
  restamp(stamp: WallMillis): void {
    let isSent = true;
    for (let chunk = this.#first; chunk !== null; chunk = chunk.next) {
      isSent &&= chunk !== this.unsent;
      chunk.stamp = isSent ? stamp : null;
    }
  }

  clear(): void {
    this.unsent = null;
    this.dropThrough(Infinity);
  }

  #count(bytes: number): void {
    this.bytes += bytes;
    this.#total.bytes += bytes;
  }
}

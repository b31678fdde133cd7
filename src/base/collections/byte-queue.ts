/**
 * A first-in, first-out store of bytes, in chunks of memory that are reused.
 *
 * A buffer that lives for more than a moment can be freed only by a full garbage collection, and V8 starts one for
 * every 64 MB of such buffers. With a million locks, that collection delays requests by hundreds of milliseconds.
 * Long-lived bytes are therefore copied into a queue, so that their buffers die young.
 *
 * A queue never returns a view of its chunks, so reusing a chunk cannot change bytes that a caller holds.
 */
import { assert, present } from "../assert.ts";

const CHUNK_BYTES = 16 * 1024;

/** Unused chunks that are kept for all queues: 16 MB, several times what one checkpoint frees. */
const SPARE_CHUNKS_MAX = 1024;

const spareChunks: Uint8Array[] = [];

/** A FIFO store of bytes, addressed by position: the number of bytes that were appended before a given byte. */
export class ByteQueue {
  readonly #chunks: Uint8Array[] = [];
  /** The position of the first chunk. */
  #origin = 0;
  #start = 0;
  #end = 0;

  /** The position of the next appended byte. */
  get end(): number {
    return this.#end;
  }

  /** Appends a copy of `bytes`, and returns its position. */
  append(bytes: Uint8Array): number {
    const position = this.#end;
    for (let copied = 0; copied < bytes.length;) {
      const offset = (this.#end - this.#origin) % CHUNK_BYTES;
      if (offset === 0) this.#chunks.push(spareChunks.pop() ?? new Uint8Array(CHUNK_BYTES));
      const count = Math.min(bytes.length - copied, CHUNK_BYTES - offset);
      const part = count === bytes.length ? bytes : bytes.subarray(copied, copied + count);
      this.#chunkAt(this.#end).set(part, offset);
      copied += count;
      this.#end += count;
    }
    return position;
  }

  /** Returns a copy of bytes that have not been discarded. */
  read(position: number, length: number): Uint8Array {
    assert(position >= this.#start && position + length <= this.#end, "the bytes are in the queue");
    const bytes = new Uint8Array(length);
    for (let copied = 0; copied < length;) {
      const offset = (position + copied - this.#origin) % CHUNK_BYTES;
      const count = Math.min(length - copied, CHUNK_BYTES - offset);
      bytes.set(this.#chunkAt(position + copied).subarray(offset, offset + count), copied);
      copied += count;
    }
    return bytes;
  }

  discardBefore(position: number): void {
    assert(position >= this.#start && position <= this.#end, "the position is in the queue");
    this.#start = position;
    const count = Math.floor((position - this.#origin) / CHUNK_BYTES);
    this.#origin += count * CHUNK_BYTES;
    for (const chunk of this.#chunks.splice(0, count)) {
      if (spareChunks.length < SPARE_CHUNKS_MAX) spareChunks.push(chunk);
    }
  }

  #chunkAt(position: number): Uint8Array {
    const index = Math.floor((position - this.#origin) / CHUNK_BYTES);
    return present(this.#chunks[index], "the chunk exists");
  }
}

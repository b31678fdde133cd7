/** Keeps a stream's output on the node while the agent's window is full, so that it cannot fill the agent or the link. */
import type { NodeFrame, OutFrame, PartFrame } from "../../agent/frames.ts";
import { PART_BYTES_MAX, REVISIONS, WINDOW_BYTES, writeFrame } from "../../agent/frames.ts";
import { ByteWriter } from "../../base/bytes.ts";

export interface OutboxLink {
  /** The revision of the frames that both sides know. It is final before the first stream opens. */
  readonly revision: number;
  send(frame: NodeFrame): void;
  sendEncoded(frames: Uint8Array): void;
}

/** Frames wait in their encoding, because an object for each small message would multiply their memory. */
interface Batch {
  readonly frames: ByteWriter;
  outputBytes: number;
}

export class StreamOutbox {
  readonly #link: OutboxLink;
  #batches: Batch[] = [];
  #waitingBytes = 0;
  #uncreditedBytes = 0;

  constructor(link: OutboxLink) {
    this.#link = link;
  }

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  /** The output beyond the window. */
  get excessBytes(): number {
    return Math.max(0, this.#waitingBytes + this.#uncreditedBytes - WINDOW_BYTES);
  }

  send(frame: OutFrame): void {
    const { handle, bytes } = frame;
    if (bytes.length <= PART_BYTES_MAX || this.#link.revision < REVISIONS.v0_13)
      return this.#add(frame);
    let at = 0;
    for (; bytes.length - at > PART_BYTES_MAX; at += PART_BYTES_MAX)
      this.#add({ kind: "part", handle, bytes: bytes.subarray(at, at + PART_BYTES_MAX) });
    this.#add({ ...frame, bytes: bytes.subarray(at) });
  }

  /** Returns false if the agent credits more than it was sent. */
  credited(bytes: number): boolean {
    if (bytes > this.#uncreditedBytes) return false;
    this.#uncreditedBytes -= bytes;
    while (this.#uncreditedBytes < WINDOW_BYTES) {
      const batch = this.#batches.shift();
      if (batch === undefined) break;
      this.#waitingBytes -= batch.outputBytes;
      this.#uncreditedBytes += batch.outputBytes;
      this.#link.sendEncoded(batch.frames.written());
    }
    return true;
  }

  discard(): void {
    this.#batches = [];
    this.#waitingBytes = 0;
  }

  #add(frame: OutFrame | PartFrame): void {
    const { length } = frame.bytes;
    if (this.isEmpty && (this.#uncreditedBytes < WINDOW_BYTES || length === 0)) {
      this.#uncreditedBytes += length;
      return this.#link.send(frame);
    }
    let batch = this.#batches.at(-1);
    if (batch === undefined || (length > 0 && batch.frames.length + length > PART_BYTES_MAX)) {
      batch = { frames: new ByteWriter(), outputBytes: 0 };
      this.#batches.push(batch);
    }
    writeFrame(batch.frames, frame);
    batch.outputBytes += length;
    this.#waitingBytes += length;
  }
}

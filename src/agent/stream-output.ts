/**
 * Delivers a stream's output to the application. The parts of a large reply are collected until it is whole, because
 * another node could not continue it. An agent that is short of memory passes them on instead.
 */
import { AGENT_OUTPUT_BYTES_MAX } from "../base/limits.ts";
import { CREDIT_BYTES_MIN } from "./frames.ts";
import type { Pipe } from "./ports.ts";

/** The parts that all streams have collected, and that their applications have not read yet. */
export interface OutputTotal {
  bytes: number;
}

export class StreamOutput {
  /** True while the application has only the beginning of a reply. The stream cannot be resumed then. */
  isInsideReply = false;
  readonly #pipe: Pipe;
  readonly #total: OutputTotal;
  #parts: Uint8Array[] = [];
  /** The collected bytes that have been written to a congested pipe. */
  #unreadBytes = 0;
  /** The output for which the node has no credit yet. */
  #uncredited = 0;
  #isCongested = false;

  constructor(pipe: Pipe, total: OutputTotal) {
    this.#pipe = pipe;
    this.#total = total;
  }

  addPart(bytes: Uint8Array): void {
    this.#parts.push(bytes);
    this.#uncredited += bytes.length;
    this.#total.bytes += bytes.length;
    this.isInsideReply ||= this.#total.bytes > AGENT_OUTPUT_BYTES_MAX;
    if (this.isInsideReply) this.#writeParts();
  }

  /** `bytes` end at the end of a reply. */
  complete(bytes: Uint8Array): void {
    if (this.#parts.length > 0) this.#writeParts();
    if (!this.#pipe.write(bytes)) this.#isCongested = true;
    this.#uncredited += bytes.length;
    this.isInsideReply = false;
  }

  /** Call this when the application has read everything, or has gone. */
  drained(): void {
    this.#isCongested = false;
    this.#total.bytes -= this.#unreadBytes;
    this.#unreadBytes = 0;
  }

  /** Returns the credit that the node should get now, or 0. */
  takeCredit(): number {
    const bytes = this.#isCongested || this.#uncredited < CREDIT_BYTES_MIN ? 0 : this.#uncredited;
    this.#uncredited -= bytes;
    return bytes;
  }

  /** Forgets an incomplete reply, which the next node sends again. */
  detach(): void {
    for (const { length } of this.#parts) this.#total.bytes -= length;
    this.#parts = [];
    this.#uncredited = 0;
  }

  #writeParts(): void {
    for (const part of this.#parts) {
      if (!this.#pipe.write(part)) this.#isCongested = true;
      this.#unreadBytes += part.length;
    }
    this.#parts = [];
    if (!this.#isCongested) this.drained();
  }
}

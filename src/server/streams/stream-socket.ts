/** The socket of a stream's `Connection`. It implements the socket methods that a connection uses, and flow control. */
import { EventEmitter } from "node:events";
import { CREDIT_BYTES_MIN, DATA_OVERHEAD_BYTES, WINDOW_BYTES } from "../../agent/frames.ts";
import type { Millis } from "../../base/ids.ts";
import type { Scheduler } from "../../base/ports.ts";
import { STAMP_BYTES, STAMPS_MAX } from "./frame-stamps.ts";
import type { StreamOutbox } from "./stream-outbox.ts";

export interface SocketOwner {
  /** Must pass the bytes to the outbox. */
  output(bytes: Uint8Array): void;
  credit(bytes: number): void;
  /** Called once. `isComplete` is true if the connection has answered every command that it started. */
  closed(isComplete: boolean): void;
}

export class StreamSocket extends EventEmitter {
  /** The output beyond the agent's window. The usual limits on unsent output apply to it. */
  writableLength = 0;
  /** The memory for the login and the state with which the stream was opened. */
  openedBytes = 0;
  #frames = 0;
  readonly #owner: SocketOwner;
  readonly #scheduler: Scheduler;
  readonly #outbox: StreamOutbox;
  /** The part of the agent's window that its input has used, and the part of that which the connection has read. */
  #usedWindow = 0;
  #readWindow = 0;
  /** The input that arrived during a pause. Null marks its end. */
  #held: (Buffer | null)[] = [];
  #isPaused = false;
  #hasInputEnded = false;
  #isEnding = false;
  #isClosed = false;
  #timeout: { readonly ms: Millis; readonly task: () => void; readonly cancel: () => void } | null =
    null;

  constructor(owner: SocketOwner, outbox: StreamOutbox, scheduler: Scheduler) {
    super();
    this.#owner = owner;
    this.#outbox = outbox;
    this.#scheduler = scheduler;
  }

  /** An upper estimate of what the stream keeps for its connection. It assumes that every frame has left a stamp. */
  get memoryBytes(): number {
    const heldBytes = 2 * (this.#usedWindow - this.#readWindow);
    return (
      this.openedBytes + heldBytes + STAMP_BYTES * Math.min(this.#frames, STAMPS_MAX.anonymous)
    );
  }

  /** Passes input to the connection, and keeps no reference to it. Returns false if it exceeds the window or follows the end. */
  receive(bytes: Uint8Array, linkMs: Millis = 0): boolean {
    this.#frames += 1;
    this.#usedWindow += bytes.length + DATA_OVERHEAD_BYTES;
    if (this.#usedWindow > WINDOW_BYTES || this.#hasInputEnded) return false;
    if (this.#isPaused || this.#held.length > 0) {
      this.#held.push(Buffer.from(new Uint8Array(bytes).buffer));
      this.emit("held");
    } else this.#deliver(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), true, linkMs);
    return true;
  }

  /** Returns false if the input has already ended. */
  receiveEnd(): boolean {
    if (this.#hasInputEnded) return false;
    this.#hasInputEnded = true;
    if (this.#held.length > 0) this.#held.push(null);
    else this.emit("end");
    return true;
  }

  /** Returns false if the agent credits more than it was sent. */
  credited(bytes: number): boolean {
    if (!this.#outbox.credited(bytes)) return false;
    const wasFull = this.writableLength > 0;
    this.writableLength = this.#outbox.excessBytes;
    if (this.#timeout !== null) this.setTimeout(this.#timeout.ms, this.#timeout.task);
    if (this.#isEnding) this.end();
    else if (wasFull && this.writableLength === 0) this.emit("drain");
    return true;
  }

  write(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    this.#owner.output(bytes);
    this.writableLength = this.#outbox.excessBytes;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (this.#held.length > 0) this.#scheduler.defer(() => this.#deliverHeld());
  }

  setTimeout(ms: Millis, task: () => void): void {
    this.#timeout?.cancel();
    if (!this.#isClosed) this.#timeout = { ms, task, cancel: this.#scheduler.after(ms, task) };
  }

  /** Closes both directions once the agent has all output. It closes the application's connection itself. */
  end(): void {
    this.#isEnding = true;
    if (this.#outbox.isEmpty) this.#close(true);
  }

  destroy(): void {
    this.#close(false);
  }

  destroySoon(): void {
    this.#close(false);
  }

  #close(isComplete: boolean): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#held = [];
    this.#outbox.discard();
    this.#timeout?.cancel();
    this.#owner.closed(isComplete);
    this.#scheduler.defer(() => this.emit("close"));
  }

  #deliverHeld(): void {
    let count = 0;
    for (; !this.#isPaused && count < this.#held.length; count += 1) {
      const chunk = this.#held[count] ?? null;
      if (chunk === null) this.emit("end");
      else this.#deliver(chunk, false);
    }
    this.#held.splice(0, count);
  }

  #deliver(chunk: Buffer, isBorrowed: boolean, linkMs: Millis = 0): void {
    this.#readWindow += chunk.length + DATA_OVERHEAD_BYTES;
    if (this.#readWindow >= CREDIT_BYTES_MIN) {
      this.#owner.credit(this.#readWindow);
      this.#usedWindow -= this.#readWindow;
      this.#readWindow = 0;
    }
    this.emit("data", chunk, isBorrowed, linkMs);
  }
}

/**
 * An established connection to a peer.
 *
 * TCP can take minutes to detect a dead machine, so both sides send at least one frame per tick and close the
 * link if the peer falls silent.
 */
import type { Socket } from "node:net";
import type { Millis, NodeId } from "../base/ids.ts";
import { assert } from "../base/assert.ts";
import { PEER_BODY_BYTES_MAX } from "../base/limits.ts";
import {
  FRAME_HEADER_BYTES,
  frameHeader,
  FrameReader,
  SIGN_OF_LIFE,
  writeFrameHeader,
} from "./frame.ts";
import type { Identity } from "./handshake.ts";

/** Bodies up to this size are copied into one buffer with their header, which is cheaper than writing two buffers. */
const COPIED_BYTES_MAX = 32 * 1024;

export interface LinkOptions {
  readonly socket: Socket;
  readonly other: Identity;
  /** The address that was dialled, or null when the other side did. */
  readonly dialled: string | null;
  /** The address shown in logs: the dialled address, or the remote address of an incoming connection. */
  readonly place: string;
  readonly queueBytesMax: number;
  readonly tickMs: Millis;
  readonly silentTicks: number;
  /** Never called after {@link onClosed}, nor from within {@link PeerLink.send}. */
  readonly onBody: (body: Uint8Array) => void;
  /** Called once with the reason when the link closes, unless {@link PeerLink.end} closed it. */
  readonly onClosed: (reason: string) => void;
}

export class PeerLink {
  readonly other: Identity;
  readonly dialled: string | null;
  readonly place: string;
  /** The number of ticks for which the link has been open. */
  ticks = 0;
  readonly #socket: Socket;
  readonly #options: LinkOptions;
  readonly #reader = new FrameReader();
  /** Reused for each frame that is sent while the socket has no unfinished write. */
  readonly #frame = Buffer.alloc(FRAME_HEADER_BYTES + COPIED_BYTES_MAX);
  #open = true;
  #sentSinceTick = true;
  #silentTicks = 0;

  /** Takes over the socket, whose handlers the caller has removed. */
  constructor(options: LinkOptions) {
    this.other = options.other;
    this.dialled = options.dialled;
    this.place = options.place;
    this.#options = options;
    const { socket } = options;
    this.#socket = socket;
    socket.on("data", (chunk) => {
      this.receive(chunk);
    });
    socket.on("end", () => {
      this.#fail("it closed the connection");
    });
    socket.on("error", (error) => {
      this.#fail(describeSocketError(error));
    });
    socket.on("close", () => {
      this.#fail("the connection is gone");
    });
  }

  get node(): NodeId {
    return this.other.node;
  }

  get isOpen(): boolean {
    return this.#open;
  }

  /** The peer's IP address. Undefined if the socket has closed. */
  get ip(): string | undefined {
    return this.#socket.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, "");
  }

  /** Bytes that wait to be sent. */
  get queuedBytes(): number {
    return this.#socket.writableLength;
  }

  /** Sends a body, normally once per event loop iteration. Returns false if the link is closed or its queue is full. */
  send(body: Uint8Array): boolean {
    assert(body.length > 0, "a body is not empty");
    assert(body.length <= PEER_BODY_BYTES_MAX, "a body is within its bound");
    if (!this.#open) return false;
    const socket = this.#socket;
    const waiting = socket.writableLength;
    // An empty queue accepts a body of any size. Otherwise a large body could never be sent.
    if (waiting > 0 && waiting + FRAME_HEADER_BYTES + body.length > this.#options.queueBytesMax) {
      return false;
    }
    if (body.length <= COPIED_BYTES_MAX) {
      const length = FRAME_HEADER_BYTES + body.length;
      const frame = waiting === 0 ? this.#frame.subarray(0, length) : Buffer.allocUnsafe(length);
      writeFrameHeader(frame, body);
      frame.set(body, FRAME_HEADER_BYTES);
      socket.write(frame);
    } else {
      socket.cork();
      socket.write(frameHeader(body));
      socket.write(body);
      socket.uncork();
    }
    this.#sentSinceTick = true;
    return true;
  }

  /** Processes received bytes, including any that were read together with the end of the handshake. */
  receive(chunk: Uint8Array): void {
    if (!this.#open) return;
    this.#silentTicks = 0;
    this.#reader.push(chunk);
    for (;;) {
      const body = this.#reader.next();
      if (body === null) break;
      this.#options.onBody(body);
      // The handler may have closed this link. If so, no further bodies may be delivered.
      if (!this.isOpen) return;
    }
    if (this.#reader.problem !== null) this.#fail(`it sent ${this.#reader.problem}`);
  }

  /** Sends a keep-alive if nothing was sent since the last tick, and closes the link if the peer stays silent. */
  tick(): void {
    if (!this.#open) return;
    this.ticks += 1;
    this.#silentTicks += 1;
    if (this.#silentTicks > this.#options.silentTicks) {
      const seconds = (this.#options.silentTicks * this.#options.tickMs) / 1000;
      this.#fail(`nothing was received from it for ${seconds} s`);
      return;
    }
    // No keep-alive is needed while other bytes are waiting to be sent.
    if (!this.#sentSinceTick && this.#socket.writableLength === 0) this.#socket.write(SIGN_OF_LIFE);
    this.#sentSinceTick = false;
  }

  /** Closes the link without calling `onClosed`. Allows up to `flushMs` for sending queued data. */
  end(flushMs: Millis): void {
    if (!this.#open) return;
    this.#open = false;
    const socket = this.#socket;
    if (flushMs === 0) {
      socket.destroy();
      return;
    }
    const timer = setTimeout(() => {
      socket.destroy();
    }, flushMs);
    socket.once("close", () => {
      clearTimeout(timer);
    });
    socket.end();
  }

  /** Calls back once the connection is gone. */
  onceGone(done: () => void): void {
    if (this.#socket.closed) done();
    else this.#socket.once("close", done);
  }

  #fail(reason: string): void {
    if (!this.#open) return;
    this.#open = false;
    this.#socket.destroy();
    this.#options.onClosed(reason);
  }
}

/** Returns a short description of a socket error. */
export function describeSocketError(error: Error): string {
  const code = "code" in error && typeof error.code === "string" ? error.code : null;
  if (code === "ECONNRESET" || code === "EPIPE") return "it reset the connection";
  return code === "ETIMEDOUT" ? "it no longer responds" : (code ?? error.message);
}

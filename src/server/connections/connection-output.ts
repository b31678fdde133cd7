/** The output of a client connection: encodes the replies in order and writes them to the socket. */
import type { Socket } from "node:net";
import type { ErrorReply, PushReply, Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import type { Session } from "../../commands/session.ts";
import { REPLY_FAILED } from "../../group/error-replies.ts";
import type { RequestDecoder } from "../../resp/decoder.ts";
import { ReplyWriter } from "../../resp/encoder.ts";
import * as errors from "../error-replies.ts";
import type { PendingReply } from "./reply-queue.ts";
import { ReplyQueue } from "./reply-queue.ts";
import type { Counters } from "../diagnostics/statistics.ts";
import type { Message } from "../messages/subscriber.ts";

/** At this many unsent reply bytes, a connection's commands are paused until the client reads. */
export const OUTPUT_PAUSE_BYTES = 1024 * 1024;

/** Redis's client-output-buffer-limit for a class of clients; zero is no limit. */
export interface OutputLimits {
  /** A client with more unsent bytes than this is disconnected immediately. */
  readonly outputBytesMax: number;
  /** A client is disconnected if its unsent bytes exceed this limit for longer than `outputSoftSeconds`. */
  readonly outputSoftBytesMax: number;
  readonly outputSoftSeconds: number;
}

/** The part of the server that a connection's output uses. */
export interface OutputHost<Owner> {
  readonly counters: Counters;
  /** Monotonic milliseconds. */
  nowMs(): number;
  /** Returns the output limits for subscribers or for normal clients. */
  outputLimits(subscribed: boolean): OutputLimits;
  /** Adapts the addresses in an error to a client that uses TLS. */
  tlsError?(error: ErrorReply): ErrorReply;
  /** Adjusts the total size of the encoded replies that wait in the queues. `bytes` may be negative. */
  repliesHeld(bytes: number): void;
  /** Requests a flush of the connection's output at the end of the current event loop iteration. */
  wantsFlush(connection: Owner): void;
  /** Logs and counts an exception, see `request-failure.ts`. The caller closes the connection. */
  failed(connection: Owner, place: string, thrown: unknown): void;
}

export interface OutputOwner {
  end(): void;
  destroy(): void;
}

export class ConnectionOutput<Owner extends OutputOwner> {
  /** The replies that are unfinished, or that wait for earlier replies or for room. */
  readonly queue = new ReplyQueue();
  /** The bytes for the next {@link send}. */
  readonly writer = new ReplyWriter();
  /** The size of the encoded replies in the queue. */
  encodedBytes = 0;
  /** True from a request for a flush until that flush starts. */
  isFlushWanted = false;
  readonly #owner: Owner;
  readonly #host: OutputHost<Owner>;
  readonly #socket: Socket;
  readonly #session: Session;
  readonly #decoder: Pick<RequestDecoder, "bufferedBytes">;
  /** The monotonic time at which the unsent output exceeded the soft limit. */
  #overSoftSinceMs: number | null = null;

  constructor(
    owner: Owner,
    parts: {
      readonly host: OutputHost<Owner>;
      readonly socket: Socket;
      readonly session: Session;
      readonly decoder: Pick<RequestDecoder, "bufferedBytes">;
    },
  ) {
    this.#owner = owner;
    this.#host = parts.host;
    this.#socket = parts.socket;
    this.#session = parts.session;
    this.#decoder = parts.decoder;
  }

  unsentBytes(): number {
    return this.writer.length + this.#socket.writableLength;
  }

  /**
   * True if more output may be buffered. Above the usual limit, the output may grow to the size of the buffered input,
   * because a waiting command often uses more memory than its reply.
   */
  hasRoom(unsent: number): boolean {
    return unsent < OUTPUT_PAUSE_BYTES || unsent < this.#decoder.bufferedBytes;
  }

  write(reply: Reply, protocol: 2 | 3, silent: boolean): void {
    if (silent) return;
    this.#encodeInto(this.writer, reply, protocol);
    this.wantFlush();
  }

  /** Writes a message that other connections may share. */
  writeMessage(message: Message, protocol: 2 | 3): void {
    try {
      this.writer.copy(message.bytes(protocol));
    } catch (thrown) {
      this.#messageFailed(thrown);
    }
    this.wantFlush();
  }

  /** Writes the finished replies at the head of the queue, while the output buffer has room. */
  writeReady(): void {
    while (this.queue.isHeadDone && this.hasRoom(this.unsentBytes())) {
      const head = this.queue.takeDone();
      if (head === null) return;
      if (head.encoded === null) this.write(head.reply, head.protocol, head.silent);
      else {
        this.writer.copy(head.encoded);
        this.#countEncoded(-head.encoded.length);
        this.wantFlush();
      }
      if (head.command !== null) head.command.stream.answered(head.command, head.reply);
      if (head.witness !== null) head.witness.answered(head.reply);
    }
  }

  /** Moves a waiting reply out of the heap, which the keys need. */
  encode(pending: PendingReply): void {
    const writer = new ReplyWriter();
    this.#encodeInto(writer, pending.reply, pending.protocol);
    pending.encoded = writer.take();
    // Client tracking needs to know only whether the command failed.
    pending.reply = isError(pending.reply) ? errors.REPLY_TOO_LONG : null;
    this.#countEncoded(pending.encoded.length);
  }

  wantFlush(): void {
    if (this.isFlushWanted) return;
    this.isFlushWanted = true;
    this.#host.wantsFlush(this.#owner);
  }

  /** Passes the encoded replies to the socket. Returns their size. */
  send(): number {
    if (this.writer.length === 0) return 0;
    const bytes = this.writer.take();
    this.#host.counters.outputBytes += bytes.length;
    this.#socket.write(bytes);
    return bytes.length;
  }

  /** True if the client must be disconnected. `inputBytes` is the input that waits for it to read its replies. */
  isOverLimit(subscribed: boolean, inputBytes: number): boolean {
    const { outputBytesMax, outputSoftBytesMax, outputSoftSeconds } =
      this.#host.outputLimits(subscribed);
    // Count a subscriber's queued messages too, because no other limit covers them.
    const queued = subscribed ? this.queue.replyBytes : 0;
    const unsent = this.unsentBytes() + queued + inputBytes;
    if (outputSoftBytesMax === 0 || unsent <= outputSoftBytesMax) this.#overSoftSinceMs = null;
    else this.#overSoftSinceMs ??= this.#host.nowMs();
    const overHard = outputBytesMax > 0 && unsent > outputBytesMax;
    const overSoft =
      this.#overSoftSinceMs !== null &&
      this.#host.nowMs() - this.#overSoftSinceMs > outputSoftSeconds * 1000;
    return overHard || overSoft;
  }

  /** Drops the queued replies of a connection that has closed. */
  discard(): void {
    this.#countEncoded(-this.encodedBytes);
    this.queue.clear();
  }

  #countEncoded(bytes: number): void {
    this.encodedBytes += bytes;
    this.#host.repliesHeld(bytes);
  }

  #encodeInto(writer: ReplyWriter, reply: Reply, protocol: 2 | 3): void {
    const sent = isError(reply) ? this.#forClient(reply) : reply;
    const { length } = writer;
    try {
      writer.write(sent, protocol);
    } catch (thrown) {
      writer.cut(length);
      if ((reply as Partial<PushReply>).kind === "push") return this.#messageFailed(thrown);
      this.#host.failed(this.#owner, "the encoding of a reply", thrown);
      // Without a reply, a library would send the command again on its next connection.
      writer.write(this.#forClient(REPLY_FAILED), protocol);
    }
  }

  /** Sends no error, because the client would take it for the reply to its next command. */
  #messageFailed(thrown: unknown): void {
    this.#host.failed(this.#owner, "the encoding of a message", thrown);
    this.#owner.destroy();
  }

  /** Counts an error, and adapts it to a client that uses TLS. */
  #forClient(reply: ErrorReply): ErrorReply {
    if (reply.cause?.type === "unknown-outcome" && reply.cause.isBug === true) this.#owner.end();
    this.#host.counters.countError(reply, this.#session);
    return ("encrypted" in this.#socket ? this.#host.tlsError?.(reply) : undefined) ?? reply;
  }
}

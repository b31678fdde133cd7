/** Two connected streams in one process, like the two ends of a socket. */
import { Duplex } from "node:stream";

/** Delivers in a later tick, so that neither side runs inside a call of the other. */
export class StreamEnd extends Duplex {
  #peer: StreamEnd = this;
  /** Completes the peer's write once this end reads again. */
  #onRead: (() => void) | null = null;

  /** The first end closes when the second has ended, as a client's socket does. The second allows half-open use. */
  static pair(): readonly [StreamEnd, StreamEnd] {
    const [client, server] = [new StreamEnd({ allowHalfOpen: false }), new StreamEnd()];
    client.#peer = server;
    server.#peer = client;
    return [client, server];
  }

  /** ioredis calls this method and the next on every stream. They mean nothing without a network. */
  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  override _read(): void {
    const onRead = this.#onRead;
    this.#onRead = null;
    onRead?.();
  }

  override _writev(chunks: readonly { readonly chunk: Uint8Array }[], done: () => void): void {
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
    process.nextTick(() => {
      const peer = this.#peer;
      if (peer.destroyed || bytes.length === 0 || peer.push(bytes)) done();
      else peer.#onRead = done;
    });
  }

  override _final(done: () => void): void {
    process.nextTick(() => {
      this.#peer.push(null);
      done();
    });
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    // After an orderly end, the peer may still have bytes to read.
    if (!this.writableFinished || !this.readableEnded) process.nextTick(() => this.#peer.destroy());
    done(error);
  }
}

/**
 * A TLS connection that can write several times in one event loop iteration.
 *
 * Node starts a TLS write only when the previous one has completed, and reports that in the next iteration. On a shared
 * link, a probe or another client's command would thus hold back an unlock in an exit handler. If TLS runs over a
 * JavaScript stream, that report is a method, which can be called early. The method is internal to Node. Without it,
 * the writes leave in the next iteration.
 */
import type { Socket } from "node:net";
import { connect } from "node:net";
import { Duplex } from "node:stream";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { connect as connectTls } from "node:tls";
import { dialOptions } from "./sockets.ts";

/** Node's adapter between TLS and a JavaScript stream. */
interface StreamAdapter {
  readonly _handle?: object | null;
  /** Does nothing if no write is pending. */
  finishWrite?(handle: object, errorCode: number): void;
}

/** It does not keep the process alive. */
export class FlushableTls {
  readonly socket: TLSSocket;
  readonly #tcp: Socket;
  #isSecure = false;

  constructor(address: string, tls: ConnectionOptions) {
    const options = { ...tls, ...dialOptions(address, tls) };
    const carrier = new Duplex({
      read: () => void this.#tcp.resume(),
      writev: (chunks, done) => {
        this.#tcp.write(Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)));
        if (this.#tcp.writableNeedDrain && this.#tcp.writableLength > 0)
          this.#tcp.once("drain", done);
        else done();
      },
      final: (done) => void this.#tcp.end(() => done()),
    });
    const tcp = connect(options).setNoDelay().unref();
    this.#tcp = tcp;
    try {
      this.socket = connectTls({ ...options, socket: carrier });
    } catch (thrown) {
      tcp.destroy();
      throw thrown;
    }
    tcp.on("data", (bytes) => carrier.push(bytes) || tcp.pause());
    tcp.on("end", () => carrier.push(null));
    tcp.on("error", (error) => this.socket.destroy(error));
    this.socket.on("secureConnect", () => (this.#isSecure = true));
    this.socket.on("close", () => tcp.destroy());
  }

  /** Passes the written bytes to the operating system, as far as that has room. Do not call it in an event of the socket. */
  flush(): void {
    const { socket } = this;
    if (!this.#isSecure || socket.writableLength === 0) return;
    const internals = socket as { _handle?: { _parentWrap?: StreamAdapter } | null };
    const adapter = internals["_handle"]?.["_parentWrap"];
    for (let sentBytes = -1; sentBytes < this.#tcp.bytesWritten && !socket.destroyed;) {
      sentBytes = this.#tcp.bytesWritten;
      const handle = adapter?.["_handle"];
      if (handle && this.#tcp.writableLength === 0) adapter.finishWrite?.(handle, 0);
    }
  }
}

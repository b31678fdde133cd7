/**
 * A TLS connection that can write several times in one event loop iteration.
 *
 * Node starts a TLS write only when the previous one has completed, and reports that in the next iteration. On a shared
 * link, a probe or another client's command would thus hold back an unlock in an exit handler. If TLS runs over a
 * JavaScript stream, that report is a method, which can be called early. The method is internal to Node, so each
 * connection checks that it exists; `src/client/README.md` has the reasons.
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
  finishWrite(handle: object, errorCode: number): void;
}

let hasWarned = false;

/** Returns null, and emits a process warning once, if this runtime has no such adapter. */
export function adapterOf(socket: object): StreamAdapter | null {
  const internals = socket as { _handle?: { _parentWrap?: Partial<StreamAdapter> } | null };
  const adapter = internals["_handle"]?.["_parentWrap"];
  if (typeof adapter?.finishWrite === "function" && adapter["_handle"])
    return adapter as StreamAdapter;
  if (!hasWarned) {
    process.emitWarning(
      `agentConnector cannot flush TLS writes on Node.js ${process.version}, so an unlock in an exit handler may ` +
        "not be sent. Upgrade Paxlock, or connect through paxlock agent.",
      { code: "TLS_FLUSH_UNAVAILABLE" },
    );
  }
  hasWarned = true;
  return null;
}

/** It does not keep the process alive. */
export class FlushableTls {
  readonly socket: TLSSocket;
  readonly #tcp: Socket;
  /** Null until the handshake is complete. */
  #adapter: StreamAdapter | null = null;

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
    this.socket.on("secureConnect", () => (this.#adapter = adapterOf(this.socket)));
    this.socket.on("close", () => tcp.destroy());
  }

  /** Passes the written bytes to the operating system, as far as that has room. Do not call it in an event of the socket. */
  flush(): void {
    const { socket } = this;
    const adapter = this.#adapter;
    if (adapter === null || socket.writableLength === 0) return;
    for (let sentBytes = -1; sentBytes < this.#tcp.bytesWritten && !socket.destroyed;) {
      sentBytes = this.#tcp.bytesWritten;
      const handle = adapter["_handle"];
      if (handle && this.#tcp.writableLength === 0) adapter.finishWrite(handle, 0);
    }
  }
}

/** The listening sockets of the RESP server. */
import { channel } from "node:diagnostics_channel";
import type { AddressInfo, Server as NetServer, Socket } from "node:net";
import { createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { listenerOptions, secureListener, type ClientTls } from "../transport/tls.ts";
import { listenOn } from "./listen.ts";
import { limitHandshakes } from "./admission/pending-handshakes.ts";

/** Reports each connection that this process accepts, including those of the HTTP and peer listeners. */
const ACCEPTED = channel("net.server.socket");

const SOCKETS = { allowHalfOpen: true, noDelay: true } as const;

interface ListenerOptions {
  /** The limit for unfinished TLS handshakes at each listener. */
  readonly handshakesMax: number;
  /** Called for every connection that the process accepts, at any port. */
  readonly accepted: () => void;
  /** Called if a connection could not be accepted. */
  readonly failed: () => void;
}

export class Listeners {
  readonly #options: ListenerOptions;
  readonly #open: NetServer[] = [];

  constructor(options: ListenerOptions) {
    this.#options = options;
  }

  /**
   * Listens on the port at each address. Port 0 picks a free port, the same for all addresses. If any address fails,
   * none stays open, and the promise rejects with the system's error.
   */
  async open(
    port: number,
    addresses: readonly string[],
    tls: ClientTls | null,
    accept: (socket: Socket) => void,
  ): Promise<AddressInfo[]> {
    const { handshakesMax, accepted, failed } = this.#options;
    const bound: AddressInfo[] = [];
    const opened: NetServer[] = [];
    try {
      for (const host of addresses) {
        const listener =
          tls === null ? createServer(SOCKETS, accept) : tlsListener(tls, handshakesMax, accept);
        bound.push(await listenOn(listener, { port: bound[0]?.port ?? port, host }, failed));
        opened.push(listener);
      }
    } catch (error) {
      for (const listener of opened) listener.close();
      throw error;
    }
    if (this.#open.length === 0) ACCEPTED.subscribe(accepted);
    this.#open.push(...opened);
    return bound;
  }

  async close(): Promise<void> {
    ACCEPTED.unsubscribe(this.#options.accepted);
    for (const listener of this.#open.splice(0)) listener.close();
    await Promise.resolve();
  }
}

function tlsListener(
  tls: ClientTls,
  handshakesMax: number,
  accept: (socket: Socket) => void,
): NetServer {
  const options = { ...SOCKETS, ...listenerOptions(tls) };
  const listener = createTlsServer(options, (socket) => {
    if (!socket.destroyed) accept(socket);
  });
  secureListener(listener, tls);
  limitHandshakes(listener, handshakesMax);
  return listener;
}

/**
 * The connections of the HTTP port, at most {@link HTTP_CONNECTIONS_MAX}: the one that has been still for the longest is
 * closed for a new one, so that a probe always gets through. Requests that wait for locks are spared, and bounded.
 */
import type { Server, Socket } from "node:net";
import { HTTP_CONNECTIONS_MAX, HTTP_WAITS_MAX } from "../base/limits.ts";

/** The parts of a socket that tell it apart: a socket of TLS is another object than the one that was accepted. */
type Ends = Pick<Socket, "remoteAddress" | "remotePort" | "localAddress" | "localPort">;

export class HttpConnections {
  /** Connections that may be closed, the one that has been still for the longest first. */
  readonly #still = new Map<string, Socket>();
  readonly #waiting = new Map<string, Socket>();
  /** The requests that wait, each with the name of its connection: one may send several. */
  readonly #waits: { readonly name: string; readonly tenant: string | null }[] = [];

  /** Counts the connections of a listener from now on. */
  watch(listener: Server): void {
    // A connection that cannot be accepted ends nothing else; without a listener it would cost the process.
    listener.on("error", () => undefined);
    listener.on("connection", (socket: Socket) => {
      const name = nameOf(socket);
      for (const [other, oldest] of this.#still) {
        if (this.#still.size + this.#waiting.size < HTTP_CONNECTIONS_MAX) break;
        this.#still.delete(other);
        oldest.destroy();
      }
      this.#still.set(name, socket);
      socket.once("close", () => {
        for (const sockets of [this.#still, this.#waiting]) {
          if (sockets.get(name) === socket) sockets.delete(name);
        }
      });
    });
  }

  /** A request has come. */
  moved(ends: Ends): void {
    move(nameOf(ends), this.#still, this.#still);
  }

  /** True while a tenant has fewer waits than are free: alone it gets half of all, the next one half of the rest. */
  hasRoomFor(tenant: string): boolean {
    const own = this.#waits.filter((wait) => wait.tenant === tenant).length;
    return own === 0 || own < HTTP_WAITS_MAX - this.#waits.length;
  }

  /** Spares the connection of a request that waits, until the result is called; null where too many wait. */
  wait(ends: Ends, tenant: string | null): (() => void) | null {
    if (this.#waits.length >= HTTP_WAITS_MAX) return null;
    const name = nameOf(ends);
    const wait = { name, tenant };
    this.#waits.push(wait);
    move(name, this.#still, this.#waiting);
    return () => {
      this.#waits.splice(this.#waits.indexOf(wait), 1);
      if (!this.#waits.some((other) => other.name === name)) move(name, this.#waiting, this.#still);
    };
  }
}

function nameOf({ remoteAddress, remotePort, localAddress, localPort }: Ends): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}

/** Puts a socket behind all others. */
function move(name: string, from: Map<string, Socket>, to: Map<string, Socket>): void {
  const socket = from.get(name);
  if (socket === undefined) return;
  from.delete(name);
  to.set(name, socket);
}

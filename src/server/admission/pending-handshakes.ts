/** Limits the connections that are still in their TLS handshake, which no other limit counts. */
import type { Socket } from "node:net";
import type { Server as TlsServer } from "node:tls";

/** At the limit, a new connection replaces the oldest, so that stalled handshakes cannot keep a client out. */
export function limitHandshakes(listener: TlsServer, countMax: number): void {
  /** Oldest first. Only its addresses connect a TLS socket to the TCP socket underneath. */
  const pending = new Map<string, Socket>();
  const keyOf = ({ remoteAddress, remotePort, localAddress }: Socket): string =>
    `${remoteAddress} ${remotePort} ${localAddress}`;
  listener.on("connection", (socket: Socket) => {
    for (const [key, oldest] of pending) {
      if (pending.size < countMax) break;
      pending.delete(key);
      oldest.destroy();
    }
    const key = keyOf(socket);
    pending.set(key, socket);
    socket.once("close", () => {
      if (pending.get(key) === socket) pending.delete(key);
    });
  });
  listener.prependListener("secureConnection", (socket) => pending.delete(keyOf(socket)));
}

/** A TCP proxy that passes a chosen request to the node, and then discards all replies on that connection. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";

/** Longer than the timeout of every recipe. Redisson keeps using a connection after a timeout. */
const CLOSE_AFTER_MS = 2_500;

export interface MutingRelay {
  readonly port: number;
  /** Loses the reply to the next request that contains `key`, and returns the bytes of that request. */
  loseReply(key: string): Promise<Buffer>;
}

export async function withMutingRelay<T>(
  target: number,
  body: (relay: MutingRelay) => Promise<T>,
): Promise<T> {
  const wanted = new Map<string, (request: Buffer) => void>();
  const sockets: Socket[] = [];
  const server = createServer((client) => {
    const node = connect(target, "127.0.0.1");
    sockets.push(client, node);
    client.on("close", () => node.destroy()).on("error", () => undefined);
    node.on("close", () => client.destroy()).on("error", () => undefined);
    client.pipe(node).pipe(client);
    client.on("data", (request) => {
      for (const [key, resolve] of wanted) {
        if (!request.includes(key)) continue;
        wanted.delete(key);
        node.unpipe(client);
        setTimeout(() => client.destroy(), CLOSE_AFTER_MS).unref();
        resolve(request);
      }
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    return await body({
      port: (server.address() as AddressInfo).port,
      loseReply: async (key) => new Promise((resolve) => wanted.set(key, resolve)),
    });
  } finally {
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}

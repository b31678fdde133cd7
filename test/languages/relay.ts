/** A TCP proxy between a client and a node, which can delay replies and withhold requests. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";

export interface Relay {
  readonly url: string;
  /** The words of each request that was withheld. */
  readonly withheld: string[][];
  /** The requests that were passed on, up to the node's latest reply. */
  forwarded: string;
  /** Matching requests never reach the node. */
  withholds: RegExp | null;
  replyDelayMs: number;
}

export async function withRelay(
  port: number,
  body: (relay: Relay) => Promise<void>,
): Promise<void> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `redis://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const relay: Relay = { url, withheld: [], forwarded: "", withholds: null, replyDelayMs: 0 };
  const sockets: Socket[] = [];
  server.on("connection", (client) => {
    const node = connect(port, "127.0.0.1");
    sockets.push(client, node);
    client.on("close", () => node.destroy()).on("error", () => undefined);
    node.on("close", () => client.destroy()).on("error", () => undefined);
    const unanswered: string[] = [];
    node.on("data", (bytes) => {
      relay.forwarded += unanswered.splice(0).join("");
      setTimeout(() => client.write(bytes), relay.replyDelayMs);
    });
    client.on("data", (bytes) => {
      const text = bytes.toString();
      if (relay.withholds?.test(text) !== true) {
        unanswered.push(text);
        node.write(bytes);
      } else relay.withheld.push(text.split("\r\n").filter((line) => /^[^*$]/.test(line)));
    });
  });
  try {
    await body(relay);
  } finally {
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}

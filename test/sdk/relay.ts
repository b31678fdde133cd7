/** A TCP proxy between a client and a node, which can delay, withhold and reject requests, and drop connections. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

interface Link {
  readonly client: Socket;
  readonly node: Socket;
  lastRequest: string;
  isDropped: boolean;
}

export class Relay {
  readonly url: string;
  /** The words of each request that was withheld. */
  readonly withheld: string[][] = [];
  /** The requests that were passed on, up to the node's latest reply. */
  forwarded = "";
  /** Matching requests never reach the node. */
  withholds: RegExp | null = null;
  /** The next LOCK.ACQUIRE requests receive these errors in turn. */
  errors: string[] = [];
  replyDelayMs = 0;
  /** Delays acquisitions, renewals and releases. */
  writeDelayMs = 0;
  /** Delays the first request of each connection. */
  connectDelayMs = 0;
  readonly #links: Link[] = [];
  #stallsAfter: RegExp | null = null;
  #stalled: [Socket, Buffer | string][] | null = null;

  constructor(url: string) {
    this.url = url;
  }

  /**
   * Forgets the connections whose last request matches, as a gateway does, and returns their number. The client is not
   * notified. With `resetsNode`, the node is.
   */
  drop(lastRequest: RegExp, resetsNode = false): number {
    const links = this.#links.filter((link) => lastRequest.test(link.lastRequest));
    for (const link of links) {
      link.isDropped = true;
      if (resetsNode) link.node.destroy();
    }
    return links.length;
  }

  /** Passes on the next matching request, and then no traffic until the returned function is called. */
  stallAfter(request: RegExp): () => void {
    this.#stallsAfter = request;
    return () => {
      this.#stallsAfter = null;
      for (const [socket, bytes] of this.#stalled ?? []) socket.write(bytes);
      this.#stalled = null;
    };
  }

  join(client: Socket, node: Socket): void {
    const link: Link = { client, node, lastRequest: "", isDropped: false };
    this.#links.push(link);
    client.on("close", () => link.isDropped || node.destroy()).on("error", () => undefined);
    node.on("close", () => link.isDropped || client.destroy()).on("error", () => undefined);
    const unanswered: string[] = [];
    node.on("data", (bytes) => {
      if (link.isDropped) return;
      this.forwarded += unanswered.splice(0).join("");
      setTimeout(() => this.#write(client, bytes), this.replyDelayMs);
    });
    let earlier: Promise<unknown> = sleep(this.connectDelayMs);
    client.on("data", (bytes) => {
      const text = bytes.toString();
      if (link.isDropped || this.#intercepts(text, client)) return;
      link.lastRequest = text;
      const delay = /LOCK\.(ACQUIRE|RENEW|RELEASE)/i.test(text) ? this.writeDelayMs : 0;
      earlier = Promise.all([earlier, sleep(delay)]).then(() => {
        unanswered.push(text);
        return this.#write(node, bytes);
      });
    });
  }

  close(): void {
    for (const { client, node } of this.#links)
      for (const socket of [client, node]) socket.destroy();
  }

  #write(socket: Socket, bytes: Buffer | string): void {
    if (this.#stalled === null) socket.write(bytes);
    else this.#stalled.push([socket, bytes]);
    if (this.#stallsAfter?.test(bytes.toString()) === true) this.#stalled ??= [];
  }

  #intercepts(request: string, client: Socket): boolean {
    if (this.withholds?.test(request) === true) {
      this.withheld.push(request.split("\r\n").filter((line) => /^[^*$]/.test(line)));
      return true;
    }
    const error = /LOCK\.ACQUIRE/i.test(request) ? this.errors.shift() : undefined;
    if (error !== undefined) client.write(`-${error}\r\n`);
    return error !== undefined;
  }
}

export async function withRelay(
  port: number,
  body: (relay: Relay) => Promise<void>,
): Promise<void> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const relay = new Relay(`redis://127.0.0.1:${(server.address() as AddressInfo).port}`);
  server.on("connection", (client) => relay.join(client, connect(port, "127.0.0.1")));
  try {
    await body(relay);
  } finally {
    relay.close();
    server.close();
  }
}

/** Receives the messages of one channel, from Redis or Paxlock. */
import type { Duplex } from "node:stream";
import { isErrorReply, parseReply, type ClientReply } from "../../resp/reply-parser.ts";
import { itemsOf, textOf } from "../import/redis.ts";
import { Unavailable } from "../output/complain.ts";

const REPLY_TIMEOUT_MS = 10_000;

export class Subscription {
  readonly #socket: Duplex;
  readonly #name: string;
  readonly #onPong: (() => void)[] = [];
  #problem = "the connection was closed";

  /** The socket has just sent SUBSCRIBE. `name` is that of its server. */
  constructor(socket: Duplex, name: string, onMessage: (message: ClientReply) => void) {
    this.#socket = socket;
    this.#name = name;
    let input = "";
    socket.on("close", () => this.#onPong.splice(0).forEach((resolve) => resolve()));
    socket.on("data", (chunk: Buffer) => {
      input += chunk.toString("latin1");
      for (let parsed = parseReply(input); parsed !== null; parsed = parseReply(input)) {
        if (parsed === "malformed" || isErrorReply(parsed.reply)) {
          if (parsed !== "malformed") this.#problem = textOf(parsed.reply);
          return void socket.destroy();
        }
        input = input.slice(parsed.end);
        const [kind, , message = null] = itemsOf(parsed.reply);
        if (kind === "message") onMessage(message);
        else if (kind === "pong") this.#onPong.shift()?.();
      }
    });
    socket.resume();
  }

  /** Resolves when the subscription is in force, and every message that its server has sent so far has arrived. */
  async sync(): Promise<void> {
    if (!this.#socket.destroyed) {
      const timer = setTimeout(() => this.#socket.destroy(), REPLY_TIMEOUT_MS);
      this.#socket.write("*1\r\n$4\r\nPING\r\n");
      await new Promise<void>((resolve) => this.#onPong.push(resolve));
      clearTimeout(timer);
    }
    if (this.#socket.destroyed)
      throw new Unavailable(`lost a subscription on ${this.#name}: ${this.#problem}`);
  }
}

/**
 * An in-process client, used by the HTTP API. Its commands and session are handled like those of a RESP
 * connection.
 */
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { parseReply, type ClientReply } from "../../resp/reply-parser.ts";
import type { RequestTrace } from "../../group/request-trace.ts";
import type { LocalUser, Server } from "../server.ts";

/** The server's side of an in-process connection. It implements the socket methods that `Connection` uses. */
class LocalSocket extends Duplex {
  readonly #received: (bytes: string) => void;

  constructor(received: (bytes: string) => void) {
    super({ allowHalfOpen: true });
    this.#received = received;
  }

  override _read(): void {
    // Input is pushed as the client sends it.
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.#received(chunk.toString("latin1"));
    done();
  }

  /** Closes both directions when the server ends its output, because no remote peer will close the other side. */
  override _final(done: () => void): void {
    done();
    this.destroy();
  }

  setTimeout(): this {
    return this;
  }

  destroySoon(): void {
    this.destroy();
  }
}

interface Waiting {
  readonly resolve: (reply: ClientReply) => void;
  readonly reject: (reason: Error) => void;
}

export class LocalClient {
  readonly #socket: LocalSocket;
  #input = "";
  readonly #waiting: Waiting[] = [];

  /** Commands run on behalf of `user`, and `trace` records their progress. */
  constructor(server: Server, user: LocalUser, trace: RequestTrace | null = null) {
    this.#socket = new LocalSocket((bytes) => {
      this.#receive(bytes);
    });
    this.#socket.on("close", () => {
      const reason = new Error("the node has closed the connection");
      for (const { reject } of this.#waiting.splice(0)) reject(reason);
    });
    server.attach(this.#socket as unknown as Socket, user, trace);
    void this.call("HELLO", "3").catch(() => undefined);
  }

  /** Strings are latin-1, one character per byte. An error reply is a value; a lost connection rejects. */
  async call(...args: readonly string[]): Promise<ClientReply> {
    if (this.#socket.destroyed) throw new Error("the node has closed the connection");
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      const parts = args.map((text) => `$${text.length}\r\n${text}\r\n`);
      this.#socket.push(Buffer.from(`*${args.length}\r\n${parts.join("")}`, "latin1"));
    });
  }

  /** Cancels waiting requests, and undoes grants whose replies were not delivered. */
  close(): void {
    this.#socket.destroy();
  }

  #receive(bytes: string): void {
    this.#input += bytes;
    while (this.#waiting.length > 0) {
      const parsed = parseReply(this.#input);
      if (parsed === null) return;
      if (parsed === "malformed") {
        this.close();
        return;
      }
      this.#input = this.#input.slice(parsed.end);
      this.#waiting.shift()?.resolve(parsed.reply);
    }
  }
}

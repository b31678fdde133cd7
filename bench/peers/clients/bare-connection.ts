/**
 * A minimal RESP connection for the workload with thousands of connections.
 *
 * With 5,000 `ioredis` clients, the load generator needs more CPU time than any server process. On a machine that it
 * shares with the servers, it then falls behind its schedule, and the benchmark measures the generator's own queue.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import RedisParser from "redis-parser";
import { encodeCommand } from "../../../test/support/resp-client.ts";
import { fail, type ConnectOptions } from "./contract.ts";

interface Waiting {
  readonly resolve: (reply: unknown) => void;
  readonly reject: (error: Error) => void;
}

export class BareConnection {
  readonly #socket: Socket;
  readonly #waiting: Waiting[] = [];

  static async open({ ports, login }: ConnectOptions): Promise<BareConnection> {
    const socket = connect({ host: "127.0.0.1", port: ports[0] ?? NaN, noDelay: true });
    await once(socket, "connect");
    const connection = new BareConnection(socket);
    // The reply proves that the server has accepted the connection, which the TCP handshake does not.
    await (login === undefined
      ? connection.call("PING")
      : connection.call("AUTH", login.username, login.password));
    return connection;
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
    const parser = new RedisParser({
      returnReply: (reply: unknown) => this.#waiting.shift()?.resolve(reply),
      returnError: (error: Error) => this.#waiting.shift()?.reject(error),
    });
    socket.on("data", (bytes) => {
      parser.execute(bytes);
    });
    socket.on("error", fail);
    socket.on("end", () => fail(new Error("the server closed a connection")));
  }

  call(...command: (string | number)[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      this.#socket.write(encodeCommand(command), "latin1");
    });
  }

  async close(): Promise<void> {
    const closed = once(this.#socket, "close");
    this.#socket.destroy();
    await closed;
  }
}

/** Workers that each acquire and release their own lock, and record the latency of every request. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import RedisParser from "redis-parser";
import { encodeCommand } from "../../test/support/resp-client.ts";

export interface WorkerLoad {
  readonly workers: number;
  /** The total for all nodes. The workers are spread evenly over the connections. */
  readonly connections: number;
  /** After a release, a worker waits for a random time up to this limit before its next request. */
  readonly restMsMax: number;
}

const LEASE_MS = 60_000;
/** Connections opened at once: more would overflow the listen queue. */
const CONNECTED_AT_ONCE = 100;

class Connection {
  readonly socket: Socket;
  readonly #answered: ((reply: unknown) => void)[] = [];

  constructor(port: number) {
    const answer = (reply: unknown): void => this.#answered.shift()?.(reply);
    const parser = new RedisParser({ returnReply: answer, returnError: answer });
    this.socket = connect({ port, host: "127.0.0.1", noDelay: true });
    this.socket.on("data", (chunk) => {
      parser.execute(chunk);
    });
    this.socket.on("error", () => undefined);
    this.socket.on("close", () => {
      while (this.#answered.length > 0) answer(new Error("the connection has ended"));
    });
  }

  /** Requests of one turn of the event loop go in one write, as with a client library. */
  async ask(command: string): Promise<unknown> {
    if (this.socket.destroyed) throw new Error("a node has ended a connection");
    if (this.socket.writableCorked === 0) {
      this.socket.cork();
      setImmediate(() => {
        this.socket.uncork();
      });
    }
    this.socket.write(command);
    return new Promise((resolve) => this.#answered.push(resolve));
  }
}

export class Workers {
  /** The number of requests that failed, or whose token did not increase. */
  failed = 0;
  readonly #connections: readonly Connection[];
  readonly #running: Promise<unknown>;
  /** While set, collects the latency of every request that is in flight. */
  #waitsMs: number[] | null = null;
  #isStopping = false;

  private constructor(connections: readonly Connection[], { workers, restMsMax }: WorkerLoad) {
    this.#connections = connections;
    this.#running = Promise.all(
      Array.from({ length: workers }, async (_, index) => this.#work(index, restMsMax)),
    );
    // The promise is awaited when the workers stop.
    this.#running.catch(() => undefined);
  }

  static async start(ports: readonly number[], load: WorkerLoad): Promise<Workers> {
    const connections: Connection[] = [];
    while (connections.length < load.connections) {
      const length = Math.min(CONNECTED_AT_ONCE, load.connections - connections.length);
      const some = Array.from(
        { length },
        (_, at) => new Connection(ports[at % ports.length] ?? NaN),
      );
      await Promise.all(some.map(async ({ socket }) => once(socket, "connect")));
      connections.push(...some);
    }
    return new Workers(connections, load);
  }

  /** Adds to `waitsMs` the latency of each request that is in flight while `body` runs, once its reply arrives. */
  async during<T>(waitsMs: number[], body: () => Promise<T>): Promise<T> {
    this.#waitsMs = waitsMs;
    try {
      return await body();
    } finally {
      this.#waitsMs = null;
    }
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    try {
      await this.#running;
    } finally {
      for (const { socket } of this.#connections) socket.destroy();
    }
  }

  async #work(index: number, restMsMax: number): Promise<void> {
    const connection = this.#connections[index % this.#connections.length] as Connection;
    const acquire = encodeCommand(["LOCK.ACQUIRE", `worker:${index}`, "me", LEASE_MS]);
    const release = encodeCommand(["LOCK.RELEASE", `worker:${index}`, "me"]);
    let last = 0;
    while (!this.#isStopping) {
      if (restMsMax > 0) await sleep(Math.random() * restMsMax);
      const grant = await this.#timed(connection, acquire);
      const token = Array.isArray(grant) ? Number(grant[0]) : NaN;
      if (token > last) last = token;
      else this.failed += 1;
      if ((await this.#timed(connection, release)) !== 1) this.failed += 1;
    }
  }

  async #timed(connection: Connection, command: string): Promise<unknown> {
    const [before, sentMs] = [this.#waitsMs, performance.now()];
    const reply = await connection.ask(command);
    (before ?? this.#waitsMs)?.push(performance.now() - sentMs);
    return reply;
  }
}

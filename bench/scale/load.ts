/** Takes locks with `SET NX PX` and releases them with a script. It costs far less CPU time than a client library. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { encodeCommand } from "../../test/support/resp-client.ts";
import { until } from "../../test/support/until.ts";

export const UNLOCK =
  'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';

const SET = "*6\r\n$3\r\nSET\r\n";
const SET_OPTIONS = "$2\r\nme\r\n$2\r\nNX\r\n$2\r\nPX\r\n$5\r\n60000\r\n";
const EVALSHA = `*5\r\n$7\r\nEVALSHA\r\n$40\r\n${createHash("sha1").update(UNLOCK).digest("hex")}\r\n$1\r\n1\r\n`;
const OVERLOADED = "-TRYAGAIN this node is overloaded";
const TICK_MS = 2;

let keys = 0;

/** A pipelined connection for commands whose reply is one line. */
export class Line {
  readonly #socket: Socket;
  readonly #waiting: ((reply: string) => void)[] = [];
  #output = "";

  private constructor(socket: Socket) {
    this.#socket = socket;
    let rest = "";
    socket.on("data", (chunk: Buffer) => {
      const replies = (rest + chunk.toString("latin1")).split("\r\n");
      rest = replies.pop() ?? "";
      for (const [index, done] of this.#waiting.splice(0, replies.length).entries())
        done(replies[index] ?? "");
    });
  }

  static async open(port: number, user?: string): Promise<Line> {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true });
    await once(socket, "connect");
    const line = new Line(socket);
    const reply = await line.call(...(user === undefined ? ["PING"] : ["AUTH", user, user]));
    if (!reply.startsWith("+")) throw new Error(reply);
    return line;
  }

  async call(...words: (string | number)[]): Promise<string> {
    return new Promise((resolve) => this.send(encodeCommand(words), resolve));
  }

  send(command: string, done: (reply: string) => void): void {
    if (this.#output === "") setImmediate(this.#flush);
    this.#output += command;
    this.#waiting.push(done);
  }

  close(): void {
    this.#socket.destroy();
  }

  readonly #flush = (): void => {
    if (!this.#socket.destroyed) this.#socket.write(this.#output, "latin1");
    this.#output = "";
  };
}

/** `number` counts the pairs. */
export type Route = (key: string, number: number) => Line | undefined;

export interface Demand {
  readonly route: Route;
  /** The most pairs that are in progress at once. */
  readonly workers: number;
  /** Pairs per second. One that finds no free worker is skipped. @default as many as possible */
  readonly rate?: number;
  /** Without a `rate`, an acquisition that an overload rejects is counted, and is not a failure. */
  readonly mayOverload?: boolean;
}

export interface Counts {
  readonly seconds: number;
  readonly pairs: number;
  /** See {@link Demand.mayOverload}. */
  readonly rejected: number;
  /** The latencies of the acquisitions that were not rejected. */
  readonly timesMs: readonly number[];
}

export class Load {
  demand: Demand;
  /** The replies to failed requests. */
  readonly failures: string[] = [];
  readonly #timer = setInterval(() => this.#tick(), TICK_MS);
  #counts = { sinceMs: performance.now(), pairs: 0, rejected: 0, timesMs: [] as number[] };
  #tickedAtMs = performance.now();
  #due = 0;
  #busy = 0;
  #started = 0;

  constructor(demand: Demand) {
    this.demand = demand;
  }

  /** Returns the results since the last call. */
  take(): Counts {
    const { sinceMs, ...counts } = this.#counts;
    this.#counts = { sinceMs: performance.now(), pairs: 0, rejected: 0, timesMs: [] };
    return { seconds: (this.#counts.sinceMs - sinceMs) / 1000, ...counts };
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    this.#due = 0;
    await until("all requests are answered", () => this.#busy === 0);
  }

  #tick(): void {
    const elapsedMs = performance.now() - this.#tickedAtMs;
    this.#tickedAtMs += elapsedMs;
    this.#due = Math.min(this.#due, 1) + ((this.demand.rate ?? Infinity) * elapsedMs) / 1000;
    this.#startDue();
  }

  #startDue(): void {
    for (; this.#due >= 1 && this.#busy < this.demand.workers; this.#due -= 1) this.#start();
  }

  #start(): void {
    const { route, rate = Infinity, mayOverload = false } = this.demand;
    const key = `lock:${keys++}`;
    const line = route(key, this.#started++);
    if (line === undefined) throw new Error(`no node serves ${key}`);
    const encoded = `$${key.length}\r\n${key}\r\n`;
    const sentMs = performance.now();
    this.#busy += 1;
    line.send(SET + encoded + SET_OPTIONS, (reply) => {
      if (mayOverload && rate === Infinity && reply.startsWith(OVERLOADED)) {
        this.#counts.rejected += 1;
        this.#free();
        return;
      }
      this.#counts.timesMs.push(performance.now() - sentMs);
      if (reply === "+OK") line.send(`${EVALSHA}${encoded}$2\r\nme\r\n`, this.#finish);
      else this.#finish(reply);
    });
  }

  readonly #finish = (reply: string): void => {
    if (reply === ":1") this.#counts.pairs += 1;
    else this.failures.push(reply);
    this.#free();
  };

  #free(): void {
    this.#busy -= 1;
    this.#startDue();
  }
}

export function inOrder(lines: readonly Line[]): Route {
  return (_, number) => lines[number % lines.length];
}

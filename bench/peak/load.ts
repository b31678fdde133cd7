/** Connections that acquire locks, hold them for a fixed time, and go on after errors. */
import { present } from "../../src/base/assert.ts";
import { until } from "../../test/support/until.ts";
import { Connection } from "./connection.ts";
import { LOCKS, type Lock, type LockName } from "./locks.ts";

const OPENING_MAX = 100;
const DRAIN_LIMIT_MS = 180_000;

export interface Demand {
  readonly lock: LockName;
  /** Acquisitions per second, whatever the backlog. */
  readonly rate: number;
}

export interface Counts {
  /** The time from the scheduled start to each grant. */
  readonly grantsMs: number[];
  /** The time to each reply, including errors and those of releases. */
  readonly repliesMs: number[];
  /** Failed acquisitions and releases, by the first word of their replies. */
  readonly errors: Record<string, number>;
}

interface Shape {
  readonly connections: number;
  readonly holdMs: number;
  /** The interval at which due requests are sent. */
  readonly tickMs?: number;
}

interface Hold {
  readonly connection: Connection;
  readonly lock: Lock;
  readonly key: string;
  readonly untilMs: number;
}

export class PeakLoad {
  readonly connections: readonly Connection[];
  readonly #holdMs: number;
  readonly #timer: NodeJS.Timeout;
  /** In the order of their ends. */
  readonly #holds: Hold[] = [];
  #demand: Demand | null = null;
  #nextMs = 0;
  #started = 0;
  #counts: Counts = { grantsMs: [], repliesMs: [], errors: {} };

  constructor(ports: readonly number[], { connections, holdMs, tickMs = 1 }: Shape) {
    this.connections = Array.from(
      { length: connections },
      (_, index) => new Connection(ports[index % ports.length] ?? NaN),
    );
    this.#holdMs = holdMs;
    this.#timer = setInterval(() => this.#tick(), tickMs);
  }

  /** Opens a few connections at a time, so that no listener's backlog overflows. */
  async open(): Promise<void> {
    const unopened = this.connections.entries();
    const openRest = async (): Promise<void> => {
      for (const [index, connection] of unopened) {
        const reply = await new Promise<string>((resolve) => connection.send("PING\r\n", resolve));
        if (reply !== "+PONG") throw new Error(`connection ${index + 1}: ${reply}`);
      }
    };
    await Promise.all(Array.from({ length: OPENING_MAX }, openRest));
  }

  offer(demand: Demand): void {
    this.#demand = demand;
    this.#nextMs = performance.now();
  }

  /** Keeps a fixed number of acquisitions outstanding, on each connection in turn, and then waits for the releases. */
  async saturate(lock: Lock, outstanding: number, forMs: number): Promise<void> {
    const endMs = performance.now() + forMs;
    const next = (): void => {
      const nowMs = performance.now();
      if (nowMs < endMs) this.#acquire(this.#inTurn(), lock, nowMs, next);
    };
    for (let count = 0; count < outstanding; count += 1) next();
    await this.drain();
  }

  /** Stops acquiring, and waits until every request has its reply and every lock has been released. */
  async drain(): Promise<void> {
    this.#demand = null;
    await until(
      "all requests are answered",
      () =>
        this.#holds.length === 0 && this.connections.every(({ unanswered }) => unanswered === 0),
      DRAIN_LIMIT_MS,
    );
  }

  /** Returns the results since the last call. */
  take(): Counts {
    const counts = this.#counts;
    this.#counts = { grantsMs: [], repliesMs: [], errors: {} };
    return counts;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    for (const connection of this.connections) connection.close();
  }

  #tick(): void {
    const nowMs = performance.now();
    const demand = this.#demand;
    for (; demand && this.#nextMs <= nowMs; this.#nextMs += 1_000 / demand.rate)
      this.#acquire(this.#inTurn(), LOCKS[demand.lock], this.#nextMs);
    const firstHeld = this.#holds.findIndex(({ untilMs }) => untilMs > nowMs);
    for (const hold of this.#holds.splice(0, firstHeld < 0 ? Infinity : firstHeld))
      this.#release(hold);
  }

  /** Returns the connection for the next acquisition. */
  #inTurn(): Connection {
    return present(this.connections[this.#started % this.connections.length], "a connection");
  }

  #acquire(connection: Connection, lock: Lock, scheduledMs: number, next?: () => void): void {
    const key = `lock:${this.#started++}`;
    connection.send(lock.acquire(key), (reply) => {
      const nowMs = performance.now();
      this.#counts.repliesMs.push(nowMs - scheduledMs);
      if (this.#succeeded(reply, lock.granted)) {
        this.#counts.grantsMs.push(nowMs - scheduledMs);
        this.#holds.push({ connection, lock, key, untilMs: nowMs + this.#holdMs });
      }
      next?.();
    });
  }

  #release(hold: Hold, step = 0): void {
    const command = hold.lock.release[step];
    if (command === undefined) return;
    const sentMs = performance.now();
    hold.connection.send(command(hold.key), (reply) => {
      this.#counts.repliesMs.push(performance.now() - sentMs);
      if (this.#succeeded(reply, ":1", " on release")) this.#release(hold, step + 1);
    });
  }

  #succeeded(reply: string, expected: string, suffix = ""): boolean {
    if (reply === expected) return true;
    const code = (/^-(\S+)/.exec(reply)?.[1] ?? `reply ${reply}`) + suffix;
    this.#counts.errors[code] = (this.#counts.errors[code] ?? 0) + 1;
    return false;
  }
}

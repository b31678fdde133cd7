/**
 * An open-loop load on a server that holds many locks: renewals of those locks, and lock/unlock pairs on other keys.
 * Latency is measured from each request's scheduled start, so a stalled server cannot hide delays.
 */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { encodeCommand } from "../../test/support/resp-client.ts";
import { lockKey, uniqueOwner } from "../fill.ts";
import { LatencyRecorder, type Latency } from "./latency.ts";

export const HELD_LEASE_MS = 3_600_000;
const PAIR_LEASE_MS = 30_000;

const RENEW =
  'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("pexpire",KEYS[1],ARGV[2]) else return 0 end';
const RELEASE =
  'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';
const RENEW_SHA = sha1(RENEW);
const RELEASE_SHA = sha1(RELEASE);

/** A prime. Steps of this size visit every lock once, in an order unrelated to the order of acquisition. */
const RENEWAL_STRIDE = 611_953;
const RENEWALS_PER_BATCH = 2_000;
const DRAIN_LIMIT_MS = 30_000;

export interface Schedule {
  readonly renewalsPerSecond: number;
  readonly pairsPerSecond: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** The measured time is divided into this many consecutive rounds. */
  readonly rounds: number;
}

export interface LoadLatency {
  readonly overall: Latency;
  readonly rounds: readonly Latency[];
}

export class HeldLocksLoad {
  readonly #connections: readonly Connection[];
  readonly #held: number;
  #renewals = 0;
  #pairs = 0;

  private constructor(connections: readonly Connection[], held: number) {
    this.#connections = connections;
    this.#held = held;
  }

  /** Opens one connection for each port. `fillLocks` must have taken `held` locks with unique owners. */
  static async connect(ports: readonly number[], held: number): Promise<HeldLocksLoad> {
    const connections = await Promise.all(ports.map((port) => Connection.open(port)));
    return new HeldLocksLoad(connections, held);
  }

  /** Renews locks as fast as the server allows. */
  async renew(count: number): Promise<void> {
    const end = this.#renewals + count;
    await Promise.all(
      this.#connections.map(async (connection) => {
        while (this.#renewals < end) {
          const batchEnd = Math.min(end, this.#renewals + RENEWALS_PER_BATCH);
          while (this.#renewals < batchEnd) this.#renew(connection, () => undefined);
          await connection.drain();
        }
      }),
    );
  }

  /** Runs the schedule. Rejects if any request fails. */
  async run(schedule: Schedule): Promise<LoadLatency> {
    const { warmUpMs, measureMs, rounds } = schedule;
    const overall = new LatencyRecorder();
    const byRound = Array.from({ length: rounds }, () => new LatencyRecorder());
    const startMs = performance.now();
    const elapsedMs = (): number => performance.now() - startMs;
    const record = (dueMs: number): void => {
      const round = byRound[Math.floor(((dueMs - warmUpMs) / measureMs) * rounds)];
      if (round === undefined) return;
      const latencyMs = elapsedMs() - dueMs;
      round.record(latencyMs);
      overall.record(latencyMs);
    };
    const renewals = new Arrivals(schedule.renewalsPerSecond, (index, dueMs) => {
      this.#renew(this.#connection(index), () => record(dueMs));
    });
    const pairs = new Arrivals(schedule.pairsPerSecond, (index, dueMs) => {
      const connection = this.#connection(index);
      const [key, owner] = [`pair:${this.#pairs}`, uniqueOwner(this.#pairs)];
      this.#pairs += 1;
      connection.queue(["SET", key, owner, "NX", "PX", PAIR_LEASE_MS], "+OK", () => {
        record(dueMs);
        const releasedMs = elapsedMs();
        connection.queue(["EVALSHA", RELEASE_SHA, 1, key, owner], ":1", () => record(releasedMs));
      });
    });
    for (let nowMs = 0; nowMs < warmUpMs + measureMs;) {
      await sleep(1);
      nowMs = elapsedMs();
      renewals.startDue(nowMs);
      pairs.startDue(nowMs);
      for (const connection of this.#connections) connection.flush();
    }
    await Promise.all(this.#connections.map((connection) => connection.drain()));
    return { overall: overall.result(), rounds: byRound.map((round) => round.result()) };
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  #connection(index: number): Connection {
    return this.#connections[index % this.#connections.length] as Connection;
  }

  #renew(connection: Connection, done: () => void): void {
    const lock = (this.#renewals * RENEWAL_STRIDE) % this.#held;
    this.#renewals += 1;
    const args = [lockKey(lock), uniqueOwner(lock), HELD_LEASE_MS];
    connection.queue(["EVALSHA", RENEW_SHA, 1, ...args], ":1", done);
  }
}

/** Requests that are due at equal intervals. */
class Arrivals {
  readonly #intervalMs: number;
  readonly #start: (index: number, dueMs: number) => void;
  #next = 0;

  constructor(perSecond: number, start: (index: number, dueMs: number) => void) {
    this.#intervalMs = 1_000 / perSecond;
    this.#start = start;
  }

  startDue(nowMs: number): void {
    for (; this.#next * this.#intervalMs <= nowMs; this.#next += 1) {
      this.#start(this.#next, this.#next * this.#intervalMs);
    }
  }
}

/** A pipelined connection for commands whose reply is one known line. */
class Connection {
  readonly #socket: Socket;
  readonly #pending: { readonly reply: string; readonly done: () => void }[] = [];
  #output = "";
  #partialLine = "";
  #failure: Error | null = null;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on("data", (chunk) => this.#receive(chunk.toString("latin1")));
    socket.on("error", (error) => (this.#failure ??= error));
    socket.on("close", () => (this.#failure ??= new Error("the server closed the connection")));
  }

  static async open(port: number): Promise<Connection> {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true });
    await once(socket, "connect");
    const connection = new Connection(socket);
    // The first call of each script loads it. The key does not exist.
    for (const script of [RENEW, RELEASE]) {
      connection.queue(["EVAL", script, 1, "missing", "owner", 1], ":0", () => undefined);
    }
    await connection.drain();
    return connection;
  }

  queue(command: readonly (string | number)[], reply: string, done: () => void): void {
    this.#output += encodeCommand(command);
    this.#pending.push({ reply, done });
  }

  /** Sends the queued commands. Throws if an earlier command has failed. */
  flush(): void {
    if (this.#failure !== null) throw this.#failure;
    if (this.#output !== "") this.#socket.write(this.#output, "latin1");
    this.#output = "";
  }

  /** Waits for all replies, including those to commands that are queued meanwhile. */
  async drain(): Promise<void> {
    const endMs = performance.now() + DRAIN_LIMIT_MS;
    for (this.flush(); this.#pending.length > 0; this.flush()) {
      if (performance.now() > endMs) throw new Error("the server does not reply");
      await sleep(1);
    }
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(text: string): void {
    const lines = (this.#partialLine + text).split("\r\n");
    this.#partialLine = lines.pop() ?? "";
    for (const [index, { reply, done }] of this.#pending.splice(0, lines.length).entries()) {
      if (lines[index] === reply) done();
      else this.#failure ??= new Error(`expected ${reply}, received ${lines[index]}`);
    }
  }
}

function sha1(script: string): string {
  return createHash("sha1").update(script).digest("hex");
}

/**
 * The holders of the overload benchmark. Each acquires its own lock, holds it for its time, releases it and starts
 * again. A program in another language receives a port and the times in milliseconds, prints each {@link HolderEvent}
 * on a line, and releases its locks on SIGTERM.
 */
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import { present } from "../../src/base/assert.ts";
import { ManagedProcess, type SpawnOptions } from "../../test/support/managed-process.ts";
import { until } from "../../test/support/until.ts";
import { installRedisPy } from "../python-programs.ts";
import { buildJava } from "../java-programs.ts";
import { messageEnd, type Connection } from "../peak/connection.ts";
import { NODE_LIBRARIES, type Turn } from "./node-libraries.ts";
import { HOLDER_EVENTS, type HolderEvent, type HolderRow } from "./results.ts";

const RETRY_MS = 100;
const LIMIT_MS = 120_000;

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

/** The holders of one library and one kind of connection. */
interface Group {
  readonly name: string;
  events(): readonly string[];
  readonly ended: Promise<unknown>;
}

export class Holders {
  readonly #programs: Readonly<Record<string, SpawnOptions>>;
  readonly #groups: Group[] = [];
  readonly #stop = new AbortController();
  readonly #closers: (() => unknown)[] = [];

  private constructor(programs: Readonly<Record<string, SpawnOptions>>) {
    this.#programs = programs;
  }

  static async install(): Promise<Holders> {
    return new Holders({
      "redis-py, pool": { command: await installRedisPy(), args: [pathOf("holders.py")] },
      "Redisson, pool": await buildJava(pathOf("RedissonHolders.java")),
    });
  }

  /** Starts `count` holders in each group, and returns once each group has as many grants. */
  async start(port: number, flooded: readonly Connection[], count: number): Promise<void> {
    // From half a second to longer than the run.
    const timesMs = Array.from({ length: count }, (_, index) => 500 * 2 ** (index % 9));
    let sharers = 0;
    const share = (): Promise<number> =>
      this.#relay(present(flooded[sharers++ % flooded.length], "the flood has connections"));
    for (const [library, turn] of Object.entries(NODE_LIBRARIES)) {
      this.#startInProcess(`${library}, shared`, turn, timesMs, share);
      this.#startInProcess(`${library}, own connection`, turn, timesMs, async () => port);
    }
    for (const [name, { command, args }] of Object.entries(this.#programs))
      this.#startProgram(name, { command, args: [...args, ...[port, ...timesMs].map(String)] });
    const isReady = (group: Group): boolean => countsOf(group).granted >= count;
    await Promise.race([
      until("all holders have their locks", () => this.#groups.every(isReady), LIMIT_MS),
      ...this.#groups.map(({ ended }) => ended),
    ]);
  }

  /** The lost locks and the failed renewals and releases so far. */
  get failures(): number {
    return this.#groups.map(countsOf).reduce((sum, { lost, refused }) => sum + lost + refused, 0);
  }

  releaseAll(): void {
    this.#stop.abort();
  }

  /** Call this after {@link releaseAll}. */
  async results(): Promise<HolderRow[]> {
    await Promise.all(this.#groups.map(({ ended }) => ended));
    return this.#groups.map((group) => ({ name: group.name, counts: countsOf(group) }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.releaseAll();
    await Promise.all(this.#closers.map((close) => close()));
  }

  #startInProcess(
    name: string,
    turn: Turn,
    timesMs: readonly number[],
    portOf: () => Promise<number>,
  ): void {
    const events: HolderEvent[] = [];
    const report = (event: HolderEvent): void => void events.push(event);
    const { signal } = this.#stop;
    const stopped = once(signal, "abort");
    const work = async (timeMs: number, index: number): Promise<void> => {
      const redis = new Redis(await portOf(), "127.0.0.1").on("error", () => undefined);
      this.#closers.push(() => redis.disconnect());
      while (!signal.aborted) {
        let isGranted = false;
        const hold = (): Promise<unknown> => {
          isGranted = true;
          report("granted");
          return Promise.race([sleep(timeMs, null, { ref: false }), stopped]);
        };
        await turn({ redis, key: `${name}:${index}`, hold, report }).catch(() =>
          report(isGranted ? "refused" : "shed"),
        );
        await sleep(RETRY_MS);
      }
    };
    this.#groups.push({ name, events: () => events, ended: Promise.all(timesMs.map(work)) });
  }

  #startProgram(name: string, launch: SpawnOptions): void {
    const program = new ManagedProcess(launch);
    const { signal } = this.#stop;
    signal.addEventListener("abort", () => program.signal("SIGTERM"));
    this.#closers.push(() => program.end("SIGKILL"));
    const ended = program.exited.then(() => {
      if (!signal.aborted) throw new Error(`ended early\n${program.describe()}`);
    });
    this.#groups.push({ name, events: () => program.stdout.split("\n"), ended });
  }

  /** Returns a port whose commands join the flood's connection. The flood itself would cost too much CPU time in ioredis. */
  async #relay(connection: Connection): Promise<number> {
    const server = createServer({ noDelay: true }, (socket) => {
      let text = "";
      const deliver = (reply: string): void => void socket.write(`${reply}\r\n`, "latin1");
      socket.on("error", () => undefined);
      socket.on("data", (chunk) => {
        text += chunk.toString("latin1");
        for (let end; (end = messageEnd(text, 0)) > 0; text = text.slice(end))
          connection.send(text.slice(0, end), deliver);
      });
    }).listen(0, "127.0.0.1");
    this.#closers.push(() => server.close());
    await once(server, "listening");
    return (server.address() as AddressInfo).port;
  }
}

function countsOf(group: Group): HolderRow["counts"] {
  const events = group.events();
  const counts = HOLDER_EVENTS.map((kind) => [kind, events.filter((one) => one === kind).length]);
  return Object.fromEntries(counts) as HolderRow["counts"];
}

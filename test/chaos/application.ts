/**
 * An application with one unmodified ioredis connection. Like any cluster client, it switches to the next
 * node when the current node fails.
 */
import { Redis, type RedisOptions } from "ioredis";
import { CLIENT_PORT } from "./cluster.ts";
import type { Outcome } from "./history.ts";

export type RedisClass = new (options: RedisOptions) => Redis;

export interface ApplicationOptions {
  /** Addresses in the order they are tried. With a single address, the application stays on that node. */
  readonly hosts: readonly string[];
  readonly Client?: RedisClass;
  /** The reply timeout, in ms. */
  readonly patienceMs?: number;
}

/** Errors that guarantee the command had no effect; see `docs/reference/errors.md`. */
const WITHOUT_EFFECT: ReadonlySet<string> = new Set(["TRYAGAIN", "CLUSTERDOWN", "MISCONF", "OOM"]);

/** The timeout for connecting to a node. */
const CONNECT_MS_MAX = 500;
/** The delay after a failure, so that retries do not flood an unavailable cluster. */
const PAUSE_MS = 20;

export class Application {
  readonly #hosts: readonly string[];
  readonly #Client: RedisClass;
  readonly #patienceMs: number;
  #at = 0;
  #redis: Redis | null = null;
  /** Errors that no client should ever see. */
  readonly surprises: string[] = [];
  /** The number of reconnects, to the same node or another. */
  moves = 0;

  constructor({ hosts, Client = Redis, patienceMs = 1_500 }: ApplicationOptions) {
    this.#hosts = hosts;
    this.#Client = Client;
    this.#patienceMs = patienceMs;
  }

  get host(): string {
    return this.#hosts[this.#at % this.#hosts.length] ?? "";
  }

  /** Runs commands on the current connection. After a failure, the application switches nodes. */
  async use<Value>(work: (redis: Redis) => Promise<Value>): Promise<Outcome<Value>> {
    const redis = await this.#connected();
    if (redis === null) return { kind: "refused", code: "not connected" };
    try {
      return { kind: "done", value: await work(redis) };
    } catch (thrown) {
      const outcome = this.#failure(thrown);
      await this.moveOn();
      return outcome;
    }
  }

  /** Disconnects and selects the next node. */
  async moveOn(): Promise<void> {
    this.close();
    this.#at += 1;
    this.moves += 1;
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }

  close(): void {
    this.#redis?.disconnect();
    this.#redis = null;
  }

  async #connected(): Promise<Redis | null> {
    if (this.#redis?.status === "ready") return this.#redis;
    this.#redis?.disconnect();
    const redis = new this.#Client({
      host: this.host,
      port: CLIENT_PORT,
      lazyConnect: true,
      connectTimeout: CONNECT_MS_MAX,
      commandTimeout: this.#patienceMs,
      // Disable the library's retries, because the history must record every attempt and its node.
      maxRetriesPerRequest: 0,
      autoResendUnfulfilledCommands: false,
      enableOfflineQueue: false,
      retryStrategy: () => null,
    });
    // Without a listener, ioredis prints the errors that the test causes on purpose.
    redis.on("error", () => undefined);
    this.#redis = redis;
    try {
      await redis.connect();
      return redis;
    } catch {
      await this.moveOn();
      return null;
    }
  }

  #failure(thrown: unknown): Outcome<never> {
    const text = thrown instanceof Error ? thrown.message : String(thrown);
    if (!(thrown instanceof Error) || thrown.name !== "ReplyError") {
      return { kind: "unknown", why: text };
    }
    const code = text.slice(0, Math.max(text.indexOf(" "), 0));
    if (code === "UNKNOWN") return { kind: "unknown", why: code };
    if (!WITHOUT_EFFECT.has(code)) this.surprises.push(`${this.host} answered: ${text}`);
    return { kind: "refused", code };
  }
}

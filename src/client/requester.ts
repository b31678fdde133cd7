/** Sends non-blocking requests over one shared connection per node, and retries them until one node replies. */
import { formatEndpoint, type Endpoint } from "../base/address.ts";
import { pause, within } from "./clock.ts";
import type { Connection } from "./connection.ts";
import type { Dialer } from "./dialer.ts";
import { ClientClosedError, quoted } from "./errors.ts";
import { classify, finalError, NoAnswer, timeoutError } from "./failures.ts";
import type { RawReply } from "./link.ts";
import { readInfo, type LockInfo } from "./replies.ts";
import { RouteRefresher } from "./route-refresher.ts";
import { whenAborted } from "./signals.ts";

/** Makes one attempt with `call`. Used for requests whose arguments differ between attempts. */
export type Command = (call: (args: readonly string[]) => Promise<RawReply>) => Promise<RawReply>;

export interface Answer {
  readonly reply: RawReply;
  /** The time just before the answered attempt was sent. */
  readonly sentMs: number;
  /** True if an unanswered attempt may have taken effect. */
  readonly doubt: boolean;
}

export interface RequestOptions {
  /** The keys to name in errors. The first one selects the node. @default the command's first argument */
  readonly keys?: readonly string[];
  /** How long to retry. @default `requestTimeoutMs` */
  readonly timeoutMs?: number;
  /** How long to wait for one node. @default `attemptTimeoutMs` */
  readonly attemptMs?: number;
  /** Prevents further attempts, but does not interrupt the current one. */
  readonly signal?: AbortSignal | undefined;
  /** Returns nil instead of repeating an attempt that may have taken effect. @default false */
  readonly atMostOnce?: boolean;
}

export class Requester {
  readonly #dialer: Dialer;
  readonly #connections = new Map<Endpoint, Promise<Connection>>();
  /** For each connection with a timed-out request, the time since which it has not replied. */
  readonly #silentSinceMs = new WeakMap<Connection, number>();
  readonly #refresher: RouteRefresher;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
    this.#refresher = new RouteRefresher(dialer, async (endpoint) => this.#open(endpoint));
  }

  /** Returns the first reply. Errors describe the request by its keys and by `verb`, such as `renewing`. */
  async send(
    verb: string,
    request: readonly string[] | Command,
    options: RequestOptions = {},
  ): Promise<Answer> {
    const dialer = this.#dialer;
    const { clock, settings } = dialer;
    const { attemptMs = settings.attemptTimeoutMs, signal } = options;
    const keys = options.keys ?? (typeof request === "function" ? [] : request.slice(1, 2));
    const command: Command = async (call) => {
      // Opening the connection may have taken a while.
      signal?.throwIfAborted();
      return typeof request === "function" ? request(call) : call(request);
    };
    const endMs = clock.nowMs() + (options.timeoutMs ?? settings.requestTimeoutMs);
    this.#refresher.countRequest();
    let doubt = false;
    let last = classify(new NoAnswer("no node was tried", false));
    for (let attempt = 0; ; attempt += 1) {
      if (dialer.closed.aborted) throw new ClientClosedError();
      signal?.throwIfAborted();
      const leftMs = endMs - clock.nowMs();
      if (leftMs <= 0) throw timeoutError(last, `${verb} ${quoted(keys)}`, doubt);
      const endpoint = dialer.choose(keys[0]);
      try {
        return { ...(await this.#attempt(endpoint, command, Math.min(attemptMs, leftMs))), doubt };
      } catch (thrown) {
        const failure = classify(thrown);
        if (failure.retry === "never") throw finalError(thrown, `${verb} ${quoted(keys)}`, keys);
        if (failure.retry === "elsewhere") dialer.failed(endpoint);
        doubt ||= failure.mayHaveRun;
        if (doubt && options.atMostOnce === true) return { reply: null, sentMs: -Infinity, doubt };
        // A last attempt that the deadline cut short must not hide why the earlier ones failed.
        const isCutShort = thrown instanceof NoAnswer && clock.nowMs() >= endMs - 1;
        if (attempt === 0 || !isCutShort) last = failure;
        const pauseMs = Math.min(
          dialer.pauseMs(attempt, failure),
          attemptMs,
          endMs - clock.nowMs(),
        );
        await pause(clock, pauseMs, signal ?? dialer.closed);
      }
    }
  }

  /** Returns the state of a lock, or null if it has no holder or waiter. */
  async info(key: string, options?: RequestOptions): Promise<LockInfo | null> {
    const { reply } = await this.send("inspecting", ["LOCK.INFO", key], options);
    return readInfo("LOCK.INFO", reply);
  }

  /** Makes one attempt at the given node. Rejects with `NoAnswer` or `ServerError`. */
  async probe(endpoint: Endpoint, args: readonly string[]): Promise<RawReply> {
    const { attemptTimeoutMs } = this.#dialer.settings;
    return (await this.#attempt(endpoint, async (call) => call(args), attemptTimeoutMs)).reply;
  }

  async #attempt(
    endpoint: Endpoint,
    command: Command,
    timeoutMs: number,
  ): Promise<Omit<Answer, "doubt">> {
    const { clock } = this.#dialer;
    const endMs = clock.nowMs() + timeoutMs;
    const connection = await within(clock, this.#open(endpoint), timeoutMs, () => {
      const text = `${formatEndpoint(endpoint)}: no connection within ${Math.round(timeoutMs)} ms`;
      return new NoAnswer(text, false);
    });
    const sentMs = clock.nowMs();
    try {
      const reply = await command(async (args) =>
        connection.call(args, Math.max(1, endMs - clock.nowMs())),
      );
      this.#silentSinceMs.delete(connection);
      return { reply, sentMs };
    } catch (thrown) {
      if (thrown instanceof NoAnswer) this.#closeIfSilent(connection, endMs - timeoutMs);
      else this.#silentSinceMs.delete(connection);
      throw thrown;
    }
  }

  #closeIfSilent(connection: Connection, askedMs: number): void {
    const { clock, settings } = this.#dialer;
    const sinceMs = this.#silentSinceMs.get(connection) ?? askedMs;
    this.#silentSinceMs.set(connection, sinceMs);
    // A timer may fire slightly early.
    if (clock.nowMs() - sinceMs < settings.attemptTimeoutMs - 2) return;
    connection.close(`no reply within ${settings.attemptTimeoutMs} ms`);
  }

  #open(endpoint: Endpoint): Promise<Connection> {
    const known = this.#connections.get(endpoint);
    if (known !== undefined) return known;
    const opening = this.#dialer.connect(endpoint);
    this.#connections.set(endpoint, opening);
    const forget = (): void => {
      if (this.#connections.get(endpoint) === opening) this.#connections.delete(endpoint);
    };
    opening.then((connection) => whenAborted(connection.ended, forget), forget);
    return opening;
  }
}

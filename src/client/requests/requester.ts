/** Sends non-blocking requests over one shared connection per node, and retries them until one node replies. */
import type { Endpoint } from "../../base/address.ts";
import { Attempts, type Answer, type Command } from "./attempts.ts";
import { pause } from "../clock.ts";
import type { Dialer } from "../connections/dialer.ts";
import { ClientClosedError, quoted } from "../errors.ts";
import { classify, finalError, NoAnswer, timeoutError } from "./failures.ts";
import type { RawReply } from "../connections/link.ts";
import { readInfo, type LockInfo } from "./replies.ts";
import { RouteRefresher } from "../connections/route-refresher.ts";
import { SharedConnections } from "../connections/shared-connections.ts";

export interface RequestOptions {
  /** The keys to name in errors. The first one selects the node. @default the command's first argument */
  readonly keys?: readonly string[];
  /** How long to retry. @default `requestTimeoutMs` */
  readonly timeoutMs?: number;
  /** How long to wait for one node before also trying the next. @default `attemptTimeoutMs` */
  readonly attemptMs?: number;
  /** Prevents further attempts, but does not interrupt the current one. */
  readonly signal?: AbortSignal | undefined;
  /** Returns nil instead of repeating an attempt that may have taken effect. @default false */
  readonly atMostOnce?: boolean;
}

const NOT_TRIED = classify(new NoAnswer("no node was tried", false));

export class Requester {
  readonly #dialer: Dialer;
  readonly #connections: SharedConnections;
  readonly #refresher: RouteRefresher;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
    this.#connections = new SharedConnections(dialer);
    this.#refresher = new RouteRefresher(dialer, async (endpoint) =>
      this.#connections.open(endpoint),
    );
  }

  /** Returns the first reply. Errors describe the request by its keys and by `verb`, such as `renewing`. */
  async send(
    verb: string,
    request: readonly string[] | Command,
    options: RequestOptions = {},
  ): Promise<Answer> {
    const keys = options.keys ?? (typeof request === "function" ? [] : request.slice(1, 2));
    const command: Command = (call) => {
      // Opening the connection may have taken a while.
      if (options.signal?.aborted === true) return Promise.reject(options.signal.reason);
      return typeof request === "function" ? request(call) : call(request);
    };
    this.#refresher.countRequest();
    const attempts = new Attempts(this.#dialer, this.#connections, command);
    try {
      return await attempts.run(() => this.#retry(attempts, verb, keys, options));
    } catch (thrown) {
      throw finalError(thrown, `${verb} ${quoted(keys)}`, keys);
    }
  }

  /** Returns the state of a lock, or null if it has no holder or waiter. */
  async info(key: string, options?: RequestOptions): Promise<LockInfo | null> {
    const { reply } = await this.send("inspecting", ["LOCK.INFO", key], options);
    return readInfo("LOCK.INFO", reply);
  }

  /**
   * Sends a read to the given node. After half of the time, it also tries a new connection, because the shared one may
   * be dead or held up by slow writes. Rejects with `NoAnswer` or `ServerError`.
   */
  async probe(
    endpoint: Endpoint,
    args: readonly string[],
    timeoutMs = this.#dialer.settings.attemptTimeoutMs,
  ): Promise<RawReply> {
    const attempts = new Attempts(this.#dialer, this.#connections, async (call) => call(args));
    const { reply } = await attempts.run(async () =>
      attempts.make(endpoint, timeoutMs / 2).catch(async (thrown: unknown) => {
        if (!(thrown instanceof NoAnswer)) throw thrown;
        return attempts.make(endpoint, timeoutMs / 2);
      }),
    );
    return reply;
  }

  async #retry(
    attempts: Attempts,
    verb: string,
    keys: readonly string[],
    options: RequestOptions,
  ): Promise<Answer> {
    const dialer = this.#dialer;
    const { clock, settings } = dialer;
    const { attemptMs = settings.attemptTimeoutMs, signal } = options;
    const endMs = clock.nowMs() + (options.timeoutMs ?? settings.requestTimeoutMs);
    let last = NOT_TRIED;
    for (let attempt = 0; ; attempt += 1) {
      if (dialer.closed.aborted) throw new ClientClosedError();
      signal?.throwIfAborted();
      const leftMs = endMs - clock.nowMs();
      if (leftMs <= 0) throw timeoutError(last, `${verb} ${quoted(keys)}`, attempts.mayHaveRun);
      const endpoint = dialer.choose(keys[0]);
      try {
        return await attempts.make(endpoint, Math.min(attemptMs, leftMs));
      } catch (thrown) {
        const failure = classify(thrown);
        if (failure.retry === "never" || attempts.isOver) throw thrown;
        if (failure.retry === "elsewhere") dialer.failed(endpoint);
        const doubt = attempts.mayHaveRun;
        if (dialer.isMisconfigured(attempt))
          throw timeoutError(failure, `${verb} ${quoted(keys)}`, doubt);
        if (doubt && options.atMostOnce === true)
          return { reply: null, sentMs: -Infinity, doubt, isRepeat: true };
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
}

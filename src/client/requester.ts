/**
 * Sends non-blocking requests over one shared connection per node, trying each node in turn until one
 * succeeds.
 *
 * Retrying is safe: an owner that repeats a request receives its existing grant, and fencing tokens
 * distinguish old requests from new ones.
 */
import { formatEndpoint, type Endpoint } from "../base/address.ts";
import type { Dialer } from "./dialer.ts";
import { pause, whenAborted, within } from "./clock.ts";
import { NoAnswer, type Connection, type Late, type RawReply } from "./connection.ts";
import { ClientClosedError, quoted, UnavailableError } from "./errors.ts";
import { canPass, mayHaveHappened, refusal } from "./refusals.ts";
import { RouteRefresher } from "./route-refresher.ts";
import { readInfo, type LockInfo } from "./replies.ts";

/** A reply, and what is known about when the request took effect. */
export interface Answer {
  readonly reply: RawReply;
  /** By this process's clock, before the request that was answered was sent. */
  readonly sentMs: number;
  /** True when an earlier attempt may have had its effect, too. */
  readonly doubt: boolean;
}

export interface RequestOptions {
  /** The keys that errors name. @default the command's first argument */
  readonly keys?: readonly string[];
  /** How long to try at all. @default `requestTimeoutMs` */
  readonly timeoutMs?: number;
  /** How long to wait for one node. @default `attemptTimeoutMs` */
  readonly attemptMs?: number;
  /** No attempt is made once it is aborted, with its reason; one that is on its way is waited for. */
  readonly signal?: AbortSignal | undefined;
  /**
   * A check before the request is sent again although it may have taken effect. If it returns an answer, that ends
   * the request; null lets it be sent again. @default send it again
   */
  readonly beforeRepeat?: (() => Promise<Answer | null>) | undefined;
  /** Gets what a node may still answer of which the answer was not waited for. @default ignored */
  readonly late?: Late | undefined;
}

export class Requester {
  readonly #dialer: Dialer;
  readonly #connections = new Map<Endpoint, Promise<Connection>>();
  /** Since when a connection has answered nothing, of those that have missed an answer. */
  readonly #silentSinceMs = new Map<Connection, number>();
  readonly #refresher: RouteRefresher;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
    this.#refresher = new RouteRefresher(dialer, async (endpoint) => this.#open(endpoint));
  }

  /**
   * The answer of the first node that gives one. Rejects with an error of {@link refusal} when the
   * cluster refuses, with `UnavailableError` when the time is over. Errors name the request by
   * `verb`, such as `renewing`, and its keys.
   */
  async send(verb: string, args: readonly string[], options: RequestOptions = {}): Promise<Answer> {
    const { clock, settings } = this.#dialer;
    const {
      keys = args.slice(1, 2),
      attemptMs = settings.attemptTimeoutMs,
      signal,
      late,
    } = options;
    const endMs = clock.nowMs() + (options.timeoutMs ?? settings.requestTimeoutMs);
    this.#refresher.countRequest();
    let doubt = false;
    let said = "no node was tried";
    for (let attempt = 0; ; attempt += 1) {
      if (this.#dialer.closed.aborted) throw new ClientClosedError();
      const leftMs = endMs - clock.nowMs();
      if (leftMs <= 0) throw new UnavailableError(`${verb} ${quoted(keys)}`, { said });
      if (doubt) {
        const found = (await options.beforeRepeat?.()) ?? null;
        if (found !== null) return { ...found, doubt };
      }
      signal?.throwIfAborted();
      const endpoint = this.#dialer.choose(keys[0]);
      try {
        return { ...(await this.#ask(endpoint, args, Math.min(attemptMs, leftMs), late)), doubt };
      } catch (thrown) {
        if (!canPass(thrown)) throw refusal(thrown, `${verb} ${quoted(keys)}`, keys);
        this.#dialer.failed(endpoint);
        doubt ||= mayHaveHappened(thrown);
        // A last attempt that the deadline cut short must not hide why the earlier ones failed.
        const isCutShort = thrown instanceof NoAnswer && clock.nowMs() >= endMs - 1;
        if (attempt === 0 || !isCutShort) said = thrown.message;
      }
      await pause(Math.min(this.#dialer.pauseMs(attempt), endMs - clock.nowMs()), signal);
      signal?.throwIfAborted();
    }
  }

  /** The state of a lock; null when nobody holds it or waits for it. */
  async info(key: string, options?: RequestOptions): Promise<LockInfo | null> {
    const { reply } = await this.send("inspecting", ["LOCK.INFO", key], options);
    return readInfo("LOCK.INFO", reply);
  }

  /** Asks one node, for the time of one attempt; for those who wait there. */
  async probe(endpoint: Endpoint, args: readonly string[]): Promise<RawReply> {
    return (await this.#ask(endpoint, args, this.#dialer.settings.attemptTimeoutMs)).reply;
  }

  async #ask(
    endpoint: Endpoint,
    args: readonly string[],
    timeoutMs: number,
    late?: Late,
  ): Promise<Omit<Answer, "doubt">> {
    const startMs = this.#dialer.clock.nowMs();
    const connection = await within(this.#open(endpoint), timeoutMs, () => {
      const text = `${formatEndpoint(endpoint)}: no connection within ${Math.round(timeoutMs)} ms`;
      return new NoAnswer(text, false);
    });
    const sentMs = this.#dialer.clock.nowMs();
    const leftMs = Math.max(1, timeoutMs - (sentMs - startMs));
    try {
      const reply = await connection.call(args, leftMs, late);
      this.#silentSinceMs.delete(connection);
      return { reply, sentMs };
    } catch (thrown) {
      if (thrown instanceof NoAnswer) this.#silent(connection, sentMs);
      throw thrown;
    }
  }

  /** A node that has been silent for long is not asked on this connection again. */
  #silent(connection: Connection, sinceMs: number): void {
    const firstMs = this.#silentSinceMs.get(connection) ?? sinceMs;
    this.#silentSinceMs.set(connection, firstMs);
    const { clock, settings } = this.#dialer;
    if (connection.isOpen && clock.nowMs() - firstMs < settings.attemptTimeoutMs) return;
    this.#silentSinceMs.delete(connection);
    connection.leave(`no reply within ${settings.attemptTimeoutMs} ms`);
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

/**
 * A pool of dedicated connections for requests that wait for a lock.
 *
 * Each connection carries one request, because a blocked request delays all later commands on its connection.
 * Each also has a session, which preserves the request's queue position and any bound lock after a switch to
 * another node.
 */
import type { Endpoint } from "../../base/address.ts";
import type { Connection } from "../connections/connection.ts";
import type { Dialer } from "../connections/dialer.ts";
import { ClientClosedError, TooManyWaitsError } from "../errors.ts";
import { classify, NoAnswer, TimedOut } from "./failures.ts";
import type { RawReply } from "../connections/link.ts";
import { whenAborted } from "../signals.ts";

/** The pool closes its idle connections beyond this number, once per {@link TRIM_MS} so that a busy client can reuse them. */
const IDLE_MAX = 8;
const TRIM_MS = 1_000;

/** A line is a session together with its current connection. */
export class WaitLine {
  /** The key that is being waited for. A new connection goes to a node that hosts this key. */
  key = "";
  /** When the line was returned to the pool, or `Infinity` once it is in use again. */
  idleSinceMs = Infinity;
  readonly #dialer: Dialer;
  readonly #end = new AbortController();
  #connection: Connection | null = null;
  #session: string | null = null;
  /** The number of calls that are in flight, or that may still run on a previously connected node. */
  #unanswered = 0;
  /** Raises {@link timeoutMs} while the cluster is slow. */
  #backoffMs = 0;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
  }

  /** The connected node, or null. */
  get endpoint(): Endpoint | null {
    return this.#connection?.isOpen === true ? this.#connection.endpoint : null;
  }

  /** Aborted when the current connection closes. Undefined if the line is not connected. */
  get disconnected(): AbortSignal | undefined {
    return this.endpoint === null ? undefined : this.#connection?.ended;
  }

  /** True if the connection is open, and no earlier request can block it or bind a lock to its session. */
  get isReusable(): boolean {
    return this.endpoint !== null && this.#unanswered === 0;
  }

  /** How long to wait for a reply that is due. It doubles with each timeout, so that a slow step succeeds in the end. */
  get timeoutMs(): number {
    const { attemptTimeoutMs, requestTimeoutMs } = this.#dialer.settings;
    const backoffMs = Math.min(this.#backoffMs, requestTimeoutMs);
    return Math.max(this.#connection?.timeoutMs ?? attemptTimeoutMs, backoffMs);
  }

  /** Call it after progress. `replyMs` is the time that the cluster has just taken to reply, if known. */
  resetTimeout(replyMs = 0): void {
    this.#backoffMs = 2 * replyMs;
  }

  /**
   * Connects if necessary, and resumes the previous session. Returns `new` if there was none to resume. Rejects with
   * `NoAnswer` or `ServerError`.
   */
  async connect(): Promise<"same" | "resumed" | "new"> {
    const { signal } = this.#end;
    const idleMs = this.#dialer.clock.nowMs() - this.idleSinceMs;
    this.idleSinceMs = Infinity;
    if (idleMs > this.timeoutMs) await this.#checkIdle();
    signal.throwIfAborted();
    if (this.endpoint !== null) return "same";
    const endpoint = this.#dialer.choose(this.key);
    try {
      this.#connection = await this.#dialer.connect(endpoint, signal);
      signal.throwIfAborted();
      return await this.#enterSession();
    } catch (thrown) {
      this.#connection?.close("it has no session");
      signal.throwIfAborted();
      if (classify(thrown).retry === "elsewhere") this.#dialer.failed(endpoint);
      // The caller's own request has not been sent.
      throw thrown instanceof NoAnswer ? new NoAnswer(thrown.message, false) : thrown;
    }
  }

  /** Sends one request. Rejects with `NoAnswer` or `ServerError`, and disconnects if the node has failed. */
  async call(args: readonly string[], timeoutMs: number): Promise<RawReply> {
    const connection = this.#connection;
    if (connection === null) throw new NoAnswer("there is no connection", false);
    this.#unanswered += 1;
    try {
      const reply = await connection.call(args, timeoutMs);
      this.#unanswered -= 1;
      return reply;
    } catch (thrown) {
      if (thrown instanceof TimedOut) this.#backoffMs = 2 * this.timeoutMs;
      const { retry, message } = classify(thrown);
      if (retry !== "elsewhere") this.#unanswered -= 1;
      else if (!this.#end.signal.aborted) {
        connection.close(message);
        this.#dialer.failed(connection.endpoint);
      }
      throw thrown;
    }
  }

  /** Disconnects from a failed node. The next {@link connect} resumes the session on another one. */
  failOver(reason: string): void {
    const { endpoint } = this;
    this.#backoffMs = 2 * this.timeoutMs;
    this.#connection?.close(reason);
    if (endpoint !== null) this.#dialer.failed(endpoint);
  }

  /** Disconnects for good. The session ends after its grace period. */
  close(): void {
    this.#end.abort(new ClientClosedError());
    this.#connection?.close("the client is closed");
  }

  /** Disconnects if a gateway has dropped the connection while it was in the pool. */
  async #checkIdle(): Promise<void> {
    await this.call(["PING"], this.timeoutMs / 2).catch(() => null);
    if (this.endpoint !== null) return;
    // A pooled line has no lock or request, so it can start afresh.
    this.#session = null;
    this.#unanswered = 0;
    this.resetTimeout();
  }

  async #enterSession(): Promise<"resumed" | "new"> {
    const call = async (...args: string[]) => this.call(["LOCK.SESSION", ...args], this.timeoutMs);
    if (this.#session !== null) {
      const resumed = await call("RESUME", this.#session).catch((thrown: unknown) => {
        if (classify(thrown).retry !== "never") throw thrown;
      });
      if (resumed === this.#session) return "resumed";
    }
    const session = await call();
    if (typeof session !== "string") throw new NoAnswer("LOCK.SESSION returned no session", false);
    this.#session = session;
    return "new";
  }
}

interface Waiting {
  readonly key: string;
  readonly resolve: (line: WaitLine) => void;
  readonly reject: (reason: Error) => void;
}

/**
 * The pool of dedicated connections for waiting requests. Requests queue when all connections are in use.
 *
 * Requests that wait for the same thing have the same `target`. A busy target must not starve the others, so up to
 * `maxWaitConnections` targets always get one connection, and a free connection goes to the target that has the fewest.
 */
export class WaitLines {
  readonly #dialer: Dialer;
  readonly #idle: WaitLine[] = [];
  /** The target of each connection in use. */
  readonly #used = new Map<WaitLine, string>();
  /** The number of connections of each target that has any. */
  readonly #counts = new Map<string, number>();
  /** By target. The one served last is at the end. */
  readonly #queues = new Map<string, Set<Waiting>>();
  #queued = 0;
  #isClosed = false;
  #cancelTrim: (() => void) | null = null;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
  }

  /** Returns a dedicated connection, or null if the request must queue. */
  free(key: string, target: string): WaitLine | null {
    return this.#hasRoom(target) ? this.extra(key, target) : null;
  }

  /** Returns a dedicated connection even if `maxWaitConnections` are in use. */
  extra(key: string, target: string): WaitLine {
    if (this.#isClosed) throw new ClientClosedError();
    const idle = this.#takeIdle(key);
    // Do not reuse a connection that has closed, because it would needlessly resume its old session.
    const line = idle?.endpoint ? idle : new WaitLine(this.#dialer);
    line.key = key;
    this.#used.set(line, target);
    this.#count(target, 1);
    return line;
  }

  /** Waits for a dedicated connection. Rejects with `TooManyWaitsError`, `ClientClosedError` or the signal's reason. */
  async take(key: string, target: string, signal: AbortSignal | undefined): Promise<WaitLine> {
    signal?.throwIfAborted();
    const line = this.free(key, target);
    if (line !== null) return line;
    if (this.#queued >= this.#dialer.settings.maxQueuedWaits)
      throw new TooManyWaitsError(this.#queued);
    let unlisten: (() => void) | undefined;
    return new Promise<WaitLine>((resolve, reject) => {
      const waiting: Waiting = { key, resolve, reject };
      this.#queues.set(target, (this.#queues.get(target) ?? new Set()).add(waiting));
      this.#queued += 1;
      unlisten = whenAborted(signal, () => {
        this.#dequeue(target, waiting);
        reject(signal?.reason);
      });
    }).finally(unlisten);
  }

  get used(): number {
    return this.#used.size;
  }

  /** A queued request gets one in this many of all polls, so that each target has an equal share. */
  pollDivisor(target: string): number {
    return this.#queues.size * (this.#queues.get(target)?.size ?? 0);
  }

  /** Returns a connection to the pool, or closes it if it cannot be reused. */
  give(line: WaitLine): void {
    const target = this.#used.get(line);
    if (target === undefined) return;
    this.#used.delete(line);
    this.#count(target, -1);
    const isKept = !this.#isClosed && line.isReusable;
    line.resetTimeout();
    line.idleSinceMs = Math.min(line.idleSinceMs, this.#dialer.clock.nowMs());
    if (isKept) this.#idle.push(line);
    else line.close();
    if (this.#idle.length > IDLE_MAX)
      this.#cancelTrim ??= this.#dialer.clock.after(TRIM_MS, () => this.#trim());
    this.#serveNext();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTrim?.();
    for (const line of [...this.#idle.splice(0), ...this.#used.keys()]) line.close();
    for (const queue of this.#queues.values())
      for (const { reject } of queue) reject(new ClientClosedError());
    this.#queues.clear();
  }

  #hasRoom(target: string): boolean {
    const taken = this.#counts.has(target) ? this.#used : this.#counts;
    return taken.size < this.#dialer.settings.maxWaitConnections;
  }

  #serveNext(): void {
    let [target, fewest] = ["", Infinity];
    for (const candidate of this.#queues.keys()) {
      const count = this.#counts.get(candidate) ?? 0;
      if (count < fewest) [target, fewest] = [candidate, count];
      if (count === 0) break;
    }
    const queue = this.#queues.get(target);
    const [next] = queue ?? [];
    if (queue === undefined || next === undefined || !this.#hasRoom(target)) return;
    this.#dequeue(target, next);
    if (this.#queues.delete(target)) this.#queues.set(target, queue);
    next.resolve(this.extra(next.key, target));
  }

  #dequeue(target: string, waiting: Waiting): void {
    const queue = this.#queues.get(target);
    if (queue?.delete(waiting) === true) this.#queued -= 1;
    if (queue?.size === 0) this.#queues.delete(target);
  }

  #count(target: string, change: number): void {
    const count = (this.#counts.get(target) ?? 0) + change;
    if (count > 0) this.#counts.set(target, count);
    else this.#counts.delete(target);
  }

  #trim(): void {
    this.#cancelTrim = null;
    for (const line of this.#idle.splice(0, this.#idle.length - IDLE_MAX)) line.close();
  }

  /**
   * Takes an idle connection, preferably to a node that hosts the key. If there is no such connection, opening a new
   * one is worthwhile only while the pool has room to keep it.
   */
  #takeIdle(key: string): WaitLine | undefined {
    const { routes, settings } = this.#dialer;
    const hosts = routes.hostsOf(key);
    if (hosts.length === 0) return this.#idle.pop();
    const index = this.#idle.findLastIndex(
      ({ endpoint }) => endpoint === null || hosts.includes(endpoint),
    );
    if (index >= 0) return this.#idle.splice(index, 1)[0];
    const room = Math.min(IDLE_MAX, settings.maxWaitConnections - this.#used.size);
    return this.#idle.length < room ? undefined : this.#idle.pop();
  }
}

/**
 * A pool of dedicated connections for requests that wait for a lock.
 *
 * Each connection carries one request, because a blocked request delays all later commands on its connection.
 * Each also has a session, which preserves the request's queue position and any bound lock after a switch to
 * another node.
 */
import { formatEndpoint, type Endpoint } from "../base/address.ts";
import type { Dialer } from "./dialer.ts";
import { whenAborted } from "./clock.ts";
import { NoAnswer, type Connection, type Late, type RawReply } from "./connection.ts";
import { ClientClosedError, TooManyWaitsError } from "./errors.ts";
import { canPass } from "./refusals.ts";

/** Idle connections that are kept for the next waits. */
const IDLE_MAX = 8;

/** A place to wait: a session, and the connection that it has at present. */
export class WaitLine {
  readonly #dialer: Dialer;
  #connection: Connection | null = null;
  #session: string | null = null;
  /** The node's own number of the connection. */
  #clientId = "";
  #isConnecting = false;
  readonly #end = new AbortController();
  /** The key that the line is used for. A new connection goes to one of its hosts. */
  key = "";

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
  }

  /** The node it is connected to; null while it is not. */
  get endpoint(): Endpoint | null {
    return this.#connection?.isOpen === true ? this.#connection.endpoint : null;
  }

  /** The node's number of the present connection, for `CLIENT UNBLOCK` on another. */
  get clientId(): string {
    return this.#clientId;
  }

  /** Aborted when the present connection has ended. */
  get disconnected(): AbortSignal | undefined {
    return this.#connection?.ended;
  }

  /**
   * Connects if it is not, with the session it had. Tells whether it was connected, came back with
   * that session, or had to take a new one. Rejects with `NoAnswer` or `ServerError`; the next try
   * asks another node.
   */
  async connect(): Promise<"same" | "resumed" | "new"> {
    if (this.#hasEnded()) throw new ClientClosedError();
    if (this.#connection?.isOpen === true) return "same";
    const endpoint = this.#dialer.choose(this.key);
    let connection: Connection | null = null;
    this.#isConnecting = true;
    try {
      connection = await this.#dialer.connect(endpoint, this.#end.signal);
      this.#connection = connection;
      if (this.#hasEnded()) throw new ClientClosedError();
      return await this.#enterSession(connection);
    } catch (thrown) {
      connection?.close("it has no session");
      if (this.#hasEnded()) throw new ClientClosedError();
      if (canPass(thrown)) this.#dialer.failed(endpoint);
      // The unanswered request was about the session: the caller's own request has not been sent.
      throw thrown instanceof NoAnswer ? new NoAnswer(thrown.message, false) : thrown;
    } finally {
      this.#isConnecting = false;
    }
  }

  /** Sends one request; rejects with `NoAnswer` or `ServerError`. Only one at a time may wait. */
  async call(args: readonly string[], timeoutMs: number, late?: Late): Promise<RawReply> {
    const connection = this.#connection;
    if (connection === null) throw new NoAnswer("there is no connection", false);
    try {
      return await connection.call(args, timeoutMs, late);
    } catch (thrown) {
      // A request that is still waiting may block the next one on this connection.
      if (thrown instanceof NoAnswer) {
        connection.leave(thrown.message);
        this.#dialer.failed(connection.endpoint);
      }
      throw thrown;
    }
  }

  /**
   * Leaves the connection, and cuts it unless a late answer is waited for, so that the node withdraws
   * what waits; the session may go on elsewhere.
   */
  drop(reason: string): void {
    const endpoint = this.endpoint;
    this.#connection?.leave(`${endpoint === null ? "" : formatEndpoint(endpoint)} ${reason}`);
  }

  /** The node cannot serve at present, or is no member: the next request goes to another one. */
  turnAway(reason: string): void {
    const { endpoint } = this;
    this.drop(reason);
    if (endpoint !== null) this.#dialer.failed(endpoint);
  }

  /** True when a connection is being made, for whoever had the line until now. */
  get isConnecting(): boolean {
    return this.#isConnecting;
  }

  close(): void {
    this.#end.abort();
    this.drop("the client is closed");
  }

  #hasEnded(): boolean {
    return this.#end.signal.aborted;
  }

  async #enterSession(connection: Connection): Promise<"resumed" | "new"> {
    const call = async (...args: string[]) =>
      connection.call(args, this.#dialer.settings.attemptTimeoutMs);
    // A refusal says that nothing of the session is left to go on with.
    const gone = async (thrown: unknown) => (canPass(thrown) ? Promise.reject(thrown) : null);
    const before = this.#session;
    const [id, went] = await Promise.all([
      call("CLIENT", "ID"),
      before === null ? call("LOCK.SESSION") : call("LOCK.SESSION", "RESUME", before).catch(gone),
    ]);
    this.#clientId = typeof id === "number" ? String(id) : "";
    const session = went ?? (await call("LOCK.SESSION"));
    if (typeof session !== "string") throw new NoAnswer("LOCK.SESSION returned no session", false);
    this.#session = session;
    return went !== null && session === before ? "resumed" : "new";
  }
}

interface Waiting {
  readonly key: string;
  readonly resolve: (line: WaitLine) => void;
  readonly reject: (reason: Error) => void;
}

/** All lines of a client; who finds none free stands in line for one. */
export class WaitLines {
  readonly #dialer: Dialer;
  readonly #idle: WaitLine[] = [];
  readonly #used = new Set<WaitLine>();
  readonly #waiting = new Set<Waiting>();
  #isClosed = false;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
  }

  /** A line of one's own; null when as many are in use as there may be. */
  free(key: string): WaitLine | null {
    return this.#used.size < this.#dialer.settings.maxWaitConnections ? this.extra(key) : null;
  }

  /** A line of one's own, however many are in use. */
  extra(key: string): WaitLine {
    if (this.#isClosed) throw new ClientClosedError();
    const idle = this.#takeIdle(key);
    // One that has lost its connection would come back with a session that nobody needs.
    const line = idle?.endpoint ? idle : new WaitLine(this.#dialer);
    line.key = key;
    this.#used.add(line);
    return line;
  }

  /**
   * A line of one's own, as soon as there is one. Rejects with `TooManyWaitsError`,
   * `ClientClosedError`, or the reason of `signal`.
   */
  async take(key: string, signal: AbortSignal | undefined): Promise<WaitLine> {
    signal?.throwIfAborted();
    const line = this.free(key);
    if (line !== null) return line;
    if (this.waiting >= this.#dialer.settings.maxQueuedWaits)
      throw new TooManyWaitsError(this.waiting);
    let unlisten: (() => void) | undefined;
    return new Promise<WaitLine>((resolve, reject) => {
      const waiting: Waiting = { key, resolve, reject };
      this.#waiting.add(waiting);
      unlisten = whenAborted(signal, () => {
        this.#waiting.delete(waiting);
        reject(signal?.reason);
      });
    }).finally(unlisten);
  }

  /** How many are in use. */
  get used(): number {
    return this.#used.size;
  }

  /** How many stand in line for one. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** Takes a line back; the next in line gets it. */
  give(line: WaitLine): void {
    if (!this.#used.delete(line)) return;
    const [next] = this.#used.size < this.#dialer.settings.maxWaitConnections ? this.#waiting : [];
    const isReady = line.endpoint !== null && !line.isConnecting;
    const isKept = !this.#isClosed && isReady && this.#idle.length < IDLE_MAX;
    if (isKept) this.#idle.push(line);
    else line.close();
    if (next === undefined || this.#isClosed) return;
    this.#waiting.delete(next);
    next.resolve(this.extra(next.key));
  }

  close(): void {
    this.#isClosed = true;
    for (const line of [...this.#idle.splice(0), ...this.#used]) line.close();
    for (const { reject } of this.#waiting) reject(new ClientClosedError());
    this.#waiting.clear();
  }

  /**
   * Prefers an idle line to a host of the key. If there is none, a new line is worth its cost only while the pool has
   * room to keep it.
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

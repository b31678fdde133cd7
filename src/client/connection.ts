/**
 * One ioredis connection to one node.
 *
 * Automatic reconnection, retries and the offline queue are disabled, because only the lock client can decide
 * whether a request is safe to send again.
 */
import { Redis } from "ioredis";
import { formatEndpoint, type Endpoint } from "../base/address.ts";
import { errorMessage } from "../base/error-message.ts";
import { whenAborted, within } from "./clock.ts";
import type { ClientSettings } from "./options.ts";

/** A reply as RESP2 has it; a map is a list of names and values. */
export type RawReply = null | number | string | readonly RawReply[];

/** How long a node may take to close its side, in ms: one that is frozen never does. */
const DISCONNECT_MS = 100;
const CLOSED = "the client is closed";

/** An error that the server answered with. */
export class ServerError extends Error {
  override readonly name = "ServerError";
  /** The first word, such as `CLUSTERDOWN`. */
  readonly code: string;
  /** True for WRONGCLUSTER while another configured address may belong to the right cluster. */
  readonly isMisdirected: boolean;

  constructor(message: string, isMisdirected = false) {
    super(message);
    this.isMisdirected = isMisdirected;
    this.code = message.split(" ", 1)[0] ?? "";
  }
}

/** No answer: not connected, cut off, or silent for too long. */
export class NoAnswer extends Error {
  override readonly name = "NoAnswer";
  /** True when the request may have reached the node, so that it may have had its effect. */
  readonly sent: boolean;

  constructor(message: string, sent: boolean) {
    super(message);
    this.sent = sent;
  }
}

/**
 * Gets the answer to a request that was given up; it rejects when there is to be none. The connection
 * lasts until then, unless the client is closed.
 */
export type Late = (answer: Promise<RawReply>) => void;

interface OpenOptions {
  readonly closed: AbortSignal;
  readonly giveUp: AbortSignal | undefined;
  /** Called when the node replies WRONGCLUSTER. Returns {@link ServerError.isMisdirected}. */
  readonly onWrongCluster: () => boolean;
}

export class Connection {
  readonly endpoint: Endpoint;
  readonly #onWrongCluster: OpenOptions["onWrongCluster"];
  readonly #redis: Redis;
  readonly #ended = new AbortController();
  /** Reject the requests on the way. */
  readonly #calls = new Set<(thrown: NoAnswer) => void>();
  /** Requests on the way whose answers are of interest however late they come. */
  #awaited = 0;
  #isOpen = true;
  #isDisconnecting = false;
  #failure = "the node closed the connection";

  private constructor(endpoint: Endpoint, redis: Redis, { closed, onWrongCluster }: OpenOptions) {
    this.endpoint = endpoint;
    this.#onWrongCluster = onWrongCluster;
    this.#redis = redis;
    redis.on("error", (error: Error) => {
      this.#failure = errorMessage(error);
    });
    const unlisten = whenAborted(closed, () => this.close(CLOSED));
    redis.once("end", () => {
      unlisten();
      this.#isOpen = false;
      this.#ended.abort();
    });
  }

  /**
   * Connects and gives the password; rejects with {@link NoAnswer} or {@link ServerError}. `closed` ends
   * the connection at any time; `giveUp` is of whoever it is for, and ends the connecting alone.
   */
  static async open(
    endpoint: Endpoint,
    settings: ClientSettings,
    options: OpenOptions,
  ): Promise<Connection> {
    const { closed, giveUp } = options;
    const { username, password, tls, db, name, connectTimeoutMs } = settings;
    if (closed.aborted) throw new NoAnswer(`${formatEndpoint(endpoint)}: ${CLOSED}`, false);
    const redis = new Redis({
      host: endpoint.host,
      port: endpoint.port,
      db,
      username,
      password,
      tls,
      connectionName: name,
      protocol: 2,
      clientInfoTag: "paxlock",
      connectTimeout: connectTimeoutMs,
      disconnectTimeout: DISCONNECT_MS,
      lazyConnect: true,
      enableReadyCheck: false,
      enableOfflineQueue: false,
      autoResendUnfulfilledCommands: false,
      retryStrategy: null,
      maxRetriesPerRequest: 0,
    });
    const connection = new Connection(endpoint, redis, options);
    // ioredis bounds the connecting, not the greeting behind it: a frozen node takes connections.
    const timer = setTimeout(
      () => connection.close(`no handshake reply within ${connectTimeoutMs} ms`),
      connectTimeoutMs,
    );
    const unlisten = whenAborted(giveUp, () => connection.close(CLOSED));
    try {
      await redis.connect();
      // ioredis stays in database 0 if its own SELECT fails.
      if (db !== 0) await redis.select(db);
      return connection;
    } catch {
      connection.close(connection.#failure);
      const failure = connection.#failure;
      if (/^(NOAUTH|WRONGPASS|DENIED|NOPERM|ERR) /.test(failure)) throw new ServerError(failure);
      throw new NoAnswer(`${formatEndpoint(endpoint)}: ${failure}`, false);
    } finally {
      clearTimeout(timer);
      unlisten();
    }
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Aborted when the connection has ended or was left, by whomever. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * Sends one command. Rejects with {@link ServerError}, or with {@link NoAnswer} when the connection
   * ends first or `timeoutMs` pass; the answer may then still come, for `late` if that is given.
   */
  async call(args: readonly string[], timeoutMs: number, late?: Late): Promise<RawReply> {
    const [command = "", ...rest] = args;
    if (!this.#isOpen) throw this.#noAnswer(this.#failure, false);
    const answer = this.#redis.call(command, rest) as Promise<RawReply>;
    let giveUp = (_: NoAnswer): void => undefined;
    const answered = new Promise<RawReply>((resolve, reject) => {
      giveUp = reject;
      answer.then(resolve, reject);
    });
    this.#calls.add(giveUp);
    if (late !== undefined) {
      this.#awaited += 1;
      const settled = (): void => {
        this.#awaited -= 1;
        if (this.#awaited === 0 && !this.#isOpen) this.#disconnect();
      };
      answer.then(settled, settled);
    }
    const silence = () => this.#noAnswer(`no reply within ${Math.round(timeoutMs)} ms`, true);
    try {
      return await within(answered, timeoutMs, silence);
    } catch (thrown) {
      if (thrown instanceof NoAnswer) {
        late?.(answer);
        throw thrown;
      }
      if (thrown instanceof Error && thrown.name === "ReplyError") {
        const { message } = thrown;
        throw new ServerError(
          message,
          message.startsWith("WRONGCLUSTER ") && this.#onWrongCluster(),
        );
      }
      throw this.#noAnswer(this.#failure, true);
    } finally {
      this.#calls.delete(giveUp);
    }
  }

  /** Calls `listener` with each message of the channels that it is subscribed to. */
  onMessage(listener: (channel: string, message: string) => void): void {
    this.#redis.on("message", listener);
  }

  /** Ends it at once; requests on the way get {@link NoAnswer} with this reason. */
  close(reason: string): void {
    if (this.#isOpen) this.#failure = reason;
    this.#isOpen = false;
    this.#disconnect();
  }

  /**
   * As {@link close} for whoever uses it, but late answers still come: a node that was frozen does what
   * it was asked when it goes on, and what it grants then has to be given back. It ends with the last.
   */
  leave(reason: string): void {
    if (this.#awaited === 0) this.close(reason);
    if (!this.#isOpen) return;
    this.#failure = reason;
    this.#isOpen = false;
    for (const giveUp of this.#calls) giveUp(this.#noAnswer(reason, true));
    this.#ended.abort();
  }

  #disconnect(): void {
    // All who wait at a node that is frozen leave it, and each time would leave a timer behind.
    if (this.#isDisconnecting) return;
    this.#isDisconnecting = true;
    // On a socket that is closed already ioredis starts a timer that nothing would call off.
    const { status } = this.#redis;
    if (status !== "end" && status !== "close") this.#redis.disconnect();
  }

  #noAnswer(message: string, sent: boolean): NoAnswer {
    return new NoAnswer(`${formatEndpoint(this.endpoint)}: ${message}`, sent);
  }
}

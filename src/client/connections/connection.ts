/** One connection to one node. Adds timeouts to a link, and converts its errors to `ServerError` and `NoAnswer`. */
import { formatEndpoint, type Endpoint } from "../../base/address.ts";
import { within, type Clock } from "../clock.ts";
import { NoAnswer, ServerError, TimedOut } from "../requests/failures.ts";
import type { Link, RawReply } from "./link.ts";
import type { ClientSettings } from "../options.ts";
import type { Platform } from "../platform.ts";
import { unlessAborted, whenAborted } from "../signals.ts";

const CLOSED = "the client is closed";

interface OpenOptions {
  readonly platform: Platform;
  /** Closes the connection at any time. */
  readonly closed: AbortSignal;
  /** Closes the connection only while it is being opened. */
  readonly giveUp: AbortSignal;
  /** Called when the node replies WRONGCLUSTER. Returns {@link ServerError.isMisdirected}. */
  readonly onWrongCluster: () => boolean;
}

export class Connection {
  readonly endpoint: Endpoint;
  /** How long to wait for a reply: `attemptTimeoutMs`, or longer if the handshake was slow. */
  timeoutMs = 0;
  /** Receives the messages of subscribed channels. */
  onMessage: ((channel: string, message: string) => void) | undefined;
  readonly #onWrongCluster: OpenOptions["onWrongCluster"];
  readonly #clock: Clock;
  readonly #link: Link;
  readonly #ended = new AbortController();
  /** Rejects the requests in flight. */
  readonly #rejections = new Set<() => void>();
  #failure = "the node closed the connection";
  #isOpen = true;

  private constructor(endpoint: Endpoint, settings: ClientSettings, options: OpenOptions) {
    this.endpoint = endpoint;
    this.#onWrongCluster = options.onWrongCluster;
    this.#clock = options.platform.clock;
    this.#link = options.platform.connect(endpoint, settings, {
      failed: (reason) => {
        if (this.isOpen) this.#failure = reason;
      },
      message: (channel, message) => this.onMessage?.(channel, message),
      closed: () => this.close(this.#failure),
    });
    whenAborted(
      this.ended,
      whenAborted(options.closed, () => this.close(CLOSED)),
    );
  }

  /** Connects and logs in. Rejects with `NoAnswer` or `ServerError`. */
  static async open(
    endpoint: Endpoint,
    settings: ClientSettings,
    options: OpenOptions,
  ): Promise<Connection> {
    const { clock } = options.platform;
    const startMs = clock.nowMs();
    const limitMs = Math.max(settings.connectTimeoutMs, settings.requestTimeoutMs);
    if (options.closed.aborted) throw new NoAnswer(`${formatEndpoint(endpoint)}: ${CLOSED}`, false);
    const connection = new Connection(endpoint, settings, options);
    // A frozen node accepts connections, so the handshake needs a timeout too.
    const cancel = clock.after(limitMs, () =>
      connection.close(`no handshake reply within ${limitMs} ms`),
    );
    const unlisten = whenAborted(options.giveUp, () => connection.close(CLOSED));
    try {
      await unlessAborted(connection.#link.ready, connection.ended);
      connection.timeoutMs = Math.max(settings.attemptTimeoutMs, 2 * (clock.nowMs() - startMs));
      return connection;
    } catch {
      const failure = connection.#failure;
      connection.close(failure);
      if (/^(NOAUTH|WRONGPASS|DENIED|NOPERM|ERR) /.test(failure)) throw new ServerError(failure);
      throw connection.#noAnswer(failure, false);
    } finally {
      cancel();
      unlisten();
    }
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Aborted when either side closes the connection. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Sends one command. Rejects with `ServerError`, or with `NoAnswer` if the connection closes or the time is up. */
  call(args: readonly string[], timeoutMs: number): Promise<RawReply> {
    if (!this.isOpen) return Promise.reject(this.#noAnswer(this.#failure, false));
    const reply = new Promise<RawReply>((resolve, reject) => {
      const fail = (thrown?: unknown): void => {
        if (this.#rejections.delete(fail)) reject(this.#errorOf(thrown));
      };
      this.#rejections.add(fail);
      this.#link.call(args).then((value) => {
        this.#rejections.delete(fail);
        resolve(value);
      }, fail);
    });
    return within(this.#clock, reply, timeoutMs, () => {
      const missing = `no reply within ${Math.round(timeoutMs)} ms`;
      return new TimedOut(`${formatEndpoint(this.endpoint)}: ${missing}`, true);
    });
  }

  /** Requests in flight reject with `NoAnswer` and this reason. A frozen node discards them when it resumes. */
  close(reason: string): void {
    if (!this.isOpen) return;
    this.#isOpen = false;
    this.#failure = reason;
    this.#ended.abort();
    this.#link.close();
    for (const reject of this.#rejections) reject();
  }

  #errorOf(thrown: unknown): Error {
    if (!(thrown instanceof Error) || thrown.name !== "ReplyError")
      return this.#noAnswer(this.#failure, true);
    const { message } = thrown;
    return new ServerError(message, message.startsWith("WRONGCLUSTER ") && this.#onWrongCluster());
  }

  #noAnswer(message: string, sent: boolean): NoAnswer {
    return new NoAnswer(`${formatEndpoint(this.endpoint)}: ${message}`, sent);
  }
}

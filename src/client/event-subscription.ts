/**
 * Subscribes to the event channels of the locks that this client holds, on one shared connection.
 *
 * Events arrive as RESP2 Pub/Sub messages, because ioredis discards RESP3 pushes. Missed events are not
 * redelivered, so each listener is notified when its subscription starts and must then read the lock's state.
 * The next renewal detects any change that was still missed.
 */
import type { Dialer } from "./dialer.ts";
import { pause } from "./clock.ts";
import { NoAnswer, ServerError, type Connection } from "./connection.ts";
import { readMessage, type LockMessage } from "./replies.ts";

/** How long a connection is kept that nothing is followed on, for the next lock. */
const IDLE_MS = 10_000;

/** Somebody who wants to hear of a key. */
export interface Follower {
  readonly key: string;
  /** Messages come from now on; what was before has to be looked at. Again after each gap. */
  readonly listening: () => void;
  readonly heard: (message: LockMessage) => void;
}

interface Topic {
  readonly followers: Set<Follower>;
  isHeard: boolean;
}

export class EventSubscription {
  readonly #dialer: Dialer;
  /** By channel. */
  readonly #topics = new Map<string, Topic>();
  /** The subscribed connection; null while there is none. */
  #connection: Connection | null = null;
  /** When something was followed last. */
  #wantedMs = -Infinity;
  #isRunning = false;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
  }

  /** Follows a key until the function that it returns is called. */
  follow(follower: Follower): () => void {
    const channel = `__lock@${this.#dialer.settings.db}__:${follower.key}`;
    const known = this.#topics.get(channel);
    const topic = known ?? { followers: new Set(), isHeard: false };
    topic.followers.add(follower);
    if (known === undefined) {
      this.#topics.set(channel, topic);
      if (this.#connection !== null) void this.#subscribe(this.#connection, channel, topic);
      else if (!this.#isRunning) void this.#run();
    } else if (topic.isHeard) follower.listening();
    return () => {
      if (!topic.followers.delete(follower) || topic.followers.size > 0) return;
      if (this.#topics.get(channel) === topic) this.#topics.delete(channel);
      if (topic.isHeard) this.#unsubscribe(channel);
    };
  }

  /** Stays connected for as long as anything is followed. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    for (let attempt = 0; this.#isWanted(); attempt += 1) {
      const endpoint = this.#dialer.choose();
      try {
        const connection = await this.#dialer.connect(endpoint);
        attempt = 0;
        await this.#listen(connection);
      } catch (thrown) {
        // A password that is wrong, say, is for those to tell who ask for something.
        if (thrown instanceof NoAnswer) this.#dialer.failed(endpoint);
      }
      await pause(this.#dialer.pauseMs(attempt), this.#dialer.closed);
    }
    this.#isRunning = false;
  }

  async #listen(connection: Connection): Promise<void> {
    connection.onMessage((channel, text) => {
      const message = readMessage(text);
      if (message === null) return;
      for (const { heard } of this.#topics.get(channel)?.followers ?? []) heard(message);
    });
    this.#connection = connection;
    try {
      for (const [channel, topic] of this.#topics) {
        void this.#subscribe(connection, channel, topic);
      }
      await this.#untilAway(connection);
    } finally {
      this.#connection = null;
      for (const topic of this.#topics.values()) topic.isHeard = false;
      connection.close("there are no subscriptions left");
    }
  }

  /** Ends when the connection has, when another node is in use by now, or nothing is followed. */
  async #untilAway(connection: Connection): Promise<void> {
    const { attemptTimeoutMs } = this.#dialer.settings;
    // A node that is cut off from the others has no news and does not know it; requests find out.
    while (connection.isOpen && this.#isKept() && this.#dialer.choose() === connection.endpoint) {
      try {
        await connection.call(["ping"], attemptTimeoutMs);
      } catch (thrown) {
        if (thrown instanceof NoAnswer) connection.close(thrown.message);
      }
      await pause(attemptTimeoutMs / 2, connection.ended);
    }
  }

  #isWanted(): boolean {
    return this.#topics.size > 0 && !this.#dialer.closed.aborted;
  }

  #isKept(): boolean {
    const nowMs = this.#dialer.clock.nowMs();
    if (this.#isWanted()) this.#wantedMs = nowMs;
    return nowMs - this.#wantedMs < IDLE_MS;
  }

  async #subscribe(connection: Connection, channel: string, topic: Topic): Promise<void> {
    try {
      await connection.call(["subscribe", channel], this.#dialer.settings.attemptTimeoutMs);
    } catch (thrown) {
      // Refused: renewals have to do. Silent: another connection may be better.
      if (!(thrown instanceof ServerError)) connection.close("it does not reply");
      return;
    }
    if (this.#connection !== connection) return;
    if (this.#topics.get(channel) !== topic) {
      // Left while it was being subscribed to; a topic that has come since asks by itself.
      if (!this.#topics.has(channel)) this.#unsubscribe(channel);
      return;
    }
    topic.isHeard = true;
    for (const { listening } of topic.followers) listening();
  }

  #unsubscribe(channel: string): void {
    const { attemptTimeoutMs } = this.#dialer.settings;
    this.#connection?.call(["unsubscribe", channel], attemptTimeoutMs).catch(() => undefined);
  }
}

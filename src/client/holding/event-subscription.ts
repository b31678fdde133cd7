/**
 * Subscribes to the event channels of the locks that this client holds, on one shared connection.
 *
 * Events arrive as RESP2 Pub/Sub messages, because ioredis discards RESP3 pushes. Missed events are not
 * redelivered, so each listener is notified when its subscription starts and must then read the lock's state.
 * The next renewal detects any change that was still missed.
 */
import type { Dialer } from "../connections/dialer.ts";
import { pause } from "../clock.ts";
import type { Connection } from "../connections/connection.ts";
import { classify } from "../requests/failures.ts";
import { readMessage, type LockMessage } from "../requests/replies.ts";

/** How long a connection without subscriptions is kept for the next lock. */
const IDLE_MS = 10_000;

export interface Subscriber {
  readonly key: string;
  /** Called when the subscription starts, and again after each reconnect. Earlier events were missed. */
  readonly onSubscribed: () => void;
  readonly onMessage: (message: LockMessage) => void;
}

interface Topic {
  readonly subscribers: Set<Subscriber>;
  isSubscribed: boolean;
}

export class EventSubscription {
  readonly #dialer: Dialer;
  /** By channel. */
  readonly #topics = new Map<string, Topic>();
  /** The subscribed connection; null while there is none. */
  #connection: Connection | null = null;
  /** When there was last a subscriber. */
  #wantedMs = -Infinity;
  #isRunning = false;

  constructor(dialer: Dialer) {
    this.#dialer = dialer;
  }

  /** Subscribes to a key's events. Returns the unsubscribe function. */
  subscribe(subscriber: Subscriber): () => void {
    const channel = `__lock@${this.#dialer.settings.db}__:${subscriber.key}`;
    const known = this.#topics.get(channel);
    const topic = known ?? { subscribers: new Set(), isSubscribed: false };
    topic.subscribers.add(subscriber);
    if (known === undefined) {
      this.#topics.set(channel, topic);
      if (this.#connection !== null) void this.#sendSubscribe(this.#connection, channel, topic);
      else if (!this.#isRunning) void this.#run();
    } else if (topic.isSubscribed) subscriber.onSubscribed();
    return () => {
      if (!topic.subscribers.delete(subscriber) || topic.subscribers.size > 0) return;
      if (this.#topics.get(channel) === topic) this.#topics.delete(channel);
      if (topic.isSubscribed) this.#unsubscribe(channel);
    };
  }

  /** Reconnects for as long as there are subscribers. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    for (let attempt = 0; this.#isWanted(); attempt += 1) {
      const endpoint = this.#dialer.choose();
      try {
        const connection = await this.#dialer.connect(endpoint);
        const openedMs = this.#dialer.clock.nowMs();
        await this.#listen(connection);
        // A node that rejects every subscription must not cause a busy loop.
        if (this.#dialer.clock.nowMs() - openedMs >= this.#dialer.settings.attemptTimeoutMs)
          attempt = 0;
      } catch (thrown) {
        // Errors such as a wrong password are reported by ordinary requests.
        if (classify(thrown).retry === "elsewhere") this.#dialer.failed(endpoint);
      }
      await pause(this.#dialer.clock, this.#dialer.pauseMs(attempt), this.#dialer.closed);
    }
    this.#isRunning = false;
  }

  async #listen(connection: Connection): Promise<void> {
    connection.onMessage = (channel, text) => {
      const message = readMessage(text);
      if (message === null) return;
      for (const { onMessage } of this.#topics.get(channel)?.subscribers ?? []) onMessage(message);
    };
    this.#connection = connection;
    try {
      for (const [channel, topic] of this.#topics) {
        void this.#sendSubscribe(connection, channel, topic);
      }
      await this.#untilUnusable(connection);
    } finally {
      this.#connection = null;
      for (const topic of this.#topics.values()) topic.isSubscribed = false;
      connection.close("there are no subscriptions left");
    }
  }

  /** Resolves when the connection closes or is idle, or when the client switches to another node. */
  async #untilUnusable(connection: Connection): Promise<void> {
    const { attemptTimeoutMs } = this.#dialer.settings;
    // A partitioned node delivers no events, which only other requests can detect.
    while (connection.isOpen && this.#isKept() && this.#dialer.choose() === connection.endpoint) {
      try {
        await connection.call(["ping"], connection.timeoutMs);
      } catch (thrown) {
        const { retry, message } = classify(thrown);
        if (retry === "elsewhere") connection.close(message);
      }
      await pause(this.#dialer.clock, attemptTimeoutMs / 2, connection.ended);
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

  async #sendSubscribe(connection: Connection, channel: string, topic: Topic): Promise<void> {
    try {
      await connection.call(["subscribe", channel], connection.timeoutMs);
    } catch (thrown) {
      const failure = classify(thrown);
      if (failure.retry === "elsewhere") connection.close(failure.message);
      // If the user may not subscribe, renewals detect a loss.
      if (failure.retry !== "later") return;
      await pause(this.#dialer.clock, this.#dialer.pauseMs(0, failure), connection.ended);
      if (this.#topics.get(channel) === topic) void this.#sendSubscribe(connection, channel, topic);
      return;
    }
    if (this.#connection !== connection) return;
    if (this.#topics.get(channel) !== topic) {
      // The last subscriber left in the meantime. A newer subscription to the channel sends its own SUBSCRIBE.
      if (!this.#topics.has(channel)) this.#unsubscribe(channel);
      return;
    }
    topic.isSubscribed = true;
    for (const { onSubscribed } of topic.subscribers) onSubscribed();
  }

  #unsubscribe(channel: string): void {
    const { attemptTimeoutMs } = this.#dialer.settings;
    this.#connection?.call(["unsubscribe", channel], attemptTimeoutMs).catch(() => undefined);
  }
}

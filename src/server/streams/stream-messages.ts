/** Gives a subscribed stream each message of the logs exactly once, also across a switch [S5]. */
import { tenantOf } from "../../machine/namespace.ts";
import type { Connection } from "../connections/connection.ts";
import type { PubSub } from "../messages/pubsub.ts";
import type { MessageOrigin } from "../messages/subscriber.ts";
import type { MessageCursor } from "./message-cursor.ts";
import type { MessageLog } from "./message-log.ts";

export class StreamMessages {
  readonly #connection: Connection;
  readonly #pubsub: PubSub;
  readonly #log: MessageLog;
  readonly #cursor: MessageCursor;
  /** The latest message. It is sent once for its channel, and once for each matching pattern. */
  #latest: MessageOrigin | null = null;
  #isCursorSent = false;
  #isReplaying = false;

  /** The connection has received the messages up to `cursor`. */
  constructor(
    connection: Connection,
    { pubsub, messages }: { readonly pubsub: PubSub; readonly messages: MessageLog },
    cursor: MessageCursor,
  ) {
    this.#connection = connection;
    this.#pubsub = pubsub;
    this.#log = messages;
    this.#cursor = cursor;
  }

  /** False while the cursor includes a message that the connection has not written completely. */
  get isCursorExact(): boolean {
    const { session, hasQueuedMessages } = this.#connection;
    return (
      !hasQueuedMessages &&
      (session.patterns === 0 ||
        !(this.#isReplaying || this.#pubsub.isDelivering(tenantOf(session.db))))
    );
  }

  /** Returns the cursor if it has moved since the last call. */
  takeCursor(): Uint8Array | null {
    if (this.#isCursorSent) return null;
    this.#isCursorSent = true;
    return this.#cursor.encode();
  }

  /** Returns false for a message that the client already has, because its previous node was ahead of this one. */
  accepts(origin: MessageOrigin): boolean {
    if (origin === this.#latest) return true;
    if (!this.#cursor.advance(origin)) return false;
    this.#latest = origin;
    this.#isCursorSent = false;
    return true;
  }

  includes(cursor: MessageCursor): boolean {
    return this.#cursor.includesAll(cursor);
  }

  /** Sends the messages after the cursor. Returns false if this node no longer has all of them. */
  replay(): boolean {
    const subscriptions = this.#pubsub.subscriptionsOf(this.#connection);
    if (subscriptions === undefined) return true;
    const frames = this.#log.after(
      this.#cursor,
      tenantOf(this.#connection.session.db),
      subscriptions,
    );
    // A long replay is flushed in parts, which can end between two copies of a message.
    this.#isReplaying = true;
    for (const frame of frames ?? []) this.#connection.push(frame);
    this.#isReplaying = false;
    this.#latest = null;
    return frames !== null;
  }

  /**
   * Moves the cursor past the messages for other subscribers, so that it stays within what the other nodes keep.
   * Returns true if it has moved.
   */
  catchUp(published: MessageCursor): boolean {
    if (this.#pubsub.isDelivering(tenantOf(this.#connection.session.db))) return false;
    if (!this.#cursor.advanceTo(published)) return false;
    this.#isCursorSent = false;
    return true;
  }
}

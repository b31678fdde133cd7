/**
 * Messages that the scripts of an entry publish, and between them key events, see `key-events.ts`. A script
 * runs on every replica, so none of them sends it anywhere: each tells the subscribers of its own node, when
 * the entry is applied, in the order of the log. So a change of leaders loses none and doubles none. Not part
 * of the state.
 *
 * The script is answered 0, as nobody knows who hears it: Redis answers the number of receivers, in a
 * Redis Cluster those of one node. It must be the same number on each replica, and that of the node
 * of the client is none; lock clients do not look at it.
 *
 * A script that goes past a bound is aborted: all its effects are undone and it has published nothing.
 */
import {
  ENTRY_KEY_EVENTS_MAX,
  ENTRY_MESSAGES_BYTES_MAX,
  SCRIPT_MESSAGE_OVERHEAD_BYTES,
  SCRIPT_MESSAGES_BYTES_MAX,
  SCRIPT_MESSAGES_MAX,
} from "../base/limits.ts";
import type { ErrorReply } from "../base/reply.ts";
import { TOO_MANY_MESSAGES, TOO_MUCH_AT_A_TIME } from "./error-replies.ts";

/** A message for those who hear a channel; one character per byte. */
export interface PublishedMessage {
  readonly channel: string;
  readonly message: string;
  /** For a shard channel. */
  readonly sharded?: true;
}

export class Publications {
  #messages: PublishedMessage[] = [];
  /** Of the entry, as they count for its bound. */
  #bytes = 0;
  /** How many messages, and bytes, there were before the script or transaction that can be undone. */
  #undoMessages = 0;
  #undoBytes = 0;
  /** Messages of the script that runs. */
  #count = 0;
  #bytesBefore = 0;
  #refusal: ErrorReply | null = null;
  /** How many messages of the entry tell of keys. */
  #told = 0;

  /** Why the script that runs must be aborted; null if it need not. */
  get refusal(): ErrorReply | null {
    return this.#refusal;
  }

  /** An entry begins: what was not taken of the last one is forgotten. */
  beginEntry(): void {
    if (this.#messages.length > 0) this.#messages = [];
    this.#bytes = 0;
    this.#told = 0;
  }

  /** Marks the point that {@link undo} returns to. */
  beginUndo(): void {
    this.#undoMessages = this.#messages.length;
    this.#undoBytes = this.#bytes;
  }

  beginScript(): void {
    this.#count = 0;
    this.#bytesBefore = this.#bytes;
    this.#refusal = null;
  }

  /** The script that runs publishes something; the answer to it. */
  add(published: PublishedMessage): number | ErrorReply {
    if (this.#refusal !== null) return this.#refusal;
    const { channel, message } = published;
    this.#bytes += channel.length + message.length + SCRIPT_MESSAGE_OVERHEAD_BYTES;
    this.#messages.push(published);
    this.#count += 1;
    const own = this.#bytes - this.#bytesBefore - this.#count * SCRIPT_MESSAGE_OVERHEAD_BYTES;
    if (this.#count > SCRIPT_MESSAGES_MAX || own > SCRIPT_MESSAGES_BYTES_MAX) {
      this.#refusal = TOO_MANY_MESSAGES;
    } else if (this.#bytes > ENTRY_MESSAGES_BYTES_MAX) {
      this.#refusal = TOO_MUCH_AT_A_TIME;
    }
    return this.#refusal ?? 0;
  }

  /**
   * Something has happened to a key. No script is refused for it, since nodes differ in what they tell: what is too
   * much is lost.
   */
  tell(message: PublishedMessage): void {
    if (this.#told >= ENTRY_KEY_EVENTS_MAX) return;
    this.#told += 1;
    this.#messages.push(message);
  }

  /** Drops everything since {@link beginUndo}. */
  undo(): void {
    this.#messages.length = this.#undoMessages;
    this.#bytes = this.#undoBytes;
  }

  /** Messages for subscribers after the entry, in its order. */
  take(): readonly PublishedMessage[] {
    const taken = this.#messages;
    if (taken.length > 0) this.#messages = [];
    return taken;
  }
}

/**
 * Limits the messages that scripts publish, per script and per log entry. A script that exceeds a limit is rolled back.
 *
 * A script runs on every replica, so each node delivers the `message` events to its own subscribers, and a leader change
 * neither loses nor repeats one. `PUBLISH` in a script returns 0, because the reply must be the same on every replica.
 */
import {
  ENTRY_MESSAGES_BYTES_MAX,
  SCRIPT_MESSAGE_OVERHEAD_BYTES,
  SCRIPT_MESSAGES_BYTES_MAX,
  SCRIPT_MESSAGES_MAX,
} from "../base/limits.ts";
import type { ErrorReply } from "../base/reply.ts";
import { TOO_MANY_MESSAGES, TOO_MUCH_AT_A_TIME } from "./error-replies.ts";

export class MessageBudget {
  /** The error with which the running script must be aborted, or null. */
  error: ErrorReply | null = null;
  /** The bytes published in the current entry, including the overhead per message. */
  #entryBytes = 0;
  #undoBytes = 0;
  #scriptMessages = 0;
  #scriptBytes = 0;

  beginEntry(): void {
    this.#entryBytes = 0;
  }

  beginScript(): void {
    this.#scriptMessages = 0;
    this.#scriptBytes = 0;
    this.error = null;
  }

  /** Marks the point to which {@link undo} returns. */
  beginUndo(): void {
    this.#undoBytes = this.#entryBytes;
  }

  undo(): void {
    this.#entryBytes = this.#undoBytes;
  }

  /** Counts a message whose channel and text have `bytes` bytes. Returns {@link error}. */
  charge(bytes: number): ErrorReply | null {
    if (this.error !== null) return this.error;
    this.#entryBytes += bytes + SCRIPT_MESSAGE_OVERHEAD_BYTES;
    this.#scriptBytes += bytes;
    this.#scriptMessages += 1;
    if (
      this.#scriptMessages > SCRIPT_MESSAGES_MAX ||
      this.#scriptBytes > SCRIPT_MESSAGES_BYTES_MAX
    ) {
      this.error = TOO_MANY_MESSAGES;
    } else if (this.#entryBytes > ENTRY_MESSAGES_BYTES_MAX) {
      this.error = TOO_MUCH_AT_A_TIME;
    }
    return this.error;
  }
}

/**
 * Limits the messages that scripts publish, per script and per log entry. A script that exceeds a limit is rolled back.
 *
 * A script runs on every replica, so each node delivers the `message` events to its own subscribers, and a leader change
 * neither loses nor repeats one. `PUBLISH` in a script returns 0, because the reply must be the same on every replica.
 */
import { isWithinShare } from "../../base/fair-share.ts";
import {
  ENTRY_MESSAGES_BYTES_MAX,
  SCRIPT_MESSAGE_OVERHEAD_BYTES,
  SCRIPT_MESSAGES_BYTES_MAX,
  SCRIPT_MESSAGES_MAX,
} from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { TOO_MUCH_AT_A_TIME, tooManyMessages } from "../error-replies.ts";

/** The first message of a script may exceed its tenant's share up to this size, so that an unlock still works. */
const UNLOCK_MESSAGE_BYTES = 512;

export class MessageBudget {
  /** The error with which the running script must be aborted, or null. */
  error: ErrorReply | null = null;
  /** The bytes published in the current entry, including the overhead per message. */
  #entryBytes = 0;
  #undoBytes = 0;
  /** The part of `#entryBytes` of each tenant, by database. */
  readonly #tenantBytes = new Map<number, number>();
  /** The tenant of the latest message. */
  #tenant = 0;
  #scriptMessages = 0;
  #scriptBytes = 0;

  beginEntry(): void {
    this.#entryBytes = 0;
    if (this.#tenantBytes.size > 0) this.#tenantBytes.clear();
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
    this.#count(this.#undoBytes - this.#entryBytes);
  }

  /** Counts a message whose channel and text have `bytes` bytes, for a tenant or for 0. Returns {@link error}. */
  charge(bytes: number, tenant: number): ErrorReply | null {
    if (this.error !== null) return this.error;
    this.#tenant = tenant;
    this.#count(bytes + SCRIPT_MESSAGE_OVERHEAD_BYTES);
    this.#scriptBytes += bytes;
    this.#scriptMessages += 1;
    if (
      this.#scriptMessages > SCRIPT_MESSAGES_MAX ||
      this.#scriptBytes > SCRIPT_MESSAGES_BYTES_MAX
    ) {
      this.error = tooManyMessages(SCRIPT_MESSAGES_MAX);
    } else if (this.#entryBytes > ENTRY_MESSAGES_BYTES_MAX || this.#exceedsShare) {
      this.error = TOO_MUCH_AT_A_TIME;
    }
    return this.error;
  }

  get #exceedsShare(): boolean {
    const held = this.#tenantBytes.get(this.#tenant);
    if (held === undefined) return false;
    if (this.#scriptMessages === 1 && this.#scriptBytes <= UNLOCK_MESSAGE_BYTES) return false;
    return !isWithinShare(held, ENTRY_MESSAGES_BYTES_MAX - this.#entryBytes);
  }

  #count(bytes: number): void {
    this.#entryBytes += bytes;
    const tenant = this.#tenant;
    if (tenant !== 0) this.#tenantBytes.set(tenant, (this.#tenantBytes.get(tenant) ?? 0) + bytes);
  }
}

/** The base class of all commands that can block a connection. `blocked-table.ts` describes how they are managed. */
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { ClientContext, Lane, RoutedSink } from "./lane.ts";

export abstract class BlockedRequest {
  /** Null once the client has received its reply or has disconnected. */
  #sink: RoutedSink | null;

  constructor(sink: RoutedSink) {
    this.#sink = sink;
  }

  /** The deadline has passed. */
  abstract expire(): void;

  /** Handles CLIENT UNBLOCK. `error` is null for the TIMEOUT form. */
  abstract interrupt(error: ErrorReply | null): void;

  /** The client has disconnected. */
  abstract gone(): void;

  /** The node is shutting down. It can still write to the log for a short time. */
  abstract stop(): void;

  /** The user has lost the permission to run the command. */
  deny(error: ErrorReply): void {
    this.interrupt(error);
  }

  get hasClient(): boolean {
    return this.#sink !== null;
  }

  get lane(): Lane | undefined {
    return this.client?.lane;
  }

  /** Sends the reply, unless the client already has one or has disconnected. */
  replyToClient(reply: Reply): void {
    const sink = this.#sink;
    this.#sink = null;
    sink?.resolve(reply);
  }

  protected get client(): ClientContext | undefined {
    return this.#sink?.context;
  }

  protected dropClient(): void {
    this.#sink = null;
  }
}

/** The base class of all commands that can block a connection. `blocked-table.ts` describes how they are managed. */
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { ClientContext, Lane, RoutedSink } from "./lane.ts";

export abstract class BlockedRequest {
  /** Null once the client has received its reply or has disconnected. */
  #sink: RoutedSink | null;
  /** Outlives the sink, because a request may still be on its way to the log when its client leaves. */
  readonly client: ClientIdentity | undefined;

  constructor(sink: RoutedSink) {
    this.#sink = sink;
    this.client = sink.context?.client;
  }

  /** Called when the request's deadline has passed. */
  abstract expire(): void;

  /** Handles CLIENT UNBLOCK. `error` is null for the TIMEOUT form. */
  abstract interrupt(error: ErrorReply | null): void;

  /** Called when the client has disconnected. */
  abstract gone(): void;

  /** Called when the node starts to shut down. The node can still write to the log for a short time. */
  abstract stop(): void;

  /** Called when the user has lost the permission to run the command. */
  deny(error: ErrorReply): void {
    this.interrupt(error);
  }

  get hasClient(): boolean {
    return this.#sink !== null;
  }

  get lane(): Lane | undefined {
    return this.clientContext?.lane;
  }

  /** Sends the reply, unless the client already has one or has disconnected. */
  replyToClient(reply: Reply): void {
    const sink = this.#sink;
    this.#sink = null;
    sink?.resolve(reply);
  }

  protected get clientContext(): ClientContext | undefined {
    return this.#sink?.context;
  }

  protected dropClient(): void {
    this.#sink = null;
  }
}

/** A connection as Pub/Sub sees it, and the messages that it receives. */
import type { PushReply, Reply, StatusReply } from "../../base/reply.ts";
import type { Viewer } from "../../commands/access/visibility.ts";
import type { ListenerKind } from "../../commands/session.ts";
import type { MessageEvent } from "../../machine/events.ts";
import type { Protocol } from "../../resp/encoder.ts";
import { encodeReply } from "../../resp/encoder.ts";

/** The place of a message in the log of its group. */
export type MessageOrigin = Pick<MessageEvent, "group" | "index" | "position">;

/** A push message, which the server sends without a request. */
export interface Message {
  readonly reply: PushReply | StatusReply;
  /** Set for the message of a script or transaction. */
  readonly origin?: MessageOrigin | undefined;
  bytes(protocol: Protocol): Buffer;
}

/** A Pub/Sub message, encoded at most once per protocol version. */
export class Frame implements Message {
  readonly reply: PushReply;
  readonly origin: MessageOrigin | undefined;
  #resp2: Buffer | null = null;
  #resp3: Buffer | null = null;

  constructor(items: readonly Reply[], origin?: MessageOrigin) {
    this.origin = origin;
    this.reply = { kind: "push", items };
  }

  /** Returns the encoded message. All subscribers share the buffer, so the caller must not modify it. */
  bytes(protocol: Protocol): Buffer {
    if (protocol === 2) return (this.#resp2 ??= encodeReply(this.reply, 2));
    return (this.#resp3 ??= encodeReply(this.reply, 3));
  }
}

/** The parts of a connection that Pub/Sub needs. */
export interface Subscriber {
  /** The connection's subscription counts, which `PubSub` maintains. */
  readonly session: Viewer & {
    readonly listener?: ListenerKind;
    channels: number;
    patterns: number;
    shardChannels: number;
  };
  /** Sends a message, or drops it if the connection is closing. */
  push(frame: Frame): void;
  /** Closes the connection, so that the client knows that it may have missed a message. */
  kill?(): void;
}

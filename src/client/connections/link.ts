/** The transport of one connection. It has no timeouts, and never reconnects or resends. */

/** A RESP2 reply. A map is a list of alternating names and values. */
export type RawReply = null | number | string | readonly RawReply[];

export interface Link {
  /** Resolves when the link is connected and logged in. */
  readonly ready: Promise<void>;
  /** Sends a command. Rejects with an error named `ReplyError` for an error reply, and with another one on close. */
  call(args: readonly string[]): Promise<RawReply>;
  close(): void;
}

export interface LinkEvents {
  /** Reports a network error, or the error reply to the login. */
  readonly failed: (reason: string) => void;
  /** Delivers a Pub/Sub message. */
  readonly message: (channel: string, message: string) => void;
  /** Called once, when either side has closed the link. */
  readonly closed: () => void;
}

/** The IPC messages between `startPaxlock` and the server process that it starts. */

/** The first message to the server. It cannot name peers, a configuration file or an address. */
export interface StartMessage {
  /** Must not exist yet. */
  readonly directory: string;
  readonly password: string;
  readonly nxWaitMs: number;
  readonly largeTokens: boolean;
}

export interface LossMessage {
  readonly action: "expire" | "break";
  readonly key: string;
  readonly db: number;
}

/** The server replies to every message, in order. */
export type ReplyMessage = { readonly port: number } | { readonly error: string };

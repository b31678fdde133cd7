/** The name under which a command from an agent's stream runs at most once, however many nodes submit it. */
export interface CommandName {
  /** The user that the stream was logged in as. Receipts and horizons of different users are independent. */
  readonly user: string;
  /** The stream's random ID: {@link STREAM_ID_BYTES} bytes, as a latin1 string. */
  readonly stream: string;
  /** The offset in the stream's input at which the command ends. It grows with every command. */
  readonly offset: number;
  /** When the agent first sent the command, in milliseconds since the epoch. All copies have the same stamp. */
  readonly stamp: number;
  /** True if the agent has already sent the command to a node, where it may have run or may still run. */
  readonly isResent: boolean;
  /**
   * The stream's receipts with `releaseAfter < offset <= releaseThrough` may be dropped without raising the horizon:
   * the agent has their replies, and has sent each of these commands only once.
   */
  readonly releaseAfter: number;
  readonly releaseThrough: number;
  /** Only for a lock request or a blocking pop that switches with its stream. Each later copy has a higher number. */
  readonly attempt?: number;
}

/** A stream whose connection has ended while it had unanswered commands. */
export interface EndedStream {
  readonly stream: string;
  /** The application has the replies up to this offset, and will never get a later one. */
  readonly answered: number;
  /** Higher than the attempt of every copy. */
  readonly attempt: number;
}

export const STREAM_ID_BYTES = 16;

/** True if the name can be encoded. Its numbers come from an agent, which may be faulty. */
export function isValidName(name: CommandName): boolean {
  const { stream, offset, stamp, releaseAfter, releaseThrough } = name;
  if (stream.length !== STREAM_ID_BYTES || !(stamp >= 0 && stamp <= Number.MAX_SAFE_INTEGER)) {
    return false;
  }
  if (name.attempt !== undefined && !isOffset(name.attempt)) return false;
  return isOffset(offset) && isOffset(releaseAfter) && isOffset(releaseThrough);
}

function isOffset(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

/** The errors that prevent a data directory from being opened. Each describes a problem that an operator can fix. */

export type StorageOpenCode =
  /** Another running process has it open. */
  | "locked"
  /** It cannot be created, read or written. */
  | "unwritable"
  /** It holds something else than Paxlock's data. */
  | "not-ours"
  /** A later version of Paxlock has written it. */
  | "newer-format"
  /** An earlier version of Paxlock has written it, in a format that is not read any more. */
  | "older-format"
  /** It belongs to another cluster than asked for. */
  | "other-cluster"
  /** It belongs to another node than asked for. */
  | "other-node"
  /** It has another number of groups than asked for. */
  | "other-groups"
  /** Its content is damaged. */
  | "corrupt";

/** A data folder that cannot be opened. The message is one line and says what to do. */
export class StorageOpenError extends Error {
  override readonly name = "StorageOpenError";
  readonly code: StorageOpenCode;

  constructor(code: StorageOpenCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** The refusal of a folder that lacks, at `place`, what was written. */
export function corrupt(directory: string, place: string, reason: string): StorageOpenError {
  return new StorageOpenError(
    "corrupt",
    `the data directory ${directory} is damaged at ${place}: ${reason}; check the disk, then ` +
      "replace the node or, if it is a single node, restore it from a backup (see " +
      "docs/operations.md)",
  );
}

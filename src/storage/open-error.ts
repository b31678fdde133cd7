/** The errors that prevent a data directory from being opened. Each describes a problem that an operator can fix. */

export type StorageOpenCode =
  /** Another running process uses the directory. */
  | "locked"
  /** The directory cannot be created, read or written. */
  | "unwritable"
  /** The directory contains data that is not Paxlock's. */
  | "not-ours"
  /** The directory has the format of a newer Paxlock version. */
  | "newer-format"
  /** The directory has an old format that is no longer supported. */
  | "older-format"
  /** The directory belongs to another cluster. */
  | "other-cluster"
  /** The directory belongs to another node. */
  | "other-node"
  /** The directory was created with a different number of groups. */
  | "other-groups"
  /** The directory's data is damaged. */
  | "corrupt";

/** The data directory cannot be opened. The one-line message says how to fix the problem. */
export class StorageOpenError extends Error {
  override readonly name = "StorageOpenError";
  readonly code: StorageOpenCode;

  constructor(code: StorageOpenCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Returns the error for data that is missing or damaged at `place`. */
export function corrupt(directory: string, place: string, reason: string): StorageOpenError {
  return new StorageOpenError(
    "corrupt",
    `the data directory ${directory} is damaged at ${place}: ${reason}; check the disk, then ` +
      "replace the node or, if it is a single node, restore it from a backup (see " +
      "docs/operations.md)",
  );
}

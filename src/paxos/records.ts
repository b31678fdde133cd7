/** The records that an acceptor must write to disk before it replies. Their values are opaque bytes. */
import type { Ballot, LogIndex } from "../base/ids.ts";

/** A promise to reject all lower ballots. It replaces all earlier promise records. */
export interface PromiseRecord {
  readonly kind: "promise";
  readonly ballot: Ballot;
}

/**
 * An accepted value, which also implies a promise of its ballot. If a log index has several records, the last one
 * written applies.
 */
export interface AcceptedRecord {
  readonly kind: "accepted";
  readonly index: LogIndex;
  readonly ballot: Ballot;
  /** Length 0 is a no-op. */
  readonly value: Uint8Array;
}

export type PaxosRecord = PromiseRecord | AcceptedRecord;

/** The highest ballot that an acceptor has accepted at one log index, with its value. */
export interface AcceptedEntry {
  readonly index: LogIndex;
  readonly ballot: Ballot;
  readonly value: Uint8Array;
}

/** The state that a node read from its disk. On a new node, all fields are zero or empty. */
export interface Recovered {
  readonly promised: Ballot;
  /** In write order. If a log index has several entries, the last one applies. */
  readonly accepted: readonly AcceptedEntry[];
  /** The last log index that the checkpoint covers. Entries up to it are ignored. */
  readonly appliedIndex: LogIndex;
}

/** The value that a new leader proposes to fill a gap in the log. */
export const NO_OP: Uint8Array = new Uint8Array(0);

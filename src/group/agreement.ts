/** The result of comparing a replica's fingerprint with those of the other members. */
import type { GroupId, LogIndex, NodeId } from "../base/ids.ts";

/** A member whose state differs from the local replica's. */
export interface Mismatch {
  readonly node: NodeId;
  /** A log index at which the fingerprints differ. The cause may be earlier. */
  readonly index: LogIndex;
  /** True once a majority of the voters has agreed with the local replica at or after that index. */
  readonly isOutvoted: boolean;
  /** The highest fencing token that the member has reported. */
  readonly lastToken: number;
}

/** The findings that must survive a restart [Q3]. */
export interface Divergence {
  readonly isQuarantined: boolean;
  readonly mismatches: readonly Mismatch[];
}

export interface Agreement extends Divergence {
  /** False if mismatches are only reported. */
  readonly isEnforced: boolean;
  /** True if the replica must not serve: it is quarantined, or no majority has decided a mismatch yet. */
  readonly isSuspended: boolean;
  /** Returns the highest log index at which a member had the same fingerprint, or 0. */
  agreedIndex(node: NodeId): LogIndex;
}

export interface DivergenceStore {
  load(group: GroupId): Divergence | undefined;
  /** Returns true once the findings are durable, and false if the disk fails. It blocks, because it is rare. */
  save(group: GroupId, divergence: Divergence): boolean;
}

/** The part of a node's periodic report that describes one replica to one peer. */
export interface FingerprintReport {
  readonly group: GroupId;
  /** The applied log index, and the fingerprint at that index. */
  readonly index: LogIndex;
  readonly fingerprint: number;
  readonly lastToken: number;
  /** The log index of the sender's {@link Mismatch} with the receiver, or 0. */
  readonly mismatchIndex: LogIndex;
}

export function encodeFingerprints(reports: readonly FingerprintReport[]): string {
  return reports
    .map(({ group, index, fingerprint, lastToken, mismatchIndex }) =>
      [group, index, fingerprint, lastToken, mismatchIndex].join(":"),
    )
    .join();
}

/** Skips malformed items, and ignores fields that a later release appends. */
export function decodeFingerprints(text: string): FingerprintReport[] {
  return text.split(",").flatMap((item) => {
    const numbers = item.split(":", 5).map(Number);
    if (numbers.length < 5 || !numbers.every(Number.isSafeInteger)) return [];
    const [group = 0, index = 0, fingerprint = 0, lastToken = 0, mismatchIndex = 0] = numbers;
    return { group, index, fingerprint, lastToken, mismatchIndex };
  });
}

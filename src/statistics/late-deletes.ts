/**
 * Recognises a DEL that releases a lock after its lease. It names no owner, so it must come from the connection that
 * took the lock. A cache that is filled with `SET NX` also deletes expired keys at times, so each row weighs the
 * evidence: locks are mostly deleted, and only by their owners.
 */
import type { LockSample } from "../machine/locks/lock-samples.ts";
import type { ExpiredHolds } from "./expired-holds.ts";
import type { PatternRow } from "./pattern-row.ts";

/** `stray` is a DEL or SET that no user of a lock would send. */
const EVIDENCE = { released: 3, expired: -2, stray: -12 } as const;

/** Lets a pattern whose use has changed recover after some hundred holds. */
const EVIDENCE_MAX = 1_000;

/** No owner contains this character, so that a client cannot be mistaken for one. */
const CLIENT_MARK = "\u0100";

/** Stands for the holder whose lock a late DEL has removed. Its own DEL is no stray one. */
const SUCCESSOR = CLIENT_MARK;

export function weigh(row: PatternRow, event: keyof typeof EVIDENCE): void {
  const sum = row.lockEvidence + EVIDENCE[event];
  row.lockEvidence = Math.max(-EVIDENCE_MAX, Math.min(sum, EVIDENCE_MAX));
}

export function rememberClient(expired: ExpiredHolds, db: number, sample: LockSample): void {
  if (sample.client !== "") expired.add(db, sample.key, CLIENT_MARK + sample.client);
}

/** Takes a sample of the kind `deleted-absent` or `deleted-foreign`. */
export function isLateDelete(expired: ExpiredHolds, row: PatternRow, sample: LockSample): boolean {
  const { db } = row;
  const { kind, key, client } = sample;
  const wasHolder = expired.take(db, key, CLIENT_MARK + client);
  if (!wasHolder && !expired.take(db, key, SUCCESSOR)) {
    weigh(row, "stray");
    return false;
  }
  if (kind === "deleted-foreign") expired.add(db, key, SUCCESSOR);
  if (wasHolder) weigh(row, "released");
  return wasHolder && row.lockEvidence > 0;
}

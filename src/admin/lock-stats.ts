/** The reply of LOCK.STATS, which the HTTP API and `paxlock top` also read. */
import { CONTENDED_LOCK } from "./contended-lock.ts";
import type { ValueOf } from "./record.ts";
import { integer, list, millis, nullable, record, required, text, word } from "./record.ts";

const duration = nullable(millis);

const PATTERN_STATS = record({
  db: integer,
  tenant: nullable(text),
  /** Null for the row of all other patterns. */
  pattern: nullable(text),
  warning: nullable(word<"late" | "expiring" | "near-expiry">()),
  grants: integer,
  refused: integer,
  waits: integer,
  waitMedianMs: duration,
  waitP99Ms: duration,
  timedOut: integer,
  deadlocked: integer,
  holdMedianMs: duration,
  holdP99Ms: duration,
  leaseMs: duration,
  renewals: integer,
  released: integer,
  expired: integer,
  broken: integer,
  lost: integer,
  nearExpiry: integer,
  late: integer,
  /** The latest keys that have given evidence for `warning`. */
  examples: list(text),
  /** The most contended locks at present, worst first. */
  locks: list(CONTENDED_LOCK),
  /** 1 if the pattern is folded or configured, and otherwise 0. */
  merged: integer,
});

export type PatternStats = ValueOf<typeof PATTERN_STATS>;

export const LOCK_STATS = record({
  patterns: required(list(PATTERN_STATS)),
  missingNodes: list(integer),
  /** The tenant to which the reply is confined, if any. */
  tenant: nullable(text),
});

export type LockStats = ValueOf<typeof LOCK_STATS>;

/** Explains a row's warning, and says what to do. Returns null without a warning. */
export function leaseAdvice({ warning, late, expired, nearExpiry }: PatternStats): string | null {
  const holds = (count: number): string => `${count} ${count === 1 ? "hold" : "holds"}`;
  const remedy = "Raise the lease or renew it";
  switch (warning) {
    case null:
      return null;
    case "late":
      return `${holds(late)} expired while the owner was still working. ${remedy}.`;
    case "expiring":
      return `${holds(expired)} expired, although these locks are normally released. Look for crashes.`;
    case "near-expiry":
      return `${holds(nearExpiry)} used over 80% of the lease. ${remedy}.`;
    default:
      return "A later release reports a problem with this lease.";
  }
}

export function missingNodesWarning({ missingNodes }: LockStats): string | null {
  if (missingNodes.length === 0) return null;
  const nodes = `${missingNodes.length === 1 ? "node" : "nodes"} ${missingNodes.join(", ")}`;
  return `the counts of ${nodes} are missing; a node reports none if it is down or has --lock-stats no`;
}

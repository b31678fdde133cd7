/** The reply of LOCK.STATS, which the HTTP API and `paxlock top` also read. */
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
});

export type PatternStats = ValueOf<typeof PATTERN_STATS>;

export const LOCK_STATS = record({
  patterns: required(list(PATTERN_STATS)),
  missingNodes: list(integer),
});

export type LockStats = ValueOf<typeof LOCK_STATS>;

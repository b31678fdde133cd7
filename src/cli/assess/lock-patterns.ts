/** Decides which patterns are locks, from their statistics and from the requests that named their keys. */
import type { PatternRow } from "../../statistics/pattern-row.ts";
import { activityOf, Tally } from "../../statistics/tally.ts";
import { SIGN } from "./intent.ts";
import type { Replay } from "./replay.ts";
import type { Touch } from "./touches.ts";

export interface LockPattern {
  readonly db: number;
  /** Null for all patterns that have no row of their own. */
  readonly pattern: string | null;
  readonly tally: Tally;
  readonly libraries: Set<string>;
  readonly touches: Touch[];
  signs: number;
}

export function lockPatterns(replay: Replay, touches: readonly Touch[]): LockPattern[] {
  const candidates = new Map<string, LockPattern>();
  const candidate = (db: number, pattern: string | null, row?: PatternRow): LockPattern => {
    const id = pattern === null ? `${db}` : `${db} ${pattern}`;
    const found = candidates.get(id) ?? {
      ...{ db, pattern, tally: row?.total() ?? new Tally() },
      ...{ libraries: new Set(), touches: [], signs: 0 },
    };
    candidates.set(id, found);
    return found;
  };
  for (const db of replay.databases) {
    for (const row of replay.rowsOf(db))
      if (activityOf(row.total()) > 0) candidate(db, row.pattern, row);
  }
  for (const touch of touches) {
    const { db, key, signs, library } = touch;
    const wasReplayed = (signs & ~SIGN.earlier) !== 0;
    const isInOthers = wasReplayed && replay.rowOf(db, key) === null && candidates.has(`${db}`);
    const found = candidate(db, isInOthers ? null : replay.patternOf(db, key));
    found.touches.push(touch);
    found.signs |= signs;
    if (library !== null) found.libraries.add(library);
  }
  return [...candidates.values()].filter(isLock);
}

function isLock({ pattern, tally, libraries, touches, signs }: LockPattern): boolean {
  const has = (sign: number): boolean => (signs & sign) !== 0;
  const endedByOwner = tally.released + tally.late;
  if (libraries.size > 0) return true;
  if (pattern === null || touches.length === 0) return endedByOwner > 0 || has(SIGN.conditional);
  // A counter is incremented, and a cache entry or a token bucket is overwritten.
  if (has(SIGN.counter) || tally.broken > endedByOwner) return false;
  return has(SIGN.conditional | SIGN.earlier) || (has(SIGN.tested) && endedByOwner > 0);
}

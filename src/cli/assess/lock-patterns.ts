/** Collects the evidence for each pattern, from its statistics and from the requests that named its keys. */
import type { Judgement } from "../../machine/script/libraries/judgement.ts";
import { judgeTraffic, SEEN } from "../../machine/script/libraries/judgement.ts";
import { activityOf, Tally } from "../../statistics/tally.ts";
import type { Replay } from "./replay.ts";
import type { Counts, Touch } from "./touches.ts";
import { addCounts, noCounts } from "./touches.ts";

export interface LockPattern {
  readonly db: number;
  /** Null for all patterns that have no row of their own. */
  readonly pattern: string | null;
  readonly tally: Tally;
  readonly libraries: ReadonlySet<string>;
  readonly touches: readonly Touch[];
  readonly judgement: Judgement;
}

interface Candidate extends Pick<LockPattern, "db" | "pattern" | "tally"> {
  readonly touches: Touch[];
}

const TOKEN: Judgement = {
  verdict: "unsure",
  reason: "a script raises them when it takes a key, as it would raise a fencing token",
};

/** Returns the patterns that are or may be locks. */
export function lockPatterns(replay: Replay, touches: readonly Touch[]): LockPattern[] {
  const candidates = new Map<string, Candidate>();
  const idOf = (db: number, pattern: string | null): string => JSON.stringify([db, pattern]);
  for (const db of replay.databases) {
    for (const row of replay.rowsOf(db)) {
      const [{ pattern }, tally] = [row, row.total()];
      if (activityOf(tally) > 0)
        candidates.set(idOf(db, pattern), { db, pattern, tally, touches: [] });
    }
  }
  for (const touch of touches) {
    const { db, key, seen } = touch;
    const wasTaken = (seen & (SEEN.conditional | SEEN.tested)) !== 0;
    const isInOthers = wasTaken && replay.rowOf(db, key) === null && candidates.has(idOf(db, null));
    const pattern = isInOthers ? null : replay.patternOf(db, key);
    const id = idOf(db, pattern);
    const found = candidates.get(id) ?? { db, pattern, tally: new Tally(), touches: [] };
    candidates.set(id, found);
    found.touches.push(touch);
  }
  const all = [...candidates.values()].map(judged);
  const hasLocks = all.some(({ judgement }) => judgement.verdict === "lock");
  return all.filter(
    ({ judgement }) => judgement.verdict !== "not-a-lock" && (judgement !== TOKEN || hasLocks),
  );
}

function judged(candidate: Candidate): LockPattern {
  const { pattern, tally, touches } = candidate;
  const libraries = new Set(touches.flatMap(({ library }) => library ?? []));
  const counts: Counts = noCounts();
  // The row of the other patterns has only keys that were taken, also if their touches have been merged into others.
  let seen: number = pattern === null ? SEEN.conditional : 0;
  for (const touch of touches) {
    seen |= touch.seen;
    addCounts(counts, touch.counts);
  }
  if (counts.reads > 0) seen |= SEEN.read;
  if (2 * counts.fills > tally.grants) seen |= SEEN.filled;
  // The state machine sees no holds in a library's counters and lasting fields.
  if (libraries.size > 0 && tally.grants === 0) {
    for (const name of ["grants", "refused", "released"] as const) tally[name] += counts[name];
  }
  // A read after the lease is a late release only where holders read before they release.
  tally.late += counts.late + (counts.checks > 0 ? counts.lateReads : 0);
  const [library = null] = libraries;
  const judgement = judgeTraffic({ library, seen, counts: tally });
  const isToken = judgement.verdict === "not-a-lock" && counts.tokens > 0;
  return { ...candidate, libraries, judgement: isToken ? TOKEN : judgement };
}

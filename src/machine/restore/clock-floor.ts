/** The token counter at which a restore or a new cluster starts on a given date [R2] [R5]. Never use it while applying an entry. */
import type { WallMillis } from "../../base/ids.ts";

/**
 * How fast a restore's first token grows with the date. The rate need only exceed a group's average write rate since the
 * last restore. A higher rate would use up the range sooner: at this one, the clock floor reaches `FLOOR_MAX` in 2045.
 */
export const TOKENS_PER_MS = 200;

/**
 * The base of the date-derived token floor. Release 0.5 computed floors up to this counter, so it is assigned to a date
 * before that release existed.
 */
export const ORIGIN_COUNTER = 2 ** 47;
const ORIGIN_MS = 1_767_225_600_000; // 2026-01-01

/** Clocks that differ by more than this are not trusted for computing the lowest safe token. */
export const CLOCK_TOLERANCE_MS = 60_000;

export function clockFloor(nowMs: WallMillis): number {
  return ORIGIN_COUNTER + Math.ceil((nowMs - ORIGIN_MS) * TOKENS_PER_MS);
}

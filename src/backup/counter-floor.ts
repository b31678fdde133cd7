/**
 * [R2] After a restore, every fencing token is larger than any that the lost cluster can have issued.
 *
 * The epoch becomes the highest one, and the counter starts at the *clock floor*: a function of the date alone, which
 * rises faster than a group issues tokens. No cluster overtakes the clock floor, so a restore starts above every
 * earlier one, whichever copies they used.
 */
import type { Millis, WallMillis } from "../base/ids.ts";
import { TOKEN_EPOCH_MAX } from "../base/limits.ts";
import { highestCounters } from "../machine/abandon/counter-mark.ts";
import { formatToken } from "../machine/locks/format-token.ts";
import {
  CLOCK_TOLERANCE_MS,
  clockFloor,
  ORIGIN_COUNTER,
  TOKENS_PER_MS,
} from "../machine/restore/clock-floor.ts";
import type { CounterFloor } from "../machine/restore/fields.ts";
import { FLOOR_MAX } from "../machine/restore/fields.ts";

/**
 * A restore skips one row id per this many tokens, because row ids have only 42 bits. New row ids only need to differ
 * from the tickets that clients still poll.
 */
const TOKENS_PER_ROW = 2 ** 7;
const ROWS_SKIPPED_MIN = 2 ** 24;

const YEAR_MS = 365.25 * 86_400_000;

export const GIVE_TOKEN =
  "Pass --tokens-above with a number that is at least the highest token that any client has received";

export interface FloorTimes {
  readonly nowMs: WallMillis;
  /** The time at which the known counters were current, or 0 if it is unknown. */
  readonly copiedMs: WallMillis;
  /** True if `copiedMs` is exact. Otherwise the counters may be much newer. */
  readonly isExact?: boolean;
}

/** Returns the floor, or an error message. `tokensAbove` is a whole token as clients see it. */
export function floorFor(
  groups: readonly CounterFloor[],
  times: FloorTimes,
  tokensAbove: bigint | null,
): CounterFloor | string {
  const known = highestCounters(groups);
  const computed = computedCounter(known.tokenCounter, times);
  if (typeof computed === "string" && tokensAbove === null) return `${computed}. ${GIVE_TOKEN}`;
  const byClock = clockFloor(times.nowMs);
  const tokenCounter = Math.max(
    typeof computed === "string" ? known.tokenCounter : computed,
    byClock <= FLOOR_MAX.tokenCounter ? byClock : 0,
    counterOf(tokensAbove ?? 0n),
  );
  if (tokenCounter > FLOOR_MAX.tokenCounter) {
    return `tokens cannot start above ${floorToken(FLOOR_MAX)}, because they must stay below 2^53`;
  }
  const jump = tokenCounter - known.tokenCounter;
  const rows = Math.max(ROWS_SKIPPED_MIN, Math.ceil(jump / TOKENS_PER_ROW));
  return {
    tokenCounter,
    nextRow: Math.min(known.nextRow + rows, FLOOR_MAX.nextRow),
    lockVersion: Math.min(known.lockVersion + Math.max(jump, rows), FLOOR_MAX.lockVersion),
  };
}

/** Returns a counter that the lost cluster cannot have reached, or the reason why none can be computed. */
function computedCounter(known: number, times: FloorTimes): number | string {
  const { nowMs, copiedMs, isExact = false } = times;
  const ageMs = copiedMs === 0 ? Infinity : nowMs - copiedMs;
  if (ageMs < 0) {
    const seconds = Math.ceil(-ageMs / 1000);
    return `the clock is ${seconds} s behind the time of the copy, so no safe token can be computed. Correct the clock if it is wrong, but do not wait for it to catch up`;
  }
  // An earlier restore may have had a slightly faster clock. Counters that were ahead keep all of their lead.
  const isAhead = known > clockFloor(isExact ? copiedMs : nowMs);
  const marginMs = isAhead ? ageMs : Math.min(ageMs, CLOCK_TOLERANCE_MS);
  if (marginMs === Infinity) {
    return "the time of the copy is unknown, and its tokens are ahead of the clock";
  }
  const counter = Math.max(clockFloor(nowMs), known + Math.ceil(marginMs * TOKENS_PER_MS));
  if (counter <= FLOOR_MAX.tokenCounter) return counter;
  return "the date is too late, or the tokens of the copy are too high, to compute a safe token below 2^53";
}

/** Returns how long the clock floor takes to reach `floor`. */
export function leadMs({ tokenCounter }: CounterFloor, nowMs: WallMillis): Millis {
  return Math.max(0, Math.ceil((tokenCounter - clockFloor(nowMs)) / TOKENS_PER_MS));
}

/**
 * Returns how long a restore from another copy may start below the tokens that follow `floor`. Those tokens rise too,
 * so this assumes that a group averages at most half the rate of the clock floor.
 */
export function catchUpMs(floor: CounterFloor, nowMs: WallMillis): Millis {
  return 2 * leadMs(floor, nowMs);
}

/** Returns the whole years for which later restores can compute a floor below 2^53. */
export function headroomYears({ tokenCounter }: CounterFloor): number {
  return Math.floor((FLOOR_MAX.tokenCounter - tokenCounter) / TOKENS_PER_MS / YEAR_MS);
}

/** Every token that is issued after the restore is larger than this one. */
export function floorToken({ tokenCounter }: CounterFloor): string {
  return formatToken(TOKEN_EPOCH_MAX, tokenCounter);
}

/** Returns the counter at which the highest epoch exceeds `token`. The epoch alone exceeds tokens of lower epochs. */
function counterOf(token: bigint): number {
  const aboveEpoch = token - (BigInt(TOKEN_EPOCH_MAX) << 48n);
  if (aboveEpoch >= 0n) return Number(aboveEpoch);
  return Math.min(Number(BigInt.asUintN(48, token)), ORIGIN_COUNTER);
}

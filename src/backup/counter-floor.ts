/**
 * [R2] After a recovery, every fencing token is larger than any that the lost cluster can have issued.
 *
 * The epoch becomes the highest one, and the counter advances with the age of the copy, faster than any cluster grants
 * locks. No constant margin is added. No cluster that descends from a copy can therefore overtake that copy's floor as
 * it grows with time, and a later restore of the same copy starts above all of their tokens.
 */
import type { Millis } from "../base/ids.ts";
import { TOKEN_EPOCH_MAX } from "../base/limits.ts";
import { formatToken } from "../machine/locks/format-token.ts";
import type { CounterFloor } from "../machine/recovery/fields.ts";
import { FLOOR_MAX } from "../machine/recovery/fields.ts";

const TOKENS_PER_SECOND = 2 ** 23;

/** Half of the counter's 48 bits. The age of a copy reaches it after 194 days. */
const AUTOMATIC_COUNTER_MAX = 2 ** 47;

/** Row ids have 42 bits, so they advance more slowly. They only need to miss the tickets that clients still poll. */
const TOKENS_PER_ROW = 2 ** 7;
const ROWS_SKIPPED_MIN = 2 ** 24;

const GIVE_TOKEN =
  "Pass --tokens-above with a number that is at least the highest token that any client has received";

/**
 * Returns the floor, or an error message. `ageMs` is null if the time of the copy is unknown, and negative if the clock
 * is behind it. `tokensAbove` is a whole token as clients see it.
 */
export function floorFor(
  groups: readonly CounterFloor[],
  ageMs: Millis | null,
  tokensAbove: bigint | null,
): CounterFloor | string {
  const highest = (name: keyof CounterFloor): number =>
    Math.max(0, ...groups.map((group) => group[name]));
  const known = highest("tokenCounter");
  const elapsed = Math.ceil((Math.max(0, ageMs ?? 0) * TOKENS_PER_SECOND) / 1000);
  const isInRange = known + elapsed <= AUTOMATIC_COUNTER_MAX;
  if (tokensAbove === null) {
    if (ageMs === null) return `the time of the copy is unknown. ${GIVE_TOKEN}`;
    if (ageMs < 0) {
      const seconds = Math.ceil(-ageMs / 1000);
      return `the clock is ${seconds} s behind the time of the copy, so no safe token can be computed. Correct this clock if it is wrong, but do not wait for it to catch up. Otherwise: ${GIVE_TOKEN}`;
    }
    if (!isInRange) {
      return `the copy is too old, or its tokens are too high, to compute a safe token within half of the range. ${GIVE_TOKEN}`;
    }
  }
  const given = counterOf(tokensAbove ?? 0n);
  const tokenCounter = Math.max(isInRange ? known + elapsed : known, given);
  if (tokenCounter > FLOOR_MAX.tokenCounter) {
    const max = formatToken(TOKEN_EPOCH_MAX, FLOOR_MAX.tokenCounter);
    return `tokens cannot start above ${max}, because they must stay below 2^53`;
  }
  const jump = tokenCounter - known;
  const rows = Math.max(ROWS_SKIPPED_MIN, Math.ceil(jump / TOKENS_PER_ROW));
  return {
    tokenCounter,
    nextRow: Math.min(highest("nextRow") + rows, FLOOR_MAX.nextRow),
    lockVersion: Math.min(highest("lockVersion") + Math.max(jump, rows), FLOOR_MAX.lockVersion),
  };
}

/** Every token that is issued after the recovery is larger than this one. */
export function floorToken({ tokenCounter }: CounterFloor): string {
  return formatToken(TOKEN_EPOCH_MAX, tokenCounter);
}

/** Returns the counter at which the highest epoch exceeds `token`. The epoch alone exceeds tokens of lower epochs. */
function counterOf(token: bigint): number {
  const aboveEpoch = token - (BigInt(TOKEN_EPOCH_MAX) << 48n);
  if (aboveEpoch >= 0n) return Number(aboveEpoch);
  return Math.min(Number(BigInt.asUintN(48, token)), AUTOMATIC_COUNTER_MAX);
}

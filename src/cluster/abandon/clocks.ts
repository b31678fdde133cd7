/** Finds the time on which the nodes agree, so that one wrong wall clock cannot move a token floor [R2]. */
import type { Millis } from "../../base/ids.ts";
import { CLOCK_TOLERANCE_MS } from "../../machine/restore/clock-floor.ts";

/**
 * Takes the offsets of the nodes' clocks from this node's clock, including its own. Returns their median, or null
 * unless most of them are close to it.
 */
export function agreedOffset(offsetsMs: readonly Millis[]): Millis | null {
  const median = [...offsetsMs].sort((a, b) => a - b)[(offsetsMs.length - 1) >> 1] ?? 0;
  const close = offsetsMs.filter((offset) => Math.abs(offset - median) <= CLOCK_TOLERANCE_MS);
  return 2 * close.length > offsetsMs.length ? median : null;
}

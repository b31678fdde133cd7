/** Ranks the errors of a period. */
import type { ClusterPoint, NamedErrorRate } from "../../trend-points.ts";

const SHOWN_MAX = 5;

/** `perSecond` is the highest rate of the period. */
export interface RankedError extends NamedErrorRate {
  readonly lastMs: number;
}

/** The most recent errors come first, and among those the most frequent. */
export function topErrors(
  points: readonly Pick<ClusterPoint, "timeMs" | "topErrors">[],
): RankedError[] {
  const errors = new Map<string, RankedError>();
  for (const point of points) {
    for (const error of point.topErrors) {
      const key = `${error.code} ${error.cause} ${error.tenant ?? ""}`;
      const perSecond = Math.max(error.perSecond, errors.get(key)?.perSecond ?? 0);
      errors.set(key, { ...error, perSecond, lastMs: point.timeMs });
    }
  }
  return [...errors.values()]
    .sort((one, other) => other.lastMs - one.lastMs || other.perSecond - one.perSecond)
    .slice(0, SHOWN_MAX);
}

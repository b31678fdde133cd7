/** Measures the distance to a node: the shortest round trip of its link's probes, because load only ever adds to one. */
import type { Millis } from "../base/ids.ts";

/** The first measurement lasts about a second, so that a busy node or agent is idle for one of its samples. */
const FIRST_SAMPLES = { count: 20, intervalMs: 50 };

/** A sample counts for one to two such periods, because a route can become longer. */
const PERIOD_MS: Millis = 300_000;

/** A difference is clear beyond this time and this share of the shorter distance. Smaller ones occur within a zone. */
const CLEAR = { ms: 0.6, share: 1 / 4 };

/** Returns how much longer than `nearMs` a distance must be to be clearly longer. */
export function marginOf(nearMs: Millis): Millis {
  return CLEAR.ms + CLEAR.share * nearMs;
}

export function isClearlyNearer(oneMs: Millis, otherMs: Millis): boolean {
  return otherMs > oneMs + marginOf(oneMs);
}

/** The order of preference does not reflect the distance of a new link yet. Skips those that seem clearly farther. */
export function firstPlausible<Each extends { readonly distance: Distance }>(
  links: readonly Each[],
  nearMs: Millis,
): Each | undefined {
  return links.find(({ distance }) => distance.isMeasured || !isClearlyNearer(nearMs, distance.ms));
}

export class Distance {
  #samples = 0;
  #probedAtMs: Millis;
  #period: { readonly sinceMs: Millis; leastMs: Millis; readonly earlierMs: Millis };

  /** The request for the link counts as the first probe. */
  constructor(nowMs: Millis) {
    this.#probedAtMs = nowMs;
    this.#period = { sinceMs: nowMs, leastMs: Infinity, earlierMs: Infinity };
  }

  /** Until the link {@link isMeasured}, this is only an upper limit. */
  get ms(): Millis {
    return Math.min(this.#period.leastMs, this.#period.earlierMs);
  }

  get isMeasured(): boolean {
    return this.#samples >= FIRST_SAMPLES.count;
  }

  needsProbe(nowMs: Millis): boolean {
    return !this.isMeasured && nowMs - this.#probedAtMs >= FIRST_SAMPLES.intervalMs;
  }

  probed(nowMs: Millis): void {
    this.#probedAtMs = nowMs;
  }

  /** A node that is not ready may be busy with its start, so its samples do not complete the measurement. */
  answered(nowMs: Millis, isReady: boolean): void {
    if (nowMs - this.#period.sinceMs >= PERIOD_MS)
      this.#period = { sinceMs: nowMs, leastMs: Infinity, earlierMs: this.#period.leastMs };
    this.#period.leastMs = Math.min(this.#period.leastMs, nowMs - this.#probedAtMs);
    if (isReady) this.#samples += 1;
  }
}

/** The search for a nearer node: which addresses need a link only to measure their distance. */
import type { Millis } from "../base/ids.ts";
import type { Distance } from "./distance.ts";
import { isClearlyNearer } from "./distance.ts";
import type { Situation } from "./target-state.ts";

/** How long the distance of an address without a link is valid. The first measurement may have met a burst of work. */
const MEASURED_MS = { once: 30_000, again: 1_800_000 };

/** The search dials this many addresses at a time. */
const SEARCH_DIALS_MAX = 2;

interface MeasuredLink {
  readonly distance: Distance;
  readonly isMeasuring: boolean;
}

/** The parts of a `Target` that the search needs. */
interface Candidate {
  readonly tier: number;
  readonly link: MeasuredLink | null;
  readonly distance: AddressDistance;
  works(nowMs: Millis): boolean;
  isPromising(nowMs: Millis): boolean;
}

/** The distance of an address, which outlasts the link that has measured it. */
export class AddressDistance {
  #ms: Millis | null = null;
  /** The links that have measured the distance since the last failure. */
  #measurements = 0;
  #validUntilMs: Millis = -Infinity;
  #isLinkMeasured = false;

  get ms(): Millis | null {
    return this.#ms;
  }

  isStale(nowMs: Millis): boolean {
    return nowMs >= this.#validUntilMs;
  }

  /** Takes the distance from the address's link. Returns true if it has changed. */
  update(link: MeasuredLink | null, hasFailed: boolean, nowMs: Millis): boolean {
    if (hasFailed) [this.#measurements, this.#validUntilMs] = [0, -Infinity];
    const [earlierMs, wasMeasured] = [this.#ms, this.#isLinkMeasured];
    this.#isLinkMeasured = link?.distance.isMeasured === true;
    if (link === null || !this.#isLinkMeasured) return false;
    if (!wasMeasured) this.#measurements += 1;
    this.#validUntilMs = nowMs + MEASURED_MS[this.#measurements > 1 ? "again" : "once"];
    this.#ms = link.distance.ms;
    return this.#ms !== earlierMs;
  }
}

/** Returns the targets that need a link. There are none if no node could be clearly nearer than a working one. */
export function searchedTargets(
  targets: readonly Candidate[],
  current: MeasuredLink | null,
  nowMs: Millis,
): Candidate[] {
  if (current?.distance.isMeasured !== true) return [];
  const preferred = targets.filter(({ tier }) => tier === targets[0]?.tier);
  const isOver = preferred.some(
    (target) => target.works(nowMs) && !isClearlyNearer(0, target.link?.distance.ms ?? Infinity),
  );
  return preferred.filter(
    ({ distance, link }) => distance.isStale(nowMs) && (!isOver || link?.isMeasuring),
  );
}

export function searchAt(
  target: Candidate,
  searched: readonly Candidate[],
  nowMs: Millis,
): Situation["search"] {
  if (!searched.includes(target)) return "none";
  const dials = searched.filter((other) => other.isPromising(nowMs)).length;
  return dials < SEARCH_DIALS_MAX ? "due" : "queued";
}

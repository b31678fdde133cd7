/** Decides when an agent leaves a working node for one that it prefers. The delays keep it from flapping. */
import type { Millis } from "../base/ids.ts";
import { firstPlausible, isClearlyNearer } from "./distance.ts";
import type { NodeLink, LinkedStream } from "./link.ts";

/** The preferred node must first work for a random time in this range, so that its agents do not all arrive at once. */
const DELAY_MS = { least: 10_000, most: { nearer: 20_000, equal: 60_000 } };

/** For this long after its first choice, an agent takes a nearer node at once, unless that link has failed it. */
const START_MS: Millis = 10_000;

/** A switch is work for both nodes, so it waits until no node has been busy for this long. */
const QUIET_MS: Millis = 3_000;

export class Return<Each extends Pick<NodeLink<LinkedStream>, "distance" | "busyUntilMs">> {
  /** The delays begin with the first stream or fault. Until then, a switch disturbs nothing and undoes no other. */
  hasDelays = false;
  readonly #random: () => number;
  /** The current link, and those that the agent has left because of a fault. */
  readonly #used = new WeakSet<Each>();
  #startedAtMs: Millis | null = null;
  /** The link that the agent uses unless a fault has made it leave. */
  #expected: Each | null = null;
  #preferred: { readonly link: Each; readonly sinceMs: Millis; readonly share: number } | null =
    null;

  constructor(random: () => number) {
    this.#random = random;
  }

  /**
   * Returns the switch that is due, or null. Call it on every tick, with the working links in the order of preference.
   */
  due(
    current: Each | null,
    working: readonly Each[],
    nowMs: Millis,
  ): { readonly link: Each; readonly reason: string } | null {
    const earlier = this.#preferred;
    this.#preferred = null;
    if (current === null) return null;
    this.#startedAtMs ??= nowMs;
    this.#used.add(current);
    if (current !== (this.#expected ?? current)) this.hasDelays = true;
    this.#expected = current;
    const here = current.distance;
    const link = firstPlausible(working, here.ms);
    if (link === undefined || link === current) return null;
    this.#preferred =
      earlier?.link === link ? earlier : { link, sinceMs: nowMs, share: this.#random() };
    const there = link.distance;
    const isNearer = here.isMeasured && there.isMeasured && isClearlyNearer(there.ms, here.ms);
    const isStart = nowMs - this.#startedAtMs < START_MS && !this.#used.has(link);
    const { least, most } = DELAY_MS;
    const { sinceMs, share } = this.#preferred;
    const delayMs = least + share * (most[isNearer ? "nearer" : "equal"] - least);
    if (this.hasDelays && !(isNearer && isStart) && nowMs - sinceMs < delayMs) return null;
    const isBusy = ({ busyUntilMs }: Each): boolean => nowMs - busyUntilMs < QUIET_MS;
    if (this.hasDelays && working.some(isBusy)) return null;
    this.#used.delete(current);
    this.#expected = link;
    return { link, reason: isNearer ? "that node is nearer" : "agents spread over the nodes" };
  }
}

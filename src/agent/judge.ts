/**
 * Decides when streams should leave a link. An overloaded node looks like a frozen one, so a link is left only for one
 * that does better at the same time. Each false alarm makes the agent more patient, and so does a node's report that it
 * is busy, because a switch would add the unanswered commands to the cluster's work a second time.
 */
import type { Millis } from "../base/ids.ts";
import type { NodeLink, LinkedStream } from "./link.ts";

type AnyLink = Pick<
  NodeLink<LinkedStream>,
  "status" | "silentMs" | "heardAtMs" | "probedAtMs" | "roundTripMs" | "busyUntilMs" | "observedMs"
>;

/** How long a node may be silent, or wait for its leaders, in addition to a few round trips. */
const PATIENCE_MS: Millis = 200;
const PATIENCE_ROUND_TRIPS = 4;
const PATIENCE_FACTOR_MAX = 8;

/** The patience with a busy node. Redisson gives up on a request after three seconds. */
const BUSY_PATIENCE_MS: Millis = 2_000;

/** A switch was a false alarm if its link works again within this time. */
const FALSE_ALARM_MS: Millis = 1_000;

/** The patience is halved after this long without a false alarm. */
const CALM_MS: Millis = 30_000;

/**
 * After an election, the nodes find the new leader at different times, above all if one is busy. A shorter lead is no
 * reason to switch.
 */
const LEAD_MS = { usual: 75, busy: 1_000 };

export type Trouble = "silent" | "stalled" | "unready";

export const TROUBLE_TEXTS: Readonly<Record<Trouble, string>> = {
  silent: "it did not respond",
  stalled: "it did not reach its leaders",
  unready: "it is not ready",
};

export class Judge {
  #factor = 1;
  #changedAtMs: Millis = 0;
  /** The link that was last left, until it is known whether that was a false alarm. */
  #suspect: { readonly link: AnyLink; readonly untilMs: Millis } | null = null;
  /** For each link in trouble, the time since which another has been doing better. */
  readonly #behindSinceMs = new WeakMap<AnyLink, Millis>();

  /** True while the judge needs frequent probes to recognise a false alarm. */
  get hasSuspect(): boolean {
    return this.#suspect !== null;
  }

  troubleOf(link: AnyLink, nowMs: Millis, busyUntilMs = link.busyUntilMs): Trouble | null {
    const usualMs = this.#patienceMs(link);
    const isBusy = nowMs - busyUntilMs < usualMs;
    const patienceMs = isBusy ? Math.max(usualMs, BUSY_PATIENCE_MS) : usualMs;
    if (link.silentMs(nowMs) >= patienceMs) return "silent";
    if (link.status?.state === "unready") return "unready";
    return (link.status?.stalledMs ?? 0) >= patienceMs ? "stalled" : null;
  }

  /** True if the link's node is ready, and clearly responds. It may be waiting for an election. */
  responds(link: AnyLink, nowMs: Millis): boolean {
    return link.status?.state === "ready" && link.silentMs(nowMs) < this.#patienceMs(link) / 2;
  }

  works(link: AnyLink, nowMs: Millis): boolean {
    return this.responds(link, nowMs) && (link.status?.stalledMs ?? 0) < this.#patienceMs(link) / 2;
  }

  /** Returns the link to which the streams of `link` should switch now, or null. Call it on every tick. */
  better<Other extends AnyLink>(
    link: AnyLink,
    others: readonly Other[],
    nowMs: Millis,
  ): Other | null {
    const trouble = this.troubleOf(link, nowMs);
    // Only a node that has answered since the trouble began shows that the agent's own network works.
    const heard = others.filter(
      (other) => trouble !== "silent" || other.heardAtMs > link.probedAtMs,
    );
    // A node checks its leaders only while it has links, so a new link cannot report a long wait yet.
    const isProven = (other: AnyLink): boolean =>
      this.works(other, nowMs) && other.observedMs >= this.#patienceMs(other) / 2;
    const working = trouble === null ? undefined : heard.find(isProven);
    if (trouble === "silent")
      return working ?? heard.find((other) => this.responds(other, nowMs)) ?? null;
    // A busy node may be the leader for which the link's node is waiting.
    const busyUntilMs = Math.max(...[link, ...others].map((each) => each.busyUntilMs));
    if (working === undefined || this.troubleOf(link, nowMs, busyUntilMs) === null) {
      this.#behindSinceMs.delete(link);
      return null;
    }
    const sinceMs = this.#behindSinceMs.get(link) ?? nowMs;
    this.#behindSinceMs.set(link, sinceMs);
    const isBusy = nowMs - busyUntilMs < this.#patienceMs(link);
    return link.heardAtMs - sinceMs >= LEAD_MS[isBusy ? "busy" : "usual"] ? working : null;
  }

  left(link: AnyLink, nowMs: Millis): void {
    // The previous switch has not helped.
    if (this.#suspect !== null) this.#doublePatience(nowMs);
    this.#suspect = { link, untilMs: nowMs + FALSE_ALARM_MS };
  }

  tick(nowMs: Millis): void {
    const suspect = this.#suspect;
    if (suspect !== null && nowMs > suspect.untilMs) this.#suspect = null;
    else if (suspect !== null && this.works(suspect.link, nowMs)) {
      this.#suspect = null;
      this.#doublePatience(nowMs);
    }
    if (this.#factor === 1 || nowMs - this.#changedAtMs < CALM_MS) return;
    this.#factor /= 2;
    this.#changedAtMs = nowMs;
  }

  #doublePatience(nowMs: Millis): void {
    this.#factor = Math.min(2 * this.#factor, PATIENCE_FACTOR_MAX);
    this.#changedAtMs = nowMs;
  }

  #patienceMs({ roundTripMs }: AnyLink): Millis {
    return this.#factor * PATIENCE_MS + PATIENCE_ROUND_TRIPS * roundTripMs;
  }
}

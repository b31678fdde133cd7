/**
 * Decides when one link is probed, and how long its node has been silent. While heartbeats arrive, probes are rare: a
 * node sends heartbeats in batches, whereas each probe wakes it up.
 */
import type { Millis } from "../base/ids.ts";
import { HEARTBEAT_MS, LATE_MS } from "./frames.ts";

/** The intervals of probes while heartbeats are missing. */
const PROBE_MS = { watched: 90, other: 1_000 };

/** With heartbeats, the interval doubles up to this one. Probes still measure the round trip, and keep the link open. */
const PROBE_MS_MAX: Millis = 10_000;

/** The agent's timer notices a missing heartbeat within this time. A longer delay is a pause of the agent itself. */
const NOTICED_MS: Millis = 150;

export class ProbePace {
  /** When the latest probe was sent. The request for the link counts as the first one. */
  probedAtMs: Millis;
  isProbeOpen = true;
  #isWatched = false;
  readonly #dialledAtMs: Millis;
  #silentSinceMs: Millis;
  /** When the latest heartbeat arrived, or null before the first. */
  #beatAtMs: Millis | null = null;

  constructor(nowMs: Millis) {
    this.probedAtMs = nowMs;
    this.#dialledAtMs = nowMs;
    this.#silentSinceMs = nowMs;
  }

  get isWatched(): boolean {
    return this.#isWatched;
  }

  watch(isWatched: boolean, nowMs: Millis): void {
    this.#isWatched = isWatched;
    // The node has not learnt of the shorter interval yet.
    if (isWatched && this.#beatAtMs !== null) this.#beatAtMs = nowMs;
  }

  silentMs(nowMs: Millis): Millis {
    return this.isProbeOpen ? nowMs - this.#silentSinceMs : 0;
  }

  /** True if the link needs a probe although nothing is late. */
  isDue(nowMs: Millis): boolean {
    const pace = this.#isWatched ? "watched" : "other";
    const waitedMs = nowMs - this.probedAtMs;
    if (waitedMs < PROBE_MS[pace]) return false;
    if (nowMs - (this.#beatAtMs ?? -Infinity) >= HEARTBEAT_MS[pace] + LATE_MS) return true;
    return waitedMs >= Math.min(PROBE_MS_MAX, this.probedAtMs - this.#dialledAtMs);
  }

  probed(nowMs: Millis): void {
    // The silence of a watched link has begun when its heartbeat was due.
    const dueAtMs = this.#isWatched ? (this.#beatAtMs ?? nowMs) + HEARTBEAT_MS.watched : nowMs;
    const isMissed = dueAtMs < nowMs && dueAtMs > this.#silentSinceMs;
    this.#silentSinceMs = isMissed ? Math.max(dueAtMs, nowMs - NOTICED_MS) : nowMs;
    this.probedAtMs = nowMs;
    this.isProbeOpen = true;
  }

  /** A heartbeat does not excuse an unanswered probe, because the link may work in one direction only. */
  heartbeatCame(nowMs: Millis): void {
    this.#beatAtMs = nowMs;
    this.#silentSinceMs = Math.max(this.#silentSinceMs, this.probedAtMs);
  }

  /** Call this for any bytes other than heartbeats. */
  outputCame(nowMs: Millis): void {
    this.#silentSinceMs = nowMs;
  }
}

/**
 * Makes a cluster without a majority look like a stopped Redis. Libraries repeat a release after a disconnection, but
 * not after `CLUSTERDOWN`, and a node without a leader still answers `PING`. During an outage, the agent therefore
 * sends no new input. A request waits for the cluster, and its connection closes if that does not return in time.
 */
import type { Millis } from "../base/ids.ts";
import { AGENT_OUTAGE_MS, AGENT_PATIENCE_MS } from "../base/limits.ts";
import type { NodeLink } from "./link.ts";
import type { Stream } from "./stream.ts";

export const OUTAGE_TEXT =
  "no reachable node has a leader, so a majority of the nodes is down or cut off";

/** The status of a node that has been silent for this long is outdated. */
const SILENT_MS: Millis = 1_000;

/** A request that was sent this long before the nodes stalled is a blocking one, and keeps its place in the queue. */
const BLOCKING_MS: Millis = 400;

/** A node that resumes after a pause reports its earlier readiness for a moment. */
const STABLE_MS: Millis = 300;

/** The time in which nodes with the default timings report an outage. A later report does not extend a request's wait. */
const NOTICE_MS: Millis = 3_000;

export class Outage {
  isActive = false;
  /** When an outage last ended because a link could serve again. */
  recoveredAtMs: Millis = -Infinity;
  /** Since when a link can serve requests, or Infinity. */
  #servedSinceMs: Millis = Infinity;
  /** When the agent last had a link, and one that was not silent. */
  #linkedAtMs: Millis = -Infinity;
  #heardAtMs: Millis = -Infinity;
  /** When a node last reached its leaders. */
  #workedAtMs: Millis = -Infinity;

  /**
   * Returns true if the outage begins or ends. Only a node's report begins it, so that a delay alone closes nothing. It
   * outlasts a link fault, which says nothing about the majority.
   */
  update(open: readonly NodeLink<Stream>[], nowMs: Millis): boolean {
    const heard = open.filter((link) => link.silentMs(nowMs) < SILENT_MS);
    if (open.length > 0) this.#linkedAtMs = nowMs;
    if (heard.length > 0) this.#heardAtMs = nowMs;
    for (const { status, heardAtMs } of heard) {
      if (status?.state === "ready")
        this.#workedAtMs = Math.max(this.#workedAtMs, heardAtMs - status.stalledMs);
    }
    const isServed = heard.some((link) => link.canServe(nowMs));
    this.#servedSinceMs = isServed ? Math.min(this.#servedSinceMs, nowMs) : Infinity;
    if (!this.isActive) {
      this.isActive = !isServed && heard.some(({ isLeaderless }) => isLeaderless);
      return this.isActive;
    }
    if (nowMs - this.#servedSinceMs >= STABLE_MS) this.recoveredAtMs = nowMs;
    else if (nowMs - this.#linkedAtMs < AGENT_PATIENCE_MS) return false;
    this.isActive = false;
    return true;
  }

  /** Ends the waits that are over. `delayed` has the streams that wait for the cluster, each with the time since when. */
  endWaits(delayed: Map<Stream, Millis>, open: readonly NodeLink<Stream>[], nowMs: Millis): void {
    const link = open.find((one) => one.isLeaderless && one.silentMs(nowMs) < SILENT_MS);
    const isCutOff = nowMs - this.#heardAtMs >= SILENT_MS;
    for (const [stream, sinceMs] of delayed) {
      const startMs = Math.min(sinceMs, this.#latestStartMs(stream));
      const waitedMs = nowMs - startMs;
      delayed.set(stream, startMs);
      if (stream.isDiagnostic && link !== undefined) {
        delayed.delete(stream);
        stream.continueOn(link);
      } else if (stream.hasClientLeft) stream.close(null);
      else if (waitedMs < AGENT_OUTAGE_MS) continue;
      else if (!stream.isInDoubt || (stream.link === null && isCutOff)) stream.close(OUTAGE_TEXT);
      // After a disconnection, a library would resend these commands as new ones. A node answers them with UNKNOWN.
      else if (stream.link === null && link !== undefined) stream.attach(link);
      // A blocking or incomplete command gets no such reply, and must not delay later ones for ever.
      else if (waitedMs >= 2 * AGENT_OUTAGE_MS && (stream.link === null || stream.hasUnsentInput))
        stream.close(OUTAGE_TEXT);
    }
  }

  /** The time that a request has spent on links counts too, unless it was blocking while the cluster worked. */
  #latestStartMs({ hasRequests, progressAtMs }: Stream): Millis {
    const isStalled = hasRequests && progressAtMs >= this.#workedAtMs - BLOCKING_MS;
    return isStalled ? progressAtMs + NOTICE_MS : Infinity;
  }
}

/** Returns the streams that should leave their nodes when an outage begins, before their requests time out there. */
export function stalledStreams(open: readonly NodeLink<Stream>[], nowMs: Millis): Stream[] {
  const stalledMs = Math.max(
    ...open.map((link) => link.silentMs(nowMs) + (link.status?.stalledMs ?? 0)),
  );
  return open
    .flatMap(({ streams }) => [...streams.values()])
    .filter(
      ({ hasRequests, isResumable, isDiagnostic, progressAtMs }) =>
        hasRequests &&
        isResumable &&
        !isDiagnostic &&
        nowMs - progressAtMs <= stalledMs + BLOCKING_MS,
    );
}

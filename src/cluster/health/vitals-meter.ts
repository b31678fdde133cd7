/** Measures how fast this node gets its work done. It makes no judgement, and adds no work to a request. */
import type { GroupId, LogIndex, Millis, NodeId } from "../../base/ids.ts";
import type { HealthReport, Vitals } from "../../group/health-report.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import type { NodeContext } from "../../router/node-context.ts";

/** The average usage follows a change this much faster than the stall time, which the same work may cause. */
const USAGE_SPEED = 3;

/** The measurements that need other parts of the node. */
export interface HealthSources {
  readonly disk: { readonly commitMs: Millis; commitNow(): void };
  /** The CPU time that the process has used. */
  cpuMs(): Millis;
  /** How long the oldest forwarded request has waited for its reply. */
  forwardWaitMs(): Millis;
  isCutOffFromLeader(): boolean;
}

/** The round trip to a peer. */
export interface Link {
  readonly node: NodeId;
  readonly ms: Millis;
}

/** A log index that a replica lacked at `sinceMs`. `previousMs` is the time that it needed for the mark before. */
interface LagMark {
  readonly index: LogIndex;
  readonly sinceMs: Millis;
  readonly previousMs: Millis;
}

export class VitalsMeter {
  /** True if a replica had not applied at the latest sample what was committed at the one before. */
  hasBacklog = false;
  /** The percentage of a core that the process has recently used. */
  usedPercent = 0;
  readonly #context: NodeContext;
  readonly #sources: HealthSources;
  readonly #reportMs: Millis;
  #marks = new Map<GroupId, LagMark>();
  #chosenIndexes = new Map<GroupId, LogIndex>();
  #last: { readonly tick: number; readonly cpuMs: Millis } | null = null;
  #lastTick = { atMs: 0, cpuMs: 0 };
  #stalledPercent = 0;
  #sampledMs: Millis = 0;

  constructor(context: NodeContext, sources: HealthSources, reportMs: Millis) {
    this.#reportMs = reportMs;
    this.#context = context;
    this.#sources = sources;
  }

  /** `weight`, from 0 to 1, is the share of this sample in the average stall time. */
  sample(nowMs: Millis, elapsedMs: Millis, weight: number): Vitals {
    this.#sampledMs = nowMs;
    this.#sampleBacklog();
    const { stalled, used } = this.#cpuPercentsSince(elapsedMs);
    this.#stalledPercent += weight * (stalled - this.#stalledPercent);
    this.usedPercent += Math.min(1, USAGE_SPEED * weight) * (used - this.usedPercent);
    return {
      disk: this.#sources.disk.commitMs,
      cpu: this.#stalledPercent,
      link: this.linkMsFor(this.#context.self),
      lag: this.#lagMs(nowMs),
    };
  }

  /**
   * The `link` with which `reader` compares its own. A wait for the reader's report counts only if this node needs the
   * reader for a majority. The reader would otherwise take its own delay for a sign that this node is equally slow.
   */
  linkMsFor(reader: NodeId): Millis {
    const links = this.links();
    const toMajority = links.slice(0, Math.floor(this.#context.members.length / 2));
    const others = links.filter(({ node }) => node !== reader);
    return Math.max(toMajority.at(-1)?.ms ?? 0, ...others.map(({ node }) => this.#overdueMs(node)));
  }

  /** Lists the measured links, fastest first. Reports share a connection with requests, so this includes queueing. */
  links(): Link[] {
    const { members, reports, boot } = this.#context;
    const links: Link[] = [];
    for (const { id } of members) {
      const report = reports.of(id);
      if (report?.health?.echoedBoot === boot)
        links.push({
          node: id,
          ms: Math.max(this.#overdueMs(id), report.atMs - report.health.echoedMs),
        });
    }
    return links.sort((one, other) => one.ms - other.ms);
  }

  /** Returns how long the node's own work has delayed this tick. Call it once per tick. */
  busyDelayMs(nowMs: Millis): Millis {
    const { atMs, cpuMs } = this.#lastTick;
    this.#lastTick = { atMs: nowMs, cpuMs: this.#sources.cpuMs() };
    const lateMs = nowMs - atMs - this.#context.timings.tickMs;
    return Math.max(0, Math.min(lateMs, this.#lastTick.cpuMs - cpuMs));
  }

  timestampsFor(peer: NodeId): Omit<HealthReport, keyof Vitals | "state"> {
    const { reports, boot, clock } = this.#context;
    const sentMs = clock.monotonicMs();
    const last = reports.of(peer)?.health ?? null;
    const echoedMs = last === null ? 0 : last.sentMs + reports.ageMs(peer, sentMs);
    return { boot, sentMs, echoedBoot: last?.boot ?? 0, echoedMs };
  }

  /**
   * The age of a leader's last report if the next one is overdue, and otherwise 0. A round trip is known only at its end,
   * which a long queue delays. If the leader itself is late, all its followers measure the same, and none stands out.
   */
  #overdueMs(node: NodeId): Millis {
    const { reports, groups } = this.#context;
    const ageMs = reports.ageMs(node, this.#sampledMs);
    return ageMs > 2 * this.#reportMs && groups.some(({ summary }) => summary.leader === node)
      ? ageMs
      : 0;
  }

  /** Ticks that are late because of the node's own work do not count: that work would delay any other node too. */
  #cpuPercentsSince(elapsedMs: Millis): { readonly stalled: number; readonly used: number } {
    const { tick, timings } = this.#context;
    const last = this.#last;
    const cpuMs = this.#sources.cpuMs();
    this.#last = { tick, cpuMs };
    if (last === null) return { stalled: 0, used: 0 };
    const lateMs = elapsedMs - (tick - last.tick) * timings.tickMs;
    const used = (100 * (cpuMs - last.cpuMs)) / elapsedMs;
    return { stalled: Math.max(0, (100 * lateMs) / elapsedMs - used), used };
  }

  #sampleBacklog(): void {
    const active = this.#context.hosted.filter(({ agreement }) => !agreement.isQuarantined);
    const before = this.#chosenIndexes;
    this.hasBacklog = active.some(
      ({ id, summary }) => summary.appliedIndex < (before.get(id) ?? 0),
    );
    this.#chosenIndexes = new Map(active.map(({ id, summary }) => [id, summary.chosenIndex]));
  }

  #lagMs(nowMs: Millis): Millis {
    const before = this.#marks;
    this.#marks = new Map();
    let lagMs = 0;
    for (const { id, summary, progress } of this.#context.hosted.filter((one) => this.#lags(one))) {
      let mark = before.get(id);
      if (mark === undefined || summary.chosenIndex >= mark.index) {
        const index = summary.chosenIndex + progress.missingEntries;
        mark = { index, sinceMs: nowMs, previousMs: nowMs - (mark?.sinceMs ?? nowMs) };
      }
      this.#marks.set(id, mark);
      lagMs = Math.max(lagMs, mark.previousMs, nowMs - mark.sinceMs);
    }
    return lagMs;
  }

  /** A replica that moves here, or that applies an expensive entry like all others, says nothing about the node. */
  #lags({ summary, progress, agreement }: HostedGroup): boolean {
    if (progress.missingEntries === 0 || summary.leaderless || agreement.isQuarantined)
      return false;
    const votes = summary.members.some(({ id, voter }) => voter && id === this.#context.self);
    return votes && summary.isMidEntry !== true;
  }
}

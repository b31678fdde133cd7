/** Judges the health of this node, for leadership, routing and diagnosis. `README.md` states the rules. */
import type { Degradation, HealthCause } from "../../admin/health.ts";
import { describeDegradation, HEALTH_CAUSES } from "../../admin/health.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { HealthReport, Vitals } from "../../group/health-report.ts";
import { preferenceOf } from "../../machine/cluster/leader-preference.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { Probation } from "./probation.ts";
import { Sustained } from "./sustained.ts";
import type { HealthSources } from "./vitals-meter.ts";
import { VitalsMeter } from "./vitals-meter.ts";

/** Lower values are never a fault. The one for links is above the round trip between any two cloud regions. */
const NORMAL_MAX: Vitals = { disk: 100, cpu: 20, link: 500, lag: 1_000 };

/** A value is a fault only if it is this many times that of a majority of the nodes. */
const OUTLIER_FACTOR = 4;

/** A node that uses this percentage of a core may only have reached a CPU quota, as the next leader would. */
const WORKING_PERCENT = 20;

/** One sample covers at most this share of `healthMs`, so that a single pause changes nothing. */
const SAMPLE_SHARE_MAX = 1 / 4;

/** Requests are about to fail once they need this share of the request timeout. */
const OVERDUE_SHARE = 0.8;

/** A node reports to its peers on every fifth run of the policies, which is about once per second. */
export const POLICY_RUNS_PER_REPORT = 5;

/** A node whose own work delays its ticks reports after this many intervals. Its peers would otherwise blame their links. */
const BUSY_REPORTS = 1.25;

/** After this many report intervals without any message, the node is isolated. */
const ISOLATED_REPORTS = 1.5;

export class NodeHealth {
  /** Set it when a peer's message arrives. */
  hasHeard = false;
  /** True while new requests must be refused, because they would time out here and succeed on another node. */
  refusesRequests = false;
  readonly #context: NodeContext;
  readonly #sources: HealthSources;
  readonly #meter: VitalsMeter;
  readonly #probation: Probation;
  readonly #causes: readonly { readonly cause: HealthCause; readonly fault: Sustained }[];
  readonly #details = new Map<HealthCause, string>();
  readonly #cannotFollow: Sustained;
  readonly #diskHangs: Sustained;
  #vitals: Vitals = { disk: 0, cpu: 0, link: 0, lag: 0 };
  #degradation: Degradation | null = null;
  #sampledMs: Millis | null = null;
  #probedMs: Millis = 0;
  /** Infinity until a peer has been heard: a node that starts first has no fault. */
  #isolatedFromMs: Millis = Infinity;
  #overdueMs: Millis = -Infinity;
  #preferenceVersion = 0;

  constructor(context: NodeContext, sources: HealthSources) {
    const { healthMs, steadyMs } = context.timings;
    this.#context = context;
    this.#sources = sources;
    this.#meter = new VitalsMeter(context, sources, this.#reportMs);
    this.#probation = new Probation(steadyMs);
    this.#causes = HEALTH_CAUSES.map((cause) => ({ cause, fault: new Sustained(healthMs) }));
    this.#cannotFollow = new Sustained(healthMs);
    this.#diskHangs = new Sustained(healthMs);
  }

  /** Null unless this node is much slower than a majority of the cluster. */
  get degradation(): Degradation | null {
    return this.#degradation;
  }

  /** The reason why clients should use another node, or null. */
  get unreadiness(): string | null {
    const found = this.#degradation;
    return found?.isReady === false ? describeDegradation(this.#context.self, found) : null;
  }

  /** The number of recent losses of contact if there were several and they still delay handbacks. Otherwise 0. */
  get repeatedOutages(): number {
    const { outages } = this.#probation;
    return outages > 1 && !this.#probation.isOver(this.#context.clock.monotonicMs()) ? outages : 0;
  }

  reportFor(peer: NodeId): HealthReport {
    const timestamps = this.#meter.timestampsFor(peer);
    // A leader sees only which entries its followers have, but its successor must apply them all before it serves.
    const mayLead =
      !this.#context.isStopping &&
      !this.#meter.hasBacklog &&
      this.#probation.isOver(timestamps.sentMs);
    const undegraded = mayLead ? "healthy" : "probation";
    const state = this.#degradation === null ? undegraded : "degraded";
    return { state, ...this.#vitals, link: this.#meter.linkMsFor(peer), ...timestamps };
  }

  /** Call this on every tick, with the time of this node's last report. Returns true if the peers need a report at once. */
  tick(reportedMs: Millis): boolean {
    const nowMs = this.#context.clock.monotonicMs();
    const busyMs = this.#meter.busyDelayMs(nowMs);
    // A node cannot hear its peers while it computes.
    this.#isolatedFromMs += busyMs;
    const isReportLate = busyMs > 0 && nowMs - reportedMs > BUSY_REPORTS * this.#reportMs;
    return this.#update(nowMs) || isReportLate;
  }

  /** Returns true if the judgement has changed. */
  #update(nowMs: Millis): boolean {
    const { timings, onEvent } = this.#context;
    const wasHealthy = this.#probation.isOver(nowMs);
    this.#updateProbation(nowMs);
    // Reports that were queued during an outage arrive after it, and must not be the last word.
    if (wasHealthy && this.#degradation === null && !this.#probation.isOver(nowMs)) return true;
    this.#sampledMs ??= nowMs;
    const elapsedMs = nowMs - this.#sampledMs;
    if (elapsedMs < timings.policyMs) return false;
    this.#sampledMs = nowMs;
    const sampleMs = Math.min(elapsedMs, SAMPLE_SHARE_MAX * timings.healthMs);
    this.#vitals = this.#meter.sample(nowMs, elapsedMs, sampleMs / timings.healthMs);
    this.#logHangingDisk(sampleMs);
    const before = this.#degradation;
    const degradation = this.#judge(nowMs, sampleMs);
    this.#degradation = degradation;
    this.refusesRequests = degradation?.isReady === false && this.#isOverdue(nowMs);
    if (before?.cause === degradation?.cause && before?.isReady === degradation?.isReady)
      return false;
    onEvent({ kind: "health", node: this.#context.self, degradation });
    return true;
  }

  #judge(nowMs: Millis, sampleMs: Millis): Degradation | null {
    const { timings } = this.#context;
    const peers = this.#peers();
    const own = { ...this.#vitals, link: Math.max(this.#vitals.link, this.#leaderLinkMs()) };
    // A blocked disk stops the log too. If most disks are blocked, that is no reason to shed this node.
    if (own.disk > timings.diskPatienceMs) own.lag = 0;
    // A round trip includes this node's waits for a CPU.
    const isLinkMeasurable = own.cpu <= NORMAL_MAX.cpu;
    const isCutOff = this.#sources.isCutOffFromLeader();
    const isOutlier = (cause: HealthCause): boolean =>
      own[cause] > NORMAL_MAX[cause] &&
      (cause !== "cpu" || this.#meter.usedPercent < WORKING_PERCENT) &&
      this.#holdsForMajorities((peer) => OUTLIER_FACTOR * peer[cause] < own[cause]);
    for (const { cause, fault } of this.#causes) {
      const isFaulty =
        cause === "link" ? isCutOff || (isLinkMeasurable && isOutlier(cause)) : isOutlier(cause);
      if (isFaulty) this.#details.set(cause, this.#describe(cause, own));
      fault.add(isFaulty, sampleMs);
    }
    this.#probeDisk(isOutlier("disk"), nowMs);
    const isLate = own.disk > timings.diskPatienceMs || own.link > timings.requestTimeoutMs / 2;
    this.#cannotFollow.add(isLate || isCutOff || isOutlier("lag"), sampleMs);
    // Forwarding needs no disk and little CPU. Over a good link, a request waits for the leader, as on any other node.
    const isOwnWait = this.#causes.some(
      ({ cause, fault }) => (cause === "link" || cause === "lag") && fault.isOn && isOutlier(cause),
    );
    const waitMs = isOwnWait ? Math.max(own.link, this.#sources.forwardWaitMs()) : 0;
    if (waitMs > OVERDUE_SHARE * timings.requestTimeoutMs) this.#overdueMs = nowMs;

    const cause = this.#causes.find(({ fault }) => fault.isOn)?.cause;
    if (cause === undefined) return null;
    const canServe = !this.#cannotFollow.isOn && !this.#isOverdue(nowMs);
    // A leader's slow links degrade its followers too, and delay the news of their recovery.
    const areReportsOld = (this.#meter.links()[0]?.ms ?? 0) > timings.requestTimeoutMs / 2;
    const hasAlternative =
      peers.some(({ state }) => state !== "degraded") || (areReportsOld && this.#isOverdue(nowMs));
    return { cause, detail: this.#details.get(cause) ?? "", isReady: canServe || !hasAlternative };
  }

  /** With placement, idle nodes can be a majority of the cluster, so the other hosts of each busy group must agree too. */
  #holdsForMajorities(isFaster: (peer: Vitals) => boolean): boolean {
    const { members, hosted, reports, self } = this.#context;
    const hostLists = hosted
      .filter(({ summary }) => summary.slots.size > 0)
      .map(({ summary }) => summary.members.filter(({ voter }) => voter))
      .filter((voters) => voters.some(({ id }) => id === self));
    return [members, ...hostLists].every((nodes) => {
      const known = nodes.flatMap(({ id }) => reports.of(id)?.health ?? []);
      return 2 * known.filter(isFaster).length > nodes.length;
    });
  }

  /** The evidence is kept for a while, because a node that refuses requests gets no more of it. */
  #isOverdue(nowMs: Millis): boolean {
    return nowMs - this.#overdueMs < this.#context.timings.healthMs;
  }

  /** An old report counts, because a slow link delays the next one. A silent peer loses its link, and its report. */
  #peers(): HealthReport[] {
    const { members, reports } = this.#context;
    return members.flatMap(({ id }) => reports.of(id)?.health ?? []);
  }

  /** The longest round trip to a leader. A leader that is slow to reach for all nodes is itself at fault. */
  #leaderLinkMs(): Millis {
    const { groups, reports } = this.#context;
    const slowest = this.#meter
      .links()
      .filter(({ node, ms }) => OUTLIER_FACTOR * (reports.of(node)?.health?.link ?? ms) < ms)
      .findLast(({ node }) => groups.some(({ summary }) => summary.leader === node));
    return slowest?.ms ?? 0;
  }

  #describe(cause: HealthCause, vitals: Vitals): string {
    const value = Math.round(vitals[cause]);
    switch (cause) {
      case "disk":
        return value === Infinity
          ? "its disk does not accept writes"
          : `its disk needs ${value} ms for an fsync`;
      case "cpu":
        return `it waits for a CPU ${value}% of the time`;
      case "link":
        if (this.#sources.isCutOffFromLeader())
          return "it cannot reach a leader that other nodes reach";
        return this.#meter
          .links()
          .filter(({ ms }) => ms > NORMAL_MAX.link)
          .map(
            ({ node, ms }) => `its link to node ${node} has a round trip of ${Math.round(ms)} ms`,
          )
          .join(", and ");
      case "lag":
        return `it is at least ${value} ms behind the log, and still catching up`;
    }
  }

  /** Without a commit, an idle node would never find out that its disk has recovered. */
  #probeDisk(isSuspect: boolean, nowMs: Millis): void {
    if (isSuspect && nowMs - this.#probedMs < this.#reportMs) return;
    this.#probedMs = nowMs;
    if (isSuspect) this.#sources.disk.commitNow();
  }

  /** A failed write is logged with its error. A hanging one has none, and may affect all nodes alike. */
  #logHangingDisk(sampleMs: Millis): void {
    const hung = this.#diskHangs.isOn;
    const isHanging = this.#vitals.disk !== Infinity && this.#context.diskFailure !== "";
    if (this.#diskHangs.add(isHanging, sampleMs) !== hung)
      this.#context.onEvent({ kind: "disk-stall", isOver: hung });
  }

  #updateProbation(nowMs: Millis): void {
    const { routes, hosted, self, onEvent } = this.#context;
    const { version } = preferenceOf(routes.map);
    if (version !== this.#preferenceVersion) this.#probation.reset();
    this.#preferenceVersion = version;
    const { outages } = this.#probation;
    const isolation = nowMs > this.#isolatedFromMs ? "isolated" : null;
    this.#probation.update(this.#degradation === null ? isolation : "degraded", nowMs);
    if (this.repeatedOutages > outages)
      onEvent({ kind: "outages", node: self, count: this.repeatedOutages });
    // With fewer than three nodes, silence does not show which node is at fault.
    if (this.#context.members.length < 3) this.#isolatedFromMs = Infinity;
    else if (this.hasHeard) {
      // A leader gets replies to its heartbeats, and its followers give up on it after one lease.
      // A node on probation must meet the same limit, or it would get the leadership back and lose it again.
      const isOnProbation = !this.#probation.isOver(nowMs);
      const leaseMs = hosted.find(({ leads, alone }) => (leads || isOnProbation) && !alone)?.summary
        .leaseMs;
      this.#isolatedFromMs = nowMs + (leaseMs ?? ISOLATED_REPORTS * this.#reportMs);
    }
    this.hasHeard = false;
  }

  get #reportMs(): Millis {
    const { policyMs, tickMs } = this.#context.timings;
    return POLICY_RUNS_PER_REPORT * Math.max(policyMs, tickMs);
  }
}

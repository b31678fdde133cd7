/**
 * Reads the events of one group from one of its hosts.
 *
 * [F4] A subscriber receives each event once and in order, or an explicit gap.
 *
 *     poll(after cursor, filter) ──▶ host
 *     deliver, advance cursor   ◀── batch(after, through, entries)
 *
 * A subscription must receive every event that is committed after it was made, but a batch in flight was selected by an
 * older filter. Such a batch is used only up to the log index that was known to be committed when the filter changed.
 * The rest is read again with the new filter.
 */
import { backOff } from "../../base/scheduling/backoff.ts";
import type { GroupId, NodeId, LogIndex } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { PeerContext } from "../../group/context.ts";
import type { KeyWitness } from "../../group/key-witness.ts";
import { STAGES } from "../../group/subscriptions.ts";
import type { DeliveredState, GroupSummary } from "../../group/summary.ts";
import type {
  FeedBatchMessage,
  FeedEntry,
  FeedOwnership,
  FeedResult,
} from "../../wire/remote-messages.ts";
import type { ForwardQueue } from "../forwarding.ts";
import type { FeedInterest } from "./feed-interest.ts";
import { hostsOf, isReachable } from "./peers.ts";
import { feedOwnershipOf } from "./feed-buffer.ts";

/** A filter with more name hashes than this is sent at most once per tick. */
const SMALL_FILTER_BUCKETS = 64;

/** A host answers its first poll at once, and every later one within one lease period. */
const SILENT_LEASES = { first: 1, later: 2 } as const;

const LEADER_LEASES = 10;

/** With the default timing, a batch may take about as long as the hosts buffer their events. */
const PATIENCE_FACTOR_MAX = 16;

type ResultOf<Outcome> = Extract<FeedResult, { readonly outcome: Outcome }>;

export interface FeedParts {
  readonly summary: GroupSummary;
  readonly interest: FeedInterest;
  readonly forwards: Pick<ForwardQueue, "witnessOf" | "forgetWitnesses">;
}

export class FeedClient {
  /** The last log index whose events were delivered. Null until a host has replied. */
  cursor: LogIndex | null = null;
  /** The latest version of the event filter for which a host is known to buffer all wanted kinds from the cursor on. */
  confirmedVersion = 0;
  readonly #group: GroupId;
  readonly #context: PeerContext;
  readonly #parts: FeedParts;
  #delivered: DeliveredState;
  #ownership: Omit<FeedOwnership, "slots">;
  #host: NodeId = 0;
  #hostSinceTick = 0;
  #hasHostReplied = false;
  /** The hosts that could not continue at the cursor. */
  readonly #failedHosts = new Set<NodeId>();
  /** How often the wait for a host has doubled, because needed events arrived after their host was replaced. */
  #lateBatches = 0;
  #pollId = 0;
  #needsPoll = true;
  #polledTick = 0;
  /** The filter version that the host has, or 0, and the tick in which it was sent. */
  #sentVersion = 0;
  #sentTick = -1;
  /** For each filter version that was sent, the last log index to which it may be applied. */
  readonly #limits = new Map<number, LogIndex>();
  /** A log index that the leader had applied at `tick`. A host that does not reach it in time is replaced. */
  #target = { index: 0, tick: 0 };

  constructor(context: PeerContext, group: GroupId, parts: FeedParts) {
    this.#context = context;
    this.#group = group;
    this.#parts = parts;
    const { lockVersion, slots, ownership } = parts.summary;
    this.#delivered = { lockVersion, slots, ownership };
    this.#ownership = ownership;
  }

  get delivered(): DeliveredState {
    return this.#delivered;
  }

  /** Continues after the last entry of a local replica that is being dropped. */
  resumeAfter(summary: GroupSummary): void {
    const { appliedIndex } = summary;
    if (appliedIndex >= (this.cursor ?? 0)) this.#advance(appliedIndex, feedOwnershipOf(summary));
    this.#limits.clear();
    this.#useHost(0);
  }

  filterChanged(): void {
    if (this.#limits.get(this.#sentVersion) !== Infinity) return;
    this.#limits.set(this.#sentVersion, this.#parts.summary.appliedIndex);
  }

  /** Sends a poll if none is open or if the filter has changed. Called in each round of the replica loop. */
  flush(): void {
    const { interest } = this.#parts;
    const { version } = interest;
    const hasFilter = this.#sentVersion === version;
    if (hasFilter && !this.#needsPoll) return;
    const { tick, boot, outbound } = this.#context;
    if (this.#host === 0) this.#useNextHost();
    if (this.#host === 0) return;
    if (!hasFilter) {
      if (this.#sentTick === tick && interest.bucketCount > SMALL_FILTER_BUCKETS) return;
      this.#sentVersion = version;
      this.#sentTick = tick;
      this.#limits.set(version, Infinity);
    }
    // A new filter does not extend the time that the host has to reply.
    if (this.#needsPoll) this.#polledTick = tick;
    this.#needsPoll = false;
    this.#pollId += 1;
    outbound.add(this.#host, {
      ...{ kind: "feed-poll", group: this.#group, boot, id: this.#pollId, after: this.cursor },
      ...{ filterVersion: version, filter: hasFilter ? null : interest.clauses },
    });
  }

  received(from: NodeId, { boot, id, filterVersion, result }: FeedBatchMessage): void {
    if (boot !== this.#context.boot) return;
    if (result.outcome === "events") this.#adaptPatience(from, id, result);
    if (from !== this.#host) return;
    this.#hasHostReplied = true;
    const isLatest = id === this.#pollId && !this.#needsPoll;
    if (isLatest) this.#needsPoll = true;
    if (result.outcome === "events") this.#receiveEvents(filterVersion, result);
    else if (!isLatest) return;
    else if (result.outcome === "gap") this.#receiveGap(result);
    // The next tick picks another host. Doing so now could spin if no host has a replica yet.
    else this.#giveUpHost();
  }

  /** Replaces a host that is gone, silent or lagging. */
  tick(): void {
    const { tick, timings } = this.#context;
    const { leader, leaseMs, appliedIndex } = this.#parts.summary;
    if ((this.cursor ?? 0) >= this.#target.index) this.#target = { index: appliedIndex, tick };
    if (this.#host === 0) return;
    const isLagging = (tick - this.#target.tick) * timings.tickMs > this.#patienceMs;
    const silentMsMax = SILENT_LEASES[this.#hasHostReplied ? "later" : "first"] * this.#patienceMs;
    const isSilent = !this.#needsPoll && (tick - this.#polledTick) * timings.tickMs > silentMsMax;
    // The leader serves the feed only temporarily. After a while, a follower is tried again.
    const usedMs = (tick - this.#hostSinceTick) * timings.tickMs;
    const sparesLeader = this.#host === leader && usedMs > LEADER_LEASES * leaseMs;
    const isGone = !isReachable(this.#context, this.#host) || this.#hasBetterHost;
    if (isLagging || isSilent || sparesLeader || isGone) this.#useNextHost();
  }

  /** A node that is stopping ends its replicas some time before its connections close. */
  get #hasBetterHost(): boolean {
    // The search for a host that can continue at the cursor must hear from every host.
    if (this.#failedHosts.size > 0) return false;
    const isLeaving = (node: NodeId): boolean => {
      const state = this.#context.reports.of(node)?.clients?.state;
      return state === "evacuating" || state === "evacuated";
    };
    return isLeaving(this.#host) && !hostsOf(this.#context, this.#parts.summary).every(isLeaving);
  }

  /** Polls again, because the open poll or its reply may have been lost with the previous connection. */
  connected(peer: NodeId): void {
    if (peer === this.#host) this.#useHost(peer);
  }

  get #patienceMs(): number {
    return backOff(this.#parts.summary.leaseMs, this.#lateBatches, PATIENCE_FACTOR_MAX);
  }

  /** A host that never replies does not lengthen the wait, so dead hosts are still replaced quickly. */
  #adaptPatience(from: NodeId, id: number, { entries, through }: ResultOf<"events">): void {
    const { tick, timings } = this.#context;
    if (from !== this.#host) {
      const isNeeded = entries.length > 0 && through > (this.cursor ?? Infinity);
      if (isNeeded && 2 ** this.#lateBatches < PATIENCE_FACTOR_MAX) this.#lateBatches += 1;
    } else if (id === this.#pollId && this.#lateBatches > 0) {
      const isPrompt = 4 * (tick - this.#polledTick) * timings.tickMs < this.#patienceMs;
      if (isPrompt) this.#lateBatches -= 1;
    }
  }

  #receiveEvents(filterVersion: number, batch: ResultOf<"events">): void {
    const { cursor } = this;
    const limit = this.#limits.get(filterVersion);
    if (cursor === null || limit === undefined || batch.after > cursor) return;
    this.#polledTick = this.#context.tick;
    for (const version of this.#limits.keys()) {
      if (version < filterVersion) this.#limits.delete(version);
    }
    let through = Math.min(batch.through, limit);
    for (const entry of batch.entries) {
      if (entry.index <= cursor) continue;
      if (entry.index > through) break;
      this.#deliver(entry);
      if (!this.#limits.has(filterVersion)) through = entry.index;
    }
    if (through > cursor) {
      this.#advance(through, null);
      this.#failedHosts.clear();
    }
    const reached = Math.max(cursor, through);
    const missed = batch.missed.filter(({ since }) => since > cursor);
    if (missed.length > 0 && reached > cursor) {
      const kinds = missed.map(({ kind }) => kind);
      if (kinds.includes("keys-read")) this.#parts.forwards.forgetWitnesses();
      this.#context.events.deliverRemoteGap(this.#group, reached, kinds);
    }
    if (missed.every(({ since }) => since <= reached)) {
      this.confirmedVersion = Math.max(this.confirmedVersion, filterVersion);
    }
  }

  #deliver({ index, events, origins, ownership }: FeedEntry): void {
    const { interest, forwards } = this.#parts;
    this.#advance(index, ownership);
    const witnesses: (KeyWitness | null)[] = [];
    for (const origin of origins) witnesses[origin.index] = forwards.witnessOf(origin.sequence);
    // The keys that a script has read are tracked from this entry on, so no older filter may be applied to later
    // entries. Widening the filter avoids another round trip for each script.
    const startsTracking = events.some(({ kind }) => kind === "keys-read");
    interest.widens = startsTracking;
    for (const stage of STAGES) this.#context.events.deliverRemote(stage, events, witnesses);
    interest.widens = false;
    if (!startsTracking) return;
    for (const version of this.#limits.keys()) {
      if (version !== interest.version) this.#limits.delete(version);
    }
  }

  /** Accepts a gap only if no other host can continue at the cursor either. */
  #receiveGap({ through, ownership }: ResultOf<"gap">): void {
    if (this.cursor !== null) {
      if (through <= this.cursor) return;
      this.#failedHosts.add(this.#host);
      const hosts = hostsOf(this.#context, this.#parts.summary);
      const other = hosts.find((host) => !this.#failedHosts.has(host));
      if (other !== undefined) {
        this.#useHost(other);
        return;
      }
    }
    this.#failedHosts.clear();
    this.#advance(through, ownership);
    // The search may have ended at the leader, which has enough other work.
    const [preferred = 0] = hostsOf(this.#context, this.#parts.summary);
    if (this.#host === this.#parts.summary.leader) this.#useHost(preferred);
    else this.confirmedVersion = this.#sentVersion;
    this.#parts.forwards.forgetWitnesses();
    this.#context.events.deliverRemoteGap(this.#group, through, null);
  }

  #advance(index: LogIndex, ownership: FeedOwnership | null): void {
    this.cursor = index;
    this.#ownership = ownership ?? this.#ownership;
    this.#delivered = {
      lockVersion: index + this.#ownership.versionBase,
      slots: ownership === null ? this.#delivered.slots : new KeySlots(ownership.slots),
      ownership: this.#ownership,
    };
  }

  /** Sends no further poll, so that {@link tick} treats the host as silent and replaces it. */
  #giveUpHost(): void {
    this.#needsPoll = false;
    this.#polledTick = -Infinity;
  }

  #useNextHost(): void {
    const hosts = hostsOf(this.#context, this.#parts.summary);
    this.#useHost(hosts[(hosts.indexOf(this.#host) + 1) % hosts.length] ?? 0);
  }

  #useHost(host: NodeId): void {
    // The filter that was sent to the previous host stays valid only up to its recorded log index.
    this.filterChanged();
    this.#host = host;
    this.#hasHostReplied = false;
    this.#hostSinceTick = this.#context.tick;
    this.#sentVersion = 0;
    this.#needsPoll = true;
    this.#target = { index: this.#parts.summary.appliedIndex, tick: this.#context.tick };
  }
}

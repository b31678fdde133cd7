/**
 * Lets this node serve the groups that it does not host, and lets other nodes use the groups that it does host. It is
 * idle until placement is turned on.
 *
 *     host                            other node
 *     SummarySender ── summary ─────▶ RemoteSummary    routes, leader, statistics
 *     QueryServer ◀─── query ───────▶ QueryClient
 *     FeedServer ◀──── poll, batch ─▶ FeedClient ────▶ the subscription table
 */
import { present, unreachable } from "../../base/assert.ts";
import type { GroupId, Millis, NodeId, LogIndex } from "../../base/ids.ts";
import { findGroup } from "../../group/group.ts";
import type { ReplicaPort } from "../../group/ports.ts";
import type { Entry } from "../../machine/entry.ts";
import type { EventKind, GroupEvent } from "../../machine/events.ts";
import type { RemoteMessage, SummaryMessage } from "../../wire/remote-messages.ts";
import type { GroupClient } from "../group-client.ts";
import type { NodeContext } from "../node-context.ts";
import { FeedInterest } from "./feed-interest.ts";
import { ALWAYS_BUFFERED, FeedServer } from "./feed-server.ts";
import { peersOf } from "./peers.ts";
import { QueryServer } from "./query-server.ts";
import { SummarySender } from "./summary-sender.ts";

const DEMAND_INTERVAL_MS: Millis = 1_000;

/**
 * The longest time that a task waits for the event feeds of remote groups. It covers the replacement of one silent
 * host.
 */
const FEED_WAIT_MS: Millis = 2_000;

export interface RemoteHooks {
  /** Called when the slot ownership or the leader of a group has changed without a local event. */
  routesChanged(): void;
  /** Called when a remote group has a new leader. Replies of the previous leader may have been lost. */
  leaderElected(): void;
  /** Called as soon as the summary by which this node routes names another leader. */
  leaderChanged(group: GroupId, leader: NodeId): void;
}

interface Context extends NodeContext {
  readonly groups: readonly GroupClient[];
}

/** A task that waits for the event feeds of remote groups. */
interface Waiter {
  readonly isReady: () => boolean;
  readonly sinceTick: number;
  readonly done: () => void;
}

export class RemoteAccess {
  readonly interest: FeedInterest;
  readonly #context: Context;
  readonly #hooks: RemoteHooks;
  readonly #summaries: SummarySender;
  readonly #queries: QueryServer;
  readonly #feeds: FeedServer;
  #isEnabled = false;
  #waiters: Waiter[] = [];
  #demandTick = -Infinity;

  constructor(context: Context, hooks: RemoteHooks) {
    this.#context = context;
    this.#hooks = hooks;
    this.#summaries = new SummarySender(context);
    this.#queries = new QueryServer(context);
    this.#feeds = new FeedServer(context);
    this.interest = new FeedInterest(context, (hasNewKind) => {
      for (const { remote } of context.groups) remote.feed.filterChanged();
      if (hasNewKind) this.#demandTick = -Infinity;
      context.wake();
    });
  }

  get isEnabled(): boolean {
    return this.#isEnabled;
  }

  /** True while a request to a group without a local replica is unanswered. */
  get hasRequests(): boolean {
    return this.#context.groups.some(
      ({ hosted, forwards }) => hosted === null && forwards.size > 0,
    );
  }

  /** Call this once the cluster is known to use placement. Idempotent. */
  enable(): void {
    if (this.#isEnabled) return;
    this.#isEnabled = true;
    const { events, groups } = this.#context;
    events.onWanted = (filter) => this.interest.add(filter);
    this.interest.tick();
    for (const { id, remote } of groups) {
      remote.summaries.expectSummaries();
      this.#feeds.open(id);
    }
  }

  /** Call this after a group has been added to the node. */
  groupAdded({ id, hosted, remote }: GroupClient): void {
    if (hosted === null) this.enable();
    else if (this.#isEnabled) this.#feeds.open(id);
    // Clients may already be subscribed, so the feed of a new group starts with its first entry.
    if (hosted === null && this.#context.tick > 0) remote.feed.resumeAfter(remote.summary);
  }

  /** Switches a group to a new local replica, or with null to its remote hosts. */
  setReplica(group: GroupClient, replica: ReplicaPort | null): void {
    this.enable();
    this.#feeds.close(group.id);
    group.setReplica(replica);
    this.#feeds.open(group.id);
    this.#hooks.routesChanged();
  }

  /**
   * Prepares a subscription to kinds that hosts buffer only on demand. Returns true if it can be made now without
   * missing an event. Otherwise `done` is called when it can, or after a timeout.
   */
  prepare(kinds: readonly EventKind[], done: () => void): boolean {
    if (!this.#isEnabled) return true;
    const version = this.interest.prepare(kinds.filter((kind) => !ALWAYS_BUFFERED.includes(kind)));
    const isReady = (): boolean => this.#isConfirmed(version);
    if (isReady()) return true;
    this.#waiters.push({ isReady, sinceTick: this.#context.tick, done });
    return false;
  }

  /**
   * Calls `done` when the feed of a group has reached a log index, or after a timeout. A replica that starts from a
   * snapshot at that index can then take over without a gap.
   */
  whenDelivered(group: GroupId, index: LogIndex, done: () => void): void {
    const { feed } = present(findGroup(this.#context.groups, group), "the group exists").remote;
    const isReady = (): boolean => (feed.cursor ?? Infinity) >= index;
    if (isReady()) done();
    else this.#waiters.push({ isReady, sinceTick: this.#context.tick, done });
  }

  entryApplied(group: GroupId, events: readonly GroupEvent[], origins: Entry["origins"]): void {
    if (this.#isEnabled) this.#feeds.entryApplied(group, events, origins);
  }

  snapshotInstalled(group: GroupId): void {
    if (this.#isEnabled) this.#feeds.open(group);
  }

  received(from: NodeId, message: RemoteMessage): void {
    // This node may not have applied the entry that turned placement on yet.
    this.enable();
    if (message.kind === "feed-demand") {
      this.#feeds.demand(message.kinds);
      return;
    }
    const group = findGroup(this.#context.groups, message.group);
    switch (message.kind) {
      case "summary":
        this.#receiveSummary(from, message, group);
        return;
      case "summary-ack":
        this.#summaries.acknowledged(from, message);
        return;
      case "query":
        this.#queries.received(from, message);
        return;
      case "query-reply":
        group?.remote.queries.received(from, message);
        return;
      case "feed-poll":
        this.#feeds.polled(from, message);
        return;
      case "feed-batch":
        if (group?.hosted === null) group.remote.feed.received(from, message);
        return;
      default:
        unreachable(message);
    }
  }

  connected(peer: NodeId): void {
    this.#demandTick = -Infinity;
    for (const { remote } of this.#context.groups) remote.feed.connected(peer);
  }

  tick(): void {
    if (this.#context.routes.map.placement !== undefined) this.enable();
    if (!this.#isEnabled) return;
    this.interest.tick();
    this.#feeds.tick();
    this.#queries.tick();
    for (const { hosted, remote, forwards } of this.#context.groups) {
      remote.summaries.tick();
      remote.queries.tick();
      if (hosted !== null) continue;
      remote.feed.tick();
      forwards.expire();
    }
    this.#context.wake();
  }

  /** Queues the messages that are due. Called at the end of each round of the replica loop. */
  flush(): void {
    if (!this.#isEnabled) return;
    if (this.#waiters.length > 0) this.#releaseWaiters();
    for (const group of this.#context.groups) {
      if (group.hosted !== null) {
        if (group.adoptLocalSummary()) this.#hooks.routesChanged();
        continue;
      }
      if (group.followSummary()) this.#hooks.leaderElected();
      // The feed goes first, so that a new filter is on its way before the request that needs it.
      group.remote.feed.flush();
      group.forwards.flush();
    }
    this.#summaries.flush();
    this.#feeds.flush();
    this.#sendDemandIfDue();
  }

  #receiveSummary(from: NodeId, message: SummaryMessage, group: GroupClient | undefined): void {
    let needsSlots = false;
    if (group !== undefined) {
      const { summary, summaries } = group.remote;
      const { leader, ownership } = summary;
      summaries.received(from, message);
      if (leader !== summary.leader && group.summary === summary)
        this.#hooks.leaderChanged(group.id, summary.leader);
      needsSlots = summary.ownership.version < message.ownership.version;
      const hasChanged = leader !== summary.leader || ownership !== summary.ownership;
      if (hasChanged && group.summary === summary) this.#hooks.routesChanged();
    }
    this.#context.outbound.add(from, { kind: "summary-ack", group: message.group, needsSlots });
  }

  /**
   * True if every remote group has confirmed this version of the event filter. Leaderless groups commit nothing, so
   * they are skipped.
   */
  #isConfirmed(version: number): boolean {
    return this.#context.groups.every(
      ({ hosted, remote }) =>
        hosted !== null || remote.summary.leaderless || remote.feed.confirmedVersion >= version,
    );
  }

  #releaseWaiters(): void {
    const { tick, timings } = this.#context;
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) {
      const isLate = (tick - waiter.sinceTick) * timings.tickMs >= FEED_WAIT_MS;
      if (isLate || waiter.isReady()) waiter.done();
      else this.#waiters.push(waiter);
    }
  }

  /**
   * Tells the peers which event kinds to buffer. That includes hosts of this node's own groups, so that they can supply
   * events without a gap if the local replica is dropped.
   */
  #sendDemandIfDue(): void {
    const { tick, timings, outbound } = this.#context;
    if ((tick - this.#demandTick) * timings.tickMs < DEMAND_INTERVAL_MS) return;
    this.#demandTick = tick;
    const kinds = this.interest.kinds.filter((kind) => !ALWAYS_BUFFERED.includes(kind));
    if (kinds.length === 0) return;
    for (const peer of peersOf(this.#context)) outbound.add(peer, { kind: "feed-demand", kinds });
  }
}

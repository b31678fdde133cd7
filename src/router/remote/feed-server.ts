/**
 * Serves the events of the local replicas to other nodes. A node has one poll open at a time, which limits the data in
 * flight. The poll is answered as soon as an event matches, and otherwise after a delay, to report the log position.
 *
 * [F2] A frequent kind of event is built only while some node wants it. All hosts then buffer it, within a time limit
 *      and a size limit, so a subscriber can resume at any host.
 */
import type { GroupId, Millis, NodeId, LogIndex } from "../../base/ids.ts";
import { FEED_KEPT_MS } from "../../base/limits.ts";
import type { Entry } from "../../machine/entry.ts";
import type { EventKind, GroupEvent } from "../../machine/events.ts";
import type { FeedPollMessage, FeedResult } from "../../wire/remote-messages.ts";
import type { NodeContext } from "../node-context.ts";
import type { FeedReader } from "./feed-buffer.ts";
import { FeedBuffer, feedOwnershipOf } from "./feed-buffer.ts";
import { FeedFilter } from "./feed-filter.ts";

/**
 * These kinds are rare or are built anyway. Hosts always buffer them, so a client that uses a ticket, a session or a
 * channel never has to wait until they start.
 */
export const ALWAYS_BUFFERED: readonly EventKind[] = [
  "expired",
  "broken",
  "lost",
  "revoked",
  "wait-ended",
  "message",
  "document",
];

/** The delay after which a poll without events is answered if the log has grown, as a fraction of the lease. */
const PROGRESS_LEASES = 1 / 12;

interface Subscriber extends FeedReader {
  readonly poll: FeedPollMessage;
  readonly polledTick: number;
  /** No entry between the start of the poll and this log index matches the filter. */
  scanned: LogIndex;
  isAnswered: boolean;
}

interface Feed {
  readonly buffer: FeedBuffer;
  readonly subscribers: Map<NodeId, Subscriber>;
}

export class FeedServer {
  readonly #context: NodeContext;
  readonly #feeds = new Map<GroupId, Feed>();
  /** The event feeds whose groups have applied entries since the last flush. */
  readonly #advanced = new Set<Feed>();
  /** The buffered kinds, with the last tick in which a node wanted each. */
  readonly #kinds = new Map<EventKind, { wantedTick: number; readonly release: () => void }>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Starts to buffer the events of a replica, or starts again after a snapshot has replaced its state. */
  open(id: GroupId): void {
    const { hosted } = this.#context.group(id);
    if (id === 0 || hosted === null) return;
    this.demand(ALWAYS_BUFFERED);
    const subscribers = this.#feeds.get(id)?.subscribers ?? new Map<NodeId, Subscriber>();
    this.#feeds.set(id, {
      buffer: new FeedBuffer(hosted.summary, this.#kinds.keys()),
      subscribers,
    });
  }

  /** Sends the subscribers of a dropped replica to another host. */
  close(id: GroupId): void {
    const feed = this.#feeds.get(id);
    if (feed === undefined) return;
    this.#feeds.delete(id);
    this.#advanced.delete(feed);
    for (const { node, poll, isAnswered } of feed.subscribers.values()) {
      if (!isAnswered) this.#reply(node, poll, { outcome: "rejected" });
    }
  }

  /** Buffers these kinds in all groups, until no node has wanted them for a while. */
  demand(kinds: readonly EventKind[]): void {
    const { tick, events } = this.#context;
    for (const kind of kinds) {
      const known = this.#kinds.get(kind);
      if (known !== undefined) {
        known.wantedTick = tick;
        continue;
      }
      this.#kinds.set(kind, { wantedTick: tick, release: events.retain([kind]) });
      for (const { buffer } of this.#feeds.values()) buffer.startKind(kind);
    }
  }

  entryApplied(group: GroupId, events: readonly GroupEvent[], origins: Entry["origins"]): void {
    const feed = this.#feeds.get(group);
    if (feed === undefined) return;
    feed.buffer.append(events, origins, this.#nowMs);
    if (feed.subscribers.size > 0) this.#advanced.add(feed);
  }

  polled(node: NodeId, poll: FeedPollMessage): void {
    const { boot, id } = poll;
    const feed = this.#feeds.get(poll.group);
    const last = feed?.subscribers.get(node);
    if (last !== undefined && (boot < last.boot || (boot === last.boot && id <= last.poll.id)))
      return;
    const isSameFilter = last?.boot === boot && last.poll.filterVersion === poll.filterVersion;
    const knownFilter = isSameFilter ? last.filter : null;
    const filter = poll.filter === null ? knownFilter : new FeedFilter(poll.filter);
    if (feed === undefined || filter === null) {
      this.#reply(node, poll, { outcome: "rejected" });
      return;
    }
    if (poll.filter !== null) this.demand(filter.kinds);
    const polledTick = this.#context.tick;
    const scanned = poll.after ?? -1;
    const subscriber = { node, boot, filter, poll, polledTick, scanned, isAnswered: false };
    feed.subscribers.set(node, subscriber);
    // A client may be waiting until the new filter is in effect.
    this.#answer(feed, subscriber, poll.filter !== null);
  }

  /** Answers the open polls that match newly applied entries. */
  flush(): void {
    if (this.#advanced.size === 0) return;
    for (const feed of this.#advanced) {
      for (const subscriber of feed.subscribers.values()) this.#answer(feed, subscriber, false);
    }
    this.#advanced.clear();
  }

  tick(): void {
    const { tick, timings } = this.#context;
    const msSince = (earlier: number): Millis => (tick - earlier) * timings.tickMs;
    for (const feed of this.#feeds.values()) {
      const { appliedIndex, leaseMs } = feed.buffer.summary;
      for (const subscriber of feed.subscribers.values()) {
        const waitedMs = msSince(subscriber.polledTick);
        const hasGrown = appliedIndex > (subscriber.poll.after ?? 0);
        const isDue = waitedMs >= (hasGrown ? PROGRESS_LEASES * leaseMs : leaseMs);
        if (isDue) this.#answer(feed, subscriber, true);
        if (waitedMs > FEED_KEPT_MS) feed.subscribers.delete(subscriber.node);
      }
      feed.buffer.dropOlderThan(this.#nowMs - FEED_KEPT_MS);
    }
    for (const [kind, { wantedTick, release }] of this.#kinds) {
      if (msSince(wantedTick) <= FEED_KEPT_MS || ALWAYS_BUFFERED.includes(kind)) continue;
      release();
      this.#kinds.delete(kind);
      for (const { buffer } of this.#feeds.values()) buffer.stopKind(kind);
    }
  }

  #answer({ buffer }: Feed, subscriber: Subscriber, isDue: boolean): void {
    if (subscriber.isAnswered) return;
    const result = this.#resultFor(buffer, subscriber);
    if (result.outcome === "events" && result.entries.length === 0 && !isDue) {
      subscriber.scanned = Math.max(subscriber.scanned, result.through);
      return;
    }
    subscriber.isAnswered = true;
    this.#reply(subscriber.node, subscriber.poll, result);
  }

  #resultFor(buffer: FeedBuffer, subscriber: Subscriber): FeedResult {
    const { after } = subscriber.poll;
    const { summary } = buffer;
    if (after === null || subscriber.scanned < buffer.start) {
      return { outcome: "gap", through: summary.appliedIndex, ownership: feedOwnershipOf(summary) };
    }
    const missed = subscriber.filter.kinds
      .map((kind) => ({ kind, since: buffer.since(kind) }))
      .filter(({ since }) => since > after);
    return { outcome: "events", after, missed, ...buffer.read(subscriber.scanned, subscriber) };
  }

  #reply(
    to: NodeId,
    { group, boot, id, filterVersion }: FeedPollMessage,
    result: FeedResult,
  ): void {
    this.#context.outbound.add(to, { kind: "feed-batch", group, boot, id, filterVersion, result });
    this.#context.wake();
  }

  get #nowMs(): Millis {
    return this.#context.tick * this.#context.timings.tickMs;
  }
}

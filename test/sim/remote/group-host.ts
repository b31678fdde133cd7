/** Serves a node's replicas to remote nodes: a leader sends summaries, and any replica answers queries and feeds events. */
import type { GroupId, NodeId, Slot } from "../../../src/base/ids.ts";
import type { Transport } from "../../../src/base/ports.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { startTicker } from "../../../src/base/ticker.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { HostedGroup } from "../../../src/group/hosted-group.ts";
import { runQuery } from "../../../src/group/queries.ts";
import type { GroupSummary } from "../../../src/group/summary.ts";
import { EVENT_KINDS } from "../../../src/machine/events.ts";
import { ELECTION_TICKS } from "../swarm.ts";
import type { CarriedMessage, FeedEntry, FeedPosition, SummaryData } from "./carrier.ts";
import { send } from "./carrier.ts";

/** The events of one group that have not been sent yet. Sent events are not kept, so a lost batch becomes a gap. */
interface Feed {
  after: Slot;
  entries: FeedEntry[];
  /** The tick at which each subscriber last renewed its subscription. */
  readonly subscribers: Map<NodeId, number>;
}

export class GroupHost {
  readonly #node: NodeCore;
  readonly #transport: Transport;
  readonly #remoteNodes: readonly NodeId[];
  readonly #feeds = new Map<GroupId, Feed>();

  constructor(
    node: NodeCore,
    parts: {
      readonly transport: Transport;
      readonly remoteNodes: readonly NodeId[];
      readonly random: Prng;
    },
  ) {
    this.#node = node;
    this.#transport = parts.transport;
    this.#remoteNodes = parts.remoteNodes;
    // The intervals are independent, so a summary may be ahead of the event feed or behind it.
    const interval = (): number => node.timings.tickMs * parts.random.pick([0.5, 1, 3]);
    startTicker(node.scheduler, interval(), () => this.#sendSummaries());
    startTicker(node.scheduler, interval(), () => this.#sendEvents());
    node.events.subscribe({ kinds: EVENT_KINDS, stage: "resume" }, (events) => {
      const [{ group, kind, index }] = events;
      const feed = this.#feeds.get(group);
      if (feed === undefined) return;
      if (kind === "gap") Object.assign(feed, { after: index, entries: [] });
      else feed.entries.push({ position: positionOf(node.group(group).summary), events });
    });
  }

  receive(from: NodeId, message: CarriedMessage): void {
    const { group } = message;
    const hosted = this.#node.groups[group]?.hosted ?? null;
    if (hosted === null) return;
    if (message.kind === "subscribe") this.#feedOf(hosted).subscribers.set(from, this.#node.tick);
    if (message.kind !== "query") return;
    const result = runQuery(hosted.queries, message.name, message.args);
    send(this.#transport, from, { kind: "query-result", group, id: message.id, result });
  }

  #feedOf({ id, summary, progress }: HostedGroup): Feed {
    // A restarted replica omits some events while it replays its log, so a feed starts after the end of the log.
    const after = Math.max(summary.appliedSlot, progress.nextSlot - 1);
    const feed = this.#feeds.get(id) ?? { after, entries: [], subscribers: new Map() };
    this.#feeds.set(id, feed);
    return feed;
  }

  #sendSummaries(): void {
    for (const { id: group, leads, summary } of this.#node.hosted) {
      if (group === 0 || !leads) continue;
      const message = { kind: "summary", group, summary: summaryData(summary) } as const;
      for (const to of this.#remoteNodes) send(this.#transport, to, message);
    }
  }

  #sendEvents(): void {
    for (const [group, feed] of this.#feeds) {
      const { after, entries, subscribers } = feed;
      const through = positionOf(this.#node.group(group).summary);
      if (through.index < after) continue;
      Object.assign(feed, { after: through.index, entries: [] });
      for (const [to, renewedTick] of subscribers) {
        if (this.#node.tick - renewedTick > ELECTION_TICKS) subscribers.delete(to);
        else send(this.#transport, to, { kind: "events", group, after, through, entries });
      }
    }
  }
}

function positionOf({ appliedSlot, lockVersion, level, ownership }: GroupSummary): FeedPosition {
  return { index: appliedSlot, lockVersion, level, ownership };
}

function summaryData(summary: GroupSummary): SummaryData {
  const { leader, ballot, leaseMs, members, refusesWrites, level, chosenSlot, appliedSlot } =
    summary;
  const { nowMs, lockVersion, ownership, stateBytes, entryBytesMax, waiterCount } = summary;
  const { deadlockLook, expiredKeys, keyspaceHits, keyspaceMisses } = summary;
  return {
    ...{ leader, ballot, leaseMs, members, refusesWrites, level, chosenSlot, appliedSlot },
    ...{ nowMs, lockVersion, ownership, stateBytes, entryBytesMax, waiterCount },
    ...{ deadlockLook, expiredKeys, keyspaceHits, keyspaceMisses },
    clusterNodes: summary.clusterNodes,
  };
}

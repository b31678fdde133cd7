/**
 * A group as seen by a _remote node_, which has no replica of it.
 *
 * A remote node votes in group 0. The other groups list it as a learner, so that they accept its requests and agree on
 * a feature level with it, but it never stores or applies their entries. It knows only what `GroupHost` sends:
 *
 *     summary   a delayed copy from the leader
 *     queries   answered by any host, or lost
 *     events    in batches from one host, with a gap wherever a batch is missing
 *
 * Its writes and reads take the production path through `GroupClient` and `ForwardQueue`.
 */
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import { KeySlots } from "../../../src/base/key-slots.ts";
import type { Transport } from "../../../src/base/ports.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { startTicker } from "../../../src/base/ticker.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { QueryArguments, QueryName, QueryResult } from "../../../src/group/queries.ts";
import type { DeliveredState, GroupSummary } from "../../../src/group/summary.ts";
import type { OwnershipFacts } from "../../../src/machine/moves/ownership.ts";
import type { RemoteGroup } from "../../../src/router/group-client.ts";
import { ELECTION_TICKS } from "../swarm.ts";
import type { Tally } from "../tally.ts";
import type { CarriedMessage, FeedPosition, SummaryData } from "./carrier.ts";
import { send } from "./carrier.ts";

const STAGES = ["invalidate", "publish", "notify", "answer", "resume"] as const;

/** A host that has sent no events for this long is replaced, and a query that is unanswered for this long fails. */
const TIMEOUT_TICKS = ELECTION_TICKS;

/** A group counts as leaderless after three leader leases without a summary, as it does for a replica. */
const LEADERLESS_TICKS = 3 * ELECTION_TICKS;

export interface RemoteParts {
  readonly transport: Transport;
  readonly random: Prng;
  readonly tally: Tally;
  /** The ownership with which the group was created. A remote node stores nothing, so each boot starts from it. */
  readonly ownership: OwnershipFacts;
  /** The initial voters of the group. */
  readonly hosts: readonly NodeId[];
}

type Writable<T> = { -readonly [Name in keyof T]: T[Name] };

interface PendingQuery {
  readonly sentTick: number;
  readonly done: (result: unknown) => void;
}

export class SimRemoteGroup implements RemoteGroup {
  readonly id: GroupId;
  readonly summary: Writable<GroupSummary>;
  readonly delivered: DeliveredState & FeedPosition;
  readonly #node: NodeCore;
  readonly #parts: RemoteParts;
  readonly #queries = new Map<string, PendingQuery>();
  #queryCount = 0;
  /** The host that supplies events and answers queries, or 0. */
  #host: NodeId = 0;
  #hostHeardTick = 0;
  #summaryTick: number;

  constructor(node: NodeCore, id: GroupId, parts: RemoteParts) {
    this.id = id;
    this.#node = node;
    this.#parts = parts;
    this.#summaryTick = node.tick;
    const { ownership } = parts;
    const state = { lockVersion: 0, level: 0, ownership, slots: new KeySlots(ownership.slots) };
    this.delivered = { ...state, index: 0 };
    this.summary = {
      ...state,
      ...{
        leader: 0,
        leaderless: false,
        ballot: 0,
        leaseMs: 0,
        members: [],
        clusterNodes: [],
        refusesWrites: false,
      },
      ...{ chosenSlot: 0, appliedSlot: 0, nowMs: 0, stateBytes: 0, entryBytesMax: 0 },
      ...{ waiterCount: 0, deadlockLook: 0, expiredKeys: 0, keyspaceHits: 0, keyspaceMisses: 0 },
      counts: () => {
        throw new Error(
          "only INFO and tenant reports use the counts, and no simulated client asks",
        );
      },
    };
    startTicker(node.scheduler, node.timings.tickMs, () => this.#tick());
  }

  query<Name extends QueryName>(
    name: Name,
    args: QueryArguments<Name>,
    done: (result: QueryResult<Name> | undefined) => void,
  ): void {
    this.#queryCount += 1;
    const id = `${this.#node.boot}.${this.#queryCount}`;
    this.#queries.set(id, { sentTick: this.#node.tick, done: done as PendingQuery["done"] });
    // Consecutive queries go to different hosts, so a later result may be older than an earlier one.
    this.#send(this.#pickHost(), { kind: "query", group: this.id, id, name, args });
  }

  receive(from: NodeId, message: CarriedMessage): void {
    if (message.kind === "summary") this.#receiveSummary(from, message.summary);
    else if (message.kind === "query-result") this.#endQuery(message.id, message.result);
    else if (message.kind === "events" && from === this.#host) this.#receiveEvents(message);
  }

  #tick(): void {
    const { tick, outbound } = this.#node;
    this.summary.leaderless = tick - this.#summaryTick > LEADERLESS_TICKS;
    if (!outbound.isConnected(this.#host) || tick - this.#hostHeardTick > TIMEOUT_TICKS) {
      this.#host = this.#pickHost();
      this.#hostHeardTick = tick;
    }
    this.#send(this.#host, { kind: "subscribe", group: this.id });
    for (const [id, { sentTick }] of [...this.#queries]) {
      if (tick - sentTick > TIMEOUT_TICKS) this.#endQuery(id, undefined);
    }
  }

  /** Returns a connected host, or 0. */
  #pickHost(): NodeId {
    const { hosts, random } = this.#parts;
    const connected = hosts.filter((id) => this.#node.outbound.isConnected(id));
    return connected.length === 0 ? 0 : random.pick(connected);
  }

  #send(to: NodeId, message: CarriedMessage): void {
    if (to !== 0) send(this.#parts.transport, to, message);
  }

  #endQuery(id: string, result: unknown): void {
    const query = this.#queries.get(id);
    if (query === undefined) return;
    this.#queries.delete(id);
    this.#parts.tally.add(result === undefined ? "remote queries lost" : "remote queries");
    query.done(result);
  }

  #receiveSummary(from: NodeId, data: SummaryData): void {
    this.#send(from, { kind: "summary-ack", group: this.id });
    const { summary } = this;
    if (data.ballot < summary.ballot || data.appliedSlot < summary.appliedSlot) return;
    this.#parts.tally.add("remote summaries");
    this.#summaryTick = this.#node.tick;
    Object.assign(summary, data, { leaderless: false, slots: new KeySlots(data.ownership.slots) });
    this.#node.summaryChanged();
  }

  #receiveEvents({ after, through, entries }: Extract<CarriedMessage, { kind: "events" }>): void {
    const { events: table, tick } = this.#node;
    const { tally } = this.#parts;
    // A host that lags behind the previous one is replaced unless it catches up.
    if (through.index < this.delivered.index) return;
    this.#hostHeardTick = tick;
    if (after > this.delivered.index) {
      tally.add("remote gaps");
      this.#advanceTo(through);
      table.deliverGap(this.id, through.index);
      return;
    }
    for (const { position, events } of entries) {
      if (position.index <= this.delivered.index) continue;
      tally.add("remote events", events.length);
      this.#advanceTo(position);
      for (const stage of STAGES) table.deliver(stage, events);
    }
    this.#advanceTo(through);
  }

  #advanceTo(position: FeedPosition): void {
    Object.assign(this.delivered, position, { slots: new KeySlots(position.ownership.slots) });
  }
}

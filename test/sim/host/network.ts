/**
 * The simulated network between the nodes, and its implementation of the transport port.
 *
 * A **stream** link behaves like TCP: messages arrive once and in order, or not at all. When a direction is
 * cut, its bytes are queued. After a while the whole link breaks and loses its queued data, and the two ends
 * notice at different times. A **datagram** link loses, duplicates and reorders individual messages. Nodes
 * must tolerate that too, because they may not depend on message order.
 *
 * A link is established by a handshake that needs both directions. `handshake.ts` decides its result.
 */
import type { NodeId } from "../../../src/base/ids.ts";
import type { PeerAddress, Transport, TransportHandler } from "../../../src/base/ports.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { Violation } from "../checkers/checker.ts";
import type { EventQueue } from "../event-queue.ts";
import type { HandshakeOptions } from "../handshake.ts";
import { answerOf, SimHandshake } from "../handshake.ts";
import type { SimProcess } from "./process.ts";
import type { Tally } from "../tally.ts";
import type { Trace } from "../trace.ts";
import { NONE } from "../trace.ts";

export interface NetworkOptions {
  readonly mode: "stream" | "datagram";
  readonly leastUs: number;
  readonly mostUs: number;
  /** One in this many messages is delayed. 0 means never. */
  readonly lateOdds: number;
  readonly lateUs: number;
  /** On datagram links, one in this many messages is lost or duplicated. 0 means never. */
  readonly lossOdds: number;
  readonly doubleOdds: number;
  /** How long a cut stream is kept before it breaks. */
  readonly patienceUs: number;
  /** How long a side that lost its link waits before it dials again. */
  readonly redialUs: number;
  /** Whether the handshake rejects nodes that are not members, as in production. Otherwise they get a link. */
  readonly checksMembers: boolean;
}

/** The bytes that may be queued in one direction of a link before messages are dropped. */
const QUEUE_BYTES_MAX = 16 * 1024 * 1024;

/** One side of a link that is attached to the network. */
interface Endpoint {
  readonly id: NodeId;
  readonly process: SimProcess;
  readonly handshake: SimHandshake;
  handler: TransportHandler | null;
  /** The process's transport. `isRemoved` is true once a peer has rejected this node as removed. */
  readonly port: { isRemoved: boolean };
  /** The link to each peer that this side considers open. */
  readonly links: Map<NodeId, Link>;
  /** Each peer's feature level at its last handshake. */
  readonly featureLevels: Map<NodeId, number>;
  /** The peers whose handshake has said that a split took them to another cluster. */
  readonly seceded: Set<NodeId>;
}

interface Packet {
  readonly body: Uint8Array;
  /** The sender's log end when it sent the message. */
  readonly logEnd: number;
}

/** One direction of a link. */
class Direction {
  readonly queue: Packet[] = [];
  /** Arrived, and not yet taken by the process at this end of the stream. */
  readonly inbox: Packet[] = [];
  /** The arrival time of the last message. */
  lastUs = 0;
  /** When the last message will have left the sender, if the bandwidth is limited. */
  sentUs = 0;
  bytes = 0;
}

/** A connection between two processes; a new one after each break. */
class Link {
  readonly one: Endpoint;
  readonly other: Endpoint;
  broken = false;
  readonly #directions: readonly [Direction, Direction] = [new Direction(), new Direction()];

  constructor(one: Endpoint, other: Endpoint) {
    this.one = one;
    this.other = other;
  }

  from(endpoint: Endpoint): Direction {
    return this.#directions[endpoint === this.one ? 0 : 1];
  }

  far(endpoint: Endpoint): Endpoint {
    return endpoint === this.one ? this.other : this.one;
  }
}

export class Network {
  /** The nodes whose removal an operator has requested. No other node may be permanently rejected as removed. */
  readonly dismissed = new Set<NodeId>();
  /** The node of a restored cluster that has taken over the address of this network's node with the same ID. */
  successor: { readonly network: Network; readonly id: NodeId } | null = null;
  /** Observes every body that a node sends. */
  onSend: ((from: NodeId, body: Uint8Array, to: NodeId) => void) | null = null;
  readonly #events: EventQueue;
  readonly #random: Prng;
  #options: NetworkOptions;
  readonly #tally: Tally;
  readonly #trace: Trace;
  readonly #endpoints = new Map<NodeId, Endpoint>();
  /** Directed pairs that are cut, with how many faults cut them. */
  readonly #cuts = new Map<number, number>();
  readonly #lastingCuts = new Set<number>();
  /** The nodes whose streams have a limited bandwidth, and the bytes that were sent to them since. */
  readonly #limits = new Map<NodeId, { readonly megabits: number; bytes: number }>();
  /** For each sender, the number of times that all its datagrams in flight were dropped. */
  readonly #losses = new Map<NodeId, number>();

  constructor(
    events: EventQueue,
    random: Prng,
    parts: { readonly options: NetworkOptions; readonly tally: Tally; readonly trace: Trace },
  ) {
    this.#events = events;
    this.#random = random;
    this.#options = parts.options;
    this.#tally = parts.tally;
    this.#trace = parts.trace;
  }

  /** From now on the network is quick and loses nothing. */
  heal(): void {
    this.#cuts.clear();
    this.#options = { ...this.#options, lateOdds: 0, lossOdds: 0, doubleOdds: 0 };
  }

  /** Limits each direction of each of a node's streams for good. The result counts the bytes sent to the node. */
  limit(id: NodeId, megabits: number): { readonly bytes: number } {
    const limit = { megabits, bytes: 0 };
    this.#limits.set(id, limit);
    return limit;
  }

  /** Cuts one direction. Each cut must be undone by its own call to {@link join}. */
  cut(from: NodeId, to: NodeId): void {
    const pair = from * 256 + to;
    this.#cuts.set(pair, (this.#cuts.get(pair) ?? 0) + 1);
  }

  /** Cuts both directions. Not even {@link heal} joins them. */
  cutForGood(one: NodeId, other: NodeId): void {
    this.#lastingCuts.add(one * 256 + other).add(other * 256 + one);
  }

  join(from: NodeId, to: NodeId): void {
    const pair = from * 256 + to;
    const left = (this.#cuts.get(pair) ?? 0) - 1;
    if (left > 0) this.#cuts.set(pair, left);
    else this.#cuts.delete(pair);
  }

  /** Drops a node's datagrams that are in flight. Later datagrams are not affected. */
  loseDatagramsOf(id: NodeId): void {
    this.#losses.set(id, (this.#losses.get(id) ?? 0) + 1);
  }

  isCut(from: NodeId, to: NodeId): boolean {
    const pair = from * 256 + to;
    return this.#cuts.has(pair) || this.#lastingCuts.has(pair);
  }

  /** True if `from` wants a link to `to` and knows that it has none. */
  isDialling(from: NodeId, to: NodeId): boolean {
    const endpoint = this.#endpoints.get(from);
    return endpoint !== undefined && endpoint.handshake.peers.has(to) && !endpoint.links.has(to);
  }

  /** Returns the handshake state of the process that runs as `id`. */
  handshakeOf(id: NodeId): SimHandshake | undefined {
    return this.#endpoints.get(id)?.handshake;
  }

  /** Returns the transport port for a new process. Its handler is notified of links asynchronously. */
  attach(options: HandshakeOptions, process: SimProcess): Transport & AttachedTransport {
    const { id } = options;
    const handshake = new SimHandshake(options, this.#options.checksMembers);
    const endpoint: Endpoint = {
      ...{ id, process, handshake, handler: null, port: { isRemoved: false } },
      ...{ links: new Map(), featureLevels: new Map(), seceded: new Set() },
    };
    this.#endpoints.set(id, endpoint);
    const newestEnds = new Map<string, number>();
    // A getter in this literal would make V8 turn it into a slow dictionary.
    const transport: Omit<Transport, "isRemoved"> & AttachedTransport = {
      send: (to, body) => this.#send(endpoint, to, body),
      isConnected: (to) => endpoint.links.has(to),
      featureLevelOf: (node) => endpoint.featureLevels.get(node),
      setPeers: (members, others) => {
        handshake.list.setMembers(members, others);
        this.#followList(endpoint);
      },
      addSeeds: (seeds) => {
        handshake.list.addSeeds(seeds);
        this.#followList(endpoint);
      },
      setLineage: (lineage) => {
        handshake.lineage = lineage;
        if (lineage.founders.includes(id)) endpoint.seceded.clear();
      },
      hasSeceded: (node) => endpoint.seceded.has(node),
      directoryOf: (node) => handshake.directoryOf(node),
      setRoster: (roster) => {
        handshake.admission.roster = roster;
        for (const link of endpoint.links.values()) {
          const other = link.far(endpoint).handshake.identity;
          if (handshake.admission.contradictsRoster(other)) this.#break(link);
        }
      },
      sawLogEnd: (node, logEnd) => {
        const other = endpoint.links.get(node)?.far(endpoint).handshake.identity;
        // Production links are streams, on which a lower log end proves a rollback. Datagrams may overtake one another.
        if (other === undefined) return true;
        const newest = Math.max(logEnd, newestEnds.get(other.session) ?? 0);
        newestEnds.set(other.session, newest);
        const isStream = this.#options.mode === "stream";
        if (handshake.admission.sawLogEnd(other, isStream ? logEnd : newest)) return true;
        // A running node's log cannot go backwards here, because the simulator never restores memory snapshots.
        throw new Violation("no healthy node gets a verdict", `the log of node ${node} went back`);
      },
      listen: (handler) => {
        endpoint.handler = handler;
      },
      askForVerdict: () => handshake.admission.askFirst(handshake.peers),
    };
    return Object.assign(endpoint.port, transport);
  }

  /** Detaches a dead process. If `silent`, its peers notice only after a timeout. */
  detach(id: NodeId, silent: boolean): void {
    const endpoint = this.#endpoints.get(id);
    if (endpoint === undefined) return;
    this.#endpoints.delete(id);
    for (const link of endpoint.links.values()) {
      link.broken = true;
      const far = link.far(endpoint);
      const noticedUs = silent ? this.#options.patienceUs : this.#delayUs();
      this.#dropEnd(far, link, noticedUs);
    }
    endpoint.links.clear();
  }

  /** Breaks the link between two nodes, if there is one. */
  breakLink(one: NodeId, other: NodeId): void {
    const link = this.#endpoints.get(one)?.links.get(other);
    if (link !== undefined) this.#break(link);
  }

  /** Returns the bytes queued on all links from `id`, for checking the queue limit. */
  queuedBytes(id: NodeId): number {
    const endpoint = this.#endpoints.get(id);
    let bytes = 0;
    if (endpoint === undefined) return bytes;
    for (const link of endpoint.links.values()) bytes += link.from(endpoint).bytes;
    return bytes;
  }

  // ── links ───────────────────────────────────────────────────────────────────────────────────

  #followList(endpoint: Endpoint): void {
    const { handshake } = endpoint;
    const wanted = new Set(handshake.list.addresses.keys());
    wanted.delete(endpoint.id);
    const before = handshake.peers;
    handshake.peers = wanted;
    for (const id of before) {
      if (!handshake.list.isRemoved(id)) continue;
      if (this.#options.checksMembers && !this.dismissed.has(id))
        throw new Violation(
          "no member counts as removed [D6]",
          `node ${endpoint.id} rejects node ${id}`,
        );
      const link = endpoint.links.get(id);
      if (link !== undefined) this.#break(link);
    }
    for (const id of wanted) {
      if (before.has(id)) continue;
      const joined = endpoint.links.get(id)?.far(endpoint);
      if (joined !== undefined) handshake.link(joined.handshake);
      this.#dialAfter(endpoint, id, this.#delayUs());
    }
  }

  #dialAfter(endpoint: Endpoint, to: NodeId, delayUs: number): void {
    this.#events.in(delayUs, () => {
      if (this.#endpoints.get(endpoint.id) === endpoint) this.#dial(endpoint, to);
    });
  }

  #dial(endpoint: Endpoint, to: NodeId): void {
    const { handshake } = endpoint;
    const wasPaused = handshake.admission.isPaused;
    if (!handshake.peers.has(to)) handshake.admission.asked(to, []);
    else if (!endpoint.links.has(to)) this.#shakeHands(endpoint, to);
    if (wasPaused === handshake.admission.isPaused) return;
    for (const id of handshake.peers) this.#dialAfter(endpoint, id, this.#delayUs());
  }

  #shakeHands(endpoint: Endpoint, to: NodeId): void {
    const { handshake } = endpoint;
    const far = this.#successorAt(to) ?? this.#endpoints.get(to);
    const isReachable =
      far !== undefined &&
      far.handler !== null &&
      endpoint.handler !== null &&
      far.process.running &&
      !this.isCut(endpoint.id, to) &&
      !this.isCut(to, endpoint.id);
    const refused = isReachable ? far.handshake.judge(handshake, to) : null;
    const refusing = isReachable ? handshake.judge(far.handshake) : null;
    const answer = isReachable ? answerOf(refused) : ({ kind: "unknown" } as const);
    if (refused?.code === "removed") {
      endpoint.port.isRemoved = true;
      this.#tally.add("removed nodes rejected");
    }
    if (refused?.code === "split") endpoint.seceded.add(to);
    // As in production, a node with data hears only of the refusals that reach it.
    if (handshake.isEmpty || refused !== null)
      endpoint.process.post(0, () => handshake.dialled(to, answer));
    if (isReachable && (far.handshake.isEmpty || (refused === null && refusing !== null)))
      far.process.post(0, () => far.handshake.calledBy(handshake, answerOf(refusing)));
    handshake.admission.asked(to, [answer]);
    const isAccepted = isReachable && refused === null && refusing === null;
    if (
      !isAccepted ||
      far.links.has(endpoint.id) ||
      !handshake.mayLink(far.handshake) ||
      !far.handshake.mayLink(handshake)
    ) {
      this.#dialAfter(endpoint, to, this.#options.redialUs + this.#random.below(50_000));
      return;
    }
    handshake.link(far.handshake);
    far.handshake.link(handshake);
    endpoint.featureLevels.set(far.id, far.handshake.options.featureLevel);
    far.featureLevels.set(endpoint.id, handshake.options.featureLevel);
    const link = new Link(endpoint, far);
    endpoint.links.set(far.id, link);
    far.links.set(endpoint.id, link);
    this.#trace.line("link-up", this.#events.nowUs, endpoint.id, NONE, to, NONE);
    for (const end of [endpoint, far]) {
      end.process.post(0, () => {
        if (end.links.get(link.far(end).id) === link) end.handler?.connected(link.far(end).id);
      });
    }
  }

  #successorAt(id: NodeId): Endpoint | undefined {
    return this.successor?.id === id ? this.successor.network.#endpoints.get(id) : undefined;
  }

  #break(link: Link): void {
    if (link.broken) return;
    link.broken = true;
    this.#tally.add("links broken");
    this.#trace.line("link-down", this.#events.nowUs, link.one.id, NONE, link.other.id, NONE);
    this.#dropEnd(link.one, link, this.#delayUs());
    this.#dropEnd(link.other, link, this.#delayUs());
  }

  /** Makes one side notice the broken link after `delayUs`. Messages that it sends until then are lost. */
  #dropEnd(end: Endpoint, link: Link, delayUs: number): void {
    const peer = link.far(end).id;
    end.process.post(delayUs, () => {
      if (end.links.get(peer) !== link) return;
      end.links.delete(peer);
      end.handshake.linkLost();
      end.handler?.disconnected(peer);
      this.#dialAfter(end, peer, this.#options.redialUs);
      const far = this.#endpoints.get(peer);
      if (far !== undefined && far.handshake.peers.has(end.id)) {
        this.#dialAfter(far, end.id, this.#options.redialUs);
      }
    });
  }

  // ── messages ────────────────────────────────────────────────────────────────────────────────

  #send(from: Endpoint, to: NodeId, body: Uint8Array): boolean {
    from.process.called();
    const link = from.links.get(to);
    this.#tally.add("bodies sent");
    this.onSend?.(from.id, body, to);
    if (link === undefined) return this.#dropped(from.id, to, body);
    if (link.broken) {
      this.#dropped(from.id, to, body);
      return true;
    }
    const direction = link.from(from);
    if (direction.bytes + body.length > QUEUE_BYTES_MAX) return this.#dropped(from.id, to, body);
    this.#trace.line("send", this.#events.nowUs, from.id, NONE, to, body.length);
    const packet = { body, logEnd: from.handshake.options.disk.logEnd };
    if (this.#options.mode === "datagram") this.#throwBody(link, from, packet);
    else this.#enqueue(link, from, packet);
    return true;
  }

  #dropped(from: NodeId, to: NodeId, body: Uint8Array): false {
    this.#tally.add("bodies dropped");
    this.#trace.line("drop", this.#events.nowUs, from, NONE, to, body.length);
    return false;
  }

  #enqueue(link: Link, from: Endpoint, packet: Packet): void {
    const direction = link.from(from);
    const { nowUs } = this.#events;
    const sentUs = this.#limits.size === 0 ? nowUs : this.#transmit(link, from, packet);
    direction.lastUs = Math.max(direction.lastUs, sentUs + this.#delayUs());
    direction.bytes += packet.body.length;
    direction.queue.push(packet);
    this.#events.in(direction.lastUs - nowUs, () => {
      this.#arrive(link, from);
    });
  }

  /** Returns the time at which the packet's last byte leaves the sender. */
  #transmit(link: Link, from: Endpoint, { body }: Packet): number {
    const [near, far] = [this.#limits.get(from.id), this.#limits.get(link.far(from).id)];
    if (far !== undefined) far.bytes += body.length;
    const megabits = Math.min(near?.megabits ?? Infinity, far?.megabits ?? Infinity);
    const direction = link.from(from);
    const startUs = Math.max(direction.sentUs, this.#events.nowUs);
    direction.sentUs = startUs + Math.ceil((8 * body.length) / megabits);
    return direction.sentUs;
  }

  /** Called when a message is due on a stream. Delivery is in order, and stops while the direction is cut. */
  #arrive(link: Link, from: Endpoint): void {
    if (link.broken) return;
    const far = link.far(from);
    if (this.isCut(from.id, far.id)) {
      this.#waitForJoin(link, from, this.#events.nowUs);
      return;
    }
    const direction = link.from(from);
    const packet = direction.queue.shift();
    if (packet === undefined) return;
    direction.bytes -= packet.body.length;
    // The inbox preserves the order of messages while the process is paused.
    direction.inbox.push(packet);
    link.far(from).process.post(0, () => {
      const next = direction.inbox.shift();
      if (next !== undefined) this.#deliver(link, from, next);
    });
  }

  #waitForJoin(link: Link, from: Endpoint, sinceUs: number): void {
    this.#events.in(20_000, () => {
      if (link.broken) return;
      if (!this.isCut(from.id, link.far(from).id)) this.#arrive(link, from);
      else if (this.#events.nowUs - sinceUs > this.#options.patienceUs) this.#break(link);
      else this.#waitForJoin(link, from, sinceUs);
    });
  }

  #throwBody(link: Link, from: Endpoint, packet: Packet): void {
    const { lossOdds, doubleOdds } = this.#options;
    const far = link.far(from);
    const lost = lossOdds > 0 && this.#random.chance(1, lossOdds);
    if (lost || this.isCut(from.id, far.id)) {
      this.#dropped(from.id, far.id, packet.body);
      return;
    }
    let copies = 1;
    if (doubleOdds > 0 && this.#random.chance(1, doubleOdds)) {
      copies = 2;
      this.#tally.add("bodies doubled");
    }
    const losses = this.#losses.get(from.id);
    for (let copy = 0; copy < copies; copy += 1) {
      this.#events.in(this.#delayUs(), () => {
        if (link.broken || losses !== this.#losses.get(from.id)) return;
        far.process.post(0, () => {
          this.#deliver(link, from, packet);
        });
      });
    }
  }

  #deliver(link: Link, from: Endpoint, { body, logEnd }: Packet): void {
    const far = link.far(from);
    if (far.links.get(from.id) !== link) return;
    this.#trace.line("deliver", this.#events.nowUs, far.id, NONE, from.id, body.length);
    far.handler?.received(from.id, body);
    far.handshake.received(from.id, logEnd);
  }

  #delayUs(): number {
    const { leastUs, mostUs, lateOdds, lateUs } = this.#options;
    const delayUs = this.#random.between(leastUs, mostUs);
    return lateOdds > 0 && this.#random.chance(1, lateOdds)
      ? delayUs + this.#random.below(lateUs)
      : delayUs;
  }
}

/** The methods that node startup needs in addition to the transport port. */
export interface AttachedTransport {
  /** Sets the handler for messages and link events. No link is established before this call. */
  listen(handler: TransportHandler): void;
  addSeeds(seeds: readonly PeerAddress[]): void;
  /** Makes no links until every peer has been dialled once, as a restarted node does. */
  askForVerdict(): void;
}

/**
 * Maintains one link to each peer, and reconnects when a link breaks.
 *
 *     setPeers ─▶ dial ─▶ handshake ─▶ link ─▶ connected, received…, disconnected
 *                  ▲          │          │
 *                  └── wait ◀─┴──────────┘      incoming connection ─▶ handshake ─▶ link, or dial back
 *
 * Each pair of nodes shares one connection, so both nodes observe the same disconnections. Messages may be
 * lost when `disconnected` is reported, but messages from an old link never arrive after the next
 * `connected`. A new link always replaces the old one, because only one node of a pair creates links
 * (`handshake.ts`) and that node has already abandoned the old link.
 *
 * A peer is dialled at every address that is known for it (`route.ts`), so nodes find each other after a move even
 * though the member list cannot change until they have.
 */
import { randomBytes } from "node:crypto";
import type { Socket } from "node:net";
import { performance } from "node:perf_hooks";
import { formatEndpoint } from "../base/address.ts";
import { assert } from "../base/assert.ts";
import type { NodeId } from "../base/ids.ts";
import { PEER_HANDSHAKES_MAX } from "../base/limits.ts";
import type { Lineage } from "../base/lineage.ts";
import type {
  LinkProblem,
  PeerAddress,
  ProbeResult,
  Transport,
  TransportHandler,
} from "../base/ports.ts";
import type { AnswerOutcome } from "./answering.ts";
import { Answer, TlsGate } from "./answering.ts";
import type { PeerVerdict } from "./bootstrap-check.ts";
import type { Probed } from "./copy-check.ts";
import { findOriginal, Rivals } from "./copy-check.ts";
import type { Check, DialOptions, DialOutcome } from "./dialing.ts";
import { Dial } from "./dialing.ts";
import type { Acquaintance, Identity, Refusal } from "./handshake.ts";
import { refusalOf, splitRoleOf } from "./handshake.ts";
import { Link } from "./link.ts";
import type { PeerListener } from "./listener.ts";
import { sharedLookup } from "./lookup.ts";
import { probeResult, refuseNewcomer } from "./probe.ts";
import type { TransportLog } from "./problem-log.ts";
import { ProblemLog } from "./problem-log.ts";
import type { Rejection } from "./rejections.ts";
import { isFromStranger, rejectionOf, Rejections } from "./rejections.ts";
import type { RouteHost, RouteSource } from "./route.ts";
import { isDialable, Route } from "./route.ts";
import type { TransportTiming } from "./timing.ts";
import { DEFAULT_TIMING } from "./timing.ts";
import type { TlsIdentity } from "./tls.ts";

/** A start of a data folder. */
export type FolderStart = Pick<Identity, "incarnation" | "boot" | "session">;

/** With which start of which data folder each other node was last met. Durable. */
export interface Acquaintances {
  /** The start remembered for a node, perhaps not yet durably, or undefined. */
  get(node: NodeId): FolderStart | undefined;
  /** Remembers a start in place of the one before; the node is let in when `done` gets null. */
  remember(node: NodeId, start: FolderStart, done: (failure: Error | null) => void): void;
}

export interface PeerTransportOptions {
  readonly listener: PeerListener;
  /** The session is drawn by the transport. */
  readonly identity: Omit<Identity, "session">;
  /** The addresses in `--peers`. They are dialled in addition to those that {@link Transport.setPeers} names. */
  readonly configured?: readonly PeerAddress[];
  /** See {@link Identity.isServing}. */
  readonly isServing?: () => boolean;
  /** The highest feature level in use here: nodes that do not know it are refused. */
  readonly levelInUse: () => number;
  readonly acquaintances: Acquaintances;
  /** Null: no TLS between nodes. */
  readonly tls: TlsIdentity | null;
  readonly queueBytesMax: number;
  readonly log: TransportLog;
  readonly timing?: Partial<TransportTiming>;
  /** Receives the result of each handshake that did not end in a link. */
  readonly onVerdict?: (peer: NodeId, verdict: PeerVerdict) => void;
}

/** The state of the way to one other node, for people. */
export interface LinkStatus {
  readonly id: NodeId;
  /** As in the peers; empty for a node that joins and is not yet among them. */
  readonly address: string;
  readonly connected: boolean;
  /** Why there is no link, as far as known; empty when there is one. */
  readonly problem: string;
  readonly queuedBytes: number;
  /** Bodies that were not sent because the queue was full, since the start. */
  readonly dropped: number;
}

/** One other node. */
interface Peer {
  readonly id: NodeId;
  /** Null for a node that is not among the peers yet. It is dialled only in reply to its knock. */
  address: string | null;
  link: Link | null;
  /** The address that the peer listed for itself in its last accepted handshake. */
  announced: string | undefined;
  /** The route to `address` comes first. All routes are idle while there is a link. */
  routes: Route[];
  /** Since when there is no link. */
  downSinceMs: number;
  /** Why there is no link, until a route has a problem of its own. */
  problem: string;
  dropped: number;
  /** A line has said that the queue is full. */
  full: boolean;
}

/** A start on its way to the disk, and who waits for it. */
interface Remembering {
  readonly start: FolderStart;
  readonly waiters: ((failure: string | null) => void)[];
}

export class PeerTransport implements Transport {
  #self: Identity;
  readonly #options: PeerTransportOptions;
  readonly #timing: TransportTiming;
  readonly #problems: ProblemLog;
  readonly #gate: TlsGate | null;
  readonly #peers = new Map<NodeId, Peer>();
  readonly #removed = new Set<NodeId>();
  /** The peers that have rejected this node as removed, and have not accepted it since. */
  readonly #removedBy = new Set<NodeId>();
  readonly #seceded = new Set<NodeId>();
  #lineage: Lineage | null = null;
  /** Feature levels that nodes named when they were linked last. */
  readonly #featureLevels = new Map<NodeId, Pick<Identity, "featureLevel" | "heldLevel">>();
  /** Nodes whose start is being made durable. */
  readonly #remembering = new Map<NodeId, Remembering>();
  /** Nodes for which that has failed: what {@link Acquaintances.get} says may not be durable. */
  readonly #unwritten = new Set<NodeId>();
  /** Calls in the handshake, and refused ones until their connection is gone. */
  readonly #answers = new Set<Answer>();
  readonly #probes = new Set<Dial>();
  readonly #rejections: Rejections;
  readonly #rivals: Rivals;
  readonly #lookup = sharedLookup();
  /** This node's own address in the member list. */
  #recordedAddress = "";
  /** The handshakes that wait until this node has checked that it is not a copy. Null at any other time. */
  #held: (() => void)[] | null = null;
  #handler: TransportHandler | null = null;
  #ticker: NodeJS.Timeout | null = null;
  #closing: Promise<void> | null = null;

  constructor(options: PeerTransportOptions) {
    this.#options = options;
    this.#self = { ...options.identity, session: randomBytes(8).toString("hex") };
    this.#timing = { ...DEFAULT_TIMING, ...options.timing };
    this.#problems = new ProblemLog(options.log, this.#timing.repeatLogMs, () => performance.now());
    const { retryMsMax, handshakeMs } = this.#timing;
    this.#rejections = new Rejections(retryMsMax + handshakeMs, () => performance.now());
    this.#rivals = new Rivals(this.#timing);
    const { tls } = options;
    this.#gate =
      tls === null
        ? null
        : new TlsGate(() =>
            tls.current((line) => {
              this.#problems.warn("tls", line);
            }),
          );
  }

  /** Begins to dial and to take calls. The handler is first called in a later turn. */
  start(handler: TransportHandler): void {
    assert(this.#handler === null, "a transport starts once");
    if (this.#closing !== null) return;
    this.#handler = handler;
    this.#ticker = setInterval(this.#tick, this.#timing.tickMs);
    const { address = "", isEmpty = false } = this.#self;
    const recorded = this.#recordedAddress;
    if (!isEmpty && address !== "" && recorded !== "" && recorded !== address) {
      this.#options.log.info(
        `--peers lists this node at ${address}, but the member list has ${recorded}: checking that it no longer runs there`,
      );
      void this.#holdUnlessCopy();
    }
    this.#options.listener.accept((socket) => {
      this.#answer(socket);
    });
    for (const peer of this.#peers.values()) this.#dialNow(peer);
  }

  /** Allows a node that started as {@link Identity.isEmpty} to make links. */
  allowLinks(): void {
    if (this.#self.isEmpty !== true || this.#closing !== null) return;
    this.#self = { ...this.#self, isEmpty: false };
    for (const peer of this.#peers.values()) {
      this.#rest(peer);
      this.#dialNow(peer);
    }
  }

  send(to: NodeId, body: Uint8Array): boolean {
    const peer = this.#peers.get(to);
    const link = peer?.link;
    if (peer === undefined || link === null || link === undefined) return false;
    const sent = link.send(body);
    if (!sent && link.isOpen) this.#dropped(peer);
    return sent;
  }

  isConnected(to: NodeId): boolean {
    return this.#peers.get(to)?.link?.isOpen === true;
  }

  featureLevelOf(node: NodeId): number | undefined {
    return this.#featureLevels.get(node)?.featureLevel;
  }

  heldLevelOf(node: NodeId): number | undefined {
    return this.#featureLevels.get(node)?.heldLevel;
  }

  problemOf(node: NodeId): LinkProblem | null {
    const peer = this.#peers.get(node);
    if (peer?.link !== null) return null;
    const rejection = this.#rejections.of(node);
    if (rejection !== null) return { rejected: true, ...rejection };
    return { rejected: false, code: "", reason: problemText(peer) };
  }

  announcedAddressOf(node: NodeId): string | null {
    const peer = this.#peers.get(node);
    return peer === undefined || peer.link === null ? null : this.#announcedAddress(peer);
  }

  probe(node: NodeId, address: string, done: (result: ProbeResult) => void): void {
    this.#probe(node, address, (outcome) => {
      const result = probeResult(node, outcome);
      // A node that was started under a used id has exited by now.
      const earlier = this.#peers.has(node) ? null : this.#rejections.of(node);
      const isUsedId = result.kind === "unreachable" && earlier?.code === "incarnation";
      done(isUsedId ? { kind: "rejected", reason: earlier.reason } : result);
    });
  }

  get isRemoved(): boolean {
    return [...this.#removedBy].some((node) => this.#peers.has(node));
  }

  hasSeceded(node: NodeId): boolean {
    return this.#seceded.has(node);
  }

  setLineage(lineage: Lineage): void {
    this.#lineage = lineage;
    if (lineage.clusterId === this.#self.clusterId) return;
    this.#self = { ...this.#self, clusterId: lineage.clusterId };
    // Both were facts about the old cluster.
    this.#removedBy.clear();
    this.#seceded.clear();
  }

  setPeers(peers: readonly PeerAddress[]): void {
    if (this.#closing !== null) return;
    const wanted = new Map(peers.map(({ id, address }) => [id, address]));
    this.#recordedAddress = wanted.get(this.#self.node) ?? "";
    wanted.delete(this.#self.node);
    for (const peer of [...this.#peers.values()]) {
      // A node that joins was never named, so it is not removed by not being named.
      if (wanted.has(peer.id) || peer.address === null) continue;
      this.#remove(peer);
    }
    for (const [id, address] of wanted) {
      this.#removed.delete(id);
      const peer = this.#peers.get(id);
      if (peer?.address === address) continue;
      this.#rejections.expire(id);
      if (peer === undefined) this.#add(id, address);
      else this.#readdress(peer, address);
    }
  }

  /** The ways to all other nodes, by id. */
  links(): LinkStatus[] {
    return [...this.#peers.values()]
      .sort((one, other) => one.id - other.id)
      .map((peer) => ({
        id: peer.id,
        address: peer.address ?? "",
        connected: peer.link !== null,
        problem: peer.link === null ? problemText(peer) : "",
        queuedBytes: peer.link?.queuedBytes ?? 0,
        dropped: peer.dropped,
      }));
  }

  /**
   * Ends all links, after what is queued has left or a short while, and gives the port free. The
   * handler is not called any more. May be called again.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    if (this.#ticker !== null) clearInterval(this.#ticker);
    this.#options.listener.close();
    for (const answer of this.#answers) answer.abort();
    this.#answers.clear();
    for (const probe of this.#probes) probe.abort();
    const links: Link[] = [];
    for (const peer of this.#peers.values()) {
      this.#rest(peer);
      if (peer.link === null) continue;
      links.push(peer.link);
      peer.link.end(this.#timing.closeMs);
      peer.link = null;
    }
    await Promise.all(
      links.map(
        (link) =>
          new Promise<void>((resolve) => {
            link.onceGone(resolve);
          }),
      ),
    );
  }

  // --- peers --------------------------------------------------------------------------------------

  #add(id: NodeId, address: string | null): Peer {
    const peer: Peer = {
      id,
      address,
      link: null,
      announced: undefined,
      routes: [],
      downSinceMs: performance.now(),
      problem: "not connected yet",
      dropped: 0,
      full: false,
    };
    this.#peers.set(id, peer);
    this.#dialSoon(peer);
    return peer;
  }

  #remove(peer: Peer): void {
    this.#removed.add(peer.id);
    this.#rest(peer);
    this.#peers.delete(peer.id);
    const { link } = peer;
    if (link === null) return;
    peer.link = null;
    link.end(this.#timing.closeMs);
    this.#options.log.info(`node ${peer.id} is no longer a member: its link is closed`);
    this.#reportLater(peer.id);
  }

  #readdress(peer: Peer, address: string): void {
    const joined = peer.address === null;
    peer.address = address;
    this.#rest(peer);
    this.#updateRoutes(peer);
    const { link } = peer;
    // It has become a member: its data folder is now one to be kept in mind.
    if (joined && link !== null) this.#remember(link.other, () => undefined);
    const dialled = link?.dialled ?? null;
    if (link !== null && dialled !== null && !peer.routes.some((to) => to.address === dialled)) {
      peer.link = null;
      peer.downSinceMs = performance.now();
      link.end(this.#timing.closeMs);
      this.#reportLater(peer.id);
    }
    this.#dialSoon(peer);
  }

  /** Reports a link as gone after the caller's method has returned, and before anything else. */
  #reportLater(id: NodeId): void {
    process.nextTick(() => {
      if (this.#closing === null) this.#handler?.disconnected(id);
    });
  }

  #dropped(peer: Peer): void {
    peer.dropped += 1;
    if (peer.full) return;
    peer.full = true;
    this.#problems.warn(
      `queue ${peer.id}`,
      `the queue of ${this.#options.queueBytesMax} bytes to node ${peer.id} is full: messages are dropped until it reads; is it overloaded, or the network too slow? (--peer-queue-bytes)`,
    );
  }

  // --- links --------------------------------------------------------------------------------------

  #linked(
    peer: Peer,
    { socket, other, rest }: { socket: Socket; other: Identity; rest: Uint8Array },
    dialled: string | null,
  ): void {
    this.#rest(peer);
    if (peer.link !== null) {
      peer.link.end(0);
      peer.link = null;
      this.#handler?.disconnected(peer.id);
    }
    const place = dialled ?? placeOf(socket);
    const link: Link = new Link({
      socket,
      other,
      dialled,
      place,
      queueBytesMax: this.#options.queueBytesMax,
      tickMs: this.#timing.tickMs,
      silentTicks: this.#timing.silentTicks,
      onBody: (body) => {
        this.#handler?.received(peer.id, body);
      },
      onClosed: (reason) => {
        this.#lost(peer, link, reason);
      },
    });
    peer.link = link;
    this.#removedBy.delete(peer.id);
    this.#featureLevels.set(peer.id, other);
    this.#rejections.clear(peer.id);
    peer.announced = other.address;
    peer.full = false;
    peer.problem = "";
    this.#problems.forget(`node ${peer.id}`);
    this.#problems.forget(`caller ${peer.id}`);
    const direction = dialled === null ? "from" : "at";
    this.#options.log.info(
      `connected with node ${peer.id} ${direction} ${place} (release ${other.release}${peer.address === null ? ", joining" : ""})`,
    );
    this.#handler?.connected(peer.id);
    if (rest.length > 0) link.receive(rest);
  }

  #lost(peer: Peer, link: Link, reason: string): void {
    if (peer.link !== link || this.#closing !== null) return;
    peer.link = null;
    peer.downSinceMs = performance.now();
    peer.problem = reason;
    this.#problems.warn(
      `link ${peer.id}`,
      `lost the link to node ${peer.id} at ${link.dialled ?? peer.address ?? link.place}: ${reason}`,
    );
    this.#handler?.disconnected(peer.id);
    // The handler may have removed it.
    if (this.#peers.get(peer.id) !== peer) return;
    if (peer.address === null) this.#peers.delete(peer.id);
    else this.#dialSoon(peer);
  }

  readonly #tick = (): void => {
    for (const peer of [...this.#peers.values()]) {
      peer.link?.tick();
      if (peer.full && peer.link?.queuedBytes === 0) peer.full = false;
    }
  };

  // --- calling ------------------------------------------------------------------------------------

  #dialSoon(peer: Peer): void {
    for (const route of this.#routesToDial(peer)) route.dialSoon();
  }

  #dialNow(peer: Peer): void {
    for (const route of this.#routesToDial(peer)) route.dialNow();
  }

  #routesToDial(peer: Peer): readonly Route[] {
    this.#updateRoutes(peer);
    return this.#handler === null || this.#held !== null || peer.link !== null ? [] : peer.routes;
  }

  #updateRoutes(peer: Peer): void {
    const sources = new Map<string, RouteSource>();
    if (peer.address !== null) sources.set(peer.address, "recorded");
    const announced = this.#announcedAddress(peer);
    if (announced !== null && !sources.has(announced)) sources.set(announced, "announced");
    // Without a stored directory id, a node of another cluster at an outdated address could pass as this peer.
    const configured = this.#options.configured?.find(({ id }) => id === peer.id)?.address;
    if (configured !== undefined && !sources.has(configured) && this.#hasMet(peer.id))
      sources.set(configured, "configured");
    for (const route of peer.routes) if (!sources.has(route.address)) route.stop();
    peer.routes = [...sources].map(([address, source]) => {
      const route =
        peer.routes.find((each) => each.address === address) ??
        new Route(address, source, this.#routeHost(peer));
      route.source = source;
      return route;
    });
  }

  #announcedAddress({ announced, address }: Peer): string | null {
    const known = address ?? this.#recordedAddress;
    return announced !== undefined && isDialable(announced, known) ? announced : null;
  }

  #routeHost(peer: Peer): RouteHost {
    const { handshakeMs } = this.#timing;
    return {
      timing: this.#timing,
      dial: (address, done) => {
        const check: Check = (other, call, checked) =>
          this.#check(other, call, (refusal) => {
            checked(address === peer.address ? refusal : harmless(refusal, this.#self.node));
          });
        const self = this.#identity();
        return this.#dial({ self, expected: peer.id, address, handshakeMs, check }, done);
      },
      ended: (route, outcome) => this.#called(peer, route, outcome),
    };
  }

  #dial(options: Omit<DialOptions, "tls" | "lookup">, done: (outcome: DialOutcome) => void): Dial {
    const tls = this.#gate?.material() ?? null;
    return new Dial({ ...options, tls, lookup: this.#lookup }, done);
  }

  #called(peer: Peer, route: Route, outcome: DialOutcome): void {
    if (outcome.kind === "linked") {
      this.#linked(peer, outcome, route.address);
      return;
    }
    this.#logDial(peer, route, outcome);
    if (peer.address === null) {
      // A node outside the member list is dialled only once per knock.
      this.#rest(peer);
      if (peer.link === null) this.#peers.delete(peer.id);
      return;
    }
    const rejection = rejectionOf(outcome);
    if (rejection !== null && route.source !== "configured") {
      // If something else has taken the address of a known node, that node is down or has moved.
      const isKnown = this.#hasMet(peer.id) || route.address === this.#recordedAddress;
      if (!isFromStranger(rejection) || !isKnown) this.#rejected(peer.id, rejection);
    }
    const code = outcome.kind === "refused-there" ? outcome.code : "";
    if (code === "removed" && route.source !== "configured") this.#removedBy.add(peer.id);
    if (code === "split") this.#seceded.add(peer.id);
    if (peer.link === null) route.dialSoon();
    // A refusal does not identify its sender. While the peer's address is in doubt, it may come from another cluster.
    const isTrusted =
      peer.routes.length === 1 || this.#self.isEmpty === true || code === "duplicate";
    if (isTrusted) this.#options.onVerdict?.(peer.id, verdictOf(outcome));
  }

  #logDial(peer: Peer, route: Route, outcome: Exclude<DialOutcome, { kind: "linked" }>): void {
    const subject = `node ${peer.id}`;
    const source = peer.routes.length === 1 ? "" : ` (${SOURCE_TEXTS[route.source]})`;
    const node = `${subject} at ${route.address}${source}`;
    switch (outcome.kind) {
      case "knocked":
        route.problem = "waiting for it to connect";
        return;
      case "refused-there":
        route.problem = `refused: ${outcome.reason}`;
        this.#problems.warn(subject, `${node} refuses this node: ${outcome.reason}`);
        return;
      case "refused-here":
        route.problem = `refused: ${outcome.refusal.reason}`;
        this.#problems.warn(subject, `rejected ${node}: ${outcome.refusal.reason}`);
        return;
      case "strange":
        route.problem = outcome.problem;
        this.#problems.warn(subject, `${node} ${outcome.problem}`);
        return;
      case "unreachable":
        route.problem = outcome.problem;
        if (performance.now() - peer.downSinceMs >= this.#timing.quietMs)
          this.#problems.warn(subject, `cannot reach ${node}: ${outcome.problem}`);
    }
  }

  /** Neither dials nor waits to dial any more. */
  #rest(peer: Peer): void {
    for (const route of peer.routes) route.stop();
  }

  // --- probing ------------------------------------------------------------------------------------

  /** `done` is not called once the transport is closed. */
  #probe(node: NodeId, address: string, done: (outcome: DialOutcome) => void): void {
    if (this.#closing !== null) return;
    const self = { ...this.#identity(), isEmpty: true };
    const check: Check = (other, call, checked) => {
      const known = { ...this.#acquaintance(other.node), member: true, removed: false };
      const isNew = node !== self.node && !this.#hasMet(node) && !this.isConnected(node);
      checked(this.#refusalOf(other, call, known) ?? (isNew ? refuseNewcomer(self, other) : null));
    };
    const handshakeMs = this.#timing.probeMs;
    const options = { self, expected: node, address, handshakeMs, check, nudges: true };
    const probe = this.#dial(options, (outcome) => {
      this.#probes.delete(probe);
      done(outcome);
    });
    this.#probes.add(probe);
  }

  /** Makes no links until this node is known not to be a copy, see `copy-check.ts`. A copy never makes any. */
  async #holdUnlessCopy(): Promise<void> {
    const held: (() => void)[] = [];
    this.#held = held;
    const self = this.#self.node;
    const probe = (node: NodeId, address: string): Promise<Probed> =>
      new Promise((resolve) => {
        this.#probe(node, address, (outcome) => resolve({ node, outcome }));
      });
    const recorded = this.#recordedAddress;
    const probeAll = (): Promise<Probed[]> => {
      const peers = [...this.#peers.values()].flatMap(({ id, routes }) =>
        routes.map(({ address }) => probe(id, address)),
      );
      return Promise.all([probe(self, recorded), ...peers]);
    };
    const proof = await findOriginal(self, probeAll, this.#timing);
    if (this.#closing !== null) return;
    if (proof !== null) {
      this.#options.onVerdict?.(proof.node, verdictOf(proof.outcome));
      return;
    }
    this.#held = null;
    for (const resume of held) resume();
    for (const peer of this.#peers.values()) this.#dialNow(peer);
  }

  // --- being called -------------------------------------------------------------------------------

  #answer(socket: Socket): void {
    if (this.#closing !== null || this.#answers.size >= PEER_HANDSHAKES_MAX) {
      this.#problems.warn(
        "calls",
        `more than ${PEER_HANDSHAKES_MAX} connections are in the handshake; new connections are ` +
          "closed until some finish",
      );
      socket.destroy();
      return;
    }
    const place = placeOf(socket);
    const answer = new Answer(
      socket,
      {
        self: this.#identity(),
        handshakeMs: this.#timing.handshakeMs,
        check: this.#check,
        tls: this.#gate,
      },
      (outcome) => {
        if (outcome.kind === "linked") this.#answers.delete(answer);
        this.#answered(place, outcome);
      },
    );
    this.#answers.add(answer);
    socket.once("close", () => {
      this.#answers.delete(answer);
    });
  }

  #answered(place: string, outcome: AnswerOutcome): void {
    // The port is another one at each try, and is not what tells callers apart.
    const host = place.slice(0, place.lastIndexOf(":"));
    switch (outcome.kind) {
      case "linked":
        this.#linked(this.#peer(outcome.other.node), outcome, null);
        return;
      case "knocked":
        this.#knocked(outcome.other);
        this.#options.onVerdict?.(outcome.other.node, { kind: "accepted" });
        return;
      case "refused-here": {
        const who = outcome.node === 0 ? "a connection" : `node ${outcome.node}`;
        const subject = outcome.node === 0 ? `caller ${host}` : `caller ${outcome.node}`;
        this.#problems.warn(subject, `rejected ${who} from ${host}: ${outcome.refusal.reason}`);
        // These two causes only show that the caller has dialled an outdated address.
        const { code } = outcome.refusal;
        if (code !== "node" && code !== "itself") this.#rejected(outcome.node, outcome.refusal);
        return;
      }
      case "refused-there": {
        if (outcome.code === "removed") this.#removedBy.add(outcome.other.node);
        const { node, isEmpty = false } = outcome.other;
        this.#problems.warn(
          `caller ${node}`,
          `node ${node} from ${host} refuses this node: ${outcome.reason}`,
        );
        this.#rejected(node, outcome);
        if (!isEmpty) this.#options.onVerdict?.(node, verdictOf(outcome));
        return;
      }
      case "strange":
        this.#problems.warn(
          `caller ${host}`,
          `closed a connection from ${host} to the peer port: it ${outcome.problem}`,
        );
        return;
      case "silent":
        return;
    }
  }

  #peer(id: NodeId): Peer {
    return this.#peers.get(id) ?? this.#add(id, null);
  }

  /** A node that cannot make links itself is up and has none with us. */
  #knocked(other: Identity): void {
    // Calling back would produce another knock, for as long as either node is empty.
    if (this.#eitherIsEmpty(other)) return;
    // A node that joins may not know the leader's address, and learns the member list only from the leader.
    const isWanted =
      this.#options.isServing?.() !== true &&
      isDialable(other.address ?? "", this.#recordedAddress);
    if (!isWanted && !this.#peers.has(other.node)) return;
    const peer = this.#peer(other.node);
    peer.announced = other.address;
    const { link } = peer;
    if (link !== null) {
      // The same process may have knocked just before the link was made. A new one has no link.
      if (link.other.session === other.session) return;
      peer.link = null;
      peer.downSinceMs = performance.now();
      link.end(0);
      this.#handler?.disconnected(peer.id);
      if (this.#peers.get(peer.id) !== peer) return;
    }
    this.#dialNow(peer);
  }

  // --- who is let in ------------------------------------------------------------------------------

  readonly #check: Check = (other, { expected, called }, done) => {
    const refusal = this.#refusalOf(other, { expected, called }, this.#acquaintance(other.node));
    if (refusal !== null || this.#eitherIsEmpty(other)) {
      done(refusal);
      return;
    }
    if (this.#held !== null) {
      this.#held.push(() => this.#check(other, { expected, called }, done));
      return;
    }
    // A node that is not a member yet may still come back with another folder: this one is not recorded.
    const address = this.#peers.get(other.node)?.address ?? null;
    if (address === null && this.#options.acquaintances.get(other.node) === undefined) {
      done(null);
      return;
    }
    this.#remember(other, (failure) => {
      if (failure === null) {
        done(null);
        return;
      }
      const reason =
        `node ${this.#self.node} cannot record the data directory id of node ${other.node} ` +
        `(${failure}); free space or repair the disk of node ${this.#self.node}`;
      done({ code: "storage", reason });
    });
  };

  #refusalOf(other: Identity, call: Parameters<Check>[1], known: Acquaintance): Refusal | null {
    const self = this.#self;
    // This node has probed an address of its own.
    if (other.session === self.session && call.expected === call.called) return null;
    return (
      refusalOf(self, other, { ...call, known, levelInUse: this.#options.levelInUse() }) ??
      this.#rivals.refusalOf(self.node, other, this.#peers.get(other.node)?.link ?? null)
    );
  }

  #rejected(node: NodeId, rejection: Rejection): void {
    if (node !== 0 && !this.isConnected(node)) this.#rejections.add(node, rejection);
  }

  #identity(): Identity {
    return { ...this.#self, isServing: this.#options.isServing?.() ?? false };
  }

  #hasMet(node: NodeId): boolean {
    return this.#options.acquaintances.get(node) !== undefined;
  }

  #eitherIsEmpty(other: Identity): boolean {
    return this.#self.isEmpty === true || other.isEmpty === true;
  }

  #acquaintance(id: NodeId): Acquaintance {
    const start = this.#options.acquaintances.get(id);
    return {
      member: this.#peers.has(id),
      removed: this.#removed.has(id),
      split: splitRoleOf(this.#lineage, id),
      incarnation: start?.incarnation ?? null,
      boot: start?.boot ?? 0,
      session: start?.session ?? "",
    };
  }

  /** Calls back with null once the start of a member's folder is remembered, else with the reason. */
  #remember(other: Identity, done: (failure: string | null) => void): void {
    const { acquaintances } = this.#options;
    const { node, incarnation, boot, session } = other;
    const start = { incarnation, boot, session };
    const before = this.#remembering.get(node);
    if (before !== undefined) {
      // Its own call and ours come at once as a rule. Of two nodes, only one may be the first.
      if (isSame(before.start, start)) before.waiters.push(done);
      else done("another boot of that node is being recorded");
      return;
    }
    const known = acquaintances.get(node);
    if (known !== undefined && isSame(known, start) && !this.#unwritten.has(node)) {
      done(null);
      return;
    }
    const waiters = [done];
    this.#remembering.set(node, { start, waiters });
    acquaintances.remember(node, start, (failure) => {
      this.#remembering.delete(node);
      if (failure === null) this.#unwritten.delete(node);
      else this.#unwritten.add(node);
      for (const waiter of waiters) waiter(failure?.message ?? null);
    });
  }
}

function problemText({ routes, problem }: Peer): string {
  const failed = routes.filter((route) => route.problem !== "");
  if (routes.length === 1 || failed.length === 0) return failed[0]?.problem ?? problem;
  return failed.map((route) => `at ${route.address}: ${route.problem}`).join(" | ");
}

const SOURCE_TEXTS: Readonly<Record<RouteSource, string>> = {
  recorded: "from the member list",
  announced: "announced by that node",
  configured: "from --peers",
};

/** For an unrecorded address. The ordinary refusal would stop a node of another cluster that now has the address. */
function harmless(refusal: Refusal | null, self: NodeId): Refusal | null {
  if (refusal?.code !== "incarnation") return refusal;
  return {
    code: "cluster",
    reason: `the node at this address does not have the data directory that node ${self} knows; it belongs to another cluster, or has lost its data`,
  };
}

function verdictOf(outcome: DialOutcome | AnswerOutcome): PeerVerdict {
  if (outcome.kind === "knocked") return { kind: "accepted" };
  if (outcome.kind !== "refused-there") return { kind: "unknown" };
  return { kind: "refused", code: outcome.code, reason: outcome.reason };
}

function isSame(one: FolderStart, other: FolderStart): boolean {
  const { incarnation, boot, session } = one;
  return incarnation === other.incarnation && boot === other.boot && session === other.session;
}

function placeOf(socket: Socket): string {
  const host = (socket.remoteAddress ?? "?").replace(/^::ffff:/, "");
  return formatEndpoint({ host, port: socket.remotePort ?? 0 });
}

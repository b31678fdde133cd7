/**
 * Maintains one link to each peer, and reconnects when a link breaks.
 *
 *     setPeers ─▶ dial ─▶ handshake ─▶ link ─▶ connected, received…, disconnected
 *                  ▲          │          │
 *                  └── wait ◀─┴──────────┘      incoming connection ─▶ handshake ─▶ link, or dial back
 *
 * Each pair of nodes shares one connection, so both nodes observe the same disconnections. Messages may be
 * lost when `disconnected` is reported, but messages from an old link never arrive after the next
 * `connected`. A new link always replaces the old one, because only one node of a pair decides on links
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
import type { Lineage } from "../base/identity/lineage.ts";
import type {
  LinkProblem,
  PeerAddress,
  ProbeResult,
  Transport,
  TransportHandler,
} from "../base/ports.ts";
import { PROTECTIONS, type Protection } from "../base/protection.ts";
import type { Roster } from "../base/identity/roster.ts";
import type { Acquaintances } from "./admission.ts";
import { PeerAdmission } from "./admission.ts";
import type { AnswerOutcome } from "./answering.ts";
import { Answer, TlsGate } from "./answering.ts";
import type { Probed } from "./copy-check.ts";
import { probeUntilSettled } from "./copy-check.ts";
import type { Check, DialOptions, DialOutcome } from "./dialing.ts";
import { Dial } from "./dialing.ts";
import type { Identity, Refusal } from "./handshake.ts";
import { isWrongAddress, logAnswer, logDial } from "./handshake-log.ts";
import { PeerLink } from "./link.ts";
import type { PeerListener } from "./listener.ts";
import type { Lookup } from "./lookup.ts";
import { fixedLookup, sharedLookup } from "./lookup.ts";
import type { DialTarget, PeerHost } from "./peer.ts";
import { Peer } from "./peer.ts";
import { PeerList } from "./peer-list.ts";
import { probeResult } from "./probe.ts";
import type { TransportLog } from "./problem-log.ts";
import { ProblemLog } from "./problem-log.ts";
import type { Rejection } from "./rejections.ts";
import { isFromStranger, rejectionOf, Rejections } from "./rejections.ts";
import type { Route, RouteHost } from "./route.ts";
import { isDialable, needsDns } from "./route.ts";
import type { TransportTiming } from "./timing.ts";
import { DEFAULT_TIMING } from "./timing.ts";
import type { TlsIdentity } from "./tls.ts";
import type { PeerAnswer } from "./verdict.ts";

/** Remembers across restarts which peers had `--requirepass` when they last connected. */
export interface ProtectedPeers {
  has(node: NodeId): boolean;
  set(node: NodeId, hasPassword: boolean): void;
  /** Forgets all peers and returns true if the operator has deleted the list. */
  clearIfDeleted(): boolean;
}

export interface PeerTransportOptions {
  readonly listener: PeerListener;
  /** This node's identity. The transport generates the session ID. */
  readonly identity: Omit<Identity, "session" | "protection">;
  /** The addresses in `--peers`. They are dialled in addition to those that {@link Transport.setPeers} names. */
  readonly configured?: readonly PeerAddress[];
  /** See {@link Identity.isServing}. */
  readonly isServing?: () => boolean;
  readonly protection?: () => Protection;
  readonly protectedPeers?: ProtectedPeers;
  /** Called for each new link, before it carries a message. */
  readonly onLinked?: () => void;
  /** The highest feature level in use on this node. Peers that do not support it are rejected. */
  readonly levelInUse: () => number;
  readonly acquaintances: Acquaintances;
  /** Null: no TLS between nodes. */
  readonly tls: TlsIdentity | null;
  readonly queueBytesMax: number;
  readonly log: TransportLog;
  readonly timing?: Partial<TransportTiming>;
  /** @default the system's resolver */
  readonly lookup?: Lookup;
  /** Receives the result of each handshake that did not end in a link. */
  readonly onAnswer?: (peer: NodeId, answer: PeerAnswer) => void;
}

/** The state of the link to one peer, for display. */
export interface LinkStatus {
  readonly id: NodeId;
  /** The address in the peer list. Empty for a joining node that is not listed yet. */
  readonly address: string;
  readonly connected: boolean;
  /** Why there is no link, as far as known; empty when there is one. */
  readonly problem: string;
  readonly queuedBytes: number;
  /** Bodies that were not sent because the queue was full, since the start. */
  readonly dropped: number;
}

export class PeerTransport implements Transport {
  #self: Identity;
  readonly #options: PeerTransportOptions;
  readonly #timing: TransportTiming;
  readonly #problems: ProblemLog;
  readonly #gate: TlsGate | null;
  readonly #peers = new Map<NodeId, Peer>();
  readonly #list: PeerList;
  /** The peers that have rejected this node as removed, and have not accepted it since. */
  readonly #removedBy = new Set<NodeId>();
  readonly #seceded = new Set<NodeId>();
  #lineage: Lineage | null = null;
  /** What each node reported when it last connected. */
  readonly #identities = new Map<NodeId, Identity>();
  /** Incoming connections that are in the handshake, or were rejected and have not closed yet. */
  readonly #answers = new Set<Answer>();
  readonly #probes = new Set<Dial>();
  readonly #rejections: Rejections;
  readonly #admission: PeerAdmission;
  readonly #lookup: Lookup;
  /** This node's own address in the member list. */
  #recordedAddress = "";
  #handler: TransportHandler | null = null;
  #asked = Promise.resolve();
  #ticks = 0;
  #ticker: NodeJS.Timeout | null = null;
  #closing: Promise<void> | null = null;

  constructor(options: PeerTransportOptions) {
    this.#options = options;
    this.#lookup = sharedLookup(options.lookup);
    this.#self = {
      ...options.identity,
      session: randomBytes(8).toString("hex"),
      protection: "none",
    };
    this.#list = new PeerList(this.#self.node);
    this.#timing = { ...DEFAULT_TIMING, ...options.timing };
    this.#problems = new ProblemLog(options.log, this.#timing.repeatLogMs, () => performance.now());
    const { retryMsMax, handshakeMs } = this.#timing;
    this.#rejections = new Rejections(retryMsMax + handshakeMs, () => performance.now());
    this.#admission = new PeerAdmission(
      {
        acquaintances: options.acquaintances,
        peer: (node) => this.#peers.get(node),
        isRemoved: (node) => this.#list.isRemoved(node),
        isServing: () => options.isServing?.() === true,
        self: () => this.#self,
        lineage: () => this.#lineage,
        levelInUse: () => options.levelInUse(),
      },
      this.#timing,
    );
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

  /** Starts dialling and accepting connections. The handler is never called synchronously. */
  start(handler: TransportHandler): void {
    assert(this.#handler === null, "a transport starts once");
    if (this.#closing !== null) return;
    this.#handler = handler;
    this.#ticker = setInterval(this.#tick, this.#timing.tickMs);
    const { address, isEmpty = false, boot } = this.#self;
    const recorded = this.#recordedAddress;
    const hasMoved = !isEmpty && address !== "" && recorded !== "" && recorded !== address;
    if (hasMoved) {
      this.#options.log.info(
        `--peers lists this node at ${address}, but the member list has ${recorded}: checking that it no longer runs there`,
      );
    }
    if (hasMoved || (!isEmpty && boot > 1)) this.#asked = this.#askForVerdict(hasMoved);
    this.#options.listener.accept((socket) => {
      this.#answer(socket);
    });
    for (const peer of this.#peers.values()) this.#dialNow(peer);
  }

  /** Resolves when the peers have had their chance to reject this node permanently after {@link start}. */
  get asked(): Promise<void> {
    return this.#asked;
  }

  /** Allows a node that started as {@link Identity.isEmpty} to make links. */
  allowLinks(): void {
    if (this.#self.isEmpty !== true || this.#closing !== null) return;
    this.#self = { ...this.#self, isEmpty: false };
    for (const peer of this.#peers.values()) {
      peer.stopDialing();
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

  isCongested(to: NodeId): boolean {
    return (this.#peers.get(to)?.link?.queuedBytes ?? 0) > this.#options.queueBytesMax / 8;
  }

  isConnected(to: NodeId): boolean {
    return this.#peers.get(to)?.link?.isOpen === true;
  }

  featureLevelOf(node: NodeId): number | undefined {
    return this.#identities.get(node)?.featureLevel;
  }

  /** The strongest protection of a peer, connected or not. A node that only waits to be added does not count. */
  get peerProtection(): Protection {
    const reported = [...this.#peers.values()].map(({ id, address }) => {
      const other = this.#identities.get(id);
      if (address === null && other?.isServing !== true) return undefined;
      if (this.#options.protectedPeers?.has(id) === true) return "password";
      return other?.protection === "users" ? "users" : "none";
    });
    return PROTECTIONS.findLast((each) => reported.includes(each)) ?? "none";
  }

  /** Forgets that the disconnected peers have a password, if the operator has deleted their list. */
  reloadProtectedPeers(): void {
    const { protectedPeers } = this.#options;
    if (protectedPeers?.clearIfDeleted() !== true) return;
    for (const [id, { protection }] of this.#identities)
      protectedPeers.set(id, protection === "password" && this.isConnected(id));
  }

  problemOf(node: NodeId): LinkProblem | null {
    const peer = this.#peers.get(node);
    if (peer?.link !== null) return null;
    const rejection = this.#rejections.of(node);
    if (rejection !== null) return { rejected: true, ...rejection };
    return { rejected: false, code: "", reason: peer.problemText() };
  }

  announcedAddressOf(node: NodeId): string | null {
    const peer = this.#peers.get(node);
    return peer === undefined || peer.link === null ? null : peer.announcedAddress();
  }

  ipOf(node: NodeId): string | null {
    return this.#peers.get(node)?.link?.ip ?? null;
  }

  probe(node: NodeId, address: string, done: (result: ProbeResult) => void): void {
    const check = this.#admission.probeCheck(this.#self, node);
    this.#probe({ expected: node, address, check, nudges: true }, (outcome) => {
      const result = probeResult(node, outcome);
      // A node that was started with an already used id has exited by now, so report its earlier rejection.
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

  directoryOf(node: NodeId): string | null {
    const known = node === this.#self.node ? this.#self : this.#options.acquaintances.get(node);
    return known?.incarnation ?? null;
  }

  setRoster(roster: Roster): void {
    this.#admission.roster = roster;
    for (const peer of this.#peers.values()) {
      const { link } = peer;
      if (link !== null && this.#admission.contradictsRoster(link.other)) this.#expel(peer, link);
    }
  }

  sawLogEnd(node: NodeId, logEnd: number): boolean {
    const peer = this.#peers.get(node);
    if (peer === undefined || peer.link === null) return true;
    if (this.#admission.sawLogEnd(peer.link.other, logEnd)) return true;
    this.#expel(peer, peer.link);
    return false;
  }

  setLineage(lineage: Lineage): void {
    this.#lineage = lineage;
    if (lineage.clusterId === this.#self.clusterId) return;
    this.#self = { ...this.#self, clusterId: lineage.clusterId };
    // Both sets describe the cluster before the split.
    this.#removedBy.clear();
    this.#seceded.clear();
  }

  setPeers(members: readonly PeerAddress[], others?: readonly PeerAddress[]): void {
    this.#list.setMembers(members, others);
    this.#followList();
  }

  /** See {@link PeerList.addSeeds}. */
  addSeeds(seeds: readonly PeerAddress[]): void {
    this.#list.addSeeds(seeds);
    this.#followList();
  }

  #followList(): void {
    if (this.#closing !== null) return;
    const wanted = new Map(this.#list.addresses);
    this.#recordedAddress = wanted.get(this.#self.node) ?? "";
    wanted.delete(this.#self.node);
    for (const peer of [...this.#peers.values()]) {
      // Keep a joining node: it has never been in the list, so its absence does not mean removal.
      if (wanted.has(peer.id) || peer.address === null) continue;
      if (peer.link === null || this.#list.isRemoved(peer.id)) this.#remove(peer);
      else {
        // The peer may be newer than the list, so it keeps its link as a joining node does.
        peer.stopDialing();
        peer.address = null;
      }
    }
    for (const [id, address] of wanted) {
      const peer = this.#peers.get(id);
      if (peer?.address === address) continue;
      this.#rejections.expire(id);
      if (peer === undefined) this.#add(id, address);
      else this.#readdress(peer, address);
    }
  }

  /** Returns the status of the link to each peer, sorted by node ID. */
  links(): LinkStatus[] {
    return [...this.#peers.values()]
      .sort((one, other) => one.id - other.id)
      .map((peer) => ({
        id: peer.id,
        address: peer.address ?? "",
        connected: peer.link !== null,
        problem: peer.link === null ? peer.problemText() : "",
        queuedBytes: peer.link?.queuedBytes ?? 0,
        dropped: peer.dropped,
      }));
  }

  /**
   * Closes all links and the listening port, after a short wait for queued data to be sent. The handler
   * receives no further calls. Idempotent.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    if (this.#ticker !== null) clearInterval(this.#ticker);
    this.#admission.saveLogEnds();
    this.#options.listener.close();
    for (const answer of this.#answers) answer.abort();
    this.#answers.clear();
    for (const probe of this.#probes) probe.abort();
    const links: PeerLink[] = [];
    for (const peer of this.#peers.values()) {
      peer.stopDialing();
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

  readonly #peerHost: PeerHost = {
    ownAddress: () => this.#recordedAddress,
    configuredAddress: (node) => {
      const address = this.#options.configured?.find(({ id }) => id === node)?.address;
      // Without a stored directory id, a node of another cluster at an outdated address could pass as this peer.
      return address !== undefined && this.#admission.hasMet(node) ? address : undefined;
    },
    routeHost: (peer) => this.#routeHost(peer),
  };

  #add(id: NodeId, address: string | null): Peer {
    const peer = new Peer(id, address, this.#peerHost);
    peer.ip = this.#options.acquaintances.get(id)?.ip;
    this.#peers.set(id, peer);
    this.#dialSoon(peer);
    return peer;
  }

  #remove(peer: Peer): void {
    peer.stopDialing();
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
    peer.stopDialing();
    peer.updateRoutes();
    const { link } = peer;
    // The node has become a member, so its data directory must now be recorded.
    if (joined && link !== null) this.#admission.remember(link.other, () => undefined);
    if (link !== null) this.#rememberIp(peer, link);
    const dialled = link?.dialled ?? null;
    if (link !== null && dialled !== null && !peer.allRoutes.some((to) => to.address === dialled)) {
      this.#closeLink(peer, link);
    }
    this.#dialSoon(peer);
  }

  /** Disconnects a peer that is no longer acceptable. It learns the reason in its next handshake. */
  #expel(peer: Peer, link: PeerLink): void {
    this.#closeLink(peer, link);
    if (peer.address === null) this.#peers.delete(peer.id);
    else this.#dialSoon(peer);
  }

  #closeLink(peer: Peer, link: PeerLink): void {
    peer.link = null;
    peer.downSinceMs = performance.now();
    link.end(this.#timing.closeMs);
    this.#reportLater(peer.id);
  }

  /** Calls `disconnected` after the current method has returned, but before any other event. */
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
    peer.stopDialing();
    if (peer.link !== null) {
      peer.link.end(0);
      peer.link = null;
      this.#handler?.disconnected(peer.id);
    }
    const place = dialled ?? placeOf(socket);
    const link: PeerLink = new PeerLink({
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
    peer.knock = null;
    this.#rememberIp(peer, link);
    this.#removedBy.delete(peer.id);
    this.#identities.set(peer.id, other);
    this.#options.protectedPeers?.set(peer.id, other.protection === "password");
    this.#options.onLinked?.();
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

  /** In a rolling restart, DNS may still have the peer's earlier IP address when this node starts again. */
  #rememberIp(peer: Peer, { ip }: PeerLink): void {
    if (ip === undefined || !needsDns(peer.address ?? "")) return;
    const { acquaintances } = this.#options;
    const known = acquaintances.get(peer.id);
    peer.ip = ip;
    if (known !== undefined && known.ip !== ip)
      acquaintances.remember(peer.id, { ...known, ip }, () => undefined);
  }

  #lost(peer: Peer, link: PeerLink, reason: string): void {
    if (peer.link !== link || this.#closing !== null) return;
    peer.link = null;
    peer.downSinceMs = performance.now();
    peer.problem = reason;
    this.#admission.saveLogEnds();
    this.#problems.warn(
      `link ${peer.id}`,
      `lost the link to node ${peer.id} at ${link.dialled ?? peer.address ?? link.place}: ${reason}`,
    );
    this.#handler?.disconnected(peer.id);
    // The handler may have removed the peer.
    if (this.#peers.get(peer.id) !== peer) return;
    if (peer.address === null) this.#peers.delete(peer.id);
    else this.#dialSoon(peer);
  }

  readonly #tick = (): void => {
    this.#ticks += 1;
    if (this.#ticks % this.#timing.saveTicks === 0) this.#admission.saveLogEnds();
    for (const peer of [...this.#peers.values()]) {
      peer.link?.tick();
      if (peer.full && peer.link?.queuedBytes === 0) peer.full = false;
    }
  };

  // --- dialling -----------------------------------------------------------------------------------

  #dialSoon(peer: Peer): void {
    for (const route of this.#routesToDial(peer)) route.dialSoon();
  }

  #dialNow(peer: Peer): void {
    for (const route of this.#routesToDial(peer)) route.dialNow();
  }

  #routesToDial(peer: Peer): readonly Route[] {
    peer.updateRoutes();
    const isIdle = this.#handler === null || this.#admission.isPaused || peer.offers > 0;
    return isIdle || peer.link !== null ? [] : peer.allRoutes;
  }

  #routeHost(peer: Peer): RouteHost {
    const { handshakeMs } = this.#timing;
    return {
      timing: this.#timing,
      dial: ({ address, source }, done) => {
        const check: Check = (other, call, checked) =>
          this.#admission.check(other, call, (refusal) => {
            checked(address === peer.address ? refusal : harmless(refusal, this.#self.node));
          });
        const options = { self: this.#identity(), expected: peer.id, address, handshakeMs, check };
        return this.#dial({ ...options, ...peer.targetOf({ address, source }) }, done);
      },
      ended: (route, outcome) => this.#called(peer, route, outcome),
    };
  }

  #dial(
    options: Omit<DialOptions, "tls" | "lookup"> & DialTarget,
    done: (outcome: DialOutcome) => void,
  ): Dial {
    const lookup = options.ip === undefined ? this.#lookup : fixedLookup(options.ip);
    const tls = this.#gate?.material() ?? null;
    return new Dial({ ...options, tls, lookup }, done);
  }

  #called(peer: Peer, route: Route, outcome: DialOutcome): void {
    if (outcome.kind === "linked") {
      this.#linked(peer, outcome, route.address);
      return;
    }
    // Any other process may have this IP address by now, so only a verdict counts.
    if (route.source === "remembered") return this.#notLinked(peer, route, outcome);
    const isMemberAddress = this.#isMemberAddress(peer.id, route);
    logDial(this.#problems, { peer, route, outcome, isMemberAddress }, this.#timing.quietMs);
    if (peer.address === null) {
      // A node outside the member list is dialled only once each time it asks to be dialled back.
      peer.stopDialing();
      if (peer.link === null) this.#peers.delete(peer.id);
      return;
    }
    const rejection = rejectionOf(outcome);
    if (rejection !== null && route.source !== "configured") {
      // If something else has taken the address of a known node, that node is down or has moved.
      const isKnown = this.#admission.hasMet(peer.id) || route.address === this.#recordedAddress;
      if (!isFromStranger(rejection) || !isKnown) this.#rejected(peer.id, rejection);
    }
    const code = outcome.kind === "refused-there" ? outcome.code : "";
    if (code === "removed" && route.source !== "configured") this.#removedBy.add(peer.id);
    if (code === "split") this.#seceded.add(peer.id);
    this.#notLinked(peer, route, outcome);
  }

  #notLinked(peer: Peer, route: Route, outcome: DialOutcome): void {
    if (peer.link === null) route.dialSoon();
    const answer = answerOf(outcome);
    if (this.#believes(peer.id, route.address, answer)) this.#options.onAnswer?.(peer.id, answer);
  }

  /** An initial member takes its first member list from `--peers`, so it trusts only the address of a node that it has met. */
  #isMemberAddress(node: NodeId, { source, address }: Route): boolean {
    if (source === "configured") return false;
    if (this.#admission.hasMet(node)) return true;
    const isListed = this.#options.configured?.some(
      (one) => one.id === node && one.address === address,
    );
    return this.#self.initialMembers === "" && isListed !== true;
  }

  #believes(node: NodeId, address: string, answer: PeerAnswer): boolean {
    const peer = this.#peers.get(node);
    const isInMemberList = peer?.address === address;
    return this.#admission.believes(node, answer, {
      ...{ kind: "address", isInMemberList, hasMetPeer: this.#admission.hasMet(node) },
      isOnlyAddress: isInMemberList && peer.routes.length === 1,
    });
  }

  // --- probing ------------------------------------------------------------------------------------

  /** `done` is not called once the transport is closed. */
  #probe(
    options: Pick<DialOptions, "expected" | "check" | "nudges"> & DialTarget,
    done: (outcome: DialOutcome) => void,
  ): void {
    if (this.#closing !== null) return;
    const self = { ...this.#identity(), isEmpty: true };
    const probe = this.#dial({ ...options, self, handshakeMs: this.#timing.probeMs }, (outcome) => {
      this.#probes.delete(probe);
      done(outcome);
    });
    this.#probes.add(probe);
  }

  /**
   * Makes no links until every peer has accepted this node, has refused it only temporarily, or could not be reached
   * [D4]. The member list of a rolled-back node is outdated, so the nodes in `--peers` are asked too. A node that has
   * moved also checks that it is not a copy, see `copy-check.ts`.
   */
  async #askForVerdict(hasMoved: boolean): Promise<void> {
    const self = this.#self.node;
    const listed = [...this.#peers.values()].flatMap((peer) =>
      peer.allRoutes.map((route) => ({
        id: peer.id,
        address: route.address,
        target: peer.targetOf(route),
      })),
    );
    const configured = (this.#options.configured ?? []).filter(
      ({ id, address }) =>
        id !== self && !listed.some((each) => each.id === id && each.address === address),
    );
    const former = hasMoved ? [{ id: self, address: this.#recordedAddress }] : [];
    // Ask this node's former address first. If the original still runs there, its "duplicate" is more helpful than the
    // peers' "older-state".
    const targets = [...former, ...listed, ...configured];
    const nodes = new Set(targets.map(({ id }) => id));
    this.#admission.askFirst(nodes);
    const probe = ({
      id: node,
      address,
      target,
    }: PeerAddress & { target?: DialTarget }): Promise<Probed> =>
      new Promise((resolve) => {
        const options = { expected: node, address, ...target, check: this.#admission.judge };
        this.#probe(options, (outcome) => resolve({ node, address, outcome }));
      });
    const probeAll = (): Promise<Probed[]> => Promise.all(targets.map(probe));
    const probes = await (hasMoved ? probeUntilSettled(self, probeAll, this.#timing) : probeAll());
    if (this.#closing !== null) return;
    for (const node of nodes) {
      const answers = probes.flatMap(({ node: asked, address, outcome }) => {
        const answer = answerOf(outcome);
        return asked === node && this.#believes(node, address, answer) ? [answer] : [];
      });
      for (const answer of answers) this.#options.onAnswer?.(node, answer);
      this.#admission.asked(node, answers);
    }
    for (const peer of this.#peers.values()) this.#dialNow(peer);
  }

  // --- incoming connections -----------------------------------------------------------------------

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
    let offered: Peer | null = null;
    const answer = new Answer(
      socket,
      {
        self: this.#identity(),
        handshakeMs: this.#timing.handshakeMs,
        check: this.#admission.check,
        takesKnock: (other) => (offered = this.#offerLink(other)) !== null,
        tls: this.#gate,
      },
      (outcome) => {
        if (outcome.kind === "linked") this.#answers.delete(answer);
        if (offered !== null) offered.offers -= 1;
        this.#answered(place, outcome);
        if (offered !== null && this.#peers.get(offered.id) === offered) this.#dialSoon(offered);
      },
    );
    this.#answers.add(answer);
    socket.once("close", () => {
      this.#answers.delete(answer);
    });
  }

  #answered(place: string, outcome: AnswerOutcome): void {
    if (outcome.kind === "refused-there" && outcome.code === "removed")
      this.#removedBy.add(outcome.other.node);
    // A replacement at the old address receives the calls for its predecessor. The callers log that themselves.
    if (this.#self.initialMembers !== "" || !isWrongAddress(outcome))
      logAnswer(this.#problems, place, outcome);
    switch (outcome.kind) {
      case "linked":
        this.#linked(this.#peer(outcome.other.node), outcome, null);
        return;
      case "knocked":
        this.#knocked(outcome.other);
        this.#options.onAnswer?.(outcome.other.node, { kind: "accepted" });
        return;
      case "refused-here": {
        // These two causes only show that the caller has dialled an outdated address.
        const { code } = outcome.refusal;
        if (code !== "node" && code !== "itself") this.#rejected(outcome.node, outcome.refusal);
        return;
      }
      case "refused-there": {
        const { node, isEmpty = false, isServing = false } = outcome.other;
        this.#rejected(node, outcome);
        const answer = answerOf(outcome);
        if (this.#admission.believes(node, answer, { kind: "caller", isEmpty, isServing }))
          this.#options.onAnswer?.(node, answer);
        return;
      }
      case "strange":
      case "silent":
        return;
    }
  }

  #peer(id: NodeId): Peer {
    return this.#peers.get(id) ?? this.#add(id, null);
  }

  /**
   * Returns the peer if its connection should become the link, because dialling back has not worked. This node's own
   * attempts end before they are confirmed, so both nodes take the same connection.
   */
  #offerLink({ node, session }: Identity): Peer | null {
    const peer = this.#peers.get(node);
    if (peer?.link !== null || peer.knock?.session !== session) return null;
    // A fault such as a wrong certificate must stay visible.
    if (this.#rejections.of(node) !== null) return null;
    if (performance.now() - peer.knock.atMs < this.#timing.dialBackMs) return null;
    peer.offers += 1;
    for (const route of peer.allRoutes) route.suspend();
    return peer;
  }

  /** Handles a knock: a request to dial back, from a node that cannot create the link itself. */
  #knocked(other: Identity): void {
    // While either node's data directory is empty, dialling back would only produce another dial-back request.
    if (this.#admission.eitherIsEmpty(other)) return;
    // A node that joins may not know the leader's address, and learns the member list only from the leader.
    const isWanted =
      this.#options.isServing?.() !== true && isDialable(other.address, this.#recordedAddress);
    if (!isWanted && !this.#peers.has(other.node)) return;
    const peer = this.#peer(other.node);
    peer.announced = other.address;
    const { link } = peer;
    if (link !== null) {
      // A dial-back request from the linked process may predate the link. One from a new process means the link is
      // stale.
      if (link.other.session === other.session) return;
      peer.link = null;
      peer.downSinceMs = performance.now();
      link.end(0);
      this.#handler?.disconnected(peer.id);
      if (this.#peers.get(peer.id) !== peer) return;
    }
    if (peer.knock?.session !== other.session)
      peer.knock = { session: other.session, atMs: performance.now() };
    this.#dialNow(peer);
  }

  #rejected(node: NodeId, rejection: Rejection): void {
    if (node !== 0 && !this.isConnected(node)) this.#rejections.add(node, rejection);
  }

  #identity(): Identity {
    const { isServing, protection } = this.#options;
    return {
      ...this.#self,
      isServing: isServing?.() ?? false,
      protection: protection?.() ?? "none",
    };
  }
}

/**
 * Softens a data directory mismatch at an address that is not in the member list. The ordinary refusal would
 * stop a node of another cluster that now has the address.
 */
function harmless(refusal: Refusal | null, self: NodeId): Refusal | null {
  if (refusal?.code !== "incarnation") return refusal;
  return {
    code: "cluster",
    reason: `the node at this address does not have the data directory that node ${self} knows; it belongs to another cluster, or has lost its data`,
  };
}

function answerOf(outcome: DialOutcome | AnswerOutcome): PeerAnswer {
  if (outcome.kind === "knocked") return { kind: "accepted" };
  if (outcome.kind !== "refused-there") return { kind: "unknown" };
  return { kind: "refused", code: outcome.code, reason: outcome.reason };
}

function placeOf(socket: Socket): string {
  const host = (socket.remoteAddress ?? "?").replace(/^::ffff:/, "");
  return formatEndpoint({ host, port: socket.remotePort ?? 0 });
}

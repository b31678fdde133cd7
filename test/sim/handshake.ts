/**
 * The handshake state of one simulated process. The production `PeerAdmission` makes every decision; this class gives it the
 * identities and the disk that a `PeerTransport` would.
 */
import type { NodeId } from "../../src/base/ids.ts";
import type { Lineage } from "../../src/base/identity/lineage.ts";
import { PeerAdmission } from "../../src/transport/admission.ts";
import type { Identity, Refusal } from "../../src/transport/handshake.ts";
import { splitRoleOf } from "../../src/transport/handshake.ts";
import { PeerList } from "../../src/transport/peer-list.ts";
import { DEFAULT_TIMING } from "../../src/transport/timing.ts";
import type { PeerAnswer } from "../../src/transport/verdict.ts";
import type { SimDisk } from "./host/disk.ts";

export interface HandshakeOptions {
  readonly id: NodeId;
  readonly clusterId: string;
  readonly session: string;
  readonly disk: SimDisk;
  readonly founders: readonly NodeId[];
  /** The highest feature level that the node's release supports, and the highest in use in its groups. */
  readonly featureLevel: number;
  readonly levelInUse: () => number;
  /** True until the `BootstrapCheck` of a node on an empty disk has passed. */
  readonly isEmpty: () => boolean;
  readonly isServing: () => boolean;
  readonly onAnswer: (peer: NodeId, answer: PeerAnswer) => void;
  /** See `WrongDisk.mayLink`. */
  readonly mayLink: (peer: NodeId) => boolean;
}

const MEMBER = { address: "member", link: null };

export class SimHandshake {
  readonly options: HandshakeOptions;
  readonly admission: PeerAdmission;
  readonly list: PeerList;
  /** The other nodes in {@link list}. */
  peers: ReadonlySet<NodeId> = new Set();
  /** Null until the process has carried out a split. */
  lineage: Lineage | null = null;
  readonly #session: string;
  /** The simulator's own record of each peer's log end, taken from the delivered messages. */
  readonly #witnessed: Map<NodeId, number>;
  readonly #start: Pick<Identity, "incarnation" | "boot" | "logEnd">;

  /** Without `checksMembers`, nodes that are not members get a link too. */
  constructor(options: HandshakeOptions, checksMembers: boolean) {
    const { disk } = options;
    this.options = options;
    this.#session = `${options.clusterId}/${options.session}`;
    this.list = new PeerList(options.id);
    this.#witnessed = new Map(disk.witnessed);
    this.#start = { incarnation: disk.incarnation, boot: disk.boot, logEnd: disk.logEnd };
    const isMember = (node: NodeId): boolean =>
      this.peers.has(node) || (!checksMembers && splitRoleOf(this.lineage, node) !== "foreign");
    this.admission = new PeerAdmission(
      {
        acquaintances: {
          get: (node) => disk.peers.get(node),
          remember: (node, start, done) => {
            disk.peers.set(node, start);
            done(null);
          },
        },
        peer: (node) => (isMember(node) ? MEMBER : undefined),
        isRemoved: (node) => checksMembers && this.list.isRemoved(node),
        isServing: options.isServing,
        self: () => this.identity,
        lineage: () => this.lineage,
        levelInUse: options.levelInUse,
      },
      DEFAULT_TIMING,
    );
  }

  get isEmpty(): boolean {
    return this.options.isEmpty();
  }

  get identity(): Identity {
    const { id: node, clusterId, featureLevel, founders } = this.options;
    const { incarnation, boot, logEnd = 0 } = this.#start;
    return {
      node,
      clusterId: this.lineage?.clusterId ?? clusterId,
      incarnation,
      boot,
      logEnd,
      session: this.#session,
      groups: 1,
      leaseMs: 1,
      release: "sim",
      address: "",
      site: "",
      protection: "none",
      featureLevel,
      initialMembers: founders.includes(node) ? founders.map((id) => `${id}=founder`).join() : "",
      isEmpty: this.isEmpty,
    };
  }

  directoryOf(node: NodeId): string | null {
    const { id, disk } = this.options;
    return (node === id ? disk : disk.peers.get(node))?.incarnation ?? null;
  }

  /** Returns why this node rejects `other`, or null. `dialled` is the node whose address was dialled. */
  judge({ identity, options }: SimHandshake, dialled = identity.node): Refusal | null {
    let result: Refusal | null = null;
    const call = { expected: dialled, called: dialled };
    this.admission.judge(
      { ...identity, isServing: options.isServing() },
      call,
      (refusal) => (result = refusal),
    );
    return result;
  }

  dialled(node: NodeId, answer: PeerAnswer): void {
    const hasMetPeer = this.admission.hasMet(node);
    const sender = {
      kind: "address",
      isInMemberList: true,
      isOnlyAddress: true,
      hasMetPeer,
    } as const;
    if (this.admission.believes(node, answer, sender)) this.options.onAnswer(node, answer);
  }

  calledBy({ isEmpty, options }: SimHandshake, answer: PeerAnswer): void {
    const sender = { kind: "caller", isEmpty, isServing: true } as const;
    if (answer.kind === "accepted" || this.admission.believes(options.id, answer, sender))
      this.options.onAnswer(options.id, answer);
  }

  /** Call this when both nodes have accepted each other. */
  mayLink(other: SimHandshake): boolean {
    if (this.isEmpty || other.isEmpty || this.admission.isPaused || other.admission.isPaused)
      return false;
    return this.options.mayLink(other.options.id);
  }

  /** Records a node to which this one has a link. */
  link({ identity, options }: SimHandshake): void {
    const call = { expected: identity.node, called: identity.node };
    this.admission.check({ ...identity, isServing: options.isServing() }, call, () => undefined);
  }

  received(from: NodeId, logEnd: number): void {
    if (logEnd > this.witnessedEndOf(from) && this.options.disk.peers.has(from))
      this.#witnessed.set(from, logEnd);
  }

  linkLost(): void {
    this.admission.saveLogEnds();
    for (const [node, logEnd] of this.#witnessed) this.options.disk.witnessed.set(node, logEnd);
  }

  /** Returns the log end of `node` that this node has seen, independently of the code under test. */
  witnessedEndOf(node: NodeId): number {
    return this.#witnessed.get(node) ?? 0;
  }
}

export function answerOf(refusal: Refusal | null): PeerAnswer {
  return refusal === null ? { kind: "accepted" } : { kind: "refused", ...refusal };
}

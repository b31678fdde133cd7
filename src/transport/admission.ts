/**
 * Decides whether a node in the handshake is accepted. A member is accepted only once its boot is on disk.
 *
 * This class does no I/O, so the simulator runs the same code.
 */
import type { NodeId } from "../base/ids.ts";
import type { Lineage } from "../base/identity/lineage.ts";
import { EMPTY_ROSTER } from "../base/identity/roster.ts";
import { Rivals } from "./copy-check.ts";
import type { Check } from "./dialing.ts";
import type { Acquaintance, Identity, Refusal } from "./handshake.ts";
import { refusalOf, splitRoleOf } from "./handshake.ts";
import type { PeerLink } from "./link.ts";
import { refuseNewcomer } from "./probe.ts";
import { initialMemberIds, provesReplacement, refuseReplaced } from "./replacement.ts";
import type { TransportTiming } from "./timing.ts";
import type { PeerAnswer, Sender } from "./verdict.ts";
import { isCredible, verdictOf } from "./verdict.ts";

/** Identifies one boot of a node on one data directory, and includes the end position of its log. */
export interface FolderStart extends Pick<Identity, "incarnation" | "boot" | "session"> {
  /** Absent in a stored record that has no log end. */
  readonly logEnd?: number;
  /** The node's IP address on its last link. Only stored for a node that has a host name. */
  readonly ip?: string;
}

/** Stores durably the boot in which each other node was last seen. */
export interface Acquaintances {
  /** Returns the stored boot, which may not be durable yet. */
  get(node: NodeId): FolderStart | undefined;
  /** Replaces the stored boot. The node is accepted when `done` receives null. */
  remember(node: NodeId, start: FolderStart, done: (failure: Error | null) => void): void;
}

/** The transport's current state. */
interface AdmissionHost {
  readonly acquaintances: Acquaintances;
  /** Returns undefined unless `node` is a peer. The address is null for a node that is not a member yet. */
  peer(
    node: NodeId,
  ): { readonly address: string | null; readonly link: PeerLink | null } | undefined;
  isRemoved(node: NodeId): boolean;
  /** See {@link Identity.isServing}. */
  isServing(): boolean;
  self(): Identity;
  lineage(): Lineage | null;
  levelInUse(): number;
}

/** A boot that is being written to disk, and the callbacks that wait for it. */
interface Remembering {
  readonly start: FolderStart;
  readonly waiters: ((failure: string | null) => void)[];
}

interface SeenLogEnd {
  readonly session: string;
  logEnd: number;
  /** Set if the same process later reported a lower log position, which indicates a rollback. */
  revertedTo?: number;
}

export class PeerAdmission {
  /** The replicated list of the members' data directories. It overrules what this node has stored about a peer. */
  roster = EMPTY_ROSTER;
  readonly #host: AdmissionHost;
  readonly #rivals: Rivals;
  readonly #remembering = new Map<NodeId, Remembering>();
  /** Nodes whose boot could not be written, so the result of {@link Acquaintances.get} may not be durable. */
  readonly #unwritten = new Set<NodeId>();
  /** The highest log end that each peer's last process has reported. {@link saveLogEnds} makes them durable. */
  readonly #logEnds = new Map<NodeId, SeenLogEnd>();
  /**
   * The nodes that have yet to be asked whether this node may still serve (see `verdict.ts`), and the handshakes
   * waiting for them.
   */
  #asking: { readonly nodes: Set<NodeId>; readonly held: (() => void)[] } | null = null;

  constructor(host: AdmissionHost, timing: TransportTiming) {
    this.#host = host;
    this.#rivals = new Rivals(timing);
  }

  /** True while this node must make no links, see {@link askFirst}. */
  get isPaused(): boolean {
    return this.#asking !== null;
  }

  /** Holds back every handshake that could end in a link, until {@link asked} was called for all `nodes` [D4]. */
  askFirst(nodes: Iterable<NodeId>): void {
    const unasked = new Set(nodes);
    if (unasked.size > 0) this.#asking = { nodes: unasked, held: [] };
  }

  /**
   * Reports what `node` has answered at all of its addresses. After a permanent rejection, this node never makes a
   * link.
   */
  asked(node: NodeId, answers: readonly PeerAnswer[]): void {
    const asking = this.#asking;
    if (asking === null || answers.some((answer) => verdictOf(node, answer) !== null)) return;
    asking.nodes.delete(node);
    if (asking.nodes.size > 0) return;
    this.#asking = null;
    for (const resume of asking.held) resume();
  }

  readonly check: Check = (other, { expected, called }, done) => {
    const refusal = this.#refusalOf(other, { expected, called }, this.#acquaintance(other));
    if (refusal !== null || this.eitherIsEmpty(other)) {
      done(refusal);
      return;
    }
    if (this.#asking !== null) {
      this.#asking.held.push(() => this.check(other, { expected, called }, done));
      return;
    }
    // A node that is not a member yet may still come back with another data directory, so this one is not recorded.
    const address = this.#host.peer(other.node)?.address ?? null;
    if (address === null && this.#host.acquaintances.get(other.node) === undefined) {
      done(null);
      return;
    }
    this.remember(other, (failure) => {
      if (failure === null) {
        done(null);
        return;
      }
      const reason =
        `node ${this.#host.self().node} cannot record the data directory id of node ${other.node} ` +
        `(${failure}); free space or repair the disk of node ${this.#host.self().node}`;
      done({ code: "storage", reason });
    });
  };

  /** Like {@link check}, but it records nothing and never waits. */
  readonly judge: Check = (other, call, done) => {
    done(this.#refusalOf(other, call, this.#acquaintance(other)));
  };

  #refusalOf(other: Identity, call: Parameters<Check>[1], known: Acquaintance): Refusal | null {
    const self = this.#host.self();
    // This node has probed an address of its own.
    if (other.session === self.session && call.expected === call.called) return null;
    return (
      refuseReplaced(self, other, { roster: this.roster, expected: call.expected }) ??
      refusalOf(self, other, { ...call, known, levelInUse: this.#host.levelInUse() }) ??
      this.#rivals.refusalOf(self.node, other, this.#host.peer(other.node)?.link ?? null)
    );
  }

  /** True if the roster rules out a node that was accepted before the roster changed. */
  contradictsRoster({ node, incarnation }: Identity): boolean {
    const recorded = this.roster.directories.get(node);
    return recorded !== undefined && (recorded.isRemoved || recorded.id !== incarnation);
  }

  /** False if the answer of `peer`, or of the process at its address, must be ignored. */
  believes(peer: NodeId, answer: PeerAnswer, sender: Sender): boolean {
    const self = this.#host.self();
    const { node, incarnation, isEmpty = false } = self;
    const { directories } = this.roster;
    if (answer.kind === "refused" && answer.code === "replaced" && !isEmpty) {
      const directory =
        directories.get(peer)?.id ?? this.#host.acquaintances.get(peer)?.incarnation ?? null;
      if (!provesReplacement(answer.reason, self, { node: peer, directory })) return false;
    }
    // While an initial member has never taken part, the others may have lost their data and bootstrapped again [D2].
    const isAwaited = initialMemberIds(self).some(
      (id) => !directories.has(id) && (this.#host.peer(id)?.address ?? null) !== null,
    );
    const isInRoster = directories.get(node)?.id === incarnation && !isAwaited;
    return isCredible(answer, sender, { isEmpty, isInRoster });
  }

  /**
   * Call this in the order in which `other` has sent its log ends. Returns false if the process has gone back in time, as
   * after a snapshot of a virtual machine's memory. It is rejected from then on.
   */
  sawLogEnd({ node, session }: Identity, logEnd: number): boolean {
    let seen = this.#logEnds.get(node);
    if (seen?.session !== session) {
      const stored = this.#host.acquaintances.get(node);
      seen = { session, logEnd: stored?.session === session ? (stored.logEnd ?? 0) : 0 };
      this.#logEnds.set(node, seen);
    }
    if (logEnd >= seen.logEnd) seen.logEnd = logEnd;
    else seen.revertedTo = logEnd;
    return seen.revertedTo === undefined;
  }

  /** Stores the reported log ends, so that a rollback is detected even if this node restarts too [D3]. */
  saveLogEnds(): void {
    const { acquaintances } = this.#host;
    for (const [node, { session, logEnd }] of this.#logEnds) {
      const known = acquaintances.get(node);
      if (known?.session !== session || logEnd <= (known.logEnd ?? 0)) continue;
      // After a failed write, the earlier value is still a valid lower bound.
      acquaintances.remember(node, { ...known, logEnd }, () => undefined);
    }
  }

  /** The check for a probe of `node`, in which this node presents itself as `self`. It records nothing. */
  probeCheck(self: Identity, node: NodeId): Check {
    return (other, call, checked) => {
      const known = { ...this.#acquaintance(other), member: true, removed: false };
      const isNew =
        node !== self.node && !this.hasMet(node) && this.#host.peer(node)?.link?.isOpen !== true;
      checked(this.#refusalOf(other, call, known) ?? (isNew ? refuseNewcomer(self, other) : null));
    };
  }

  hasMet(node: NodeId): boolean {
    return this.#host.acquaintances.get(node) !== undefined;
  }

  eitherIsEmpty(other: Identity): boolean {
    return this.#host.self().isEmpty === true || other.isEmpty === true;
  }

  /** A node without a leader may have missed that `other` was added again, and `other` may be the leader [D6]. */
  #isRemoved({ node, isServing = false }: Identity): boolean {
    return this.#host.isRemoved(node) && (!isServing || this.#host.isServing());
  }

  #acquaintance(other: Identity): Acquaintance {
    const { node } = other;
    const recorded = this.roster.directories.get(node);
    const met = this.#host.acquaintances.get(node);
    const start = recorded === undefined || recorded.id === met?.incarnation ? met : undefined;
    const seen = this.#logEnds.get(node);
    const seenEnd = seen !== undefined && seen.session === start?.session ? seen.logEnd : 0;
    return {
      member: this.#host.peer(node) !== undefined,
      removed: this.#isRemoved(other),
      isRetired: recorded?.isRemoved === true,
      split: splitRoleOf(this.#host.lineage(), node),
      incarnation: recorded?.id ?? start?.incarnation ?? null,
      boot: start?.boot ?? 0,
      session: start?.session ?? "",
      logEnd: Math.max(start?.logEnd ?? 0, seenEnd),
      revertedTo: seen?.session === other.session ? seen.revertedTo : undefined,
    };
  }

  /** Records a member's boot. `done` receives null once the record is durable, or else the cause of the failure. */
  remember(other: Identity, done: (failure: string | null) => void): void {
    const { acquaintances } = this.#host;
    const { node, incarnation, boot, session, logEnd } = other;
    const start = { incarnation, boot, session, logEnd };
    const before = this.#remembering.get(node);
    if (before !== undefined) {
      // Both nodes usually dial at the same time. Of two different boots, only one may be recorded first.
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

function isSame(one: FolderStart, other: FolderStart): boolean {
  const { incarnation, boot, session } = one;
  return incarnation === other.incarnation && boot === other.boot && session === other.session;
}

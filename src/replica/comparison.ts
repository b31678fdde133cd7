/**
 * Compares one replica's fingerprint with those that the other members report, and decides whether the replica may
 * serve. `README.md` has the invariants.
 *
 *     serving ── a member differs ─▶ suspended ─┬─ a majority agrees with this replica ─▶ serving
 *                                               └─ no majority can agree with it ──────▶ quarantined
 */
import type { LogIndex, NodeId } from "../base/ids.ts";
import type { Agreement, FingerprintReport, Mismatch } from "../group/agreement.ts";
import type { PeerContext } from "../group/context.ts";
import type { GroupState } from "./group-state.ts";
import type { ReplicaOptions } from "./options.ts";
import { RecentFingerprints } from "./recent-fingerprints.ts";

type ComparedGroup = Pick<GroupState, "id" | "machine" | "members" | "paxos" | "lastToken">;

export class Comparison implements Agreement {
  readonly recent = new RecentFingerprints();
  readonly isEnforced: boolean;
  isQuarantined = false;
  isSuspended = false;
  mismatches: readonly Mismatch[] = [];
  readonly #group: ComparedGroup;
  readonly #context: PeerContext;
  readonly #store: ReplicaOptions["divergences"];
  readonly #agreed = new Map<NodeId, LogIndex>();
  /** Each member's oldest report from ahead of this replica. A replica that lags would never reach the latest one. */
  readonly #ahead = new Map<NodeId, FingerprintReport>();
  #isUnsaved = false;
  #hasNews = false;

  constructor(group: ComparedGroup, context: PeerContext, options: ReplicaOptions) {
    this.#group = group;
    this.#context = context;
    this.isEnforced = options.enforcesAgreement ?? true;
    this.#store = this.isEnforced ? options.divergences : undefined;
    this.stateReplaced();
    const stored = this.#store?.load(group.id);
    if (stored === undefined) return;
    this.isQuarantined = stored.isQuarantined;
    this.mismatches = stored.mismatches;
    this.isSuspended = this.#mustSuspend();
    this.#hasNews = true;
  }

  agreedIndex(node: NodeId): LogIndex {
    return this.#agreed.get(node) ?? 0;
  }

  /** True if the group's messages from this node must be dropped [Q2] [Q3]. */
  ignores(node: NodeId): boolean {
    return this.isQuarantined || (this.isEnforced && this.#mismatchWith(node) !== undefined);
  }

  /** Call this after a snapshot has been installed. Earlier agreement says nothing about the new state. */
  stateReplaced(): void {
    const { appliedIndex, fingerprint } = this.#group.machine;
    this.#agreed.clear();
    this.recent.add(appliedIndex, fingerprint);
  }

  /** Returns null if the node is not a member, or the state is below the replay floor. */
  reportFor(node: NodeId): FingerprintReport | null {
    const { id, machine, lastToken } = this.#group;
    const index = machine.finishedIndex;
    const fingerprint = this.recent.at(index);
    if (fingerprint === undefined || !this.#isMember(node)) return null;
    const mismatchIndex = this.#mismatchWith(node)?.index ?? 0;
    return { group: id, index, fingerprint, lastToken, mismatchIndex };
  }

  /** Takes a member's report. Call {@link check} afterwards. */
  received(node: NodeId, report: FingerprintReport): void {
    if (this.isQuarantined || !this.#isMember(node)) return;
    const { index, mismatchIndex, lastToken } = report;
    if (index <= this.#group.machine.finishedIndex) this.#compare(node, report);
    else if (!this.#ahead.has(node)) this.#ahead.set(node, report);
    // Often only one of two replicas has a fingerprint for the other's log index, so they share their findings.
    // A finding counts as one vote only: a restart or snapshot may have changed the sender's state since.
    if (mismatchIndex > this.agreedIndex(node)) this.#addMismatch(node, mismatchIndex, lastToken);
    const known = this.#mismatchWith(node);
    if (known !== undefined && lastToken > known.lastToken) {
      this.#setMismatch(node, { ...known, lastToken });
    }
  }

  /** Draws and stores the conclusions. Returns true if they have changed, and the peers should learn of it at once. */
  check(): boolean {
    if (!this.isQuarantined) {
      for (const [node, report] of this.#ahead) {
        const isMember = this.#isMember(node);
        if (isMember && report.index > this.#group.machine.finishedIndex) continue;
        this.#ahead.delete(node);
        if (isMember) this.#compare(node, report);
      }
      if (this.mismatches.length > 0) this.#countVotes();
    }
    if (!this.#isUnsaved && !this.#hasNews) return false;
    const { id } = this.#group;
    const { isQuarantined, mismatches, isEnforced } = this;
    this.isSuspended = this.#mustSuspend();
    if (this.#isUnsaved) {
      this.#isUnsaved = this.#store?.save(id, { isQuarantined, mismatches }) === false;
    }
    if (!this.#hasNews) return false;
    this.#hasNews = false;
    this.#context.onEvent({ kind: "divergence", group: id, isQuarantined, isEnforced, mismatches });
    this.#context.wake(id);
    return true;
  }

  #compare(node: NodeId, { index, fingerprint, lastToken }: FingerprintReport): void {
    const own = this.recent.at(index);
    if (own === undefined) return;
    if (own !== fingerprint) {
      if (index >= this.agreedIndex(node)) this.#addMismatch(node, index, lastToken);
      return;
    }
    this.#agreed.set(node, Math.max(index, this.agreedIndex(node)));
    // A snapshot from a third member has replaced one of the two states.
    if (index > (this.#mismatchWith(node)?.index ?? Infinity)) this.#setMismatch(node, null);
  }

  #countVotes(): void {
    const { self } = this.#context;
    const voters = this.#group.members.filter(({ voter }) => voter).map(({ id }) => id);
    const isMajority = (nodes: readonly NodeId[]): boolean => 2 * nodes.length > voters.length;
    const possible = voters.filter((id) => this.#mismatchWith(id) === undefined);
    for (const mismatch of this.mismatches) {
      const { node, index, isOutvoted } = mismatch;
      const agreeing = possible.filter((id) => id === self || this.agreedIndex(id) >= index);
      if (!this.#isMember(node)) this.#setMismatch(node, null);
      else if (!isOutvoted && isMajority(agreeing)) {
        this.#setMismatch(node, { ...mismatch, isOutvoted: true });
      }
    }
    if (!this.isEnforced || this.mismatches.length === 0) return;
    if (isMajority(possible)) return;
    this.isQuarantined = true;
    this.#isUnsaved = true;
    this.#hasNews = true;
    this.#group.paxos.withdraw();
  }

  #mustSuspend(): boolean {
    const isUndecided = this.mismatches.some(({ isOutvoted }) => !isOutvoted);
    return this.isQuarantined || (this.isEnforced && isUndecided);
  }

  #addMismatch(node: NodeId, index: LogIndex, lastToken: number): void {
    if (this.#mismatchWith(node) !== undefined) return;
    this.#agreed.delete(node);
    this.#setMismatch(node, { node, index, isOutvoted: false, lastToken });
  }

  #setMismatch(node: NodeId, mismatch: Mismatch | null): void {
    this.#hasNews ||= this.#mismatchWith(node)?.isOutvoted !== mismatch?.isOutvoted;
    this.#isUnsaved = true;
    const others = this.mismatches.filter((each) => each.node !== node);
    this.mismatches = mismatch === null ? others : [...others, mismatch];
  }

  #mismatchWith(node: NodeId): Mismatch | undefined {
    return this.mismatches.find((each) => each.node === node);
  }

  #isMember(node: NodeId): boolean {
    return this.#group.members.some(({ id }) => id === node);
  }
}

/**
 * The effect of heartbeats on the acceptors and on the leader.
 *
 * A heartbeat binds an acceptor to its leader for a while, so that one node with a broken link cannot depose a
 * healthy leader. Normally safety does not depend on this bond, and the acceptor drops it when its own link to the
 * leader closes. If the heartbeat asks for a lease, the bond is a promise that only time can end:
 *
 *     leader    ──●─ sent ───────────────── valid until ─┤        (own clock, shortened)
 *                  ╲         ▲
 *     acceptor   ───●─ acked ──────────────────────────────── bound until ─┤  (own clock)
 *
 * An acceptor starts counting later than the leader and counts for longer. The leader's lease therefore ends
 * before a majority can vote for another node, provided that every clock's rate is within `1 ± drift` of real
 * time [P8]. Clock values are never compared between nodes.
 *
 * A clock may stop while its machine is suspended. On an acceptor, that safely lengthens the lease. A leader
 * ignores heartbeats that it sent before a possible suspend.
 */
import { assert, present } from "../base/assert.ts";
import type { Ballot, Millis, NodeId } from "../base/ids.ts";
import { nodeOf } from "./ballot.ts";
import type { Membership } from "./membership.ts";

const MILLION = 1_000_000;

/** The acceptor's side: the leader to which this node is bound. It is not durable; see {@link restarted}. */
export class LeaseBond {
  readonly #leaseMs: Millis;
  readonly #stickyMs: Millis;
  #ballot: Ballot = 0;
  #isLease = false;
  #untilMs: Millis = -Infinity;
  #restartUntilMs: Millis = -Infinity;

  constructor(leaseMs: Millis, stickyMs: Millis = leaseMs) {
    this.#leaseMs = leaseMs;
    this.#stickyMs = stickyMs;
  }

  /** The ballot this node is or was last bound to. */
  get ballot(): Ballot {
    return this.#ballot;
  }

  /** Refuses all votes for one lease period, because this node may have granted a lease before it restarted. */
  restarted(nowMs: Millis): void {
    this.#restartUntilMs = nowMs + this.#leaseMs;
  }

  /**
   * Binds this node to the leader of `ballot`. `nowMs` is not before the heartbeat was sent. The bond replaces that of
   * a lower ballot, whose lease had ended when the higher ballot was elected.
   */
  bind(ballot: Ballot, isLease: boolean, nowMs: Millis): void {
    assert(ballot >= this.#ballot, "[P8] a bond passes to higher ballots only");
    this.#ballot = ballot;
    this.#isLease = isLease;
    this.#untilMs = nowMs + (isLease ? this.#leaseMs : this.#stickyMs);
  }

  /** True if the last heartbeat asked for a lease. */
  get isLease(): boolean {
    return this.#isLease;
  }

  /** Ends the bond if it is to `leader` and is not a lease [P8]. */
  release(leader: NodeId): void {
    if (!this.#isLease && nodeOf(this.#ballot) === leader) this.#untilMs = -Infinity;
  }

  /**
   * True if a promise of `ballot` would break the bond. The leader itself may take a higher ballot. So may a
   * candidate to which the leader of this or a later ballot has transferred the leadership (`released`).
   */
  forbids(ballot: Ballot, released: Ballot, nowMs: Millis): boolean {
    if (nowMs < this.#restartUntilMs) return true;
    if (nowMs >= this.#untilMs) return false;
    return nodeOf(ballot) !== nodeOf(this.#ballot) && released < this.#ballot;
  }
}

/** For how long a leader may count on a lease of `leaseMs` since it sent the heartbeat. */
export function leaderLeaseMs(leaseMs: Millis, clockDriftPpm: number): Millis {
  // An acceptor's fast clock ends the bond after leaseMs / (1 + d) of true time; the leader's slow
  // clock shows only (1 - d) of what has passed.
  return (leaseMs * (MILLION - clockDriftPpm)) / (MILLION + clockDriftPpm);
}

/** A member's last answer to its leader. */
interface Answer {
  /** Of the newest heartbeat it acknowledged: when that was sent, and its round; 0 before the first. */
  sentMs: Millis;
  round: number;
  /** When it was last heard, or became a member. */
  heardTick: number;
}

/**
 * The leader's side: which of its heartbeats each member has acknowledged. Only voters in force count
 * [P8]; a learner's answers are kept, for the moment it becomes one.
 */
export class LeaseRounds {
  readonly #self: NodeId;
  readonly #leaseMs: Millis;
  readonly #answers = new Map<NodeId, Answer>();
  #membership: Membership;
  /** When the newest heartbeat was sent that a majority acknowledged. */
  #provenMs: Millis = -Infinity;
  #confirmedRound = 0;
  #heardTickOfQuorum: number;

  /** `self` is this node: its own acceptor promises nobody without its leader knowing. */
  constructor(
    membership: Membership,
    options: { readonly self: NodeId; readonly leaseMs: Millis; readonly tick: number },
  ) {
    this.#membership = membership;
    this.#self = options.self;
    this.#leaseMs = options.leaseMs;
    this.#heardTickOfQuorum = options.tick;
    this.adopt(membership, options.tick);
  }

  /**
   * The lease is valid before this time of the leader's clock, if that has not stood still since the
   * heartbeat was sent. For ever in a group of one.
   */
  get validUntilMs(): Millis {
    return this.#provenMs + this.#leaseMs;
  }

  /**
   * True when the lease is valid at `nowMs`. The leader's clock has counted all time since `awakeSinceMs`;
   * it may have stood still before, so what was sent by then proves nothing any more [P8].
   */
  isValid(nowMs: Millis, awakeSinceMs: Millis): boolean {
    return this.#provenMs > awakeSinceMs && nowMs < this.validUntilMs;
  }

  /** The newest round a majority acknowledged: no other leader had been elected when it was sent. */
  get confirmedRound(): number {
    return this.#confirmedRound;
  }

  /** True if this member has acknowledged the newest confirmed round, or a later one. */
  hasConfirmed(node: NodeId): boolean {
    return (this.#answers.get(node)?.round ?? 0) >= this.#confirmedRound;
  }

  /** The last tick in which a majority had been heard from. */
  get heardTick(): number {
    return this.#heardTickOfQuorum;
  }

  /** The last tick in which this member was heard from, or became one; -Infinity for others. */
  heardTickOf(node: NodeId): number {
    return this.#answers.get(node)?.heardTick ?? -Infinity;
  }

  /** True when this member has answered in this ballot, at `sinceTick` or later. */
  hasAnswered(node: NodeId, sinceTick: number): boolean {
    const answer = this.#answers.get(node);
    return answer !== undefined && answer.round > 0 && answer.heardTick >= sinceTick;
  }

  /** From now on these members count, with the answers they have given already. */
  adopt(membership: Membership, tick: number): void {
    this.#membership = membership;
    for (const known of [...this.#answers.keys()]) {
      if (!membership.includes(known)) this.#answers.delete(known);
    }
    for (const { id } of membership.members) {
      if (this.#answers.has(id)) continue;
      const isSelf = id === this.#self;
      this.#answers.set(id, {
        sentMs: isSelf ? Infinity : -Infinity,
        round: isSelf ? Infinity : 0,
        heardTick: isSelf ? Infinity : tick,
      });
    }
    this.#refresh();
  }

  /** Counts an acknowledgement; a late or doubled one changes nothing [P4]. */
  acknowledged(
    node: NodeId,
    heartbeat: { readonly round: number; readonly sentMs: Millis },
    tick: number,
  ): void {
    const answer = this.#answers.get(node);
    if (answer === undefined || heartbeat.round <= answer.round) return;
    answer.round = heartbeat.round;
    answer.sentMs = heartbeat.sentMs;
    answer.heardTick = tick;
    this.#refresh();
  }

  #refresh(): void {
    const answers = this.#membership.voters.map((voter) =>
      present(this.#answers.get(voter), "each voter has an answer"),
    );
    const reached = (values: readonly number[]): number => this.#membership.reachedByQuorum(values);
    this.#provenMs = reached(answers.map(({ sentMs }) => sentMs));
    this.#confirmedRound = reached(answers.map(({ round }) => round));
    this.#heardTickOfQuorum = reached(answers.map(({ heardTick }) => heardTick));
  }
}

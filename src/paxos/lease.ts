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

  /** Lets this node vote for others again if it is bound to `leader` without having granted a lease [P8]. */
  release(leader: NodeId): void {
    if (!this.#isLease && nodeOf(this.#ballot) === leader) this.#untilMs = -Infinity;
  }

  /**
   * True if a promise of `ballot` would break this node's commitment to its leader. The leader itself may take a higher
   * ballot. So may a candidate to which the leader of this or a later ballot has transferred the leadership
   * (`released`).
   */
  forbids(ballot: Ballot, released: Ballot, nowMs: Millis): boolean {
    if (nowMs < this.#restartUntilMs) return true;
    if (nowMs >= this.#untilMs) return false;
    return nodeOf(ballot) !== nodeOf(this.#ballot) && released < this.#ballot;
  }
}

/** Returns how long a leader may rely on a lease of `leaseMs`, counted from sending the heartbeat. */
export function leaderLeaseMs(leaseMs: Millis, clockDriftPpm: number): Millis {
  // With drift d, a fast acceptor ends the lease after leaseMs / (1 + d) of real time, and a slow leader measures only
  // (1 - d) of that time.
  return (leaseMs * (MILLION - clockDriftPpm)) / (MILLION + clockDriftPpm);
}

/** A member's latest heartbeat acknowledgement. */
interface Answer {
  /** The send time and round of the acknowledged heartbeat. The round is 0 before the first acknowledgement. */
  sentMs: Millis;
  round: number;
  /** The tick in which the member last replied, or joined. */
  heardTick: number;
}

/**
 * The leader's side: tracks which heartbeats each member has acknowledged. Only current voters count [P8]. A learner's
 * acknowledgements are kept in case it is promoted.
 */
export class LeaseRounds {
  readonly #self: NodeId;
  readonly #leaseMs: Millis;
  readonly #answers = new Map<NodeId, Answer>();
  #membership: Membership;
  /** The send time of the latest heartbeat that a majority acknowledged. */
  #provenMs: Millis = -Infinity;
  #confirmedRound = 0;
  #heardTickOfQuorum: number;

  /** The leader (`self`) always counts as having acknowledged, because it steps down if it promises another ballot. */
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
   * When the lease expires on the leader's clock, unless that clock has stopped since the heartbeat. `Infinity` for a
   * sole voter.
   */
  get validUntilMs(): Millis {
    return this.#provenMs + this.#leaseMs;
  }

  /**
   * True if the lease is valid at `nowMs`. Heartbeats sent before `awakeSinceMs` do not count, because the clock may
   * have stopped while the machine was suspended [P8].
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

  /** Returns the newest round that a member has acknowledged. */
  roundOf(node: NodeId): number {
    return this.#answers.get(node)?.round ?? 0;
  }

  /** Returns the send time of that round. */
  sentMsOf(node: NodeId): Millis {
    return this.#answers.get(node)?.sentMs ?? -Infinity;
  }

  /** The last tick in which a majority had been heard from. */
  get heardTick(): number {
    return this.#heardTickOfQuorum;
  }

  /** Returns the tick in which a member last replied or joined, or `-Infinity` for a non-member. */
  heardTickOf(node: NodeId): number {
    return this.#answers.get(node)?.heardTick ?? -Infinity;
  }

  /** True when this member has answered in this ballot, at `sinceTick` or later. */
  hasAnswered(node: NodeId, sinceTick: number): boolean {
    const answer = this.#answers.get(node);
    return answer !== undefined && answer.round > 0 && answer.heardTick >= sinceTick;
  }

  /** Switches to a new membership, keeping the acknowledgements of the remaining members. */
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

  /** Counts an acknowledgement. Late and duplicate ones are ignored [P4]. */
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

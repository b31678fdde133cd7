/**
 * Paxos phase 2 on the leader: tracks proposals, their acknowledgements and the leader lease.
 *
 *        chosen                next
 *     ─────┤ ▫ ▪ ▫ ▫ ▪ ▫ ▫ ▫ ▫ ├───        ▫ proposed  ▪ chosen, but an earlier entry is not
 *          └──── window ────┘
 *
 * A leader may send each proposal only to its *fastest majority*. The other followers are *spared*: they
 * receive entries in batches, once those are chosen or overdue (see {@link Leadership.relay}). Periodically
 * the leader sends a proposal to all followers (a *race*) to find out which are currently fastest.
 */
import { assert } from "../base/assert.ts";
import { backOff } from "../base/scheduling/backoff.ts";
import type { Ballot, Millis, NodeId, LogIndex } from "../base/ids.ts";
import type { Acceptor } from "./acceptor.ts";
import type { Candidacy } from "./candidacy.ts";
import { leaderLeaseMs, LeaseRounds } from "./lease.ts";
import type { Log, LogEntry } from "./log.ts";
import { encodeMembers, isMembersValue } from "./members.ts";
import type { Member, Membership, VoterSet } from "./membership.ts";
import type { AcceptMessage, HeartbeatAckMessage, HeartbeatMessage } from "./messages.ts";
import type { GroupSettings } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import { NO_OP } from "./records.ts";
import { SentVotes } from "./shared-votes.ts";

/** The components that a leader borrows from its group. */
export interface LeadershipParts {
  readonly settings: GroupSettings;
  readonly membership: Membership;
  readonly acceptor: Acceptor;
  readonly log: Log;
  readonly outbox: Outbox;
}

/** A membership change in progress. It is proposed alone, after all pending proposals are chosen [P10]. */
interface Change {
  readonly members: readonly Member[];
  /** The log index of the change, or 0 until it is proposed. */
  index: LogIndex;
}

/** A leadership transfer in progress. The handover message normally waits until all pending proposals are applied. */
interface Handover {
  readonly to: NodeId;
  readonly sinceTick: number;
}

/**
 * A race sends proposals to all followers to find the fastest. These are the ticks between races, and the proposals per
 * race. Only the last proposal counts, because skipped followers are still catching up during the earlier ones.
 */
const RACE_TICKS = 4;
const RACE_ENTRIES = 3;

/** A proposal or page up to this size fits in one network packet, and is repeated at a fixed interval like a heartbeat. */
export const SMALL_VALUE_BYTES = 1024;

/** With the default timing, a proposal is repeated after at most 1.6 s, and a leadership transfer may take 4.8 s. */
const BACKOFF_FACTOR_MAX = 8;

export class Leadership {
  readonly ballot: Ballot;
  /** The last log index recovered from earlier ballots. The state may be stale until this entry is applied [P9]. */
  readonly recoveredIndex: LogIndex;
  readonly sentVotes: SentVotes;
  readonly #settings: GroupSettings;
  #membership: Membership;
  readonly #acceptor: Acceptor;
  readonly #log: Log;
  readonly #outbox: Outbox;
  readonly #lease: LeaseRounds;
  /** The commit index that each member last reported. */
  readonly #chosenAt = new Map<NodeId, LogIndex>();
  /** The members that receive proposals in delayed batches, each with the last log index that was sent to it. */
  readonly #spared = new Map<NodeId, LogIndex>();
  /**
   * The last log index proposed before the previous {@link relay}, and the last one that was relayed to all members.
   */
  #seenIndex: LogIndex = 0;
  #relayedIndex: LogIndex = 0;
  /** All members receive proposals immediately until the entry at this log index is chosen. */
  #raceIndex: LogIndex = 0;
  #nextIndex: LogIndex;
  #tick: number;
  #round = 0;
  /** When the last heartbeat round was sent to all members. */
  #roundTick: number;
  /** When the newest heartbeat round was sent. */
  #roundMs: Millis = -Infinity;
  /** The newest heartbeat round that was sent to only a majority. */
  #narrowRound = 0;
  /** The other voters that were the first to confirm the latest round. Empty until then. */
  #confirmers: readonly NodeId[] = [];
  /** For each voter, the heartbeat round after which large proposals were last repeated. */
  readonly #resentRounds = new Map<NodeId, number>();
  /** The commit index at the last tick, and the last tick before it advanced. */
  #tickedIndex: LogIndex;
  #commitTick = -Infinity;
  #handover: Handover | null = null;
  #abandonedHandovers = 0;
  #change: Change | null = null;

  /**
   * `through` is the last log index to recover: the highest one reported in phase 1, or that of the first membership
   * change, beyond which this ballot may not propose [P11].
   */
  constructor(parts: LeadershipParts, ballot: Ballot, at: { through: LogIndex; tick: number }) {
    this.#settings = parts.settings;
    this.#membership = parts.membership;
    this.#acceptor = parts.acceptor;
    this.#log = parts.log;
    this.#outbox = parts.outbox;
    this.sentVotes = new SentVotes(parts.settings.distantMs);
    this.ballot = ballot;
    this.recoveredIndex = at.through;
    this.#nextIndex = this.recoveredIndex + 1;
    this.#tick = at.tick;
    this.#roundTick = at.tick;
    this.#tickedIndex = this.#log.chosen;
    const { leaseMs, clockDriftPpm, self } = this.#settings;
    this.#lease = new LeaseRounds(this.#membership, {
      self,
      leaseMs: leaderLeaseMs(leaseMs, clockDriftPpm),
      tick: at.tick,
    });
  }

  /** The log index of the next proposal. */
  get nextIndex(): LogIndex {
    return this.#nextIndex;
  }

  /** The target of the current leadership transfer, or null. */
  get handoverTo(): NodeId | null {
    return this.#handover === null ? null : this.#handover.to;
  }

  get lease(): Pick<
    LeaseRounds,
    "isValid" | "validUntilMs" | "confirmedRound" | "heardTick" | "sentMsOf"
  > {
    return this.#lease;
  }

  /** Returns the commit index that `member` reported in its last heartbeat acknowledgement. */
  chosenAt(member: NodeId): LogIndex {
    return this.#chosenAt.get(member) ?? 0;
  }

  /** The size of the proposals that are not committed yet. */
  get pendingBytes(): number {
    let bytes = 0;
    for (let index = this.#log.chosen + 1; index < this.#nextIndex; index += 1)
      bytes += this.#log.get(index)?.value.length ?? 0;
    return bytes;
  }

  /** The newest heartbeat round. */
  get round(): number {
    return this.#round;
  }

  /**
   * True if a message that was sent after heartbeat `round` may still be on its way to `node`. A link delivers in order,
   * so the message has arrived or is lost once a later round is acknowledged.
   */
  mayBeInTransit(node: NodeId, round: number): boolean {
    // Only members get heartbeats, and a candidate that commits a membership change sends none.
    return this.#round > 0 && this.#membership.includes(node) && this.#lease.roundOf(node) <= round;
  }

  /** True while a membership change is waiting or proposed. */
  get isChanging(): boolean {
    return this.#change !== null;
  }

  /** The log index of the pending membership change that this leader started, or 0. */
  get changeIndex(): LogIndex {
    return this.#change === null ? 0 : this.#change.index;
  }

  /** True if `member` receives proposals in delayed batches. */
  spares(member: NodeId): boolean {
    return this.#spared.has(member);
  }

  /** True if there are proposals that {@link relay} has not sent yet. */
  get mustRelay(): boolean {
    return this.#usesFastestMajority && this.#relayedIndex < this.#nextIndex - 1;
  }

  /**
   * Sends the spared members all chosen entries, and all entries that have been pending since the previous call. With
   * `mayDefer`, nothing is sent while new proposals keep arriving and none is overdue.
   */
  relay(mayDefer: boolean): void {
    const seenBefore = this.#seenIndex;
    this.#seenIndex = this.#nextIndex - 1;
    if (mayDefer && this.#seenIndex > seenBefore && this.#log.chosen >= seenBefore) return;
    this.#relayedIndex = Math.max(this.#log.chosen, seenBefore);
    for (const member of this.#spared.keys()) this.#sendThrough(member, this.#relayedIndex);
  }

  /** Sends all delayed entries, and stops delaying proposals for any member. */
  spareNobody(): void {
    for (const member of this.#spared.keys()) this.#spareNoMore(member);
  }

  /** Returns the voters of `membership` that replied within the last election timeout, including this node. */
  aliveOf(membership: Membership): readonly NodeId[] {
    const since = this.#tick - this.#settings.electionTicksMax;
    return membership.voters.filter((voter) => this.#lease.hasAnswered(voter, since));
  }

  /** Proposes the values found in phase 1 again, and fills gaps with no-ops [P5]. */
  recover(candidacy: Candidacy): void {
    assert(candidacy.ballot === this.ballot, "[P5] a ballot recovers what its own phase 1 found");
    for (let index = candidacy.from; index <= this.recoveredIndex; index += 1) {
      if (this.#log.get(index)?.chosen === true) continue;
      const finding = candidacy.finding(index);
      if (finding !== undefined && this.#membership.isQuorum(finding.reporters)) {
        this.#acceptor.learn({ index, ballot: finding.ballot, value: finding.value });
      } else {
        this.#offer(index, finding === undefined ? NO_OP : finding.value);
      }
    }
    this.#log.advanceCommitIndex();
  }

  /** True when the window has room and neither a handover nor a change of membership is under way. */
  canPropose(): boolean {
    const open = this.#nextIndex - 1 - this.#log.chosen;
    if (this.#handover !== null || this.#change !== null) return false;
    return open < this.#settings.window;
  }

  /** True if the fastest majority has pending proposals, none of which is overdue. */
  get expectsDecision(): boolean {
    const { chosen } = this.#log;
    return (
      this.#usesFastestMajority && chosen < this.#nextIndex - 1 && chosen >= this.#relayedIndex
    );
  }

  /** Proposes `value` at the next log index, and returns that index. */
  propose(value: Uint8Array): LogIndex {
    assert(this.canPropose(), "the window has room for a proposal");
    assert(!isMembersValue(value), "[P10] only a change of membership proposes a membership");
    return this.#proposeNext(value);
  }

  /** True if `member` is distant, and forms a majority with this node at every open log index. */
  mayShareVoteWith(member: NodeId): boolean {
    if (!this.sentVotes.distant.has(member) || this.#settings.takesLeases) return false;
    return this.#change === null && this.#membership.quorum === 2 && this.#membership.has(member);
  }

  /** Sends `member` all proposals now, and this node's vote for them once they are durable [P3]. */
  shareVote(member: NodeId): void {
    const { ballot } = this;
    const index = this.#nextIndex - 1;
    this.#sendThrough(member, index);
    this.#outbox.send(member, { kind: "accepted", ballot, index }, this.#outbox.barrier);
    this.sentVotes.add(index, this.#outbox.barrier);
  }

  /** Stops taking proposals, and proposes `members` once the pending ones are chosen [P10]. */
  change(members: readonly Member[]): void {
    assert(this.#change === null, "[P10] there is one change of membership at a time");
    assert(this.#handover === null, "a leader that hands over changes no membership");
    this.#change = { members, index: 0 };
    this.spareNobody();
    this.#proposeChange();
  }

  /**
   * Switches to the membership that this leader proposed, which is now chosen. The leader keeps its ballot [P11], and
   * from now on counts only replies from the new voters.
   */
  adopt(membership: Membership, nowMs: Millis): void {
    assert(this.#log.chosen === this.#nextIndex - 1, "[P10] nothing is open beyond a membership");
    assert(membership.has(this.#settings.self), "[P10] a leader does not remove itself");
    const before = this.#membership;
    this.#change = null;
    this.#confirmers = [];
    this.#membership = membership;
    this.#lease.adopt(membership, this.#tick);
    const message = this.#nextHeartbeat(nowMs);
    for (const { id } of membership.members) this.#outbox.send(id, message, 0);
    for (const { id } of before.members) {
      if (membership.includes(id)) continue;
      this.notifyRemoved(id);
      this.#chosenAt.delete(id);
    }
  }

  /** Sends the commit index to a former member, which then fetches the log up to its removal. Its reply is ignored. */
  notifyRemoved(node: NodeId): void {
    this.#outbox.send(node, this.#heartbeat(), 0);
  }

  /** Counts a vote in this ballot. Late and duplicate votes are ignored [P4]. */
  accepted(voter: NodeId, index: LogIndex): void {
    const entry = this.#log.get(index);
    if (entry === undefined || entry.chosen || entry.ballot !== this.ballot) return;
    entry.votes |= this.#membership.only(voter);
    if (!this.#membership.isQuorum(entry.votes)) return;
    entry.chosen = true;
    if (index >= this.#raceIndex) this.#spareAllBut(entry.votes);
    if (index === this.#log.chosen + 1) this.#log.advanceCommitIndex();
    this.#proposeChange();
  }

  /** Counts a heartbeat acknowledgement in this ballot. */
  acknowledged(member: NodeId, message: HeartbeatAckMessage, nowMs: Millis): void {
    if (member !== this.#settings.self) this.sentVotes.measured(member, message.sentMs, nowMs);
    const lease = this.#lease;
    const { confirmedRound } = lease;
    lease.acknowledged(member, message, this.#tick);
    if (lease.confirmedRound > confirmedRound) {
      const { self } = this.#settings;
      this.#confirmers = this.#membership.voters.filter(
        (voter) => voter !== self && lease.hasConfirmed(voter),
      );
    }
    if (message.chosen > this.chosenAt(member)) this.#chosenAt.set(member, message.chosen);
  }

  /** Sends a heartbeat to all members, and returns its round. */
  sendHeartbeat(nowMs: Millis): number {
    const message = this.#nextHeartbeat(nowMs);
    for (const { id } of this.#membership.members) {
      this.#sendThrough(id, message.chosen);
      this.#outbox.send(id, message, 0);
    }
    return message.round;
  }

  /**
   * Starts a round that confirms reads, and returns its number. It may ask only the fastest majority of
   * the previous round. If that has not answered by the next tick, {@link tick} asks everybody.
   */
  confirm(nowMs: Millis): number {
    const isNarrow =
      this.#usesFastestMajority && !this.#settings.takesLeases && this.#confirmers.length > 0;
    if (!isNarrow) return this.sendHeartbeat(nowMs);
    this.#round += 1;
    this.#roundMs = nowMs;
    this.#narrowRound = this.#round;
    for (const voter of this.#confirmers) this.tell(voter);
    return this.#round;
  }

  /**
   * Resends the latest heartbeat to one member, so that it learns the commit index immediately. The heartbeat keeps its
   * original round and send time, so the reply cannot extend the lease any further [P8].
   */
  tell(member: NodeId): void {
    if (this.#round === 0 || !this.#membership.includes(member)) return;
    const message = this.#heartbeat();
    this.#sendThrough(member, message.chosen);
    this.#outbox.send(member, message, 0);
  }

  /** Sends heartbeats and retransmissions that are due. Returns false if the leader has lost its majority. */
  tick(tick: number, nowMs: Millis, timeoutFactor: number): boolean {
    // On a slow link, heartbeats queue behind proposals. A commit also shows that a majority is listening.
    if (this.#log.chosen > this.#tickedIndex) this.#commitTick = this.#tick;
    this.#tickedIndex = this.#log.chosen;
    this.#tick = tick;
    const heardTick = Math.max(this.#lease.heardTick, this.#commitTick);
    if (tick - heardTick > timeoutFactor * this.#settings.electionTicksMax) return false;
    const isDue = tick - this.#roundTick >= this.#settings.heartbeatTicks;
    if (isDue || this.#narrowRound > this.#lease.confirmedRound) this.sendHeartbeat(nowMs);
    if (tick % RACE_TICKS === 0 && this.#spared.size > 0) {
      this.spareNobody();
      this.#raceIndex = this.#nextIndex + RACE_ENTRIES - 1;
    }
    this.#repeat();
    this.#giveUpSlowHandover();
    return true;
  }

  /** Only retransmits proposals. Used by a candidate that is committing a recovered membership change [P11]. */
  repeat(tick: number): void {
    this.#tick = tick;
    this.#repeat();
  }

  /** Returns false if `to` could not take over immediately, because it is unresponsive or needs a snapshot. */
  mayHandOver(to: NodeId): boolean {
    if (this.#handover !== null || this.#change !== null) return false;
    const silentTicks = this.#tick - this.#lease.heardTickOf(to);
    if (silentTicks > this.#settings.heartbeatTicks + this.#settings.retransmitTicks) return false;
    return this.chosenAt(to) >= this.#log.cut;
  }

  /** Starts a leadership transfer: stops taking proposals and waits for the pending ones. */
  handOver(to: NodeId): void {
    this.#handover = { to, sinceTick: this.#tick };
    this.spareNobody();
  }

  /** Takes proposals again if a transfer to `node` is in progress. */
  cancelHandover(node: NodeId): void {
    if (this.handoverTo === node) this.#handover = null;
  }

  /** True if a leadership transfer has begun and all proposals are applied, so the next leader may start. */
  get readyToHandOver(): boolean {
    return this.#handover !== null && this.#log.applied === this.#nextIndex - 1;
  }

  #nextHeartbeat(nowMs: Millis): HeartbeatMessage {
    this.#round += 1;
    this.#roundTick = this.#tick;
    this.#roundMs = nowMs;
    return this.#heartbeat();
  }

  /** Returns the heartbeat of the newest round. */
  #heartbeat(): HeartbeatMessage {
    const { ballot } = this;
    const round = this.#round;
    // A sole voter is elected before its first clock reading. Any earlier time is safe, and no clock is below 0.
    const sentMs = Math.max(0, this.#roundMs);
    const { chosen } = this.#log;
    return this.#settings.takesLeases
      ? { kind: "heartbeat", ballot, round, sentMs, chosen }
      : { kind: "heartbeat", ballot, round, sentMs, chosen, noLease: true };
  }

  #proposeChange(): void {
    if (this.#change === null || this.#change.index !== 0) return;
    if (this.#log.chosen !== this.#nextIndex - 1) return;
    this.#change.index = this.#nextIndex;
    this.#proposeNext(encodeMembers(this.#change.members));
  }

  #proposeNext(value: Uint8Array): LogIndex {
    const index = this.#nextIndex;
    this.#nextIndex += 1;
    this.#offer(index, value);
    return index;
  }

  #offer(index: LogIndex, value: Uint8Array): void {
    const { ballot } = this;
    const { self } = this.#settings;
    const chosen = this.#log.chosen;
    const message: AcceptMessage = { kind: "accept", ballot, index, value, chosen };
    // Accept locally first, so that the disk write does not wait for the messages to be built.
    const taken = this.#acceptor.accept(self, message);
    assert(taken, "[P1] a leader's acceptor takes part in its ballot");
    for (const { id } of this.#membership.members) {
      if (id !== self && !this.#spared.has(id)) this.#outbox.send(id, message, 0);
    }
    const entry = this.#log.get(index);
    if (entry === undefined) return;
    entry.sentTick = this.#tick;
    entry.sentRound = this.#round;
  }

  get #usesFastestMajority(): boolean {
    return this.#settings.fastestMajority && this.#membership.quorum > 1;
  }

  /**
   * Delays further proposals to the followers that are not in `votes`, except during a membership change or leadership
   * transfer.
   */
  #spareAllBut(votes: VoterSet): void {
    const { self } = this.#settings;
    if (!this.#usesFastestMajority || this.#change !== null || this.#handover !== null) return;
    for (const { id, voter } of this.#membership.members) {
      if (id === self) continue;
      if (voter && (votes & this.#membership.only(id)) !== 0) this.#spareNoMore(id);
      else if (!this.#spared.has(id)) this.#spared.set(id, this.#nextIndex - 1);
    }
  }

  #spareNoMore(member: NodeId): void {
    this.#sendThrough(member, this.#nextIndex - 1);
    this.#spared.delete(member);
  }

  /** Sends a member its delayed entries up to `through`. The member recovers truncated entries through catch-up. */
  #sendThrough(member: NodeId, through: LogIndex): void {
    const sent = this.#spared.get(member);
    if (sent === undefined || sent >= through) return;
    this.#spared.set(member, through);
    const { ballot } = this;
    const chosen = this.#log.chosen;
    for (let index = sent + 1; index <= through; index += 1) {
      const value = this.#log.get(index)?.value;
      if (value === undefined) continue;
      this.#outbox.send(member, { kind: "accept", ballot, index, value, chosen }, 0);
    }
  }

  #repeat(): void {
    const served: NodeId[] = [];
    for (let index = this.#log.chosen + 1; index < this.#nextIndex; index += 1) {
      const entry = this.#log.get(index);
      if (entry === undefined || entry.chosen) continue;
      const wait = backOff(this.#settings.retransmitTicks, entry.resends, BACKOFF_FACTOR_MAX);
      if (this.#tick - entry.sentTick >= wait) served.push(...this.#resend(entry));
    }
    for (const voter of served) this.#resentRounds.set(voter, this.#round);
  }

  /** Returns the voters that were sent a large proposal. */
  #resend(entry: LogEntry): readonly NodeId[] {
    const { ballot } = this;
    const { index, value } = entry;
    const chosen = this.#log.chosen;
    const message: AcceptMessage = { kind: "accept", ballot, index, value, chosen };
    entry.sentTick = this.#tick;
    const isLarge = value.length > SMALL_VALUE_BYTES;
    const served: NodeId[] = [];
    // Learners are skipped: no commit waits for them, and they request missing entries themselves.
    for (const voter of this.#membership.voters) {
      // This node's own vote needs no retry; it arrives when the disk write completes.
      if (voter === this.#settings.self) continue;
      if ((entry.votes & this.#membership.only(voter)) !== 0) continue;
      const round = Math.max(entry.sentRound, this.#resentRounds.get(voter) ?? 0);
      if (isLarge && this.mayBeInTransit(voter, round)) continue;
      if (isLarge) served.push(voter);
      this.#outbox.send(voter, message, 0);
    }
    if (served.length > 0) entry.resends += 1;
    return served;
  }

  #giveUpSlowHandover(): void {
    if (this.#handover === null) return;
    const waited = this.#tick - this.#handover.sinceTick;
    const { electionTicksMin } = this.#settings;
    if (waited <= backOff(electionTicksMin, this.#abandonedHandovers, BACKOFF_FACTOR_MAX)) return;
    this.#handover = null;
    this.#abandonedHandovers += 1;
  }
}

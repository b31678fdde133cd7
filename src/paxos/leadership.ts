/**
 * Paxos phase 2 on the leader: tracks proposals, their acknowledgements and the leader lease.
 *
 *        chosen                next
 *     ─────┤ ▫ ▪ ▫ ▫ ▪ ▫ ▫ ▫ ▫ ├───        ▫ proposed  ▪ chosen, but an earlier entry is not
 *          └──── window ────┘
 *
 * A *thrifty* leader sends each proposal only to the fastest majority. The other followers are *spared*: they
 * receive entries in batches, once those are chosen or overdue (see {@link Leadership.relay}). Periodically
 * the leader sends a proposal to all followers (a *race*) to find out which are currently fastest.
 */
import { assert } from "../base/assert.ts";
import type { Ballot, Millis, NodeId, Slot } from "../base/ids.ts";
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

/** A leader works with these parts of its group, which owns them. */
export interface LeadershipParts {
  readonly settings: GroupSettings;
  readonly membership: Membership;
  readonly acceptor: Acceptor;
  readonly log: Log;
  readonly outbox: Outbox;
}

/** A membership on its way: it waits for the open slots, then it is the only one open [P10]. */
interface Change {
  readonly members: readonly Member[];
  /** The slot it was proposed for; 0 while it waits. */
  slot: Slot;
}

/** Where a planned handover stands: open proposals drain, then the message leaves. */
interface Handover {
  readonly to: NodeId;
  readonly sinceTick: number;
}

/** Ticks between races, and their slots. The last one decides: before it, who was spared makes up for that. */
const RACE_TICKS = 4;
const RACE_SLOTS = 3;

export class Leadership {
  readonly ballot: Ballot;
  /** The highest slot taken over from earlier ballots: applied state is current only from it on [P9]. */
  readonly recoveredSlot: Slot;
  readonly #settings: GroupSettings;
  #membership: Membership;
  readonly #acceptor: Acceptor;
  readonly #log: Log;
  readonly #outbox: Outbox;
  readonly #lease: LeaseRounds;
  /** How far each member knows the log to be chosen. */
  readonly #chosenAt = new Map<NodeId, Slot>();
  /** Spared members, each with the last slot that was sent to it. */
  readonly #spared = new Map<NodeId, Slot>();
  /** The last slot that was proposed before the last {@link relay}, and the last that this has sent to all. */
  #seenSlot: Slot = 0;
  #relayedSlot: Slot = 0;
  /** Nobody is spared before this slot is chosen. */
  #raceSlot: Slot = 0;
  #nextSlot: Slot;
  #tick: number;
  #round = 0;
  /** When the last round was sent to all members. */
  #roundTick: number;
  /** When the newest round was sent. */
  #roundMs: Millis = -Infinity;
  /** The newest round that was sent to only a majority. */
  #narrowRound = 0;
  /** The other voters that were the first to confirm the latest round. Empty until then. */
  #confirmers: readonly NodeId[] = [];
  #handover: Handover | null = null;
  #change: Change | null = null;

  /**
   * `through` is the last slot to recover: all that anyone reported, or up to a membership beyond
   * which this ballot may not propose [P11].
   */
  constructor(parts: LeadershipParts, ballot: Ballot, at: { through: Slot; tick: number }) {
    this.#settings = parts.settings;
    this.#membership = parts.membership;
    this.#acceptor = parts.acceptor;
    this.#log = parts.log;
    this.#outbox = parts.outbox;
    this.ballot = ballot;
    this.recoveredSlot = at.through;
    this.#nextSlot = this.recoveredSlot + 1;
    this.#tick = at.tick;
    this.#roundTick = at.tick;
    const { leaseMs, clockDriftPpm, self } = this.#settings;
    this.#lease = new LeaseRounds(this.#membership, {
      self,
      leaseMs: leaderLeaseMs(leaseMs, clockDriftPpm),
      tick: at.tick,
    });
  }

  /** The slot of the next proposal. */
  get nextSlot(): Slot {
    return this.#nextSlot;
  }

  /** To whom this leader is handing over, or null. */
  get handoverTo(): NodeId | null {
    return this.#handover === null ? null : this.#handover.to;
  }

  get lease(): Pick<LeaseRounds, "isValid" | "validUntilMs" | "confirmedRound" | "heardTick"> {
    return this.#lease;
  }

  /** How far `member` knows the log to be chosen, as of its last heartbeat answer. */
  chosenAt(member: NodeId): Slot {
    return this.#chosenAt.get(member) ?? 0;
  }

  /** True when a change of membership waits or is proposed. */
  get isChanging(): boolean {
    return this.#change !== null;
  }

  /** The slot of the membership that this leader proposed on its own account and that is open, or 0. */
  get changeSlot(): Slot {
    return this.#change === null ? 0 : this.#change.slot;
  }

  /** True when `member` hears of new proposals only later. */
  spares(member: NodeId): boolean {
    return this.#spared.has(member);
  }

  /** True when something was proposed since {@link relay} has sent all. */
  get mustRelay(): boolean {
    return this.#isThrifty && this.#relayedSlot < this.#nextSlot - 1;
  }

  /** Sends the spared members what is chosen, and what is overdue: open since before the last call. */
  relay(): void {
    this.#relayedSlot = Math.max(this.#log.chosen, this.#seenSlot);
    this.#seenSlot = this.#nextSlot - 1;
    for (const member of this.#spared.keys()) this.#sendThrough(member, this.#relayedSlot);
  }

  /** Sends everybody what it was spared. */
  spareNobody(): void {
    for (const member of this.#spared.keys()) this.#spareNoMore(member);
  }

  /** Those voters of `membership` that answered within an election timeout, this node among them. */
  aliveOf(membership: Membership): readonly NodeId[] {
    const since = this.#tick - this.#settings.electionTicksMax;
    return membership.voters.filter((voter) => this.#lease.hasAnswered(voter, since));
  }

  /** Proposes the open suffix again: what phase 1 found, and no-ops where it found nothing [P5]. */
  recover(candidacy: Candidacy): void {
    assert(candidacy.ballot === this.ballot, "[P5] a ballot recovers what its own phase 1 found");
    for (let slot = candidacy.from; slot <= this.recoveredSlot; slot += 1) {
      if (this.#log.get(slot)?.chosen === true) continue;
      const finding = candidacy.finding(slot);
      if (finding !== undefined && this.#membership.isQuorum(finding.reporters)) {
        this.#acceptor.learn({ slot, ballot: finding.ballot, value: finding.value });
      } else {
        this.#offer(slot, finding === undefined ? NO_OP : finding.value);
      }
    }
    this.#log.advanceCommitIndex();
  }

  /** True when the window has room and neither a handover nor a change of membership is under way. */
  canPropose(): boolean {
    const open = this.#nextSlot - 1 - this.#log.chosen;
    if (this.#handover !== null || this.#change !== null) return false;
    return open < this.#settings.window;
  }

  /** True when a thrifty leader has a slot open, and none that is overdue. */
  get expectsDecision(): boolean {
    const { chosen } = this.#log;
    return this.#isThrifty && chosen < this.#nextSlot - 1 && chosen >= this.#relayedSlot;
  }

  /** Proposes `value` for the next slot. */
  propose(value: Uint8Array): Slot {
    assert(this.canPropose(), "the window has room for a proposal");
    assert(!isMembersValue(value), "[P10] only a change of membership proposes a membership");
    return this.#proposeNext(value);
  }

  /** Takes no more proposals, and proposes `members` alone when the open ones are chosen [P10]. */
  change(members: readonly Member[]): void {
    assert(this.#change === null, "[P10] there is one change of membership at a time");
    assert(this.#handover === null, "a leader that hands over changes no membership");
    this.#change = { members, slot: 0 };
    this.spareNobody();
    this.#proposeChange();
  }

  /**
   * The membership this leader proposed is chosen and in force. It goes on in its ballot [P11]: the
   * votes and answers of the new voters count from now on, and those of others no more.
   */
  adopt(membership: Membership, nowMs: Millis): void {
    assert(this.#log.chosen === this.#nextSlot - 1, "[P10] nothing is open beyond a membership");
    assert(membership.has(this.#settings.self), "[P10] a leader does not remove itself");
    const before = this.#membership;
    this.#change = null;
    this.#confirmers = [];
    this.#membership = membership;
    this.#lease.adopt(membership, this.#tick);
    const message = this.#nextHeartbeat(nowMs);
    for (const { id } of membership.members) this.#outbox.send(id, message, 0);
    // A removed member is notified once, so that it need not seek to lead to find out.
    for (const { id } of before.members) {
      if (!membership.includes(id)) this.#outbox.send(id, message, 0);
      if (!membership.includes(id)) this.#chosenAt.delete(id);
    }
  }

  /** Counts an acceptance of this ballot; late and doubled ones change nothing [P4]. */
  accepted(voter: NodeId, slot: Slot): void {
    const entry = this.#log.get(slot);
    if (entry === undefined || entry.chosen || entry.ballot !== this.ballot) return;
    entry.votes |= this.#membership.only(voter);
    if (!this.#membership.isQuorum(entry.votes)) return;
    entry.chosen = true;
    if (slot >= this.#raceSlot) this.#spareAllBut(entry.votes);
    if (slot === this.#log.chosen + 1) this.#log.advanceCommitIndex();
    this.#proposeChange();
  }

  /** Counts an answered heartbeat of this ballot. */
  acknowledged(member: NodeId, message: HeartbeatAckMessage): void {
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

  /** Sends a heartbeat to everybody, and returns its round. */
  sendHeartbeat(nowMs: Millis): number {
    const message = this.#nextHeartbeat(nowMs);
    for (const { id } of this.#membership.members) {
      this.#sendThrough(id, message.chosen);
      this.#outbox.send(id, message, 0);
    }
    return message.round;
  }

  /**
   * Starts a round that confirms reads, and returns its number. A thrifty leader asks only the majority that confirmed
   * the previous round. If that has not answered by the next tick, {@link tick} asks everybody.
   */
  confirm(nowMs: Millis): number {
    const isNarrow = this.#isThrifty && !this.#settings.takesLeases && this.#confirmers.length > 0;
    if (!isNarrow) return this.sendHeartbeat(nowMs);
    this.#round += 1;
    this.#roundMs = nowMs;
    this.#narrowRound = this.#round;
    for (const voter of this.#confirmers) this.tell(voter);
    return this.#round;
  }

  /**
   * Repeats the newest heartbeat to one member, so that it learns at once what is chosen. The round and
   * its time are those that were sent: an answer counts for the lease from then on and no longer [P8].
   */
  tell(member: NodeId): void {
    if (this.#round === 0 || !this.#membership.includes(member)) return;
    const message = this.#heartbeat();
    this.#sendThrough(member, message.chosen);
    this.#outbox.send(member, message, 0);
  }

  /** Repeats what was not answered. Returns whether this node may go on leading. */
  tick(tick: number, nowMs: Millis): boolean {
    this.#tick = tick;
    if (tick - this.#lease.heardTick > this.#settings.electionTicksMax) return false;
    const isDue = tick - this.#roundTick >= this.#settings.heartbeatTicks;
    if (isDue || this.#narrowRound > this.#lease.confirmedRound) this.sendHeartbeat(nowMs);
    if (tick % RACE_TICKS === 0 && this.#spared.size > 0) {
      this.spareNobody();
      this.#raceSlot = this.#nextSlot + RACE_SLOTS - 1;
    }
    this.#repeat();
    this.#giveUpSlowHandover();
    return true;
  }

  /** Repeats what was not answered, and nothing else: for a ballot that may not lead [P11]. */
  repeat(tick: number): void {
    this.#tick = tick;
    this.#repeat();
  }

  /** False when `to` could not take over at once: it is silent, or would need a snapshot first. */
  mayHandOver(to: NodeId): boolean {
    if (this.#handover !== null || this.#change !== null) return false;
    const silentTicks = this.#tick - this.#lease.heardTickOf(to);
    if (silentTicks > this.#settings.heartbeatTicks + this.#settings.retransmitTicks) return false;
    return this.chosenAt(to) >= this.#log.cut;
  }

  /** Begins to hand over: takes no more proposals and waits for the open ones to be chosen. */
  handOver(to: NodeId): void {
    this.#handover = { to, sinceTick: this.#tick };
    this.spareNobody();
  }

  /** True if a leadership transfer has begun and all proposals are applied, so the next leader may start. */
  get readyToHandOver(): boolean {
    return this.#handover !== null && this.#log.applied === this.#nextSlot - 1;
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
    if (this.#change === null || this.#change.slot !== 0) return;
    if (this.#log.chosen !== this.#nextSlot - 1) return;
    this.#change.slot = this.#nextSlot;
    this.#proposeNext(encodeMembers(this.#change.members));
  }

  #proposeNext(value: Uint8Array): Slot {
    const slot = this.#nextSlot;
    this.#nextSlot += 1;
    this.#offer(slot, value);
    return slot;
  }

  #offer(slot: Slot, value: Uint8Array): void {
    const { ballot } = this;
    const { self } = this.#settings;
    const chosen = this.#log.chosen;
    const message: AcceptMessage = { kind: "accept", ballot, slot, value, chosen };
    // The own acceptor first: its record must not wait for the messages to be made.
    const taken = this.#acceptor.accept(self, message);
    assert(taken, "[P1] a leader's acceptor takes part in its ballot");
    for (const { id } of this.#membership.members) {
      if (id !== self && !this.#spared.has(id)) this.#outbox.send(id, message, 0);
    }
    const entry = this.#log.get(slot);
    if (entry !== undefined) entry.sentTick = this.#tick;
  }

  get #isThrifty(): boolean {
    return this.#settings.thrifty && this.#membership.quorum > 1;
  }

  /** While members change or the group is handed over, everybody is kept up to date. */
  #spareAllBut(votes: VoterSet): void {
    const { self } = this.#settings;
    if (!this.#isThrifty || this.#change !== null || this.#handover !== null) return;
    for (const { id, voter } of this.#membership.members) {
      if (id === self) continue;
      if (voter && (votes & this.#membership.only(id)) !== 0) this.#spareNoMore(id);
      else if (!this.#spared.has(id)) this.#spared.set(id, this.#nextSlot - 1);
    }
  }

  #spareNoMore(member: NodeId): void {
    this.#sendThrough(member, this.#nextSlot - 1);
    this.#spared.delete(member);
  }

  /** Sends a member what it was spared, up to a slot. What is cut by now it asks for, like anything it misses. */
  #sendThrough(member: NodeId, through: Slot): void {
    const sent = this.#spared.get(member);
    if (sent === undefined || sent >= through) return;
    this.#spared.set(member, through);
    const { ballot } = this;
    const chosen = this.#log.chosen;
    for (let slot = sent + 1; slot <= through; slot += 1) {
      const value = this.#log.get(slot)?.value;
      if (value === undefined) continue;
      this.#outbox.send(member, { kind: "accept", ballot, slot, value, chosen }, 0);
    }
  }

  #repeat(): void {
    const due = this.#tick - this.#settings.retransmitTicks;
    for (let slot = this.#log.chosen + 1; slot < this.#nextSlot; slot += 1) {
      const entry = this.#log.get(slot);
      if (entry === undefined || entry.chosen || entry.sentTick > due) continue;
      this.#resend(entry);
    }
  }

  #resend(entry: LogEntry): void {
    const { ballot } = this;
    const { slot, value } = entry;
    const chosen = this.#log.chosen;
    const message: AcceptMessage = { kind: "accept", ballot, slot, value, chosen };
    entry.sentTick = this.#tick;
    // A learner that misses something asks for it; nobody waits for it.
    for (const voter of this.#membership.voters) {
      // The own acceptor answers when the disk does; asking it again would change nothing.
      if (voter === this.#settings.self) continue;
      if ((entry.votes & this.#membership.only(voter)) === 0) {
        this.#outbox.send(voter, message, 0);
      }
    }
  }

  #giveUpSlowHandover(): void {
    if (this.#handover === null) return;
    const waited = this.#tick - this.#handover.sinceTick;
    if (waited > this.#settings.electionTicksMin) this.#handover = null;
  }
}

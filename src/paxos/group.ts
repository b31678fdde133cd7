/**
 * One node's Multi-Paxos state for one group. It takes messages, ticks and proposals, and returns effects.
 *
 *                  election            a majority               a majority
 *     ┌──────────┐ timeout ┌─────────┐ would vote ┌───────────┐ promised ┌────────┐
 *     │ follower │────────▶│ probing │───────────▶│ candidate │─────────▶│ leader │
 *     └──────────┘         └─────────┘            └───────────┘          └────────┘
 *
 * Probing is a pre-vote. A node becomes a follower again when it hears from a leader, is rejected or loses
 * its majority. The target of a leadership transfer skips probing.
 *
 * This class does no I/O and reads no clock. It delegates to `acceptor`, `log`, `candidacy` (phase 1),
 * `leadership` (phase 2), `lease`, `catch-up`, `election-timer`, `candidate-timer`, `outbox` (effects) and
 * `membership` (quorums). `README.md` in this directory lists the invariants.
 *
 * To add a message, update `messages.ts` and its diagram, `#dispatch` below, the codec in `wire`, and the
 * simulator's checkers.
 */
import { assert, unreachable } from "../base/assert.ts";
import type { Ballot, Millis, NodeId, LogIndex } from "../base/ids.ts";
import { Acceptor } from "./acceptor.ts";
import { ballotAbove, ballotOf, describeBallot, nodeOf, roundOf } from "./ballot.ts";
import { Candidacy } from "./candidacy.ts";
import { CandidateTimer } from "./candidate-timer.ts";
import { CatchUp } from "./catch-up.ts";
import type { Effect, Role } from "./effects.ts";
import { ElectionTimer } from "./election-timer.ts";
import { Leadership } from "./leadership.ts";
import { LeaseBond } from "./lease.ts";
import { Log } from "./log.ts";
import type { Member } from "./membership.ts";
import type { MemberChange } from "./members.ts";
import { Membership } from "./membership.ts";
import type {
  AcceptedMessage,
  AcceptMessage,
  HandoverMessage,
  HeartbeatMessage,
  LearnedMessage,
  LearnMessage,
  NackMessage,
  PaxosMessage,
  PrepareMessage,
  ProbeAckMessage,
  ProbeMessage,
  PromiseMessage,
} from "./messages.ts";
import type { GroupOptions, GroupSettings } from "./options.ts";
import { settle } from "./options.ts";
import { Outbox } from "./outbox.ts";
import { PageSender } from "./page-sender.ts";
import type { Recovered } from "./records.ts";
import type { Campaigning, Following, RoleState } from "./roles.ts";
import { Probe } from "./roles.ts";
import { ReceivedVotes } from "./shared-votes.ts";
import { validateChange } from "./validate-change.ts";

/** Not re-entrant. After each call, the owner must run the effects from {@link takeEffects}. */
export class PaxosGroup {
  readonly receivedVotes: ReceivedVotes;
  readonly #settings: GroupSettings;
  readonly #mayUseFastestMajority: boolean;
  /** The membership that applies to entries after the last chosen one. */
  #membership: Membership;
  readonly #outbox: Outbox;
  readonly #log: Log;
  readonly #bond: LeaseBond;
  readonly #acceptor: Acceptor;
  readonly #catchUp: CatchUp;
  readonly #pages: PageSender;
  readonly #electionTimer: ElectionTimer;
  readonly #candidateTimer: CandidateTimer;
  #state: RoleState = { kind: "follower", probe: null };
  /** The current ballot, in which this node is leader, candidate or follower. */
  #ballot: Ballot;
  #leader: NodeId | null = null;
  #announced = "";
  /** The highest ballot seen in any message. This node's next ballot must be higher. */
  #highestBallot: Ballot;
  #started = false;
  #nowMs: Millis = -Infinity;
  #tick = 0;
  /** The last tick in which {@link #askAround} ran. */
  #askedTick = -Infinity;
  /** The node to which this one has transferred the leadership, until a new leader is known. */
  #successor: NodeId | null = null;
  /**
   * True if this node is the only voter and has accepted no membership change. No other node can then hold a
   * lease, so this node need not wait for one to expire [P8].
   */
  readonly #isAlone: boolean;

  /** Restores the group from its durable records. */
  constructor(options: GroupOptions, recovered: Recovered) {
    this.#settings = settle(options);
    this.#mayUseFastestMajority = this.#settings.fastestMajority;
    this.#membership = new Membership(options.members);
    this.#electionTimer = new ElectionTimer(this.#settings);
    this.#candidateTimer = new CandidateTimer(this.#settings, this.#electionTimer);
    this.#outbox = new Outbox(options.self);
    this.#log = new Log(recovered, this.#outbox, (index, members) => {
      this.#adopt(index, members);
    });
    this.#bond = new LeaseBond(this.#settings.leaseMs, this.#settings.stickyMs);
    // Accepting a value also promises its ballot, without a separate promise record.
    let promised = recovered.promised;
    for (const { ballot } of recovered.accepted) promised = Math.max(promised, ballot);
    const parts = { log: this.#log, bond: this.#bond, outbox: this.#outbox };
    const promises = { ballot: promised, recorded: recovered.promised };
    this.#acceptor = new Acceptor(this.#settings, parts, promises);
    this.#catchUp = new CatchUp(this.#settings, { ...parts, acceptor: this.#acceptor });
    this.#pages = new PageSender(this.#settings, parts);
    this.receivedVotes = new ReceivedVotes(options.self, parts);
    this.#ballot = promised;
    this.#highestBallot = promised;
    this.#isAlone = this.#membership.isAlone(options.self) && this.#log.openMembers().length === 0;
  }

  // ── State ──────────────────────────────────────────────────────────────────────────────────────

  /** True if this node has completed phase 1 and is the leader. */
  get isLeader(): boolean {
    return this.#state.kind === "leader";
  }

  get role(): Role {
    return this.#state.kind;
  }

  /** The current ballot, in which this node is leader, candidate or follower. */
  get ballot(): Ballot {
    return this.#ballot;
  }

  /** The current leader, or null if it is unknown. */
  get leader(): NodeId | null {
    return this.#leader;
  }

  /**
   * True if a leader has contacted this node within the election timeout. Leaders contact only members, so a
   * joining node can use this to learn that it was added.
   */
  get hearsLeader(): boolean {
    const silentTicks = this.#tick - this.#electionTimer.heardTick;
    return this.#leader !== null && silentTicks <= this.#settings.electionTicksMax;
  }

  /** True if this node is a candidate, or has transferred the leadership and knows no new leader yet. */
  get awaitsElection(): boolean {
    return this.#state.kind === "candidate" || this.#successor !== null;
  }

  /** True if the group campaigns at its start, without waiting for an election timeout. */
  get startedAlone(): boolean {
    return this.#isAlone;
  }

  /** The duration of a leader lease. A restarted node refuses to vote for this long [P8]. */
  get leaseMs(): Millis {
    return this.#settings.leaseMs;
  }

  get clockDriftPpm(): number {
    return this.#settings.clockDriftPpm;
  }

  /** True if this node asks for a lease while it is the leader. */
  get takesLeases(): boolean {
    return this.#settings.takesLeases;
  }

  /** The highest ballot this node's acceptor has promised. */
  get promised(): Ballot {
    return this.#acceptor.promised;
  }

  get missingEntries(): number {
    return this.#catchUp.missingEntries;
  }

  /** The commit index: all entries up to this one are chosen and have been emitted as `commit` effects. */
  get chosenIndex(): LogIndex {
    return this.#log.chosen;
  }

  /** The last log index that the replica reported as applied. */
  get appliedIndex(): LogIndex {
    return this.#log.applied;
  }

  /** The last log index that was removed by truncation. */
  get cutIndex(): LogIndex {
    return this.#log.cut;
  }

  /** The log index of the next proposal. On a follower, the index after the last accepted entry. */
  get nextIndex(): LogIndex {
    return this.#state.kind === "leader" ? this.#state.leadership.nextIndex : this.#log.last + 1;
  }

  /** The log index that a new leader must apply before it serves reads; 0 on other nodes. */
  get recoveredIndex(): LogIndex {
    return this.#state.kind === "leader" ? this.#state.leadership.recoveredIndex : 0;
  }

  /** The members for the log indexes after {@link chosenIndex}, in ascending order of id. */
  get members(): readonly Member[] {
    return this.#membership.members;
  }

  /**
   * One lease period after the last heartbeat that a majority acknowledged, on the leader's clock; `-Infinity` on other
   * nodes. If the leader takes leases, its lease expires at this time.
   */
  get confirmedUntil(): Millis {
    if (this.#state.kind !== "leader") return -Infinity;
    return this.#state.leadership.lease.validUntilMs;
  }

  /**
   * True if this node is the leader and its lease is valid at `nowMs`. A lease obtained before `awakeSinceMs`
   * does not count, because the clock may have stopped while the machine was suspended [P8].
   */
  hasLease(nowMs: Millis, awakeSinceMs: Millis): boolean {
    if (this.#state.kind !== "leader" || !this.#settings.takesLeases) return false;
    return this.#state.leadership.lease.isValid(nowMs, awakeSinceMs);
  }

  /**
   * True if this node is the leader, has applied the entries that it recovered, and was confirmed by a majority within
   * the last lease period. Without a lease, another node may have become the leader since then.
   */
  isConfirmed(nowMs: Millis, awakeSinceMs: Millis): boolean {
    if (this.#state.kind !== "leader" || this.#log.applied < this.recoveredIndex) return false;
    return this.#state.leadership.lease.isValid(nowMs, awakeSinceMs);
  }

  /**
   * True if the applied state may be read without contacting a majority [P9]. Call this after the read, because
   * the lease may expire during the read. {@link hasLease} describes the arguments.
   */
  canRead(nowMs: Millis, awakeSinceMs: Millis): boolean {
    return this.hasLease(nowMs, awakeSinceMs) && this.#log.applied >= this.recoveredIndex;
  }

  /**
   * The latest heartbeat round that a majority has acknowledged; 0 unless this node is the leader. A read that
   * arrived before round `r` was sent is linearizable once `r` is confirmed in the same ballot, provided that
   * `recoveredIndex` and all entries chosen before `r` was sent have been applied.
   */
  get confirmedRound(): number {
    return this.#state.kind === "leader" ? this.#state.leadership.lease.confirmedRound : 0;
  }

  /** True if the log has a membership change after `index`, whether chosen or not. */
  changesMembersAfter(index: LogIndex): boolean {
    return this.#log.hasMembersAfter(index);
  }

  /** The commit index that `member` last reported to the leader; 0 if this node is not the leader. */
  chosenAt(member: NodeId): LogIndex {
    if (member === this.#settings.self) return this.#log.chosen;
    return this.#state.kind === "leader" ? this.#state.leadership.chosenAt(member) : 0;
  }

  /** The age of the newest heartbeat that `member` has acknowledged; `Infinity` if this node is not the leader. */
  delayMsOf(member: NodeId): Millis {
    if (this.#state.kind !== "leader") return Infinity;
    return this.#nowMs - this.#state.leadership.lease.sentMsOf(member);
  }

  /**
   * True if a vote or promise is waiting for an fsync. Other pending records hold values that are already chosen,
   * and can be written later.
   */
  get awaitsDisk(): boolean {
    return this.#outbox.awaitsDisk;
  }

  /** True when this node leads and has entries to {@link relay}. */
  get mustRelay(): boolean {
    return this.#state.kind === "leader" && this.#state.leadership.mustRelay;
  }

  /**
   * True if this node is a leader that uses its fastest majority, with a proposal that will soon be chosen or overdue. The caller may
   * then delay its next proposal to form a larger batch.
   */
  get expectsDecision(): boolean {
    return this.#state.kind === "leader" && this.#state.leadership.expectsDecision;
  }

  /** True if this node is the leader and sends proposals to `member` in delayed batches; see the `fastestMajority` option. */
  spares(member: NodeId): boolean {
    return this.#state.kind === "leader" && this.#state.leadership.spares(member);
  }

  /** Suspends the `fastestMajority` option, or restores its configured value. */
  useFastestMajority(isOn: boolean): void {
    this.#settings.fastestMajority = isOn && this.#mayUseFastestMajority;
    if (!isOn && this.#state.kind === "leader") this.#state.leadership.spareNobody();
  }

  /** One line for logs and scripts: `n1 leader 2.1 of n1 chosen 5 applied 5 next 6 promised 2.1`. */
  describe(): string {
    const { self } = this.#settings;
    const leader = this.#leader === null ? "nobody" : `n${this.#leader}`;
    const of = `${this.#state.kind} ${describeBallot(this.#ballot)} of ${leader}`;
    const indexes = `chosen ${this.chosenIndex} applied ${this.appliedIndex} next ${this.nextIndex}`;
    return `n${self} ${of} ${indexes} promised ${describeBallot(this.promised)}`;
  }

  // ── Inputs ─────────────────────────────────────────────────────────────────────────────────────

  /**
   * Starts the group. A sole voter campaigns immediately, unless its log contains a membership change. Other
   * nodes wait for a leader, and refuse to vote for one lease period after their first clock reading.
   */
  start(): void {
    assert(!this.#started, "a group starts once");
    this.#started = true;
    if (this.#isAlone) this.#campaign(0);
    this.#takeOwn();
  }

  /**
   * Handles a message. The caller must read the monotonic clock `nowMs` after the message arrived, or the lease
   * granted to the leader could end too early [P8]. Requests from any node are answered, because this node's
   * membership may be out of date, but only replies from members are counted.
   */
  step(from: NodeId, message: PaxosMessage, nowMs: Millis): void {
    assert(this.#started, "a group starts before its first message");
    assert(from !== this.#settings.self, "own messages do not leave the node");
    this.#observe(nowMs);
    this.#dispatch(from, message);
    this.#takeOwn();
  }

  /**
   * Reports that the connection to `node` was lost. If `node` is the leader, this node starts an election at once, or
   * as soon as the lease that it granted expires. A false report costs only a rejected pre-vote, because the nodes
   * that still hear the leader stay bound to it. A leader that loses its successor resumes the leadership.
   */
  suspect(node: NodeId): void {
    this.#bond.release(node);
    this.#catchUp.disconnected(node);
    this.#pages.disconnected(node);
    if (this.#state.kind === "leader") this.#state.leadership.cancelHandover(node);
    if (this.#state.kind !== "follower" || (this.#leader ?? this.#successor) !== node) return;
    this.#electionTimer.suspects = true;
    if (this.#bond.isLease) return;
    this.#catchUp.lost(node);
    this.#probe(this.#state);
    this.#takeOwn();
  }

  /** Steps down and forgets the leader. Without further ticks and messages, the node is then like one that has crashed. */
  withdraw(): void {
    this.#follow(this.#ballot, null);
    this.#successor = null;
  }

  /** Advances the timeouts by one tick. Must be called at regular intervals. */
  tick(nowMs: Millis): void {
    assert(this.#started, "a group starts before its first tick");
    this.#observe(nowMs);
    this.#tick += 1;
    switch (this.#state.kind) {
      case "follower":
        this.#tickFollower(this.#state);
        break;
      case "candidate":
        this.#tickCandidate(this.#state);
        break;
      case "leader": {
        const factor = this.#electionTimer.factor(this.#tick);
        if (!this.#state.leadership.tick(this.#tick, this.#nowMs, factor))
          this.#follow(this.#ballot, null);
        break;
      }
      default:
        unreachable(this.#state);
    }
    this.#takeOwn();
  }

  /** Returns the value that this node has accepted at a log index, whether or not it is chosen. */
  acceptedAt(index: LogIndex): Uint8Array | undefined {
    return this.#log.get(index)?.value;
  }

  /** True if this node is the leader and the proposal window has room. Check this before calling {@link propose}. */
  canPropose(): boolean {
    return this.#state.kind === "leader" && this.#state.leadership.canPropose();
  }

  /**
   * Proposes a non-empty value, which the caller must not modify afterwards. Requires {@link canPropose}. When
   * the value is chosen, a `commit` effect returns the same object. If this node loses leadership first, the
   * value may be committed as a copy, or not at all.
   */
  propose(value: Uint8Array): LogIndex {
    assert(this.#state.kind === "leader", "only a leader proposes");
    assert(value.length > 0, "an empty value is a no-op, which only recovery proposes");
    return this.#state.leadership.propose(value);
  }

  /**
   * Sends the next batch to the followers outside the fastest majority: all chosen entries, and entries that have
   * been pending since the previous call. With `mayDefer`, a busy leader sends nothing unless an entry is overdue.
   */
  relay(mayDefer = false): void {
    if (this.#state.kind === "leader") this.#state.leadership.relay(mayDefer);
  }

  /** The last log index for which this leader's vote has left. Clients may have seen that entry [P9]. */
  get sharedIndex(): LogIndex {
    return this.#state.kind === "leader" ? this.#state.leadership.sentVotes.index : 0;
  }

  /** True if this leader has shared its vote for an entry that it has not applied. */
  get mayBeOvertaken(): boolean {
    return this.sharedIndex > this.#log.applied;
  }

  get hasDistantMembers(): boolean {
    return this.#state.kind === "leader" && this.#state.leadership.sentVotes.distant.size > 0;
  }

  mayShareVoteWith(member: NodeId): boolean {
    return this.#state.kind === "leader" && this.#state.leadership.mayShareVoteWith(member);
  }

  /** Lets `member` commit all proposals so far by itself. Does nothing unless {@link mayShareVoteWith} is true. */
  shareVote(member: NodeId): void {
    if (this.#state.kind !== "leader" || !this.mayShareVoteWith(member)) return;
    this.#state.leadership.shareVote(member);
  }

  /** Reports that all `persist` effects up to `mark` are durable. */
  stored(mark: number): void {
    if (this.#state.kind === "leader") this.#state.leadership.sentVotes.stored(mark);
    this.#outbox.stored(mark);
    this.#takeOwn();
  }

  /** Reports that the replica has applied all entries up to `index`. */
  applied(index: LogIndex): void {
    this.#log.apply(index);
    this.#finishHandover();
  }

  /**
   * Truncates the log up to `index`, which a durable checkpoint must cover. Peers that lack those entries will
   * need a snapshot.
   */
  compact(index: LogIndex): void {
    this.#log.cutThrough(index);
  }

  /**
   * Reports that a snapshot up to `index`, with the given members, is durable and applied. A leader or candidate
   * that needed the snapshot becomes a follower. The caller must ignore pending `commit` effects up to `index`.
   */
  installed(index: LogIndex, members: readonly Member[]): void {
    if (index <= this.#log.chosen) {
      // The log has already caught up, including all membership changes up to the snapshot [P12].
      this.#log.cover(index);
      return;
    }
    if (this.#state.kind === "follower") this.#state.probe = null;
    else this.#follow(this.#ballot, null);
    this.#membership = new Membership(members);
    this.#log.install(index);
    this.#log.advanceCommitIndex();
  }

  /** True while this leader transfers leadership or changes the membership. Only one of these runs at a time. */
  get isReconfiguring(): boolean {
    if (this.#state.kind !== "leader") return false;
    const { isChanging, handoverTo } = this.#state.leadership;
    return isChanging || handoverTo !== null;
  }

  /**
   * Starts a single-step membership change. The leader stops taking proposals, waits for pending ones to be
   * chosen, and then proposes the new membership. The change takes effect when it is committed, and may be lost
   * if the leader fails first. Returns null if the change has started, or else an error message.
   */
  changeMembers(change: MemberChange): string | null {
    if (this.#state.kind !== "leader") return "this node does not lead the group; ask the leader";
    const { leadership } = this.#state;
    const members = validateChange(change, this.#settings.self, this.#membership, leadership);
    if (typeof members === "string") return members;
    leadership.change(members);
    this.#takeOwn();
    return null;
  }

  /** Starts a heartbeat round that confirms reads, and returns its number; see {@link confirmedRound}. Leader only. */
  confirm(nowMs: Millis): number {
    assert(this.#state.kind === "leader", "only a leader confirms reads");
    this.#observe(nowMs);
    const round = this.#state.leadership.confirm(this.#nowMs);
    this.#takeOwn();
    return round;
  }

  /** Sends the commit index to a member now, instead of with the next heartbeat or proposal. Leader only. */
  tell(member: NodeId): void {
    assert(this.#state.kind === "leader", "only a leader tells what is chosen");
    if (member !== this.#settings.self) this.#state.leadership.tell(member);
  }

  /** Repeats the notification that a member receives when it is removed. Does nothing unless this node leads. */
  notifyRemoved(node: NodeId): void {
    if (this.#state.kind !== "leader") return;
    if (!this.#membership.includes(node)) this.#state.leadership.notifyRemoved(node);
  }

  /**
   * True if leadership can be transferred to `to`. This node must be the leader, with no transfer or membership
   * change in progress, and `to` must be another voter that is responsive and up to date.
   */
  mayHandOver(to: NodeId): boolean {
    if (this.#state.kind !== "leader") return false;
    if (to === this.#settings.self || !this.#membership.has(to)) return false;
    return this.#state.leadership.mayHandOver(to);
  }

  /**
   * Starts a leadership transfer, which does not wait for the lease to expire. This node stops taking proposals,
   * and steps down once the pending ones are applied. The transfer is abandoned after an election timeout,
   * which doubles with each abandoned transfer. Returns false, with no effect, if {@link mayHandOver} is false.
   */
  handOver(to: NodeId): boolean {
    if (!this.mayHandOver(to) || this.#state.kind !== "leader") return false;
    this.#state.leadership.handOver(to);
    this.#finishHandover();
    return true;
  }

  /**
   * Completes the current leadership transfer, if any, without waiting for the pending proposals. The successor
   * recovers them as after any other election [P5].
   */
  hurryHandover(): void {
    this.#finishHandover(false);
  }

  /** Returns all effects since the previous call, in order. */
  takeEffects(): readonly Effect[] {
    return this.#outbox.take();
  }

  // ── Messages ───────────────────────────────────────────────────────────────────────────────────

  #observe(nowMs: Millis): void {
    const isFirst = this.#nowMs === -Infinity;
    if (nowMs > this.#nowMs) this.#nowMs = nowMs;
    if (isFirst && !this.#isAlone) this.#bond.restarted(nowMs);
  }

  #takeOwn(): void {
    let message = this.#outbox.takeOwn();
    while (message !== null) {
      this.#dispatch(this.#settings.self, message);
      message = this.#outbox.takeOwn();
    }
  }

  #dispatch(from: NodeId, message: PaxosMessage): void {
    switch (message.kind) {
      case "probe":
        this.#onProbe(from, message);
        break;
      case "probe-ack":
        this.#onProbeAck(from, message);
        break;
      case "prepare":
        this.#onPrepare(from, message);
        break;
      case "promise":
        this.#onPromise(from, message);
        break;
      case "accept":
        this.#onAccept(from, message);
        break;
      case "accepted":
        this.#onAccepted(from, message);
        break;
      case "heartbeat":
        this.#onHeartbeat(from, message);
        break;
      case "heartbeat-ack":
        if (
          this.#state.kind === "leader" &&
          message.ballot === this.#ballot &&
          this.#membership.includes(from)
        ) {
          this.#state.leadership.acknowledged(from, message, this.#nowMs);
        }
        break;
      case "nack":
        this.#onNack(from, message);
        break;
      case "learn":
        this.#onLearn(from, message);
        break;
      case "learned":
        this.#onLearned(from, message);
        break;
      case "handover":
        this.#onHandover(from, message);
        break;
      default:
        unreachable(message);
    }
  }

  #onProbe(from: NodeId, message: ProbeMessage): void {
    const { ballot } = message;
    const granted = !this.#isStoringPromise && this.#acceptor.wouldPromise(ballot, this.#nowMs);
    const { promised } = this.#acceptor;
    const chosen = this.#log.chosen;
    this.#outbox.send(from, { kind: "probe-ack", ballot, granted, promised, chosen }, 0);
  }

  #onProbeAck(from: NodeId, message: ProbeAckMessage): void {
    this.#spokenOf(message.promised);
    if (this.#state.kind !== "follower") return;
    const { probe } = this.#state;
    if (probe?.ballot !== message.ballot || !message.granted) return;
    if (!this.#membership.has(from)) return;
    const knowsMore = message.chosen > this.#log.chosen;
    if (knowsMore) this.#catchUp.askNow(from, message.chosen);
    probe.grant(from, knowsMore);
    if (probe.succeeded) this.#campaign(0);
  }

  #onPrepare(from: NodeId, message: PrepareMessage): void {
    this.#spokenOf(message.ballot);
    const isNew = message.ballot > this.#acceptor.promised;
    if (!this.#acceptor.prepare(from, message, this.#nowMs)) return;
    if (from === this.#settings.self) return;
    if (isNew) this.#follow(message.ballot, null);
    // The candidate is still fetching entries, so do not interrupt it with another election.
    this.#electionTimer.heardTick = this.#tick;
  }

  #onPromise(from: NodeId, message: PromiseMessage): void {
    if (this.#state.kind !== "candidate" || message.ballot !== this.#ballot) return;
    const { candidacy, restoring } = this.#state;
    // Promises that arrive after a majority must not change what this ballot proposes [P5].
    if (restoring !== null || !this.#membership.has(from)) return;
    if (!candidacy.promise(from, message)) return;
    this.#candidateTimer.progressed(this.#tick);
    if (candidacy.hasMajority) this.#endCandidacy(candidacy);
    else if (message.next !== 0) this.#sendPrepare(candidacy, from);
  }

  #onAccept(from: NodeId, message: AcceptMessage): void {
    this.#spokenOf(message.ballot);
    if (this.#acceptor.accept(from, message)) this.#hear(message);
    else this.#electionTimer.outlasted(message.ballot, message.value.length, this.#tick);
  }

  #onAccepted(from: NodeId, message: AcceptedMessage): void {
    if (message.ballot !== this.#ballot || !this.#membership.has(from)) return;
    if (this.#state.kind === "leader") {
      this.#state.leadership.accepted(from, message.index);
    } else if (this.#state.kind === "candidate" && this.#state.restoring !== null) {
      this.#candidateTimer.progressed(this.#tick);
      this.#state.restoring.accepted(from, message.index);
      this.#resume(this.#state);
    } else if (this.#state.kind === "follower") {
      this.receivedVotes.received(from, message);
    }
  }

  #onHeartbeat(from: NodeId, message: HeartbeatMessage): void {
    this.#spokenOf(message.ballot);
    if (!this.#acceptor.heartbeat(from, message, this.#nowMs)) {
      // Use the commit index even from a rejected heartbeat, so that a learner that has promised a higher ballot
      // can still catch up. This is safe because chosen entries never change.
      this.#catchUp.heard(from, message.chosen);
      return;
    }
    if (from !== this.#settings.self) this.#hear(message);
  }

  #onNack(from: NodeId, message: NackMessage): void {
    this.#spokenOf(message.promised);
    if (message.ballot !== this.#ballot || !this.#membership.includes(from)) return;
    switch (message.reason) {
      case "ballot":
        this.#outbid();
        break;
      case "lease":
        // The candidate keeps retrying, and the lease may expire before the election times out.
        if (this.#state.kind === "candidate") this.#candidateTimer.rejectedForLease(from);
        break;
      case "cut":
        if (this.#state.kind !== "candidate") break;
        this.#outbox.needSnapshot(from, message.cut);
        this.#follow(this.#ballot, null);
        break;
      default:
        unreachable(message.reason);
    }
  }

  #onLearn(from: NodeId, message: LearnMessage): void {
    const leadership = this.#state.kind === "leader" ? this.#state.leadership : null;
    this.#pages.send(from, message, this.#tick, leadership);
  }

  #onLearned(from: NodeId, message: LearnedMessage): void {
    // Leaders and candidates learn missing entries from a majority in phase 1 instead.
    if (this.#state.kind !== "follower") return;
    const wasBehind = this.#catchUp.missingEntries > 0;
    this.#catchUp.learned(from, message, this.#membership.members.length > 0);
    // A pre-vote fails while this node is behind. Repeat it now, rather than with the next tick.
    const hasCaughtUp = wasBehind && !this.#catchUp.behind;
    if (hasCaughtUp && this.#electionTimer.suspects && !this.#bond.isLease)
      this.#probe(this.#state);
  }

  #onHandover(from: NodeId, message: HandoverMessage): void {
    this.#spokenOf(message.ballot);
    if (nodeOf(message.ballot) !== from || this.#state.kind !== "follower") return;
    if (message.ballot < this.#acceptor.promised) return;
    if (!this.#membership.has(this.#settings.self)) return;
    const ballot = this.#nextBallot();
    if (this.#bond.forbids(ballot, message.ballot, this.#nowMs)) return;
    this.#campaign(message.ballot);
  }

  // ── Role changes ───────────────────────────────────────────────────────────────────────────────

  /** Steps down because an acceptor has promised a higher ballot. */
  #outbid(): void {
    const led = this.#state.kind === "leader";
    if (this.#state.kind === "follower") return;
    this.#follow(this.#ballot, null);
    // The higher ballot may come from a failed election, so the former leader starts a pre-vote immediately. If a
    // new leader exists, its followers reject the pre-vote.
    if (led) this.#electionTimer.skipTimeout(this.#tick);
  }

  #campaign(released: Ballot): void {
    assert(this.#membership.has(this.#settings.self), "[P10] only a voter seeks to lead");
    const ballot = this.#nextBallot();
    const from = this.#log.chosen + 1;
    const candidacy = new Candidacy(this.#membership, { ballot, from, released });
    this.#state = { kind: "candidate", candidacy, restoring: null };
    this.#candidateTimer.restart(this.#tick);
    this.#electionTimer.drawTimeout();
    this.#announce(ballot, null);
    // Prepares to peers wait until this node's own promise is durable, so that a restart cannot reuse the ballot
    // [P1].
    const { self } = this.#settings;
    this.#sendPrepare(candidacy, self);
    for (const voter of this.#membership.voters) {
      if (voter !== self) this.#sendPrepare(candidacy, voter);
    }
  }

  /** Ends phase 1. Becomes the leader, unless phase 1 found a membership change, which must be committed first. */
  #endCandidacy(candidacy: Candidacy): void {
    const parts = {
      settings: this.#settings,
      membership: this.#membership,
      acceptor: this.#acceptor,
      log: this.#log,
      outbox: this.#outbox,
    };
    const { ballot } = candidacy;
    assert(this.#acceptor.promised === ballot, "[P1] a leader's acceptor has its ballot");
    const membersIndex = candidacy.firstMembers();
    const through = membersIndex === 0 ? candidacy.last : membersIndex;
    const leadership = new Leadership(parts, ballot, { through, tick: this.#tick });
    if (membersIndex !== 0 && this.#state.kind === "candidate") {
      this.#state.restoring = leadership;
      leadership.recover(candidacy);
      this.#resume(this.#state);
      return;
    }
    this.#state = { kind: "leader", leadership };
    this.#announce(ballot, this.#settings.self);
    leadership.recover(candidacy);
    leadership.sendHeartbeat(this.#nowMs);
  }

  /** Restarts phase 1 once a recovered membership change has taken effect [P11]. */
  #resume(state: Campaigning): void {
    const { candidacy, restoring } = state;
    if (restoring === null || this.#log.chosen < restoring.recoveredIndex) return;
    if (this.#membership.has(this.#settings.self)) this.#campaign(candidacy.released);
    else this.#follow(this.#ballot, null);
  }

  /** Switches to the membership that was chosen at `index`, which applies to all later entries. */
  #adopt(index: LogIndex, members: readonly Member[]): void {
    this.#membership = new Membership(members);
    switch (this.#state.kind) {
      case "follower":
        // The nodes contacted in the pre-vote may no longer be voters.
        this.#state.probe = null;
        break;
      case "candidate":
        assert(
          this.#state.restoring?.recoveredIndex === index,
          "[P11] a candidacy has one membership",
        );
        break;
      case "leader": {
        const { leadership } = this.#state;
        assert(
          leadership.changeIndex === index,
          "[P11] a leader has proposed its memberships itself",
        );
        leadership.adopt(this.#membership, this.#nowMs);
        break;
      }
      default:
        unreachable(this.#state);
    }
  }

  /** Becomes a follower in `ballot`. `leader` is null if the leader is not yet known. */
  #follow(ballot: Ballot, leader: NodeId | null): void {
    if (this.#state.kind === "leader")
      this.#electionTimer.outlasted(this.#ballot, this.#state.leadership.pendingBytes, this.#tick);
    this.#state = { kind: "follower", probe: null };
    this.#electionTimer.restart(this.#tick);
    this.#announce(ballot, leader);
  }

  /** Handles a message from a leader whose ballot the acceptor has accepted. */
  #hear(message: AcceptMessage | HeartbeatMessage): void {
    const { ballot, chosen } = message;
    const leader = nodeOf(ballot);
    // Ignore a delayed message from an earlier leader when deciding which node to follow.
    if (ballot >= this.#ballot || this.#state.kind !== "follower") {
      if (ballot !== this.#ballot || leader !== this.#leader) this.#follow(ballot, leader);
      this.#electionTimer.heardTick = this.#tick;
      this.#electionTimer.suspects = false;
      if (this.#state.kind === "follower") this.#state.probe = null;
    }
    this.#log.chooseThrough(chosen, ballot);
    this.#catchUp.heard(leader, chosen);
  }

  #finishHandover(mustApplyAll = true): void {
    if (this.#state.kind !== "leader") return;
    const { leadership } = this.#state;
    const to = leadership.handoverTo;
    if (to === null || (mustApplyAll && !leadership.readyToHandOver)) return;
    this.#successor = to;
    // Step down, and so stop relying on the lease, before notifying the successor.
    this.#follow(leadership.ballot, null);
    this.#outbox.send(to, { kind: "handover", ballot: leadership.ballot }, 0);
  }

  #announce(ballot: Ballot, leader: NodeId | null): void {
    const role = this.#state.kind;
    this.#ballot = ballot;
    this.#leader = leader;
    if (leader !== null) {
      this.#candidateTimer.resetBackOff();
      this.#successor = null;
    }
    const summary = `${role} ${ballot} ${leader ?? "-"}`;
    if (summary === this.#announced) return;
    this.#announced = summary;
    this.#outbox.role({ kind: "role", role, ballot, leader });
  }

  // ── Timeouts ───────────────────────────────────────────────────────────────────────────────────

  /** True while an election waits for this node's disk. A higher ballot would only make it start again. */
  get #isStoringPromise(): boolean {
    return this.#leader === null && this.#outbox.awaitsDisk;
  }

  #tickFollower(state: Following): void {
    this.#catchUp.tick(this.#tick);
    if (this.#isStoringPromise) this.#electionTimer.heardTick = this.#tick;
    if (!this.#membership.has(this.#settings.self)) {
      const sinceAsked = this.#tick - Math.max(this.#askedTick, this.#electionTimer.heardTick);
      if (sinceAsked >= this.#electionTimer.timeoutTicks) this.#askAround();
      return;
    }
    if (this.#electionTimer.tick(this.#tick, state.probe)) this.#probe(state);
  }

  /** Starts a pre-vote, unless this node may not vote for itself or is busy fetching entries. */
  #probe(state: Following): void {
    if (!this.#membership.has(this.#settings.self) || this.#catchUp.getsOn) return;
    const ballot = this.#probeBallot();
    if (!this.#acceptor.wouldPromise(ballot, this.#nowMs)) return;
    if (this.#askedTick <= this.#electionTimer.heardTick && this.#askAround()) return;
    if (this.#tick - this.#askedTick < this.#settings.retransmitTicks) return;
    state.probe = new Probe(this.#membership, ballot, this.#tick);
    for (const voter of this.#membership.voters) {
      this.#outbox.send(voter, { kind: "probe", ballot }, 0);
    }
  }

  /**
   * Asks all possible members for missing entries if the log contains an unresolved membership change. After a
   * restart, this node may not know whether it is a voter. Asking is faster than running phase 1 once per
   * membership, and is the only option for a learner. Returns true if it sent requests.
   */
  #askAround(): boolean {
    const open = this.#log.openMembers();
    if (open.length === 0) return false;
    this.#askedTick = this.#tick;
    const asked = new Set<NodeId>([this.#settings.self]);
    for (const members of open) {
      for (const { id } of [...this.#membership.members, ...members]) {
        if (asked.has(id)) continue;
        asked.add(id);
        this.#outbox.send(id, { kind: "learn", from: this.#log.chosen + 1 }, 0);
      }
    }
    return true;
  }

  #tickCandidate({ candidacy, restoring }: Campaigning): void {
    // The requests leave only after this node's own promise is durable, and a new ballot would need another fsync.
    if (restoring === null && this.#isStoringPromise) {
      this.#candidateTimer.waitForDisk(this.#tick);
      return;
    }
    const action = this.#candidateTimer.tick(this.#tick);
    if (action === "wait") return;
    if (action === "give-up") {
      this.#follow(this.#ballot, null);
    } else if (restoring === null) {
      const voters = this.#candidateTimer.takeDueVoters(this.#tick, this.#membership.voters);
      for (const voter of voters) this.#sendPrepare(candidacy, voter);
    } else {
      restoring.repeat(this.#tick);
    }
  }

  #sendPrepare(candidacy: Candidacy, voter: NodeId): void {
    const from = candidacy.nextPage(voter);
    if (from === 0) return;
    const { ballot, released } = candidacy;
    const message: PrepareMessage = { kind: "prepare", ballot, from, released };
    if (voter === this.#settings.self) this.#onPrepare(voter, message);
    else this.#outbox.send(voter, message, this.#outbox.barrier);
  }

  #spokenOf(ballot: Ballot): void {
    if (ballot > this.#highestBallot) this.#highestBallot = ballot;
  }

  #nextBallot(): Ballot {
    const above = Math.max(this.#highestBallot, this.#acceptor.promised);
    return ballotAbove(above, this.#settings.self);
  }

  /**
   * Replies name only the ballot, so it rises during a long silence. Otherwise a grant that was delayed on a slow link
   * would depose a leader that was elected long ago. A candidate still uses {@link #nextBallot}.
   */
  #probeBallot(): Ballot {
    const round = this.#electionTimer.probeRound(this.#tick, roundOf(this.#nextBallot()));
    return ballotOf(round, this.#settings.self);
  }
}

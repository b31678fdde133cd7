/**
 * One group on this node: its Paxos log, its lock state, and the commands on their way through.
 *
 *     leads     write ─▶ building batch ─▶ propose (stamped, encoded once) ─▶ in flight, by slot
 *                                                                    commit effect ─▶ apply ─▶ sinks
 *     follows   write ─▶ forward queue ─▶ the leader ─▶ sinks
 *
 * When this node ceases to lead, what was not proposed goes to the next leader. What was proposed
 * waits until its slot is decided: if the bytes are its own, it is answered; if not, it never happened
 * and goes to the next leader too, before everything that came later.
 *
 * The node-wide order of disk commits, sends and applies is {@link Replica}'s business.
 */
import { assert, present } from "../base/assert.ts";
import type { GroupId, Millis, NodeId, Slot } from "../base/ids.ts";
import { CHECKPOINT_REMOVED_PER_ROW, CHECKPOINT_ROWS, LONE_WINDOW_SLOTS } from "../base/limits.ts";
import type { StateWrite } from "../base/ports.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { Entry } from "../machine/entry.ts";
import { NO_ORIGINS } from "../machine/entry.ts";
import type { GroupEvent } from "../machine/events.ts";
import { ANNOUNCEMENT_KINDS, LOCK_KINDS, PUBLISHED_KINDS } from "../machine/events.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { isLookUp } from "../machine/locks/find-request.ts";
import type { Machine } from "../machine/machine.ts";
import type { Operation } from "../machine/operation.ts";
import type { Effect, Role } from "../paxos/effects.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import type { Member, MemberChange } from "../paxos/members.ts";
import { changed } from "../paxos/members.ts";
import { decodeEntry, entryFault } from "../wire/entry-codec.ts";
import { encodeGroupMeta, encodeRows } from "../wire/state-codec.ts";
import type { Batch, BatchVisitor, OriginName } from "./batch.ts";
import type { OriginSink, ReplySink } from "../group/request.ts";
import { isOriginSink } from "../group/request.ts";
import { CatchUpWindow } from "./catch-up-window.ts";
import type { ReplicaContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";
import type { ForwardRequest } from "../router/forwarding.ts";
import { ForwardQueue } from "../router/forwarding.ts";
import type { Group } from "../group/group.ts";
import type { GroupCounts, GroupSummary } from "../group/summary.ts";
import type { HostedGroup, LogProgress } from "../group/hosted-group.ts";
import type { GroupQueries, QueryArguments, QueryName, QueryResult } from "../group/queries.ts";
import { runQuery } from "../group/queries.ts";
import { localQueries, LocalSummary } from "./applied-state.ts";
import { GroupTime } from "./group-time.ts";
import type { InFlightLimit } from "../group/in-flight-limit.ts";
import { NO_WITNESSES } from "../group/subscriptions.ts";
import { forwardedWitnesses, proposedWitnesses } from "./witnesses.ts";
import type { RecoveredGroup } from "./options.ts";
import { disksMissed } from "../group/peer-reports.ts";
import type { InFlight } from "./proposals.ts";
import { Proposals } from "./proposals.ts";
import type { PendingRead } from "./read-index.ts";
import { ReadIndexQueue } from "./read-index.ts";
import { ForwardedOperations } from "./forwarded-operations.ts";
import { tellTraces } from "../group/request-trace.ts";

/** A decided slot. */
export interface Decided {
  readonly slot: Slot;
  readonly value: Uint8Array;
  /** The members from the next log index on; null where this entry did not change them. */
  readonly members: readonly Member[] | null;
}

/** Every node acts on these events: it has Pub/Sub clients, checks permissions and routes requests. */
const URGENT_KINDS = new Set([...PUBLISHED_KINDS, "record", "document"]);

function isPublished({ kind }: GroupEvent): boolean {
  return PUBLISHED_KINDS.includes(kind);
}

/** A failover is over within two leases, one of them that of the leader which is gone. */
const FAILOVER_LEASES = 3;

export class GroupReplica implements Group, HostedGroup {
  readonly id: GroupId;
  readonly summary: GroupSummary = new LocalSummary(this);
  readonly queries: GroupQueries = localQueries(this);
  readonly hosted: HostedGroup | null = this;
  readonly paxos: PaxosGroup;
  readonly forwards: ForwardQueue;
  readonly serving: ForwardedOperations;
  readonly #context: ReplicaContext;
  readonly #onAnswer: (operation: Operation, node: NodeId, reply: Reply) => void;
  readonly #time: GroupTime;
  readonly #reads = new ReadIndexQueue();
  readonly #proposals: Proposals;
  readonly #window: CatchUpWindow;
  readonly #onLeader: () => void;
  readonly #onPublished: () => void;
  /** Other nodes whose clients learn by the newest entries what they wait for, or listen to. */
  readonly #awaitedBy = new Set<NodeId>();
  #machine: Machine;
  #members: readonly Member[];
  #alone: boolean;
  #role: Role = "follower";
  #leader: NodeId = 0;
  /** New entries are stamped only when everything up to this slot is applied (see design, Time). */
  #recoveredThrough: Slot = 0;
  #checkpointedSlot: Slot;
  #bytesSinceCheckpoint = 0;
  /** No checkpoint has had this row or a higher one; 0 before the first. */
  #firstNewRow = 0;
  /**
   * The last slot of the log as it was found on the disk. What scripts publish up to there, and what
   * happens to locks, may have been told before this start, and nobody who hears this node now was there
   * to hear it.
   */
  readonly #foundThrough: Slot;
  /** The slot of the newest snapshot that was put in. */
  #installedSlot: Slot = 0;
  /** The slot of the newest change of membership, and up to where the disk has the state. */
  #membersSlot: Slot = 0;
  #durableSlot: Slot;
  /** The last tick in which a leader was heard, or this node had a lease. */
  #ledTick: number;
  /** Slots that were decided while a snapshot is being swapped in; null while none is. */
  #heldBack: Decided[] | null = null;
  /** Why a write would be in vain that this node, leading, put into the log; null while disks work. */
  diskRefusal: ErrorReply | null = null;
  /** The replica has this group on its list for the present turn. */
  listed = false;

  constructor(
    recovered: RecoveredGroup,
    options: {
      readonly context: ReplicaContext;
      readonly forwardLoad: InFlightLimit;
      /** Told by the leader of several nodes of each write, and through which node it came. */
      readonly onAnswer: (operation: Operation, node: NodeId, reply: Reply) => void;
      /** Called when the group has a new leader, which may be this node. */
      readonly onLeader: () => void;
      /** Called before the messages of an entry are published. */
      readonly onPublished: () => void;
    },
  ) {
    const { context } = options;
    this.id = recovered.id;
    this.paxos = recovered.paxos;
    this.#machine = recovered.machine;
    this.#context = context;
    this.#ledTick = context.tick;
    this.#onAnswer = options.onAnswer;
    this.#onLeader = options.onLeader;
    this.#onPublished = options.onPublished;
    this.#foundThrough = recovered.paxos.nextSlot - 1;
    this.#time = new GroupTime(context.clock);
    this.#proposals = new Proposals(context);
    this.forwards = new ForwardQueue(this.id, context, options.forwardLoad);
    this.serving = new ForwardedOperations(this.id, context);
    this.#machine.buildEventsFor(context.events.demand);
    this.#members = recovered.paxos.members;
    this.#alone = this.#isAlone();
    this.#checkpointedSlot = recovered.machine.appliedSlot;
    this.#durableSlot = recovered.machine.appliedSlot;
    this.#window = new CatchUpWindow(recovered.machine.appliedSlot);
  }

  // ── what it is ────────────────────────────────────────────────────────────────────────────────

  get machine(): Machine {
    return this.#machine;
  }

  /** The members as of the applied state. */
  get members(): readonly Member[] {
    return this.#members;
  }

  /** True when a restart of this node would find the members as they are. */
  get membersAreDurable(): boolean {
    return this.#membersSlot <= this.#durableSlot;
  }

  /** The log index up to which the disk has the state. */
  get durableSlot(): Slot {
    return this.#durableSlot;
  }

  /** True when this node is the only one that votes: nobody else can ever lead. */
  get alone(): boolean {
    return this.#alone;
  }

  /** True when this node leads by ballot; it may still have to apply what it recovered. */
  get isLeader(): boolean {
    return this.#role === "leader";
  }

  /** True when this node leads the group and may stamp entries. */
  get leads(): boolean {
    return this.#time.running;
  }

  /** The node known to lead; 0 for nobody. It may be gone, see {@link leaderless}. */
  get leader(): NodeId {
    return this.#leader;
  }

  /**
   * True when this node has heard of no leader, or as leader of no majority, for longer than a failover
   * takes: clients are better off at another node, if there is one that hears more.
   */
  get leaderless(): boolean {
    const { tick, timings } = this.#context;
    const silentMs = (tick - this.#ledTick) * timings.tickMs;
    return !this.#alone && silentMs > FAILOVER_LEASES * this.paxos.leaseMs;
  }

  /**
   * How old the last applied entry is, whose leases began as it was proposed; null when somebody else may lead.
   */
  get ageMs(): Millis | null {
    return this.leads && this.#hasReadLease() ? this.#time.nowMs() - this.#machine.nowMs : null;
  }

  /** True when nothing of this node waits for a slot or an apply. */
  get idle(): boolean {
    return this.#proposals.isEmpty && this.#reads.size === 0 && this.forwards.size === 0;
  }

  /**
   * True when no client of this node waits for the group any more. What is in flight then may stay
   * undecided: with others, a stopping node need not wait for a majority that is gone.
   */
  get settled(): boolean {
    if (this.#alone) return this.idle;
    return this.forwards.size === 0 && this.#reads.size === 0 && !this.#proposals.hasClients;
  }

  /** True while somebody on this node subscribes to lock events. */
  get announcesLocks(): boolean {
    const { demand } = this.#context.events;
    return LOCK_KINDS.some((kind) => demand[kind] > 0);
  }

  /** True when {@link notifyCommitIndex} has something to tell. */
  get isAwaited(): boolean {
    return this.#awaitedBy.size > 0;
  }

  /** Keys of one db, for INFO; the average is over the keys with a deadline, in milliseconds. */
  counts(db: number): GroupCounts {
    return this.summary.counts(db);
  }

  // ── requests ──────────────────────────────────────────────────────────────────────────────────

  /** Puts an operation of a client on its way: into a batch here, or to the leader. */
  submitWrite(operation: Operation, sink: ReplySink): void {
    if (this.#role !== "leader") this.forwards.add(operation, false, sink);
    else this.#context.load.add(1, this.#proposals.building().add(operation, sink));
  }

  /** Puts an operation that another node sent into a batch; only while {@link isLeader}. */
  writeForwarded(operation: Operation, sink: OriginSink, origin: OriginName): void {
    const batch = this.#proposals.building();
    this.#context.load.add(1, batch.addForwarded(operation, sink, origin));
  }

  /** The client of such an operation has given up: `operation`, which does nothing, takes its place if it can. */
  takeBack(operation: Operation, origin: OriginName): void {
    this.#proposals.takeBack(origin, operation);
  }

  /** Reads applied state if that is current without asking anybody; else undefined. */
  tryRead(operation: Operation): Reply | undefined {
    if (!this.leads) return undefined;
    const reply = this.#readState(operation);
    return this.#hasReadLease() && !this.#hasReadDueKey ? reply : undefined;
  }

  /** Reads state that is current: at once, after a round of heartbeats, or through the leader. */
  submitRead(operation: Operation, sink: ReplySink): void {
    if (this.#role !== "leader") {
      if (isOriginSink(sink)) sink.refused(errors.NOT_LEADING);
      else this.forwards.add(operation, true, sink);
      return;
    }
    const sinceTick = this.#context.tick;
    const reply = this.tryRead(operation);
    if (reply !== undefined) sink.resolve(reply);
    else if (!this.leads || this.#hasReadDueKey)
      this.#proposals.building().addRead(operation, sink);
    else this.#awaitRound({ operation, sink, sinceTick, reply: this.#readState(operation) });
  }

  /** Reads after everything that has been handed to this group so far is applied. */
  submitReadBehindWrites(operation: Operation, sink: ReplySink): void {
    const newest = this.#role === "leader" ? this.#proposals.newest : null;
    // Nobody is answered any more by a batch that was given up as unknown.
    if (newest === null || newest.closedToReads) this.submitRead(operation, sink);
    else newest.addRead(operation, sink);
  }

  write(operation: Operation, sink: ReplySink): void {
    this.#context.write(this.id, operation, sink);
  }

  read(operation: Operation, sink: ReplySink): void {
    this.#context.read(this.id, operation, sink);
  }

  readBehindWrites(operation: Operation, sink: ReplySink): void {
    this.#context.readBehindWrites(this.id, operation, sink);
  }

  query<Name extends QueryName>(
    name: Name,
    args: QueryArguments<Name>,
    done: (result: QueryResult<Name> | undefined) => void,
  ): void {
    done(runQuery(this.queries, name, args));
  }

  get progress(): LogProgress {
    return this.paxos;
  }

  get logBytes(): number {
    return this.#context.storage.logBytes(this.id);
  }

  outgoingPacket(): string {
    return this.#machine.document("packet");
  }

  indexSlots(limit: number): number {
    return this.#machine.indexSlots(limit);
  }

  /** Answers what has not been proposed; it never happens. */
  refuseWaiting(reply: Reply): void {
    this.#proposals.refuseWaiting(reply);
  }

  /** Tells the clients of what has been proposed and not applied that nobody knows. */
  abandonInFlight(reply: Reply): void {
    this.#proposals.abandonInFlight(reply);
  }

  /** Ends what has waited for too long. */
  expire(): void {
    const { tick, requestTicks } = this.#context;
    if (this.#isLed()) this.#ledTick = tick;
    const lateTick = tick - requestTicks;
    this.#proposals.expire(lateTick, {
      waiting: this.#alone ? errors.DISK_TOO_SLOW : errors.NO_LEADER_IN_TIME,
      inFlight: this.diskRefusal === null ? errors.UNDECIDED_IN_TIME : errors.UNSTORED_IN_TIME,
    });
    for (const { sink } of this.#reads.takeLate(lateTick)) {
      if (isOriginSink(sink)) sink.refused(errors.NO_LEADER_IN_TIME);
      else sink.resolve(errors.NO_LEADER_IN_TIME);
    }
    this.forwards.expire();
    this.#settleLost();
    if (this.forwards.held) this.forwards.proposeNoOp();
  }

  // ── as leader ─────────────────────────────────────────────────────────────────────────────────

  /** Proposes waiting batches as far as the window of open slots allows. */
  propose(): void {
    while (this.#proposals.hasWaiting && this.#mayPropose()) {
      const nowMs = this.#time.nowMs();
      const stamp = {
        level: this.#agreedLevel(),
        nowMs,
        wallMs: this.#time.wallMs(nowMs),
        named: !this.#alone,
        stateBytesMax: this.#context.groupStateBytesMax(this.id),
      };
      this.#proposals.propose(this.paxos, this.#machine, stamp);
    }
  }

  /** The highest feature level that all members know, as far as they have said so since this start. */
  #agreedLevel(): number {
    const { self, outbound } = this.#context;
    let level = this.#machine.featureLevel;
    for (const { id } of this.#members) {
      if (id !== self) level = Math.min(level, outbound.featureLevelOf(id));
    }
    return level;
  }

  #mayPropose(): boolean {
    if (!this.leads || !this.paxos.canPropose()) return false;
    if (this.#alone) return this.#proposals.inFlight < LONE_WINDOW_SLOTS;
    return !this.paxos.expectsDecision || !this.#proposals.gathers;
  }

  /** Begins a round of heartbeats for the reads that wait for one, and answers those whose is over. */
  serveReads(): void {
    if (this.#role !== "leader" || !this.paxos.isLeader || this.#reads.size === 0) return;
    this.#reads.begin(this.paxos, this.#context.clock.monotonicMs());
    if (!this.leads) return;
    for (const { operation, sink, reply } of this.#reads.takeConfirmed(this.paxos))
      sink.resolve(this.#upToDate(operation, reply));
  }

  /** Begins to change the membership by one step: null, or why not, in words for a person. */
  changeMembers(change: MemberChange): string | null {
    const after = changed(this.paxos.members, change);
    const missed = typeof after === "string" ? null : disksMissed(this.#context, after);
    if (missed !== null) {
      return (
        `the disks of nodes ${missed.nodes.join(", ")} do not accept writes (${missed.reason}); ` +
        "the other nodes would not be a majority"
      );
    }
    // A node on its own has no use for ticks; with others to come the time begins to matter.
    if (this.#alone) this.paxos.tick(this.#context.clock.monotonicMs());
    return this.paxos.changeMembers(change);
  }

  /** Milliseconds until a deadline is due, 0 or less when it is; null without any. */
  msUntilDue(): Millis | null {
    if (!this.leads) return null;
    const deadline = this.#machine.nextDeadlineMs();
    // Due is "later than the deadline": see the machine.
    return deadline === null ? null : deadline + 1 - this.#time.nowMs();
  }

  /** True when an entry of this node is on its way, or waits to be proposed. */
  get proposes(): boolean {
    return this.#proposals.hasWaiting || this.#proposals.inFlight > 0;
  }

  /** Sees to it that an entry is open, whatever this node's disk does: what others store shows who can. */
  openEntry(): void {
    if (this.#proposals.inFlight > 0) return;
    this.proposeTimeAdvance();
    this.propose();
  }

  /**
   * Begins to hand the group over, see {@link PaxosGroup.handOver}. The next leader goes on from the last stamp,
   * so the time is stamped first: leases would be longer by all that is not.
   */
  handOver(to: NodeId): boolean {
    if (!this.paxos.mayHandOver(to)) return false;
    if (this.msUntilDue() !== null) {
      this.proposeTimeAdvance();
      this.propose();
    }
    return this.paxos.handOver(to);
  }

  /** Sees to it that an entry carries the time forward. */
  proposeTimeAdvance(): void {
    if (this.leads && !this.proposes) this.#proposals.building();
  }

  // ── what is decided ───────────────────────────────────────────────────────────────────────────

  /** Runs one chosen entry and answers those who wait for it. */
  apply(decided: Decided): void {
    if (this.#heldBack !== null) {
      this.#heldBack.push(decided);
      return;
    }
    const { slot, value, members } = decided;
    // Handed out before the snapshot was put in that holds it.
    if (slot <= this.#installedSlot) return;
    const flight = this.#proposals.decided(slot);
    if (flight === undefined) this.#run(this.#decode(value), slot);
    else this.#applyFlight(flight, decided);
    const events = this.#events();
    this.#context.events.deliver("notify", events);
    this.#context.events.deliver("answer", events);
    this.paxos.applied(slot);
    this.#window.applied(value.length);
    this.#bytesSinceCheckpoint += value.length;
    if (members !== null) {
      this.#membersSlot = slot;
      this.#machine.changeMembers(
        this.#membersBefore(members).map(({ id }) => id),
        members.map(({ id }) => id),
      );
      this.#membersAre(members);
    }
    if (this.#role === "leader" && !this.leads && slot >= this.#recoveredThrough) this.#startTime();
    if (this.#proposals.hasLost || this.forwards.held) this.#settleLost();
    if (this.#role === "leader") this.#noteAwaitingNodes(this.#events());
    // A membership change may have added events.
    this.#context.events.deliver("resume", this.#events());
  }

  /** Follows the group's role; a new leader first applies what it recovered. */
  roleChanged(effect: Extract<Effect, { kind: "role" }>): void {
    const led = this.#role === "leader";
    this.#role = effect.role;
    this.#leader = effect.leader ?? 0;
    this.serving.leader = this.#leader;
    this.#time.stop();
    if (effect.role === "leader") this.#takeOver();
    else this.#follow(led);
    if (this.#leader !== 0) this.#onLeader();
  }

  // ── checkpoints and snapshots ─────────────────────────────────────────────────────────────────

  /** True when entries were applied since the last checkpoint. */
  get behindCheckpoint(): boolean {
    return this.#machine.appliedSlot > this.#checkpointedSlot;
  }

  /** True when so much has changed that a checkpoint should be made. */
  get checkpointDue(): boolean {
    const removed = this.#machine.removedRows();
    const others = this.#machine.dirtyRows() - removed;
    if (others + removed / CHECKPOINT_REMOVED_PER_ROW >= CHECKPOINT_ROWS) return true;
    return this.#bytesSinceCheckpoint >= this.#context.checkpointBytes && this.behindCheckpoint;
  }

  /** The changes since the last checkpoint, as bytes. At most `keepBytes` of the log are kept. */
  takeCheckpoint(keepBytes: number): StateWrite {
    const checkpoint = this.#machine.takeCheckpoint();
    const rows = encodeRows(checkpoint.changed, checkpoint.removed, this.#firstNewRow);
    this.#firstNewRow = checkpoint.meta.nextRow;
    const appliedSlot = this.#machine.appliedSlot;
    this.#checkpointedSlot = appliedSlot;
    this.#bytesSinceCheckpoint = 0;
    const keep = this.#alone
      ? { operations: 0, bytes: 0 }
      : { operations: this.#context.keptSlots, bytes: keepBytes };
    return {
      group: this.id,
      appliedSlot,
      meta: encodeGroupMeta({ machine: checkpoint.meta, members: this.#members }),
      rows,
      cutThrough: this.#window.advance(keep),
    };
  }

  /** The checkpoint of a slot is durable. */
  checkpointed(appliedSlot: Slot): void {
    this.#durableSlot = Math.max(this.#durableSlot, appliedSlot);
  }

  /** A snapshot is being swapped in: what is decided from now on waits. */
  holdBack(): void {
    this.#heldBack = [];
  }

  /** The snapshot did not come about: everything goes on as before. */
  goOn(): void {
    const heldBack = this.#heldBack ?? [];
    this.#heldBack = null;
    for (const decided of heldBack) this.apply(decided);
  }

  /** `machine` is the durable state of the group now, of a later slot than the one before. */
  install(machine: Machine, members: readonly Member[]): void {
    const slot = machine.appliedSlot;
    assert(slot > this.#machine.appliedSlot, "a snapshot is ahead of the state it replaces");
    this.#machine = machine;
    machine.buildEventsFor(this.#context.events.demand);
    this.#installedSlot = slot;
    this.#checkpointedSlot = slot;
    this.#durableSlot = slot;
    this.#bytesSinceCheckpoint = 0;
    this.#window.restart(slot);
    this.#membersAre(members);
    const skipped = this.#proposals.takeThrough(slot);
    this.paxos.installed(slot, members);
    // The state tells what became of requests for locks; of all else nobody here will learn it.
    this.#context.events.deliverGap(this.id, slot);
    for (const batch of skipped) batch.forget(errors.UNDECIDED_IN_TIME);
    const heldBack = this.#heldBack ?? [];
    this.#heldBack = null;
    for (const decided of heldBack) if (decided.slot > slot) this.apply(decided);
    if (this.#role === "leader" && !this.leads && slot >= this.#recoveredThrough) this.#startTime();
    this.#settleLost();
  }

  /**
   * Lets the nodes know at once what is chosen whose clients wait for it. Where a proposal is about to
   * leave, it carries that; else they would hear of it with the next heartbeat.
   */
  notifyCommitIndex(): void {
    const leaves = this.#proposals.hasWaiting && this.#mayPropose();
    if (this.paxos.isLeader) {
      for (const node of this.#awaitedBy)
        if (!leaves || this.paxos.spares(node)) this.paxos.tell(node);
    }
    this.#awaitedBy.clear();
  }

  // ── inside ────────────────────────────────────────────────────────────────────────────────────

  /** The events of the last entry. Entries that are replayed after a restart announce nothing a second time. */
  #events(): readonly GroupEvent[] {
    const { events, appliedSlot } = this.#machine;
    if (appliedSlot > this.#foundThrough) return events;
    return events.filter(({ kind }) => !ANNOUNCEMENT_KINDS.includes(kind));
  }

  /** Notes the nodes that should apply this entry without waiting for the next heartbeat. */
  #noteAwaitingNodes(events: readonly GroupEvent[]): void {
    const { self } = this.#context;
    let isForAll = false;
    for (const event of events) {
      if (event.kind !== "wait-ended") isForAll ||= URGENT_KINDS.has(event.kind);
      else if (event.ticket !== 0) isForAll = true;
      else if (this.#machine.level < FEATURES.leaderAnswers && event.node !== self) {
        this.#awaitedBy.add(event.node);
      }
    }
    if (isForAll) this.#awaitEverywhere();
  }

  #awaitEverywhere(): void {
    for (const { id } of this.#members) if (id !== this.#context.self) this.#awaitedBy.add(id);
  }

  #applyFlight(flight: InFlight, { slot, value }: Decided): void {
    const { batch, entry, bytes } = flight;
    if (bytes === value || sameBytes(bytes, value)) {
      if (!this.#machine.isVoid(entry)) {
        if (this.#context.traces) tellTraces(batch.sinks, "chosen", { group: this.id, slot });
        this.#answer(batch, this.#run(entry, slot, batch));
        return;
      }
    }
    this.#run(this.#decode(value), slot);
    this.#proposals.lose(flight);
  }

  /** Applies an entry. As in Redis, invalidations and messages are sent before the replies. */
  #run(entry: Entry, slot: Slot, batch: Batch | null = null): readonly Reply[] {
    const replies = this.#machine.apply(entry, slot, batch?.reads);
    const table = this.#context.events;
    let witnesses = NO_WITNESSES;
    if (table.demand["key-changed"] > 0 && replies.length + (batch?.reads.length ?? 0) > 0) {
      witnesses =
        batch === null
          ? forwardedWitnesses(entry, this.forwards, this.#context)
          : proposedWitnesses(batch);
    }
    const events = this.#events();
    table.deliver("invalidate", events, witnesses);
    if (events.some(isPublished)) this.#onPublished();
    table.deliver("publish", events);
    return replies;
  }

  /**
   * A joining node that replays the whole log does not know the initial members. They are the voters of the
   * first change, which adds a learner: `CatchUp` fetches a snapshot instead of replaying a removal.
   */
  #membersBefore(after: readonly Member[]): readonly Member[] {
    return this.#members.length > 0 ? this.#members : after.filter(({ voter }) => voter);
  }

  #membersAre(members: readonly Member[]): void {
    this.#members = members;
    this.#alone = this.#isAlone();
    this.#context.membersChanged(this.id);
  }

  #isLed(): boolean {
    const { paxos } = this;
    return paxos.isLeader
      ? this.#context.clock.monotonicMs() < paxos.leaseValidUntil
      : paxos.hearsLeader;
  }

  #isAlone(): boolean {
    const { self } = this.#context;
    const voters = this.#members.filter(({ voter }) => voter);
    return voters.length === 1 && voters[0]?.id === self && this.#members.length === 1;
  }

  /** A waiter counts its lease from the answer, and has no place in a pipeline to keep: it is looked up anew. */
  #upToDate(operation: Operation, reply: Reply): Reply {
    return this.leads && isLookUp(operation) ? this.#readState(operation) : reply;
  }

  #readState(operation: Operation): Reply {
    const nowMs = this.#time.nowMs();
    return this.#machine.read(operation, { nowMs, wallMs: this.#time.wallMs(nowMs) });
  }

  /**
   * True when what was read from applied state until now was current [P9]: nobody else can have led yet.
   * Asked after reading, and that is enough: a lease that is valid now was valid then.
   */
  #hasReadLease(): boolean {
    if (this.#alone) return true;
    const { clock } = this.#context;
    const nowMs = clock.monotonicMs();
    return this.paxos.canRead(nowMs, clock.awakeSinceMs(nowMs));
  }

  /**
   * True when the last read has come across a key that is due. It waits for an entry, which takes the key away:
   * nobody then sees it any more, nor does the next leader. While disks take nothing the key is still shown.
   */
  get #hasReadDueKey(): boolean {
    return this.#machine.sawDue && this.diskRefusal === null;
  }

  #awaitRound(read: PendingRead): void {
    this.#reads.add(read);
  }

  /** This node leads: what was to go to another leader goes through its own log, in the same order. */
  #takeOver(): void {
    this.#recoveredThrough = this.paxos.nextSlot - 1;
    const { self, boot, load } = this.#context;
    this.forwards.held = false;
    this.forwards.takeOver({
      sent: (item, floor) => {
        const batch = this.#proposals.building(item.sinceTick);
        const { operation, sequence } = item;
        if (item.read) batch.addRead(operation, item);
        else
          load.add(1, batch.addForwarded(operation, item, { node: self, boot, sequence, floor }));
      },
      unsent: ({ operation, read, sink, sinceTick }) => {
        const batch = this.#proposals.building(sinceTick);
        if (read) batch.addRead(operation, sink);
        else load.add(1, batch.add(operation, sink));
      },
    });
    this.#settleLost();
    if (this.#machine.appliedSlot >= this.#recoveredThrough) this.#startTime();
  }

  #follow(led: boolean): void {
    if (led) this.#passOn(this.#proposals.takeWaiting());
    this.#settleLost();
    this.forwards.leaderIs(this.#leader === this.#context.self ? 0 : this.#leader);
  }

  /** Operations in these batches go to the next leader, before those that were not sent yet. */
  #passOn(batches: readonly Batch[]): void {
    const earlier: ForwardRequest[] = [];
    for (const batch of batches) {
      batch.takeBack(passing(earlier, batch.sinceTick));
    }
    for (const { operation, sink, sinceTick } of this.#reads.takeAll()) {
      if (isOriginSink(sink)) sink.refused(errors.NOT_LEADING);
      else if (sink.isOvertaken?.() === true) sink.resolve(errors.READ_LOST);
      else earlier.push({ operation, read: true, sink, sinceTick });
    }
    this.forwards.addEarlier(earlier);
  }

  /** Goes on with batches whose slots went to other values, once the fate of all others is known. */
  #settleLost(): void {
    const leads = this.#role === "leader";
    const undecided = this.#proposals.hasUndecided;
    this.forwards.held = undecided && !leads;
    if (undecided || !this.#proposals.hasLost) return;
    if (leads) this.#proposals.proposeLostAgain();
    else this.#passOn(this.#proposals.takeLost());
  }

  #startTime(): void {
    this.#time.start(this.#machine.nowMs);
  }

  #answer(batch: Batch, replies: readonly Reply[]): void {
    if (!batch.takeAnswering()) return;
    const { operations, sinks, origins, abandoned } = batch;
    let nextOrigin = 0;
    for (let index = 0; index < sinks.length; index += 1) {
      const sink = present(sinks[index], "each operation has a sink");
      const reply = present1(replies[index]);
      const origin = origins[nextOrigin];
      const forwarded = origin?.index === index;
      const operation = operations[index];
      if (!this.#alone && operation !== undefined) {
        this.#onAnswer(operation, forwarded ? origin.node : this.#context.self, reply);
      }
      // A transaction finds the scripts that its node has applied.
      if (operation?.kind === "script-load" || operation?.kind === "script-flush") {
        this.#awaitEverywhere();
      }
      if (forwarded) nextOrigin += 1;
      else if (abandoned) continue;
      sink.resolve(reply);
    }
    if (batch.readSinks.length > 0) this.#answerReads(batch);
  }

  /** A read that was done at its place in an entry is current if this node has led until now [P9]. */
  #answerReads({ reads, readSinks, abandoned, sinceTick }: Batch): void {
    const current = this.#hasReadLease();
    for (let index = 0; index < readSinks.length; index += 1) {
      const { operation, reply } = present(reads[index], "each sink has a read");
      const sink = present(readSinks[index], "each read has a sink");
      const isOrigin = isOriginSink(sink);
      if (abandoned && !isOrigin) continue;
      if (current) sink.resolve(this.#upToDate(operation, reply));
      else if (this.#role === "leader") this.#awaitRound({ operation, sink, sinceTick, reply });
      else if (isOrigin) sink.refused(errors.NOT_LEADING);
      else sink.resolve(errors.READ_LOST);
    }
  }

  #decode(value: Uint8Array): Entry {
    // A no-op of a new leader: carries neither operations nor time.
    if (value.length === 0) {
      const { nowMs, level, entryBytesMax } = this.#machine;
      const bound = level < FEATURES.keptStateBytesMax ? {} : { stateBytesMax: entryBytesMax };
      const nothing = { operations: [], proposal: null, origins: NO_ORIGINS };
      return { level: 0, nowMs, wallMs: 0, ...nothing, ...bound };
    }
    const entry = decodeEntry(value);
    return present(entry, entry === null ? `a chosen value is no entry: ${entryFault(value)}` : "");
  }
}

/** Collects what a batch gives back: of other nodes' it is refused, they send it on themselves. */
function passing(earlier: ForwardRequest[], sinceTick: number): BatchVisitor {
  return {
    operation: (operation, sink) => {
      if (isOriginSink(sink)) sink.refused(errors.NOT_LEADING);
      else earlier.push({ operation, read: false, sink, sinceTick });
    },
    read: (operation, sink) => {
      if (isOriginSink(sink)) sink.refused(errors.NOT_LEADING);
      else earlier.push({ operation, read: true, sink, sinceTick });
    },
  };
}

function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false;
  for (let index = 0; index < left.length; index += 1) {
    if (left[index] !== right[index]) return false;
  }
  return true;
}

/** An answer may be nil, but it must be there. */
function present1<T>(value: T | undefined): T {
  assert(value !== undefined, "each operation has an answer");
  return value;
}

/**
 * The replica of one node: runs the effects of all its groups in their durability order.
 *
 * A turn proposes what has gathered, moves `persist` effects into the next disk commit and hands
 * that over if it is due and the disk is free: one commit for all groups. While the disk works, the next
 * one gathers. When a commit is durable, the next is handed over *first* and then the slots that became
 * chosen are applied and answered, so that disk and processor work at the same time. What is for other
 * nodes leaves as one body for each.
 *
 *     clients ──▶ write, read ─┐                     ┌─▶ DiskQueue (commits, checkpoints)
 *     nodes ────▶ received ────┼─▶ GroupReplica ─────┼─▶ Outbound (bodies by peer)
 *     time ─────▶ tick ────────┘   (one per group)   └─▶ apply ─▶ answers
 *
 * Where no majority of disks works, and so on a node on its own whose disk fails, the leader refuses
 * writes, with the reason, and goes on answering reads. Else a node whose disk fails hands over what it
 * leads, and takes in nothing that needs the disk.
 */
import { assert, present } from "../base/assert.ts";
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import {
  BYTES_IN_FLIGHT_MAX,
  CATCH_UP_SLOTS_MAX,
  CHECKPOINT_LOG_BYTES,
  FORWARDED_BYTES_MAX,
  FORWARDED_NODE_OPERATIONS_MAX,
  NODE_STATE_BYTES_MAX,
  OPERATIONS_IN_FLIGHT_MAX,
} from "../base/limits.ts";
import type { Clock, PeerAddress, StateWrite, Storage } from "../base/ports.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { NodeStatus } from "../commands/paxos-status.ts";
import type { Operation } from "../machine/operation.ts";
import { groupStateBytesMax, movedGroupBytesMax } from "../machine/state-bytes.ts";
import type { Member } from "../paxos/members.ts";
import type { PeerMessage } from "../wire/peer-messages.ts";
import { Admin } from "../cluster/admin.ts";
import type { ReplySink } from "../group/request.ts";
import { Broadcast } from "../router/broadcast.ts";
import { CheckpointSchedule } from "./checkpoint-schedule.ts";
import type { Standing } from "../group/context.ts";
import type { Catalog } from "../group/catalog.ts";
import type { HostedGroup } from "../group/hosted-group.ts";
import { localCatalog } from "./applied-state.ts";
import { DiskQueue } from "./disk-queue.ts";
import * as errors from "../group/error-replies.ts";
import { ExpiryTimer } from "./expiry-timer.ts";
import { GroupFounder } from "./group-founder.ts";
import { GroupReplica } from "./group-replica.ts";
import { Inbox } from "../core/inbox.ts";
import { Subscriptions } from "../group/subscriptions.ts";
import { LeadershipPolicy } from "../cluster/leadership-policy.ts";
import { InFlightLimit } from "../group/in-flight-limit.ts";
import type { LockContext } from "../router/lock-context.ts";
import { LockService } from "../router/lock-service.ts";
import { advanceMemberships } from "../cluster/membership-policy.ts";
import type {
  Ended,
  RecoveredGroup,
  ReplicaEvent,
  ReplicaOptions,
  ReplicaTimings,
} from "./options.ts";
import { DEFAULT_TIMINGS } from "./options.ts";
import { Outbound } from "../group/outbound.ts";
import { disksMissed, PeerReports, reportMessage } from "../group/peer-reports.ts";
import { RedlockWatch } from "../cluster/redlock-watch.ts";
import { clusterBytesMax } from "../cluster/memory-limit.ts";
import { Departures } from "../router/departures.ts";
import { EveryGroup } from "../router/every-group.ts";
import type { SendMethod } from "../router/lane.ts";
import { Mover } from "../cluster/mover.ts";
import { Router } from "../router/router.ts";
import { Routes } from "../router/routes.ts";
import { Scripts } from "../router/scripts.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";
import { SnapshotSender } from "./snapshot-sender.ts";
import { nodeStatus } from "../cluster/status.ts";
import { SubscriptionQueries } from "../router/subscription-queries.ts";
import { startTicker } from "../base/ticker.ts";
import { ReplicaLoop } from "./replica-loop.ts";

/** A node that is well reports with each fifth look at its policies, about once a second. */
const REPORT_POLICIES = 5;

/** How often a node looks whether all is quiet. */
const QUIET_LOOK_MS = 1_000;

/** The parts of a replica see it as their context: `ReplicaContext` and `NodeContext` describe what they may use. */
export class Replica implements LockContext {
  readonly options: ReplicaOptions;
  readonly self: NodeId;
  readonly boot: number;
  readonly clock: Clock;
  readonly storage: Storage;
  readonly timings: Required<ReplicaTimings>;
  readonly requestTicks: number;
  readonly checkpointBytes: number;
  readonly keptSlots: number;
  readonly traces: boolean;
  readonly onEvent: (event: ReplicaEvent) => void;
  readonly events = new Subscriptions();
  readonly reports = new PeerReports();
  readonly outbound: Outbound;
  readonly load = new InFlightLimit({
    operations: OPERATIONS_IN_FLIGHT_MAX,
    bytes: BYTES_IN_FLIGHT_MAX,
  });
  readonly #groups: GroupReplica[] = [];
  readonly groups: readonly GroupReplica[] = this.#groups;
  readonly hosted: readonly HostedGroup[] = this.#groups;
  readonly catalog: Catalog = localCatalog(() => this.group(0).machine);
  readonly routes = new Routes(this.#groups);
  tick = 0;
  isStopping = false;
  /** Wall time of the last checkpoint that reached the disk, or of the start. */
  lastCheckpointWallMs: number;
  /** Lock requests of this node's clients, and their answers. */
  readonly locks: LockService;
  /** Brings requests to the groups of their keys, also while those move: see `cluster/README.md`. */
  readonly routing: LockContext["routing"] & { readonly routes: Routes };
  readonly scripts: Scripts;
  readonly admin: Admin;
  readonly broadcast: Broadcast;
  readonly subscriptions: SubscriptionQueries;
  readonly #forwardLoad = new InFlightLimit({
    operations: FORWARDED_NODE_OPERATIONS_MAX,
    bytes: FORWARDED_BYTES_MAX,
  });
  readonly #disk: DiskQueue;
  readonly #checkpoints: CheckpointSchedule;
  readonly #expiry: ExpiryTimer;
  readonly #leadership: LeadershipPolicy;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #mover: Mover;
  readonly #founder: GroupFounder;
  readonly #redlock = new RedlockWatch();
  readonly #inbox: Inbox;
  readonly #loop: ReplicaLoop;
  #stopTicks: (() => void) | null = null;
  #stopLooks: (() => void) | null = null;
  #proposals = 0;
  readonly #startedAtMs: number;
  /** Entries of all groups that were applied when it was last looked at, to know a quiet moment. */
  #appliedBefore = 0;
  #stopTick = 0;
  /** Nothing is left to be done with others: what they send would keep a busy node from ever ending. */
  #isLeaving = false;
  /** Everything this node led is handed over, or could not be in time. */
  #handedOver = false;
  #onReady: Ended | null = null;
  #onStopped: Ended | null = null;

  constructor(options: ReplicaOptions) {
    const { storage, clock, scheduler, transport } = options;
    this.options = options;
    this.self = options.self;
    this.boot = options.boot;
    this.storage = storage;
    this.clock = clock;
    this.timings = { ...DEFAULT_TIMINGS, ...options.timings };
    this.requestTicks = Math.max(1, Math.ceil(this.timings.requestTimeoutMs / this.timings.tickMs));
    this.checkpointBytes = options.checkpointBytes ?? CHECKPOINT_LOG_BYTES;
    this.keptSlots = options.keptSlots ?? CATCH_UP_SLOTS_MAX;
    this.traces = options.traces ?? false;
    this.onEvent = options.onEvent ?? (() => undefined);
    this.outbound = new Outbound(transport, (to, messages) => {
      this.#dropped(to, messages);
    });
    this.#loop = new ReplicaLoop(scheduler);
    this.#disk = new DiskQueue(options, this.timings, {
      stored: (marks) => {
        this.#loop.stored(marks);
        if (this.#onReady !== null || this.isStopping) this.#loop.schedule();
      },
      checkpointed: (write) => {
        this.#checkpointed(write);
      },
      failed: (failure, isNew) => {
        this.#diskFailed(failure, isNew);
      },
      patienceLost: (failure) => {
        this.#answerUnknown(failure);
      },
      recovered: () => {
        options.onStorage(null);
        this.#judgeDisks();
        this.#report();
      },
    });
    this.#checkpoints = new CheckpointSchedule(this.#disk, this.#groups);
    this.#expiry = new ExpiryTimer(this);
    this.scripts = new Scripts(this);
    this.#leadership = new LeadershipPolicy(this);
    this.#sender = new SnapshotSender(this);
    this.#receiver = new SnapshotReceiver(this, this.#checkpoints);
    this.admin = new Admin(this, this.#leadership);
    this.broadcast = new Broadcast(this, options.onPublished ?? (() => undefined));
    this.subscriptions = new SubscriptionQueries(
      this,
      options.onSubscriptionsAsked ?? (() => null),
    );
    const departures = new Departures(this);
    const everyGroup = new EveryGroup(this);
    const router = new Router(this, everyGroup, departures);
    this.routing = { routes: this.routes, router, everyGroup };
    this.#mover = new Mover(this, departures);
    this.#founder = new GroupFounder(this, (group) => {
      this.#found(group);
    });
    this.locks = new LockService(this);
    const shared = {
      disk: this.#disk,
      receiver: this.#receiver,
      isStopping: () => this.isStopping,
      onEvent: this.onEvent,
    };
    this.#inbox = new Inbox(this, {
      ...shared,
      groups: this.#groups,
      sender: this.#sender,
      admin: this.admin,
      broadcast: this.broadcast,
      onHeard: (from) => {
        this.locks.heard(from);
      },
      onWaitAnswer: (from, message) => {
        this.locks.requests.told(from, message);
      },
      onReport: () => {
        this.#judgeDisks();
      },
      subscriptions: this.subscriptions,
    });
    this.#loop.connect({
      ...shared,
      outbound: this.outbound,
      expiry: this.#expiry,
      onApplied: (group) => {
        this.#checkpoints.changed(group);
      },
      onTurn: () => {
        options.onAnswered();
        this.#checkpointIfDue();
        this.#announceReady();
      },
    });
    this.#followDocuments();
    this.lastCheckpointWallMs = clock.wallMs();
    this.#startedAtMs = clock.monotonicMs();
  }

  /** Adds the groups, by id from 0, before {@link start}. */
  addGroup(recovered: RecoveredGroup): void {
    assert(recovered.id === this.#groups.length, "groups are added in order of their ids");
    const group = new GroupReplica(recovered, {
      context: this,
      forwardLoad: this.#forwardLoad,
      onAnswer: (operation, node, reply) => {
        if (this.#redlock.sees(operation, node, reply)) this.onEvent({ kind: "redlock" });
      },
      onPublished: () => {
        // After a crash, the messages of an entry that is not yet in the log would be published again.
        this.#disk.hurry();
      },
      onLeader: () => {
        this.locks.askAgain();
      },
    });
    this.#groups.push(group);
    // Several leaders would each spare another node: all would wake and flush as often, and relay on top of that.
    if (group.id > 0) for (const { paxos } of this.#groups) paxos.spareNobody();
    this.routes.refresh();
  }

  /** Adds a group to a replica that runs. */
  #found(recovered: RecoveredGroup): void {
    this.addGroup(recovered);
    const group = this.group(recovered.id);
    this.#announceMembers();
    group.paxos.start();
    this.#loop.list(group);
  }

  // ── what it is ────────────────────────────────────────────────────────────────────────────────

  get members(): readonly Member[] {
    return this.#groups[0]?.members ?? [];
  }

  get standing(): Standing {
    if (this.members.some(({ id }) => id === this.self)) return "member";
    return this.group(0).paxos.hearsLeader ? "joining" : "stranger";
  }

  /** True when this node is the only one of its cluster. */
  get alone(): boolean {
    return this.#groups.every((group) => group.alone);
  }

  /** Bytes of all keys and values of this node, as {@link stateBytesMax} counts them. */
  get stateBytes(): number {
    return this.#groups.reduce((bytes, { machine }) => bytes + machine.stateBytes, 0);
  }

  /** The limit of {@link stateBytes}: every node of the cluster has room for as much. */
  get stateBytesMax(): number {
    const { stateBytesMax: own = NODE_STATE_BYTES_MAX } = this.options;
    return Math.min(own, this.reports.stateBytesMax(this.members));
  }

  get diskFailure(): string {
    return this.#disk.complaint;
  }

  /** The state of the cluster, as far as this node knows it. */
  status(): NodeStatus {
    return nodeStatus(this, this.#startedAtMs);
  }

  // ── start and stop ────────────────────────────────────────────────────────────────────────────

  /**
   * Starts all groups and calls `ready`: a node on its own once every group leads and can serve, one of
   * several at once, since whoever leads is found out while clients wait. With the reason when the disk
   * of a node on its own refuses the first commits.
   */
  start(ready: Ended): void {
    this.#onReady = ready;
    this.#announceMembers();
    for (const group of this.#groups) {
      group.paxos.start();
      this.#loop.list(group);
    }
    this.#loop.schedule();
    const { scheduler } = this.options;
    this.#stopTicks = startTicker(scheduler, this.timings.tickMs, () => {
      this.#ticked();
    });
    this.#stopLooks = startTicker(scheduler, QUIET_LOOK_MS, () => {
      this.#looked();
    });
  }

  /**
   * Takes no more writes, hands over what it leads, finishes what is in flight, checkpoints every group
   * (so that the next start replays nothing) and calls `done`; with the reason when the disk does not
   * take it.
   */
  stop(done: Ended): void {
    this.isStopping = true;
    this.#stopTick = this.tick;
    this.#onStopped = done;
    this.routing.router.stop();
    this.#stopLooks?.();
    this.#expiry.stop();
    this.#expiry.proposeTimeAdvance();
    this.#checkpoints.stopping();
    this.#receiver.close();
    this.#sender.close();
    this.#goOnStopping();
    this.#loop.schedule();
    if (this.#disk.failure !== null) this.#giveUpStopping(this.#disk.failure);
  }

  /** Tells the other nodes of this one before its time, as what tenants ask of it has changed. */
  reportDemand(): void {
    this.#report();
    this.#loop.schedule();
  }

  /** The tenants' demand on each of the other nodes, see `PeerReports.tenantDemandAt`. */
  demandsElsewhere(): readonly { readonly text: string; readonly ageMs: Millis }[] {
    const nowMs = this.clock.monotonicMs();
    const others = this.members.filter(({ id }) => id !== this.self);
    return others.map(({ id }) => this.reports.tenantDemandAt(id, nowMs));
  }

  // ── requests of clients ───────────────────────────────────────────────────────────────────────

  /**
   * Puts an operation on its way through the log, here or by way of the leader; `sink` is resolved when
   * it is applied or refused, at the latest when its time is over.
   */
  write(groupId: GroupId, operation: Operation, sink: ReplySink): void {
    const group = this.group(groupId);
    const refusal = this.#refusal(group);
    if (refusal !== null) {
      sink.resolve(refusal);
      return;
    }
    group.submitWrite(operation, this.scripts.track(groupId, operation, sink));
    this.#loop.list(group);
  }

  /** Why a write to every group would be refused, or null: asked first, so that none runs in part. */
  refusalOfAll(): Reply {
    for (const group of this.#groups) {
      const refusal = this.#refusal(group);
      if (refusal !== null) return refusal;
    }
    return null;
  }

  /** Answers at once, from applied state, where that is current; else undefined, see {@link read}. */
  tryRead(groupId: GroupId, operation: Operation): Reply | undefined {
    return this.group(groupId).tryRead(operation);
  }

  /** Answers from state that includes everything acknowledged before now. */
  read(groupId: GroupId, operation: Operation, sink: ReplySink): void {
    this.#read("read", this.group(groupId), operation, sink);
  }

  /** Answers from the state that includes every write handed over so far. */
  readBehindWrites(groupId: GroupId, operation: Operation, sink: ReplySink): void {
    this.#read("readBehindWrites", this.group(groupId), operation, sink);
  }

  /** True when too few disks take the writes of a group, as far as this node knows. */
  refusesWrites(groupId: GroupId): boolean {
    return this.group(groupId).diskRefusal !== null;
  }

  /** The body of a script, as far as this node knows it. */
  scriptBody(sha: string): string | null {
    return this.scripts.body(sha);
  }

  // ── other nodes ───────────────────────────────────────────────────────────────────────────────

  /** A body of another node has come; nothing in it is trusted but who sent it. */
  received(from: NodeId, body: Uint8Array): void {
    if (this.#isLeaving) return;
    this.#inbox.received(from, body);
  }

  /** A link is up. */
  connected(peer: NodeId): void {
    this.#leadership.connected(peer);
    this.#report();
    for (const group of this.#groups) {
      if (group.forwards.target !== peer) continue;
      group.forwards.sendAgain();
      this.locks.askAgain();
      this.#loop.list(group);
    }
    this.#loop.schedule();
  }

  /** A link is gone. */
  disconnected(peer: NodeId): void {
    this.#leadership.disconnected(peer);
    this.reports.disconnected(peer);
    this.#sender.disconnected(peer);
    this.#receiver.disconnected(peer);
    this.admin.disconnected(peer);
    this.subscriptions.disconnected(peer);
    for (const group of this.#groups) {
      if (group.forwards.target === peer) group.forwards.sendAgain();
      group.paxos.suspect(peer);
    }
    this.#loop.schedule();
  }

  /** Messages that did not leave: forwarded operations wait for their next chance. */
  #dropped(to: NodeId, messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      if (message.kind !== "forward") continue;
      const group = this.#groups[message.group];
      if (group?.forwards.target === to) group.forwards.notSent(message.sequence);
    }
  }

  // ── for its parts ─────────────────────────────────────────────────────────────────────────────

  group(id: GroupId): GroupReplica {
    return present(this.#groups[id], "the routing names an existing group");
  }

  nextProposal(): number {
    this.#proposals += 1;
    return this.#proposals;
  }

  wake(group?: GroupId): void {
    const woken = group === undefined ? undefined : this.#groups[group];
    if (woken === undefined) this.#loop.schedule();
    else this.#loop.list(woken);
  }

  wantCheckpoint(group: GroupId): void {
    this.#checkpoints.want(this.group(group));
    this.#loop.schedule();
  }

  groupStateBytesMax(group: GroupId): number {
    const { routes } = this;
    const { members, machine } = this.group(group);
    const known = routes.hasMoved ? clusterBytesMax(this) : null;
    const bytesMax = known ?? this.stateBytesMax;
    const share = routes.hasMoved
      ? movedGroupBytesMax(machine.stateBytes, {
          bytes: this.stateBytes,
          bytesMax,
          groups: routes.map.openGroups,
        })
      : groupStateBytesMax(routes.foundingGroups, bytesMax);
    if (known !== null || this.reports.hasHeardOf(members, this.self)) return share;
    // A member that is away cannot report its memory, so the share that the last leader named is the upper limit.
    return Math.min(share, machine.entryBytesMax);
  }

  /** Follows changes of slot ownership, packets and the cluster map. */
  #followDocuments(): void {
    const kinds = ["document", "gap"] as const;
    // Routes must be current before any reply is sent, because its client may send the next command at once.
    this.events.subscribe({ kinds, stage: "invalidate" }, () => {
      this.routes.refresh();
    });
    this.events.subscribe({ kinds, stage: "resume" }, ([{ group }]) => {
      if (this.isStopping) return;
      this.#mover.deliver(this.group(group));
      this.routing.router.retry();
      this.#founder.look(group);
    });
  }

  // ── inside ────────────────────────────────────────────────────────────────────────────────────

  #refusal(group: GroupReplica): Reply {
    if (this.isStopping) return errors.STOPPING;
    if (this.load.full || group.forwards.full) return errors.TOO_MANY_IN_FLIGHT;
    return group.isLeader ? group.diskRefusal : null;
  }

  #read(
    way: Exclude<SendMethod, "write">,
    group: GroupReplica,
    operation: Operation,
    sink: ReplySink,
  ): void {
    if (!group.isLeader && (this.isStopping || group.forwards.full)) {
      sink.resolve(this.isStopping ? errors.STOPPING : errors.TOO_MANY_IN_FLIGHT);
      return;
    }
    if (way === "read") group.submitRead(operation, sink);
    else group.submitReadBehindWrites(operation, sink);
    this.#loop.list(group);
  }

  // ── time ──────────────────────────────────────────────────────────────────────────────────────

  #ticked(): void {
    this.tick += 1;
    const now = this.clock.monotonicMs();
    for (const group of this.#groups) {
      // An only member whose log holds a membership change is elected by timeout, like any other.
      const needsTicks = !group.alone || !(group.isLeader || group.paxos.startedAlone);
      if (needsTicks) group.paxos.tick(now);
      group.expire();
      this.#checkpoints.changed(group);
      if (needsTicks || !group.idle) this.#loop.list(group);
    }
    this.#receiver.expire();
    this.#sender.expire();
    this.admin.tick();
    this.subscriptions.expire();
    this.routing.router.tick();
    if (!this.isStopping) this.#mover.tick();
    this.locks.tick();
    if (this.isStopping) this.#goOnStopping();
    else if (this.tick % this.#policyTicks === 0) this.#runPolicies();
    this.options.onAnswered();
  }

  get #policyTicks(): number {
    return Math.max(1, Math.round(this.timings.policyMs / this.timings.tickMs));
  }

  #runPolicies(): void {
    this.#judgeDisks();
    // A report may be lost.
    if (this.#disk.sick || this.tick % (REPORT_POLICIES * this.#policyTicks) === 0) {
      this.#report();
    }
    if (this.#disk.sick) {
      this.#leadership.giveUpForDisk();
      return;
    }
    advanceMemberships(this, this.#leadership);
    this.#leadership.giveBack();
  }

  /** Hands over what it leads, as long as there is time for that; then the rest may end. */
  #goOnStopping(): void {
    if (this.#handedOver) return;
    const leadsStill = this.#leadership.giveUpAll();
    const waitedMs = (this.tick - this.#stopTick) * this.timings.tickMs;
    if (leadsStill && waitedMs < this.timings.stopHandoverMs) return;
    this.#handedOver = true;
    this.#loop.schedule();
  }

  #looked(): void {
    this.#expiry.proposeTimeAdvanceIfDue();
    if (!this.#isQuiet()) return;
    // A quiet node ends with everything in the state and an empty log.
    this.#checkpoints.wantAll();
    this.#loop.schedule();
  }

  /** True when this is a moment for a checkpoint of everything, which costs a busy node too much. */
  #isQuiet(): boolean {
    if (this.alone) return this.#groups.every((group) => group.idle);
    // Entries that a follower applies are waited for on other nodes: it is quiet when none has come.
    let applied = 0;
    for (const group of this.#groups) applied += group.machine.appliedSlot;
    const isQuiet = applied === this.#appliedBefore;
    this.#appliedBefore = applied;
    return isQuiet;
  }

  // ── the disk ──────────────────────────────────────────────────────────────────────────────────

  /** Last in a turn, so that the rows of a checkpoint are encoded while the disk works on the commit. */
  #checkpointIfDue(): void {
    if (this.#disk.checkpointing || this.#disk.gaveUp) return;
    const idle = this.#handedOver && this.#groups.every((group) => group.settled);
    if (idle) {
      this.#isLeaving = true;
      this.#checkpoints.wantAll();
    }
    const started = this.#checkpoints.start();
    if (idle && !this.#disk.committing && !started) this.#finishStop(null);
  }

  #checkpointed({ group: id, appliedSlot, cutThrough }: StateWrite): void {
    this.lastCheckpointWallMs = this.clock.wallMs();
    const group = this.group(id);
    this.#checkpoints.written();
    group.checkpointed(appliedSlot);
    // A snapshot may have moved the cut further.
    if (cutThrough > group.paxos.cutSlot) group.paxos.compact(cutThrough);
    this.#sender.checkpointed(id);
    this.#receiver.checkpointed(id);
    this.#founder.look(id);
    this.#checkpointIfDue();
    this.#loop.schedule();
  }

  /** Tells the others how this node is. */
  #report(): void {
    const { stateBytesMax = NODE_STATE_BYTES_MAX } = this.options;
    const tenantDemand = this.options.tenantDemand?.() ?? "";
    const diskFailure = this.#disk.complaint;
    const message = reportMessage({ diskFailure, stateBytesMax, tenantDemand });
    for (const { id } of this.members) {
      if (id !== this.self && this.outbound.isConnected(id)) this.outbound.add(id, message);
    }
  }

  /** Finds out in which groups that this node leads no majority can store anything, and refuses writes. */
  #judgeDisks(): void {
    for (const group of this.#groups) {
      const refusal = this.#diskRefusal(group);
      group.diskRefusal = refusal;
      if (refusal !== null && group.isLeader) group.refuseWaiting(refusal);
    }
  }

  #diskRefusal({ alone, members }: GroupReplica): ErrorReply | null {
    const { failure } = this.#disk;
    if (alone) return failure === null ? null : errors.diskRefusal(failure.message);
    const missed = disksMissed(this, members);
    return missed === null ? null : errors.disksRefusal(missed.nodes, missed.reason);
  }

  /**
   * A failed write is tried again as it is. In groups of this node alone, clients whose commands are not in it are
   * answered at once that nothing happened; commands that other nodes can carry out go on to those.
   */
  #diskFailed(failure: Error, isNew: boolean): void {
    if (isNew) this.options.onStorage(failure);
    this.#judgeDisks();
    this.options.onAnswered();
    if (this.#onReady !== null) {
      const ready = this.#onReady;
      this.#onReady = null;
      this.#disk.giveUp();
      this.#endTimers();
      ready(failure);
    } else if (this.#onStopped !== null) {
      this.#giveUpStopping(failure);
    } else if (isNew) {
      this.#runPolicies();
    }
  }

  #answerUnknown(failure: Error): void {
    const reply = errors.diskUnknown(failure.message);
    for (const group of this.#groups) {
      if (group.isLeader && group.diskRefusal !== null) group.abandonInFlight(reply);
    }
    this.options.onAnswered();
  }

  /** The last commits cannot be made: nothing in them was acknowledged, so stopping loses nothing. */
  #giveUpStopping(failure: Error): void {
    this.#disk.giveUp();
    const reply = errors.diskUnknown(failure.message);
    for (const group of this.#groups) group.abandonInFlight(reply);
    this.options.onAnswered();
    this.#finishStop(failure);
  }

  #finishStop(failure: Error | null): void {
    // The storage is about to be closed, and others go on sending.
    this.#disk.giveUp();
    this.#endTimers();
    const done = this.#onStopped;
    this.#onStopped = null;
    if (done !== null) done(failure);
  }

  #endTimers(): void {
    this.#stopTicks?.();
    this.#stopLooks?.();
    this.#expiry.stop();
  }

  #announceReady(): void {
    const ready = this.#onReady;
    if (ready === null || !this.#groups.every((group) => group.leads || !group.alone)) return;
    this.#onReady = null;
    for (const group of this.#groups) this.#expiry.watch(group);
    ready(null);
  }

  // ── members ───────────────────────────────────────────────────────────────────────────────────

  membersChanged(groupId: GroupId): void {
    const group = this.group(groupId);
    const members = group.members
      .map(({ id, voter }) => (voter ? `${id}` : `(${id} learns)`))
      .join(" ");
    this.onEvent({ kind: "members", group: group.id, members });
    // A node that restarts goes by the members of its last checkpoint until it hears more. If those
    // who were removed are gone for good, and enough others restart at once, nobody would know of those
    // who were added: no majority could be found.
    this.#checkpoints.want(group);
    this.#announceMembers();
  }

  /**
   * Links follow the members of all groups: who is removed from group 0 still votes in the others for a
   * moment. A node that nobody has added yet knows of none.
   */
  #announceMembers(): void {
    const peers = new Map<NodeId, PeerAddress>();
    for (const { members } of this.#groups) {
      for (const { id, address } of members) if (!peers.has(id)) peers.set(id, { id, address });
    }
    if (peers.size > 0) this.options.transport?.setPeers([...peers.values()]);
  }
}

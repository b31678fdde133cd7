/**
 * The origin's side of forwarding: what clients of this node want of a group that another node leads.
 *
 *     add ─▶ unsent ──(leader known, not held)──▶ sent, by sequence ──▶ answered, refused, or too late
 *                                                   ▲      │
 *                                                   └──────┘ all of it again, in order:
 *                                                            new leader, new link, refused, silence
 *
 * One queue per group keeps the order of each connection's commands: nothing is sent before what came
 * earlier, and a repeat repeats everything. The group's state knows a repeat by its sequence, so each
 * write is executed once. A read is run each time, so it fails if it may have seen a later write of its connection.
 *
 * Of what is sent again, a client may have given up on some, and may have gone on at another node: in its place
 * goes an operation that does nothing, with the same sequence. The state executes one of the two, and once. A leader
 * that has not proposed the first by then takes the second for it, see `Proposals.takeBack`.
 *
 * A leader that lost its role *holds* the queue while the slots of its own batches are undecided: what
 * they carry came earlier than what waits here.
 */
import { present, unreachable } from "../base/assert.ts";
import type { GroupId, NodeId } from "../base/ids.ts";
import { FORWARDED_OPERATIONS_MAX, STRANGER_WAIT_MS } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { SequenceMap } from "../base/sequence-map.ts";
import type { Operation } from "../machine/operation.ts";
import type { ForwardedMessage } from "../wire/peer-messages.ts";
import type { OriginSink, ReplySink, RequestContext } from "../group/request.ts";
import { IGNORE_REPLY } from "../group/request.ts";
import { sizeOf } from "../machine/operations/table.ts";
import type { ReplicaContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";
import type { InFlightLimit } from "../group/in-flight-limit.ts";
import type { KeyWitness } from "../group/key-witness.ts";

/** A client's operation for the group, and where its answer goes. */
export interface ForwardRequest {
  readonly operation: Operation;
  /** True when it reads only and needs no entry of the log. */
  readonly read: boolean;
  /** Null where nobody waits for the answer. */
  readonly sink: ReplySink | null;
  /** The tick in which the client began to wait. */
  readonly sinceTick: number;
}

/** Does nothing, in a slot of its own: see {@link ForwardQueue.proposeNoOp}. */
const NO_OP_COMMAND: Operation = { kind: "delete", db: 0, keys: [] };

/** The reply to {@link NO_OP_COMMAND}. */
const NOTHING_DONE = 0;

/** An operation that waits for its answer. */
export class PendingForward implements OriginSink {
  #operation: Operation;
  readonly read: boolean;
  readonly sinceTick: number;
  readonly bytes: number;
  /** 0 until it is sent for the first time. */
  sequence = 0;
  /** How many copies of it may be with other nodes. */
  exposures = 0;
  /** How often it was sent, or taken into the log of this node. */
  attempts = 0;
  /** The newest attempt that was refused. */
  refusedAttempt = 0;
  readonly #queue: ForwardQueue;
  readonly #sink: ReplySink | null;

  constructor(queue: ForwardQueue, request: ForwardRequest) {
    this.#queue = queue;
    this.#operation = request.operation;
    this.read = request.read;
    this.sinceTick = request.sinceTick;
    this.#sink = request.sink;
    this.bytes = sizeOf(request.operation);
  }

  /** The operation to carry out: one that does nothing, once its client has given up. */
  get operation(): Operation {
    this.takeBack();
    return this.#operation;
  }

  /** True for a write of which another copy than the newest was not refused. */
  get isDoubtfulWrite(): boolean {
    return !this.read && (this.exposures !== 1 || this.refusedAttempt !== this.attempts - 1);
  }

  /** True once, when its client has given up. */
  takeBack(): boolean {
    if (this.read || this.#operation === NO_OP_COMMAND || this.context?.isAbandoned !== true)
      return false;
    this.#operation = NO_OP_COMMAND;
    return true;
  }

  /** The leader has carried it out: another node, or this one by now. */
  resolve(reply: Reply, attempt = this.attempts): void {
    const isOvertaken = this.read && attempt > 1 && this.#sink?.isOvertaken?.() === true;
    const isLost = isOvertaken && this.#queue.mayHaveWrittenBehind(this);
    this.#queue.settle(this, isLost ? errors.READ_LOST : reply);
  }

  /** This node led for a while and has not proposed it: it goes to the next leader. */
  refused(): void {
    this.exposures -= 1;
    this.#queue.sendAgain();
  }

  forgotten(): void {
    this.#queue.sendAgain();
  }

  get context(): RequestContext | undefined {
    return this.#sink?.context;
  }

  /** Tells the client. */
  answer(reply: Reply): void {
    // An earlier copy may have been executed, and answered alike.
    const isLost = this.#operation === NO_OP_COMMAND && reply === NOTHING_DONE;
    if (this.#sink !== null) this.#sink.resolve(isLost ? errors.GIVEN_UP : reply);
  }

  /** The client's own sink, for an operation that goes through the log of this node after all. */
  get sink(): ReplySink {
    if (this.#operation !== NO_OP_COMMAND) return this.#sink ?? IGNORE_REPLY;
    return {
      resolve: (reply) => {
        this.answer(reply);
      },
    };
  }
}

/** True when an operation of an origin stands for one that its client has given up. */
export function isTakenBack(operation: Operation): boolean {
  return operation.kind === "delete" && operation.keys.length === 0;
}

export class ForwardQueue {
  readonly #group: GroupId;
  readonly #context: ReplicaContext;
  readonly #load: InFlightLimit;
  readonly #sent = new SequenceMap<PendingForward>();
  /** The lowest sequence that waits for its answer, or else the next one. */
  #floor = 1;
  #unsent: PendingForward[] = [];
  /** Of those that were answered before this node has applied them, by sequence. */
  readonly #witnesses = new Map<number, KeyWitness>();
  #nextSequence = 1;
  /** The highest sequences of a write that is over, and of one that may have run before the last repeat. */
  #settledWrite = 0;
  #doubtfulWrite = 0;
  /** Whom to send to; 0 while nobody is known to lead, or this node does. */
  #target: NodeId = 0;
  #mustRepeat = false;
  /** Not before this tick, so that two nodes that each take the other for the leader stay calm. */
  #repeatFromTick = 0;
  #progressTick = 0;
  #noOp: PendingForward | null = null;
  /** True while an earlier operation is undecided: later ones wait, since none may overtake it. */
  held = false;

  constructor(group: GroupId, context: ReplicaContext, load: InFlightLimit) {
    this.#group = group;
    this.#context = context;
    this.#load = load;
  }

  get size(): number {
    return this.#sent.size + this.#unsent.length;
  }

  get full(): boolean {
    return this.size >= FORWARDED_OPERATIONS_MAX || this.#load.full;
  }

  get target(): NodeId {
    return this.#target;
  }

  /** Takes an operation over; `sinceTick` is when its client began to wait. */
  add(operation: Operation, read: boolean, sink: ReplySink | null): void {
    this.#push({ operation, read, sink, sinceTick: this.#context.tick });
  }

  /** Takes over, in front of what was not sent yet, what was handed over earlier. */
  addEarlier(requests: readonly ForwardRequest[]): void {
    const later = this.#unsent;
    this.#unsent = [];
    for (const request of requests) this.#push(request);
    for (const item of later) this.#unsent.push(item);
  }

  /** `leader` leads now, 0 for nobody or this node: everything that is out goes there, in order. */
  leaderIs(leader: NodeId): void {
    this.#target = leader;
    this.sendAgain();
    this.#repeatFromTick = 0;
  }

  /** Operations without an answer may be lost: they are sent again once a leader can be reached. */
  sendAgain(): void {
    if (this.#sent.size > 0) this.#mustRepeat = true;
  }

  /** Sends what may be sent; called at the end of each turn that concerns the group. */
  flush(): void {
    const target = this.#target;
    if (target === 0 || !this.#context.outbound.isConnected(target)) return;
    if (this.#mustRepeat) {
      if (this.#context.tick < this.#repeatFromTick) return;
      this.#mustRepeat = false;
      this.#progressTick = this.#context.tick;
      this.#doubt(this.#settledWrite);
      for (const item of this.#sentInOrder()) this.#send(target, item);
    }
    if (this.held || this.#unsent.length === 0) return;
    // A leader does not carry out operations of a node that is no member.
    if (this.#context.standing !== "member") return;
    if (this.#sent.size === 0) this.#progressTick = this.#context.tick;
    let sent = 0;
    for (; sent < this.#unsent.length && this.#mayNumber; sent += 1) {
      const item = present(this.#unsent[sent], "within bounds");
      this.#number(item);
      this.#send(target, item);
    }
    this.#unsent = sent === this.#unsent.length ? [] : this.#unsent.slice(sent);
  }

  /** The transport did not take a message: it was never with the other node. */
  notSent(sequence: number): void {
    const item = this.#sent.get(sequence);
    if (item === undefined) return;
    item.exposures -= 1;
    this.#mustRepeat = true;
    this.#repeatFromTick = this.#context.tick + 1;
    if (!item.read) this.#doubt(sequence);
  }

  /** False when each later write can only have run behind the newest copy of a read, as after a handover. */
  mayHaveWrittenBehind({ sequence }: PendingForward): boolean {
    if (this.#doubtfulWrite > sequence) return true;
    for (let later = sequence + 1; later < this.#nextSequence; later += 1) {
      if (this.#sent.get(later)?.isDoubtfulWrite === true) return true;
    }
    return false;
  }

  /** The answer of the leader, or of whoever was taken for it. */
  answered(from: NodeId, message: ForwardedMessage): void {
    if (message.boot !== this.#context.boot) return;
    const item = this.#sent.get(message.sequence);
    if (item === undefined) return;
    this.#progressTick = this.#context.tick;
    if (message.outcome === "reply") {
      const isTraced = this.#context.traces && !item.read;
      if (isTraced) item.context?.trace?.reached("chosen", { group: this.#group });
      item.resolve(message.reply, message.attempt);
    } else this.#refused(from, item, message);
  }

  /** The witness that hears of keys from the operation that this node applies now, see {@link RequestContext}. */
  witnessOf(sequence: number): KeyWitness | null {
    const witness =
      this.#sent.get(sequence)?.context?.witness ?? this.#witnesses.get(sequence) ?? null;
    // They are executed in order, each once.
    for (const earlier of this.#witnesses.keys()) {
      if (earlier <= sequence) this.#witnesses.delete(earlier);
    }
    return witness;
  }

  /** Gives the answer and forgets the operation. */
  settle(item: PendingForward, reply: Reply): void {
    if (this.#sent.get(item.sequence) !== item) return;
    this.#sent.delete(item.sequence);
    while (this.#floor < this.#nextSequence && !this.#sent.has(this.#floor)) this.#floor += 1;
    if (!item.read) this.#settledWrite = Math.max(this.#settledWrite, item.sequence);
    if (item.isDoubtfulWrite) this.#doubt(item.sequence);
    const witness = item.context?.witness ?? null;
    if (!item.read && witness !== null) this.#witnesses.set(item.sequence, witness);
    this.#load.remove(1, item.bytes);
    if (item === this.#noOp) this.#noOp = null;
    item.answer(reply);
  }

  /**
   * This node leads now: hands over everything, in order. What was sent before keeps its name, by which
   * the state knows whether it was executed; `origin.floor` is the lowest sequence that waits.
   */
  takeOver(visitor: {
    sent(item: PendingForward, floor: number): void;
    unsent(item: PendingForward): void;
  }): void {
    this.#target = 0;
    this.#mustRepeat = false;
    this.#doubt(this.#settledWrite);
    const floor = this.#floor;
    for (const item of this.#sentInOrder()) {
      // The log of this node is one more place where it may be.
      item.exposures += 1;
      item.attempts += 1;
      visitor.sent(item, floor);
    }
    const unsent = this.#unsent;
    this.#unsent = [];
    for (const item of unsent) {
      this.#load.remove(1, item.bytes);
      visitor.unsent(item);
    }
  }

  /**
   * Fills a slot of the new leader's log with nothing. A leader that lost its role learns what became
   * of its own batches only when their slots are decided, and nobody else may have a reason to.
   */
  proposeNoOp(): void {
    if (this.#noOp !== null || this.#target === 0) return;
    if (!this.#context.outbound.isConnected(this.#target) || this.#mustRepeat) return;
    if (!this.#mayNumber) return;
    const sinceTick = this.#context.tick;
    const proposeNoOp = new PendingForward(this, {
      operation: NO_OP_COMMAND,
      read: false,
      sink: null,
      sinceTick,
    });
    this.#noOp = proposeNoOp;
    this.#load.add(1, proposeNoOp.bytes);
    this.#number(proposeNoOp);
    this.#send(this.#target, proposeNoOp);
  }

  /** Answers those whose time is over, and sends again what nobody has answered for long. */
  expire(): void {
    const { tick, requestTicks, timings } = this.#context;
    for (const item of this.#sentInOrder()) {
      if (tick - item.sinceTick < requestTicks) break;
      const undecided = !item.read && item.exposures > 0;
      this.settle(item, undecided ? this.#undecided : this.#noLeader);
    }
    const { afterTicks, reply } = this.#unsentEnd();
    let late = 0;
    for (; late < this.#unsent.length; late += 1) {
      const item = present(this.#unsent[late], "within bounds");
      if (tick - item.sinceTick < afterTicks) break;
      this.#load.remove(1, item.bytes);
      item.answer(reply);
    }
    if (late > 0) this.#unsent.splice(0, late);
    if (this.#sent.size === 0) this.#progressTick = tick;
    this.#takeBack();
    if ((tick - this.#progressTick) * timings.tickMs >= timings.forwardRetryMs) this.sendAgain();
  }

  /** Tells the leader what clients have given up, which it may have in a batch still, or unread. */
  #takeBack(): void {
    const target = this.#target;
    if (target === 0 || this.#mustRepeat || !this.#context.outbound.isConnected(target)) return;
    for (const item of this.#sentInOrder()) if (item.takeBack()) this.#send(target, item);
  }

  /** Without a majority of disks nobody can be elected: who sees one fail here need not look further. */
  get #noLeader(): Reply {
    const { diskFailure } = this.#context;
    return diskFailure === "" ? errors.NO_LEADER_IN_TIME : errors.diskRefusal(diskFailure);
  }

  get #undecided(): Reply {
    const { diskFailure } = this.#context;
    return diskFailure === "" ? errors.UNDECIDED_IN_TIME : errors.diskUnknown(diskFailure);
  }

  /** When what nobody was asked for has waited for long enough, and what it is told. */
  #unsentEnd(): { readonly afterTicks: number; readonly reply: Reply } {
    const { requestTicks, standing, timings } = this.#context;
    switch (standing) {
      case "member":
        return { afterTicks: requestTicks, reply: this.#noLeader };
      case "joining":
        return { afterTicks: requestTicks, reply: errors.STILL_JOINING };
      case "stranger": {
        const afterTicks = Math.ceil(STRANGER_WAIT_MS / timings.tickMs);
        return { afterTicks: Math.min(afterTicks, requestTicks), reply: errors.NO_MEMBER };
      }
      default:
        return unreachable(standing);
    }
  }

  #push(request: ForwardRequest): void {
    const item = new PendingForward(this, request);
    this.#load.add(1, item.bytes);
    this.#unsent.push(item);
  }

  #doubt(write: number): void {
    this.#doubtfulWrite = Math.max(this.#doubtfulWrite, write);
  }

  #number(item: PendingForward): void {
    item.sequence = this.#nextSequence;
    this.#nextSequence += 1;
    this.#sent.add(item.sequence, item);
  }

  #send(target: NodeId, item: PendingForward): void {
    const { boot, tick, requestTicks, timings, outbound } = this.#context;
    const { sequence, read, operation } = item;
    const deadlineMs = Math.max(0, item.sinceTick + requestTicks - tick) * timings.tickMs;
    item.exposures += 1;
    item.attempts += 1;
    outbound.add(target, {
      kind: "forward",
      group: this.#group,
      boot,
      sequence,
      attempt: item.attempts,
      floor: this.#floor,
      read,
      deadlineMs,
      operation,
    });
    if (this.#context.traces) item.context?.trace?.reached("forwarded", { node: target });
  }

  /** The group keeps answers for so many sequences from the floor on. */
  get #mayNumber(): boolean {
    return this.#nextSequence - this.#floor < FORWARDED_OPERATIONS_MAX;
  }

  /** They may be answered meanwhile. */
  *#sentInOrder(): Generator<PendingForward> {
    for (let sequence = this.#floor; sequence < this.#nextSequence; sequence += 1) {
      const item = this.#sent.get(sequence);
      if (item !== undefined) yield item;
    }
  }

  #refused(from: NodeId, item: PendingForward, message: ForwardedMessage): void {
    const { attempt, reply, leader } = message;
    // A refusal may come twice and takes back one copy. One that comes after that of a later attempt
    // is not counted: then nobody is told that nothing was done, which is always right.
    if (attempt <= item.refusedAttempt || attempt > item.attempts) return;
    item.refusedAttempt = attempt;
    item.exposures -= 1;
    const comesFromTheLeader = leader === from;
    const nothingDone = item.read || item.exposures <= 0;
    if (comesFromTheLeader && nothingDone && isError(reply)) {
      // It leads and will not take it: for load, or as it stops. Nobody else has it.
      this.settle(item, reply);
      return;
    }
    this.#mustRepeat = true;
    this.#repeatFromTick = this.#context.tick + 1;
    const mayBeRight = leader !== 0 && leader !== from && leader !== this.#context.self;
    if (mayBeRight && this.#target === from) this.#target = leader;
  }
}

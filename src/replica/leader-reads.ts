/**
 * Linearizable reads on the leader [P9]. A read takes the first of these paths that is available:
 *
 * 1. The leader has a valid lease or is the only member: the applied state is read immediately.
 * 2. The read must follow a log entry: it joins a batch and runs at its position in that entry.
 * 3. Otherwise the state is read now, and the result is returned once a majority confirms the leadership.
 *
 * A heavy read also takes the second path once the cycle's budget is spent, because entries are applied in slices. So does
 * any read while a follower may have answered from an entry that the leader has not applied: it joins that entry.
 */
import { present } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import { PENDING_READ_BYTES_MAX, USERS_DATABASE } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { PeerContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";
import type { ReplySink } from "../group/request.ts";
import { isOriginSink } from "../group/request.ts";
import { upgrade } from "../machine/old-data/json-commands.ts";
import { withPreviousVersion } from "../machine/locks/lock-view.ts";
import type { PlacedRead } from "../machine/machine.ts";
import type { Operation } from "../machine/operation.ts";
import { isHeavy } from "../machine/operations/heavy.ts";
import { replyBytes } from "../resp/reply-size.ts";
import type { Arrival, Batch } from "./batch.ts";
import type { GroupState } from "./group-state.ts";
import type { Proposals } from "./proposals.ts";
import type { PendingRead } from "./read-index.ts";
import { ReadIndexQueue } from "./read-index.ts";
import type { SliceBudget } from "./slice-budget.ts";

/** The reply to a read that writes of its entry follow. `READ_VERSION` asks for an upper limit, and stays as it is. */
function midEntryReply({ operation, reply }: PlacedRead): Reply {
  const isWatch = operation.kind === "lock-state" && operation.db !== USERS_DATABASE;
  return isWatch ? withPreviousVersion(reply) : reply;
}

const MAY_RUN_SCRIPT: ReadonlySet<Operation["kind"]> = new Set([
  "eval",
  "transaction",
  "resent-read",
]);

type ReadMethod = "read" | "trialRead";

export class LeaderReads {
  /** The reads that wait for a majority. */
  readonly pending = new ReadIndexQueue();
  readonly #group: GroupState;
  readonly #context: PeerContext;
  readonly #proposals: Proposals;
  readonly #budget: SliceBudget;
  /** The reads that have joined a batch in flight, and have no heartbeat round yet. */
  #arrivals: Arrival[] = [];

  constructor(group: GroupState, context: PeerContext, proposals: Proposals, budget: SliceBudget) {
    this.#budget = budget;
    this.#group = group;
    this.#context = context;
    this.#proposals = proposals;
  }

  /**
   * Checks that no other node can have become leader. Call it after reading the state: a lease that is valid now was
   * also valid during the read.
   */
  hasLease(): boolean {
    if (this.#group.alone) return true;
    if (!this.#group.paxos.takesLeases) return false;
    const { clock } = this.#context;
    const nowMs = clock.monotonicMs();
    return this.#group.paxos.canRead(nowMs, clock.awakeSinceMs(nowMs));
  }

  tryRead(operation: Operation): Reply | undefined {
    const { leads, alone, paxos, meter } = this.#group;
    if (!leads || !(alone || paxos.takesLeases)) return undefined;
    if (this.#group.agreement.isSuspended || paxos.mayBeOvertaken) return undefined;
    const reply = this.#readIfAffordable(operation);
    if (reply === undefined) return undefined;
    meter.count(operation);
    // Only a cycle of the replica loop renews the budget, and these reads cause none.
    if (this.#budget.isHalfSpent) this.#context.wake();
    return this.hasLease() && !this.#needsEntry ? reply : undefined;
  }

  /** Returns true if the read has joined a batch. */
  read(operation: Operation, sink: ReplySink): boolean {
    const { leads, meter, paxos } = this.#group;
    if (leads) meter.count(operation);
    const mayRead = leads && !this.#group.agreement.isSuspended;
    if (mayRead && paxos.mayBeOvertaken) {
      this.#join(this.#proposals.at(paxos.sharedIndex), operation, sink);
      return true;
    }
    const reply = mayRead ? this.#readIfAffordable(operation) : undefined;
    if (reply === undefined || this.#needsEntry) {
      this.#proposals.building().addRead(operation, sink);
      return true;
    }
    if (this.hasLease()) {
      sink.resolve(reply);
    } else {
      const sinceTick = this.#context.tick;
      const bytes = replyBytes(reply, PENDING_READ_BYTES_MAX);
      this.pending.add({ operation, sink, sinceTick, reply, bytes, nextIndex: paxos.nextIndex });
    }
    return false;
  }

  /** Returns true if the read has joined a batch. */
  readBehindWrites(operation: Operation, sink: ReplySink): boolean {
    const { newest } = this.#proposals;
    if (newest === null || newest.closedToReads) return this.read(operation, sink);
    // On short links, one round for all reads of the entry costs less than the round trip that an early one saves.
    const { leads, paxos } = this.#group;
    const overlaps =
      leads && (paxos.hasDistantMembers || paxos.mayBeOvertaken) && !this.#proposals.hasWaiting;
    if (overlaps) this.#join(newest, operation, sink);
    else newest.addRead(operation, sink);
    return true;
  }

  /** Starts a heartbeat round for new pending reads, and replies to those whose round has completed. */
  serve(): void {
    const { paxos, isLeader } = this.#group;
    if (!isLeader || !paxos.isLeader) return;
    if (this.#arrivals.length > 0) {
      const round = paxos.confirm(this.#context.clock.monotonicMs());
      for (const arrival of this.#arrivals) arrival.round = round;
      this.#arrivals = [];
    }
    if (this.pending.size === 0) return;
    this.pending.begin(paxos, this.#context.clock.monotonicMs());
    if (!this.#group.leads) return;
    for (;;) {
      const reads = this.pending.takeRound(paxos, this.#group.isApplying);
      if (reads === null) return;
      this.#resolve(reads);
    }
  }

  /** Replies to the pending reads that arrived before this node proposed its entry at `index`, which is now committed. */
  confirmThrough(index: LogIndex): void {
    if (this.#group.leads) this.#resolve(this.pending.takeBefore(index));
  }

  /**
   * Replies to the reads of a slice that was just applied at `index`. A read that joined before the batch was proposed
   * is ordered by the log, like a write. A read that joined later needs proof that no other leader had committed
   * further entries by then.
   *
   * All reads fail if this node has lost the leadership since, even if it leads again. It cannot get that proof, and an
   * earlier read of the same pipeline may have been repeated on a newer state.
   */
  replyTo(
    { operations, reads, readSinks, proposedReads, abandoned, sinceTick }: Batch,
    index: LogIndex,
    { from, to }: { readonly from: number; readonly to: number },
  ): void {
    const hasLease = this.hasLease();
    const orderedReads = this.#group.leads ? proposedReads : 0;
    for (let position = from; position < to; position += 1) {
      const read = present(reads[position], "each sink has a read");
      const { operation, arrival } = read;
      const reply = read.after < operations.length ? midEntryReply(read) : read.reply;
      // The batch lives until its last slice.
      read.reply = null;
      const sink = present(readSinks[position], "each read has a sink");
      const isForwarded = isOriginSink(sink);
      if (abandoned && !isForwarded) continue;
      if (position < orderedReads || hasLease) sink.resolve(this.#refreshed(operation, reply));
      else if (this.#group.leads) {
        const bytes = replyBytes(reply, PENDING_READ_BYTES_MAX);
        const nextIndex = arrival?.nextIndex ?? index + 1;
        this.pending.add({ operation, sink, sinceTick, reply, bytes, nextIndex }, arrival?.round);
      } else if (isForwarded) sink.refused(errors.NOT_LEADING);
      else sink.resolve(errors.READ_LOST);
    }
  }

  /** Fails the pending reads that arrived at or before `lateTick`. */
  expire(lateTick: number): void {
    for (const { sink } of this.pending.takeLate(lateTick)) {
      if (isOriginSink(sink)) sink.refused(errors.NO_LEADER_IN_TIME);
      else sink.resolve(errors.NO_LEADER_IN_TIME);
    }
  }

  /**
   * Adds a read to a batch in flight, unless a trial shows that it needs a new entry. The trial cannot
   * see a TTL that an unapplied entry sets. If that TTL has run out, the read returns the key with no time left.
   */
  #join(batch: Batch | null, operation: Operation, sink: ReplySink): void {
    if (
      batch === null ||
      batch.closedToReads ||
      // A script may reach its LOCK.CHECK only in the state after the batch.
      (MAY_RUN_SCRIPT.has(operation.kind) && this.#proposals.endsSessions) ||
      this.#readIfAffordable(operation, "trialRead") === undefined ||
      this.#needsEntry
    ) {
      this.#proposals.building().addRead(operation, sink);
      return;
    }
    const { time, paxos } = this.#group;
    const nowMs = time.nowMs();
    const arrival = { nowMs, wallMs: time.wallMs(nowMs), nextIndex: paxos.nextIndex, round: null };
    this.#arrivals.push(arrival);
    batch.addRead(operation, sink, arrival);
  }

  #resolve(reads: readonly PendingRead[]): void {
    for (const { operation, sink, reply } of reads) sink.resolve(this.#refreshed(operation, reply));
  }

  /** Repeats a lock request lookup just before replying, so that the remaining lease in the reply is current. */
  #refreshed(operation: Operation, reply: Reply): Reply {
    return this.#group.leads && upgrade(operation).kind === "lock-requests"
      ? this.#readState(operation, "read")
      : reply;
  }

  /** Returns undefined if the read must go through the log. While no entry can be stored, it never waits for a budget. */
  #readIfAffordable(operation: Operation, method: ReadMethod = "read"): Reply | undefined {
    if (this.#group.isApplying) return undefined;
    if (!isHeavy(operation)) return this.#readState(operation, method);
    const isOverBudget = this.#budget.isSpent || this.pending.isFull;
    if (isOverBudget && this.#group.diskRefusal === null) return undefined;
    this.#budget.start(operation);
    const reply = this.#readState(operation, method);
    this.#budget.charge(reply, this.#group.machine.takeSteps());
    return reply;
  }

  #readState(operation: Operation, method: ReadMethod): Reply {
    const { machine, time } = this.#group;
    const nowMs = time.nowMs();
    return machine[method](operation, { nowMs, wallMs: time.wallMs(nowMs) });
  }

  /**
   * True if the last read found a key whose TTL has run out. Such a read waits for an entry that deletes the key, so that
   * the key cannot reappear under the next leader. While no entry can be stored, reads still return the key.
   *
   * [L19] Every LOCK.CHECK also follows any pending end of a session, whose grace period counts from the entry's
   * timestamp and not from its commit.
   */
  get #needsEntry(): boolean {
    const { machine } = this.#group;
    if (machine.checkedHold && this.#proposals.endsSessions) return true;
    return machine.sawDue && this.#group.diskRefusal === null;
  }
}

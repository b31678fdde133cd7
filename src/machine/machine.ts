/**
 * The replicated state machine of one group. It applies log entries and answers reads.
 *
 * It is deterministic: the same entries produce the same replies, events and {@link Machine.digest} on every replica,
 * whether the replica applied the whole log or started from a checkpoint.
 *
 * An entry is **void** if its proposal builds on one that was not executed (see `entry.ts`). A void entry has no effect
 * and does not advance group time: its timestamp comes from a former leader and could shorten a newer leader's leases.
 *
 * Any other entry is applied in two steps:
 * 1. Up to `EXPIRED_PER_ENTRY_MAX` keys expire, earliest deadline first.
 * 2. The operations run in order, and waiters are served after each one. An operation first expires any overdue key
 *    that it touches, so only `DBSIZE` and `RANDOMKEY` can observe a backlog of expiries.
 */
import { assert } from "../base/assert.ts";
import type { Millis, NodeId, LogIndex, WallMillis } from "../base/ids.ts";
import { EXPIRED_PER_ENTRY_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { Checkpoints } from "./checkpoints.ts";
import type { Entry, OperationOrigin } from "./entry.ts";
import { NO_ORIGINS } from "./entry.ts";
import { SCRIPT_BODY_NEEDED } from "./error-replies.ts";
import type { EventDemand, GroupEvent } from "./events.ts";
import { Executor } from "./executor.ts";
import { FEATURE_LEVEL, FEATURES, levelRefusal } from "./feature-level.ts";
import { Inspector } from "./inspector.ts";
import type { Keyspace } from "./keyspace/keyspace.ts";
import { fenceVotes } from "./keyspace/redlock-votes.ts";
import { serveBlockedPops } from "./locks/pops/elements.ts";
import { expireDue } from "./locks/expiry.ts";
import { grantWaiters } from "./locks/grant-waiters.ts";
import type { StateOptions } from "./machine-state.ts";
import { MachineState } from "./machine-state.ts";
import type { Operation } from "./operation.ts";
import { isWrite } from "./operations/table.ts";
import type { MachineCommands, ScriptEngine } from "./script/port.ts";

export interface MachineOptions extends StateOptions {
  /** Overrides the highest supported feature level, for tests. */
  readonly featureLevel?: number;
  readonly scripts: ScriptEngine;
  readonly commands: MachineCommands;
}

/**
 * A read that a client pipelined between two writes of one entry. It is not part of the entry: only the replica that
 * replies to the client runs it.
 */
export interface PlacedRead {
  readonly operation: Operation;
  /** The number of the entry's operations that run before this read. */
  readonly after: number;
  /** Set by {@link Machine.apply}. */
  reply: Reply;
}

const NO_READS: readonly PlacedRead[] = [];

export class Machine {
  /** The highest feature level that this machine can apply. */
  readonly featureLevel: number;
  readonly inspect: Inspector;
  readonly checkpoints: Checkpoints;
  readonly #state: MachineState;
  readonly #keyspace: Keyspace;
  readonly #executor: Executor;
  readonly #expiredPerEntryMax: number;

  constructor(options: MachineOptions) {
    this.#state = new MachineState(options);
    this.#keyspace = this.#state.keyspace;
    this.#executor = new Executor(this.#state, options.scripts, options.commands);
    this.inspect = new Inspector(this.#state);
    this.checkpoints = new Checkpoints(this.#state);
    this.featureLevel = options.featureLevel ?? FEATURE_LEVEL;
    this.#expiredPerEntryMax = options.limits?.expiredPerEntryMax ?? EXPIRED_PER_ENTRY_MAX;
  }

  /** The group time of the last executed entry. */
  get nowMs(): Millis {
    return this.#state.nowMs;
  }

  get appliedIndex(): LogIndex {
    return this.#state.appliedIndex;
  }

  /** The feature level in force: the highest that any executed entry has carried. */
  get level(): number {
    return this.#keyspace.level;
  }

  /** The events of the last applied entry, including those of its membership change. */
  get events(): readonly GroupEvent[] {
    return this.#keyspace.events.list;
  }

  /** Selects the kinds of events to build. The machine keeps the reference, so later changes of `demand` apply. */
  buildEventsFor(demand: Readonly<EventDemand>): void {
    this.#keyspace.events.demand = demand;
  }

  /** Returns true if the entry would be skipped because its predecessor was not executed; see `entry.ts`. */
  isVoid({ proposal }: Entry): boolean {
    if (proposal === null || proposal.after === 0) return false;
    const last = this.#state.lastProposal;
    if (last?.number !== proposal.after) return true;
    return last.node !== proposal.node || last.boot !== proposal.boot;
  }

  /** Returns the entry for an empty log value, with which a new leader fills a gap. It does not advance the time. */
  gapEntry(): Entry {
    const { entryBytesMax } = this.inspect;
    const limit = this.level < FEATURES.keptStateBytesMax ? {} : { stateBytesMax: entryBytesMax };
    const empty = { operations: [], proposal: null, origins: NO_ORIGINS };
    return { level: 0, nowMs: this.nowMs, wallMs: 0, ...empty, ...limit };
  }

  /**
   * Applies the entry at log index `index`. Returns one reply per operation, or none if the entry is skipped (see
   * {@link isVoid}). Log indexes must increase but may have gaps. `reads` must be sorted by position, and empty
   * for a skipped entry.
   */
  apply(entry: Entry, index: LogIndex, reads: readonly PlacedRead[] = NO_READS): Reply[] {
    assert(!this.checkpoints.isRestoring, "a restore must be finished first");
    assert(index > this.#state.appliedIndex, "entries are applied in order, each once");
    const { events } = this.#keyspace;
    events.beginEntry(index);
    this.#state.appliedIndex = index;
    if (this.isVoid(entry)) {
      assert(reads.length === 0, "a void entry has no reads");
      return [];
    }
    this.#begin(entry);
    this.#keyspace.restoreState.expire();
    expireDue(this.#keyspace, this.#expiredPerEntryMax);
    this.#serveWaiters();
    const { operations, origins } = entry;
    const clients = this.level < FEATURES.clientIdentity ? undefined : entry.clients;
    const replies: Reply[] = [];
    let nextRead = 0;
    let nextOrigin = 0;
    for (const operation of operations) {
      if (nextRead < reads.length)
        nextRead = this.#runReads(reads, nextRead, entry, replies.length);
      const origin = nextOrigin < origins.length ? origins[nextOrigin] : undefined;
      const isForwarded = origin?.index === replies.length;
      events.beginOperation(replies.length, isForwarded ? origin : entry.proposal);
      if (clients !== undefined) this.#keyspace.client = clients[replies.length] ?? "";
      if (isForwarded) {
        nextOrigin += 1;
        replies.push(this.#executeOnce(operation, origin));
      } else {
        replies.push(this.#executor.execute(operation));
      }
      this.#keyspace.collections.settle();
      this.#keyspace.votes.settle();
      events.endOperation();
      this.#keyspace.client = "";
      this.#serveWaiters();
    }
    assert(nextOrigin === origins.length, "every origin is that of an operation");
    nextRead = this.#runReads(reads, nextRead, entry, replies.length);
    assert(nextRead === reads.length, "every read has a place in the entry");
    if (this.#keyspace.history.isOn) this.#keyspace.history.endEntry();
    return replies;
  }

  /**
   * Applies a membership change; call it right after the entry that made the change. A removed node's forwarded
   * operations are rejected from then on, and its stored replies are dropped. With placement, the cluster's node
   * list decides this instead [G3].
   */
  changeMembers(before: readonly NodeId[], now: readonly NodeId[]): void {
    if (this.inspect.clusterNodes.nodes.length > 0) return;
    const { replyWindows } = this.#state;
    for (const id of before) if (!now.includes(id)) replyWindows.retire(id);
    for (const id of now) if (!before.includes(id)) replyWindows.admit(id);
    // A change adds, removes or promotes one node, and a promotion changes no Redlock port.
    if (now.length !== before.length) fenceVotes(this.#keyspace, before.length, now.length);
  }

  /**
   * Answers a read from the applied state, at `context.nowMs` or the last entry's group time, whichever is later. A
   * read never expires a key: it shows an overdue key with 0 ms left, and sets {@link sawDue}.
   */
  read(
    operation: Operation,
    context: { readonly nowMs: Millis; readonly wallMs: WallMillis },
  ): Reply {
    assert(!isWrite(operation), "a write passes through the log");
    assert(!this.checkpoints.isRestoring, "a restore must be finished first");
    const nowMs = Math.max(context.nowMs, this.#state.nowMs);
    this.#keyspace.begin({ nowMs, wallMs: context.wallMs }, true);
    this.#keyspace.sawDue = false;
    return this.#executor.execute(operation);
  }

  /** True if the last {@link read} found an overdue key. */
  get sawDue(): boolean {
    return this.#keyspace.sawDue;
  }

  /**
   * Returns a hash of the replicated state, excluding the applied log index, as 16 hexadecimal digits. It reads every
   * key, so use it only in tests and tools.
   */
  digest(): string {
    return this.#state.digest();
  }

  /** Takes the time, the feature level, the memory limit and the Redlock quorum from an entry. */
  #begin(entry: Entry): void {
    const state = this.#state;
    assert(entry.nowMs >= state.nowMs, "group time never goes back");
    assert(Number.isSafeInteger(entry.nowMs), "stamps are whole milliseconds");
    state.nowMs = entry.nowMs;
    const levelBefore = this.level;
    if (entry.level > this.level) this.#raiseLevel(entry.level);
    if (entry.proposal !== null) state.lastProposal = entry.proposal;
    this.#keyspace.begin(entry, false);
    this.#keyspace.limits.setEntryBytesMax(entry.stateBytesMax);
    if (entry.redlockQuorum !== undefined) this.#keyspace.votes.setQuorum(entry.redlockQuorum);
    this.#executor.messages.beginEntry();
    if (levelBefore < FEATURES.lockView && this.level >= FEATURES.lockView) {
      this.#keyspace.collections.adoptAll();
    }
  }

  #raiseLevel(level: number): void {
    assert(level <= this.featureLevel, levelRefusal("an entry", level, this.featureLevel));
    this.#keyspace.level = level;
  }

  /** Executes a forwarded operation. A duplicate has no effect and gets the original reply. */
  #executeOnce(operation: Operation, origin: OperationOrigin): Reply {
    const { replyWindows } = this.#state;
    const known = replyWindows.answerOf(origin);
    if (known !== undefined) return known;
    const reply = this.#executor.execute(operation);
    if (reply !== SCRIPT_BODY_NEEDED || this.level >= FEATURES.keptNoScript) {
      replyWindows.keep(origin, reply);
    }
    return reply;
  }

  /** Repeats until nothing changes, because popping an element can free a key or push to another list. */
  #serveWaiters(): void {
    const keyspace = this.#keyspace;
    do {
      keyspace.collections.settle();
      keyspace.votes.settle();
      grantWaiters(keyspace);
    } while (serveBlockedPops(keyspace, this.#executor.commands) || !keyspace.votes.isSettled);
  }

  /**
   * Runs the pipelined reads that follow exactly `done` of the entry's operations, beginning with `reads[next]`.
   * Returns the index of the first read that it did not run.
   */
  #runReads(reads: readonly PlacedRead[], next: number, entry: Entry, done: number): number {
    const { events } = this.#keyspace;
    let index = next;
    for (let read = reads[index]; read !== undefined && read.after === done; read = reads[index]) {
      events.beginOperation(entry.operations.length + index, null);
      read.reply = this.read(read.operation, entry);
      events.endOperation();
      index += 1;
    }
    if (index > next) this.#keyspace.begin(entry, false);
    return index;
  }
}

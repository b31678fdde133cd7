/**
 * The replicated state of one lock group: entries of its log in, replies out.
 *
 * Deterministic: the same entries give the same replies and the same {@link Machine.digest}, on
 * every replica, whether it applied all of them or began from a checkpoint at any slot. What may
 * differ between replicas is said where it stands (counters of hits and expired keys).
 *
 * An entry whose predecessor is not the last one that was executed is **void**, see {@link Proposal}:
 * nothing of it happens, not even to group time. Its stamp is that of a leader whose successors have
 * gone on without it, so a lease that one of them granted would be cut short by it.
 *
 * When any other entry is applied, in this order:
 * 1. Up to `EXPIRED_PER_ENTRY_MAX` due keys go, earliest deadline first.
 * 2. The operations run in turn. A key one of them touches that is still due goes before: so no
 *    operation can tell that others are waiting to be taken away, except DBSIZE and RANDOMKEY. A
 *    forwarded one that was executed already does nothing and has the answer it had then.
 */
import { assert } from "../base/assert.ts";
import type { GroupId, Millis, NodeId, Slot, WallMillis } from "../base/ids.ts";
import {
  CHECKPOINT_LEFTOVERS_MAX,
  DATABASE_KEYS_MAX,
  EXPIRED_PER_ENTRY_MAX,
} from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { KeySlot } from "../base/key-slots.ts";
import { isError, OK } from "../base/reply.ts";
import { Digest } from "./digest.ts";
import type { Entry, OperationOrigin, ProposalName } from "./entry.ts";
import type { DocumentName } from "./documents.ts";
import {
  MOVED,
  SCRIPT_BODY_NEEDED,
  scriptRolledBack,
  TOO_MANY_SCRIPTS,
  TOO_MUCH_WORK,
  WHOLE_KEYSPACE,
} from "./error-replies.ts";
import type { EventDemand, GroupEvent } from "./events.ts";
import { FEATURE_LEVEL, FEATURES, levelRefusal } from "./feature-level.ts";
import type { Database } from "./keyspace/database.ts";
import { Keyspace } from "./keyspace/keyspace.ts";
import { fenceVotes } from "./keyspace/redlock-votes.ts";
import { upgrade } from "./legacy/json-commands.ts";
import { strandedHolds } from "./legacy/provisional-holds.ts";
import { handOutElements } from "./locks/elements.ts";
import { expireDue } from "./locks/expiry.ts";
import type { SessionView } from "./locks/lock-views.ts";
import { LockRestore } from "./locks/lock-restore.ts";
import type { OwnerVisitor, WaiterVisitor } from "./locks/wait-parties.ts";
import { visitFronts, visitWaiting } from "./locks/wait-parties.ts";
import { digestLocks, markOfRecord, toRecordRow } from "./locks/lock-rows.ts";
import { grantWaiters } from "./locks/grant-waiters.ts";
import { slotOfTicket } from "./locks/tickets.ts";
import { isAsExpected, isMisrouted } from "./moves/guard.ts";
import {
  applyOperation,
  databaseOf,
  isOverAllKeys,
  isWrite,
  reportRead,
} from "./operations/table.ts";
import type { Ownership } from "./moves/ownership.ts";
import { isTenantDatabase } from "./namespace.ts";
import type {
  EvalOperation,
  Operation,
  ScriptLoadOperation,
  TransactionOperation,
} from "./operation.ts";
import { MessageBudget } from "./message-budget.ts";
import type { OperationHost } from "./operations/definition.ts";
import type { ReplyWindowLimits } from "./reply-window.ts";
import { ReplyWindows } from "./reply-window.ts";
import { escapeScriptReply } from "./result-encoding.ts";
import { scriptNeeds } from "./results.ts";
import { RowLedger } from "./row-ledger.ts";
import { RunningScript } from "./running-script.ts";
import { COMMON, ScriptCache } from "./script-cache.ts";
import type { MachineCommands, ScriptEngine, ScriptOutcome } from "./script/port.ts";
import type { Checkpoint, MachineMeta, StateRow } from "./state.ts";
import { groupStateBytesMax } from "./state-bytes.ts";
import { executeTransaction } from "./transaction.ts";
import { payerOf, TenantWork } from "./tenant-work.ts";
import type { TenantRecord } from "./tenants.ts";
import { findTenant, tenantNames } from "./tenants.ts";
import type { UserRecord } from "./users.ts";
import { findUser, userNames } from "./users.ts";

export { SCRIPT_BODY_NEEDED } from "./error-replies.ts";

export interface MachineOptions {
  /** The highest feature level that the node knows, if it is not that of this build: for tests. */
  readonly featureLevel?: number;
  /** How often these keys changed group: the upper 16 bits of their tokens. 0 for a first group. */
  readonly tokenEpoch?: number;
  readonly scripts: ScriptEngine;
  readonly commands: MachineCommands;
  /** Which group it is, and how many the cluster was founded with: that says which slots it owns at first. Left out: the only one. */
  readonly group?: GroupId;
  readonly groups?: number;
  /**
   * The most that all keys and values of the group may take, see `groupStateBytesMax`; entries may name less.
   * Replicas of a group must have the same. Left out: as much as a group that is alone.
   */
  readonly stateBytesMax?: number;
  /** Smaller bounds, for tests. Replicas of a group must have the same. */
  readonly limits?: {
    readonly expiredPerEntryMax?: number;
    readonly databaseKeysMax?: number;
    readonly replyWindow?: ReplyWindowLimits;
  };
}

/**
 * A read that its client sent between two writes of one entry. It is not part of the entry: only the
 * replica that answers the client runs it, and it changes nothing.
 */
export interface PlacedRead {
  readonly operation: Operation;
  /** How many operations of the entry come before it. */
  readonly after: number;
  /** Filled in by {@link Machine.apply}. */
  reply: Reply;
}

const NO_READS: readonly PlacedRead[] = [];

/** Figures of a database for INFO keyspace. */
export interface DatabaseCounts {
  readonly keys: number;
  readonly withDeadline: number;
  /** The sum of their deadlines, points of group time: less the time now, their mean is avg_ttl. */
  readonly deadlineSumMs: Millis;
  /** Bytes that the keys and their values count. */
  readonly bytes: number;
  /** Requests that wait for a lock or an element. */
  readonly waiters: number;
}

export class Machine {
  /** The highest feature level that it can apply. */
  readonly featureLevel: number;
  readonly #rows = new RowLedger();
  readonly #keyspace: Keyspace;
  readonly #messages = new MessageBudget();
  /** The state that scripts have their effects on. */
  readonly #effects: { readonly keyspace: Keyspace; readonly messages: MessageBudget };
  readonly #scripts: ScriptCache;
  /**
   * By SHA-1, the new scripts of the running transaction; null outside of one that can be rolled back. They enter the
   * cache when it has ended, because the undo journal does not cover the cache.
   */
  #newScripts: Map<string, { readonly db: number; readonly body: string }> | null = null;
  readonly #tenantWork: TenantWork;
  readonly #replyWindows: ReplyWindows;
  readonly #engine: ScriptEngine;
  readonly #host: OperationHost;
  #nowMs: Millis = 0;
  #appliedSlot: Slot = 0;
  /** The newest proposal that was executed. */
  #lastProposal: ProposalName | null = null;
  /** The checkpoint's metadata with which the restore under way began. */
  #restoring: MachineMeta | null = null;
  #lockRestore: LockRestore | null = null;
  readonly #expiredPerEntryMax: number;

  constructor(options: MachineOptions) {
    const { tokenEpoch = 0, commands, group = 0, groups = 1, limits = {} } = options;
    const { databaseKeysMax = DATABASE_KEYS_MAX } = limits;
    const { stateBytesMax = groupStateBytesMax(1) } = options;
    this.#keyspace = new Keyspace(this.#rows, {
      tokenEpoch,
      databaseKeysMax,
      stateBytesMax,
      group,
      groups,
    });
    // All nodes knew of moves when such a group was founded, and it has to take slots while one of them is away.
    if (group >= groups) this.#keyspace.level = FEATURES.moves;
    this.#effects = { keyspace: this.#keyspace, messages: this.#messages };
    this.#scripts = new ScriptCache(this.#rows);
    this.#tenantWork = new TenantWork(this.#keyspace);
    this.#replyWindows = new ReplyWindows(this.#rows, limits.replyWindow);
    this.featureLevel = options.featureLevel ?? FEATURE_LEVEL;
    this.#engine = options.scripts;
    this.#host = {
      commands,
      evaluate: (operation) => this.#evaluate(operation, this.level >= FEATURES.moves),
      loadScript: (operation) => this.#load(operation),
      hasScript: (sha) => this.hasScript(sha),
      flushScripts: () => {
        this.#scripts.flush();
        return OK;
      },
      runTransaction: (operation) => this.#executeTransaction(operation),
    };
    this.#expiredPerEntryMax = limits.expiredPerEntryMax ?? EXPIRED_PER_ENTRY_MAX;
  }

  /** The last applied stamp of group time. */
  get nowMs(): Millis {
    return this.#nowMs;
  }

  get appliedSlot(): Slot {
    return this.#appliedSlot;
  }

  /** The feature level that entries are applied by. */
  get level(): number {
    return this.#keyspace.level;
  }

  /** Keys that expired here since this replica started; differs between replicas. */
  get expiredKeys(): number {
    return this.#keyspace.expired;
  }

  /** Reads that found their key here since this replica started; differs between replicas. */
  get keyspaceHits(): number {
    return this.#keyspace.hits;
  }

  /** Reads that found no key here since this replica started; differs between replicas. */
  get keyspaceMisses(): number {
    return this.#keyspace.misses;
  }

  /** The most that all keys and values may take where an entry names no less. */
  get stateBytesMax(): number {
    return this.#keyspace.limits.stateBytesMax;
  }

  /** The most that all keys and values may take as the last entry says, whose leader knew the nodes' memory. */
  get entryBytesMax(): number {
    return this.#keyspace.limits.entryBytesMax;
  }

  /** The bytes of all keys and values, as they count for the bound. */
  get stateBytes(): number {
    return this.#keyspace.stateBytes;
  }

  /** How many requests wait for a lock. */
  get waiterCount(): number {
    return this.#keyspace.locks.waiters.rows.size;
  }

  /** The last look for deadlocks that came to this group, see `LockLookOperation`. */
  get deadlockLook(): number {
    return this.#keyspace.locks.deadlockLook;
  }

  /** Owners in front at the locks that others wait for, see `wait-parties.ts`. */
  visitFronts(visit: OwnerVisitor): void {
    visitFronts(this.#keyspace.locks, visit);
  }

  /** Owners that wait, see `wait-parties.ts`. */
  visitWaiting(visit: WaiterVisitor): void {
    visitWaiting(this.#keyspace.locks, visit);
  }

  /** To how many sessions something here belongs. */
  get sessionCount(): number {
    return this.#keyspace.locks.sessions.rows.size;
  }

  /** How many tickets are granted or kept; those that are pending count as waiters. */
  get ticketCount(): number {
    return this.#keyspace.locks.tickets.byNumber.size;
  }

  /** How many answers of forwarded operations are kept. */
  get keptReplies(): number {
    return this.#replyWindows.size;
  }

  /** The record of a user, which never changes: another one takes its place. */
  user(name: string): UserRecord | null {
    return findUser(this.#keyspace, name);
  }

  /** The names of all users that somebody has set, sorted. */
  userNames(): readonly string[] {
    return userNames(this.#keyspace);
  }

  /** The record of a tenant, which never changes: another one takes its place. */
  tenant(name: string): TenantRecord | null {
    return findTenant(this.#keyspace, name);
  }

  tenantNames(): readonly string[] {
    return tenantNames(this.#keyspace);
  }

  /** How many scripts are kept. */
  get scriptCount(): number {
    return this.#scripts.size;
  }

  /** True when the entry, were it the next to be applied, would do nothing: others took its turn. */
  isVoid({ proposal }: Entry): boolean {
    if (proposal === null || proposal.after === 0) return false;
    const last = this.#lastProposal;
    if (last?.number !== proposal.after) return true;
    return last.node !== proposal.node || last.boot !== proposal.boot;
  }

  /**
   * Applies the entry of a slot and returns one reply per operation, none of a void entry. Slots
   * ascend; those that carry no entry may be left out. `reads`, in order of their places, run between
   * the operations; a void entry has none.
   */
  apply(entry: Entry, slot: Slot, reads: readonly PlacedRead[] = NO_READS): Reply[] {
    assert(this.#restoring === null, "a restore must be finished first");
    assert(slot > this.#appliedSlot, "slots are applied in order, each once");
    const { events } = this.#keyspace;
    events.beginEntry(slot);
    this.#messages.beginEntry();
    if (this.isVoid(entry)) {
      assert(reads.length === 0, "nothing is read at a place in a void entry");
      this.#appliedSlot = slot;
      return [];
    }
    assert(entry.nowMs >= this.#nowMs, "group time never goes back");
    assert(Number.isSafeInteger(entry.nowMs), "stamps are whole milliseconds");
    this.#appliedSlot = slot;
    this.#nowMs = entry.nowMs;
    if (entry.level > this.level) this.#raiseLevel(entry.level);
    if (entry.proposal !== null) this.#lastProposal = entry.proposal;
    this.#keyspace.begin(entry, false);
    this.#keyspace.limits.setEntryBytesMax(entry.stateBytesMax);
    expireDue(this.#keyspace, this.#expiredPerEntryMax);
    this.#serveWaiters();
    const { operations, origins } = entry;
    const replies: Reply[] = [];
    let nextRead = 0;
    let nextOrigin = 0;
    for (const operation of operations) {
      if (nextRead < reads.length)
        nextRead = this.#runReads(reads, nextRead, entry, replies.length);
      const origin = nextOrigin < origins.length ? origins[nextOrigin] : undefined;
      const isForwarded = origin?.index === replies.length;
      events.beginOperation(replies.length, isForwarded ? origin : entry.proposal);
      if (isForwarded) {
        nextOrigin += 1;
        replies.push(this.#executeOnce(operation, origin));
      } else {
        replies.push(this.#executeIfOwned(operation));
      }
      events.endOperation();
      this.#serveWaiters();
    }
    assert(nextOrigin === origins.length, "every origin is that of an operation");
    nextRead = this.#runReads(reads, nextRead, entry, replies.length);
    assert(nextRead === reads.length, "every read has a place in the entry");
    return replies;
  }

  /** Waiters are served until nothing changes: a taken element may free a key, and a moved one feed another. */
  #serveWaiters(): void {
    do grantWaiters(this.#keyspace);
    while (handOutElements(this.#keyspace, this.#host.commands));
  }

  /** Runs the reads placed after `done` operations; returns the index of the next one. */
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

  /**
   * Answers a read operation from applied state, at a group time that may be later than the last
   * applied one (never earlier: an earlier one is taken for it). Changes nothing: a key that is due
   * is still there, with 0 ms left, until an entry has expired it. {@link sawDue} then tells.
   */
  read(
    operation: Operation,
    context: { readonly nowMs: Millis; readonly wallMs: WallMillis },
  ): Reply {
    assert(!isWrite(operation), "a write passes through the log");
    assert(this.#restoring === null, "a restore must be finished first");
    const nowMs = Math.max(context.nowMs, this.#nowMs);
    this.#keyspace.begin({ nowMs, wallMs: context.wallMs }, true);
    this.#keyspace.sawDue = false;
    return this.#executeIfOwned(operation);
  }

  /** True when the last {@link read} has shown a key that is due. */
  get sawDue(): boolean {
    return this.#keyspace.sawDue;
  }

  /**
   * The earliest deadline, or null. Its key is due when group time is *later* than this, so an entry
   * stamped at this + 1 or later takes it away. May be in the past while a flood of keys expires.
   */
  nextDeadlineMs(): Millis | null {
    return this.#keyspace.nextDeadlineMs();
  }

  // --- locks, for the node of this replica ---

  /** The events of the last applied entry, including those of its membership change. */
  get events(): readonly GroupEvent[] {
    return this.#keyspace.events.list;
  }

  /** Selects the kinds of events to build. The machine reads `demand` anew for each event. */
  buildEventsFor(demand: Readonly<EventDemand>): void {
    this.#keyspace.events.demand = demand;
  }

  /** True when something here belongs to a session of a node. */
  hasSessionsOf(node: NodeId): boolean {
    for (const session of this.sessionViews()) if (session.node === node) return true;
    return false;
  }

  /**
   * The sessions to which something here belongs; once more for each grant that was left behind at another
   * node, and ends with that.
   */
  sessionViews(): Iterable<SessionView> {
    const views: SessionView[] = [];
    this.#keyspace.locks.sessions.rows.visitAfter(0, (session) => {
      for (const { node, boot } of [session, ...strandedHolds(session)]) {
        views.push({ session: session.session, node, boot, endsMs: session.deadlineMs });
      }
      return true;
    });
    return views;
  }

  /**
   * A node has left the group, as of an entry of the log: its answers go, and what it sent that comes
   * late is not executed.
   */
  retireOrigin(node: NodeId): void {
    this.#replyWindows.retire(node);
  }

  /** A node has joined the group, as of an entry of the log, perhaps again. */
  admitOrigin(node: NodeId): void {
    this.#replyWindows.admit(node);
  }

  /** Applies a membership change. Call it right after the log entry that made the change. */
  changeMembers(before: readonly NodeId[], now: readonly NodeId[]): void {
    for (const id of before) if (!now.includes(id)) this.retireOrigin(id);
    for (const id of now) if (!before.includes(id)) this.admitOrigin(id);
    // A change adds, removes or promotes one node, and a promotion changes no Redlock port.
    if (now.length !== before.length) fenceVotes(this.#keyspace, before.length, now.length);
  }

  /** True when the group has the script, so that an EVAL need not carry its body. */
  hasScript(sha: string): boolean {
    return this.#scripts.body(sha) !== null;
  }

  /** The SHA-1s of all scripts the group has. */
  scriptShas(): Iterable<string> {
    return this.#scripts.shas();
  }

  scriptBody(sha: string): string | null {
    return this.#scripts.body(sha);
  }

  /** How many keys a database has; due keys count until they are gone. */
  counts(db: number): DatabaseCounts {
    const { size, withDeadline, deadlineSumMs, bytes } = this.#keyspace.database(db);
    const waiters = this.#keyspace.waitersIn(db);
    return { keys: size, withDeadline, deadlineSumMs, bytes, waiters };
  }

  /** The keys of a database by hash slot, for the Cluster port. */
  keysBySlot(db: number): Pick<Database, "countsIn" | "keyIn"> {
    return this.#keyspace.database(db);
  }

  // --- moves, for the node of this replica ---

  get ownership(): Ownership {
    return this.#keyspace.ownership;
  }

  /** Empty for one that was never written. */
  document(name: DocumentName): string {
    return this.#keyspace.documents.get(name);
  }

  /** The version that LOCK.WATCH shows of the applied state. */
  get lockVersion(): number {
    return this.#appliedSlot + this.ownership.facts.versionBase;
  }

  /** The key slot of a ticket that is here, or null. */
  slotOfTicket(id: number): KeySlot | null {
    return slotOfTicket(this.#keyspace, id);
  }

  /** The ids of the first `count` keys of a database after row `cursor`, and of as many locks that have a row. */
  rowsAfter(db: number, cursor: number, count: number): number[] {
    const ids: number[] = [];
    for (const rows of [this.#keyspace.database(db).rows, this.#keyspace.locks.records.of(db)]) {
      const end = ids.length + count;
      rows.visitAfter(cursor, ({ row }) => ids.push(row) < end);
    }
    return ids;
  }

  /** See `Keyspace.indexSlots`. */
  indexSlots(limit: number): number {
    return this.#keyspace.indexSlots(limit);
  }

  // --- checkpoints ---

  /**
   * How many rows {@link takeCheckpoint} would hand out. Counts what one checkpoint takes of the
   * rows left over by flushes, so that this comes back to 0 when all is written.
   */
  dirtyRows(): number {
    return (
      this.#keyspace.dirtySize +
      this.#keyspace.locks.ledger.dirtySize +
      this.#scripts.dirtySize +
      this.#keyspace.documents.dirtySize +
      this.#replyWindows.dirtySize +
      this.#rows.removedSize +
      Math.min(this.#keyspace.leftoversSize, CHECKPOINT_LEFTOVERS_MAX)
    );
  }

  /** How many of them are removed, those left over by flushes not counted. */
  removedRows(): number {
    return this.#rows.removedSize;
  }

  /**
   * Changes since the last checkpoint, ordered by row id. `leftoversMax` bounds the rows of flushed databases in
   * `removed`, which may come later; all else must be in one checkpoint, to be the state at {@link appliedSlot}.
   */
  takeCheckpoint(leftoversMax: number = CHECKPOINT_LEFTOVERS_MAX): Checkpoint {
    assert(this.#restoring === null, "a restore must be finished first");
    const changed: StateRow[] = this.#keyspace.takeChanged(leftoversMax);
    for (const script of this.#scripts.takeChanged()) changed.push(script);
    for (const document of this.#keyspace.documents.takeChanged()) changed.push(document);
    for (const window of this.#replyWindows.takeChanged()) changed.push(window);
    for (const record of this.#keyspace.locks.ledger.takeDirty()) {
      const mark = markOfRecord(record);
      this.#rows.store(record.storedMark, mark);
      record.storedMark = mark;
      changed.push(toRecordRow(record));
    }
    const removed = this.#rows.takeRemoved();
    changed.sort((a, b) => a.row - b.row);
    removed.sort((a, b) => a - b);
    return { meta: this.#meta(), changed, removed };
  }

  /** Begins a restore into a new machine; then every row, then {@link finishRestore}. */
  restoreMeta(meta: MachineMeta): void {
    assert(this.#appliedSlot === 0 && this.#restoring === null, "only a new machine is restored");
    this.#restoring = meta;
    this.#nowMs = meta.nowMs;
    this.#lastProposal = meta.lastProposal;
    this.#rows.next = meta.nextRow;
    this.#keyspace.restoreMeta(meta);
    this.#scripts.restoreFlushedBelow(meta.scriptsFlushedBelow);
    this.#tenantWork.restore(meta.tenantDebts ?? []);
    this.#keyspace.locks.restoreDeadlocks(meta.deadlocks);
    this.#keyspace.locks.deadlockLook = meta.deadlockLook;
    this.#lockRestore = new LockRestore(this.#keyspace, this.#rows);
  }

  /**
   * Takes one stored row; rows come in ascending order of row id. Returns false for a row that does
   * not belong to those before it: the storage is damaged, and the machine cannot be used.
   */
  restoreRow(row: StateRow): boolean {
    assert(this.#restoring !== null, "the meta record comes first");
    if (row.row >= this.#rows.next) return false;
    switch (row.kind) {
      case "string":
      case "content":
        return this.#keyspace.restoreRow(row);
      case "script":
      case "tenant-script":
        return this.#scripts.restoreRow(row);
      case "reply-window":
        return this.#replyWindows.restoreRow(row);
      case "document":
        return this.#keyspace.documents.restoreRow(row);
      case "lock":
      case "holder":
      case "waiter":
      case "moved-waiter":
      case "element-waiter":
      case "element-answer":
      case "session":
      case "lost-session":
      case "ticket":
        assert(this.#lockRestore !== null, "the meta record comes first");
        return this.#lockRestore.take(row);
    }
  }

  /**
   * Ends a restore; entries go on after `appliedSlot`. Returns what is wrong with the rows, or null
   * when they are those that the checkpoint was written with.
   */
  finishRestore(appliedSlot: Slot): string | null {
    const meta = this.#restoring;
    assert(meta !== null, "the meta record comes first");
    this.#restoring = null;
    this.#appliedSlot = appliedSlot;
    this.#keyspace.events.index = appliedSlot;
    this.ownership.restored();
    if (meta.stateBytesMax > 0) this.#keyspace.limits.setEntryBytesMax(meta.stateBytesMax);
    const { storedRows, storedDigest } = this.#rows;
    if (storedRows !== meta.storedRows) {
      return `${meta.storedRows} rows were written, ${storedRows} are there`;
    }
    if (storedDigest !== meta.storedDigest) return "some rows are not those that were written";
    const fault = this.#lockRestore?.finish() ?? null;
    this.#lockRestore = null;
    return fault;
  }

  /**
   * 16 hexadecimal digits over the whole replicated state except the applied slot, equal on replicas
   * that applied the same entries. Reads every key: for checkers, not for serving.
   */
  digest(): string {
    const digest = new Digest();
    digest.addNumber(this.#nowMs);
    digest.addNumber(this.#rows.next);
    digest.addNumber(this.#lastProposal?.node ?? 0);
    digest.addNumber(this.#lastProposal?.boot ?? 0);
    digest.addNumber(this.#lastProposal?.number ?? 0);
    // At level 0 the digest is that of 7fc2ca5.
    if (this.level > 0) digest.addNumber(this.level);
    this.#keyspace.digest(digest);
    digestLocks(digest, this.#keyspace.locks);
    this.#scripts.digest(digest);
    this.#tenantWork.digest(digest);
    this.#replyWindows.digest(digest);
    this.#keyspace.documents.digest(digest);
    return digest.toString();
  }

  #raiseLevel(level: number): void {
    assert(level <= this.featureLevel, levelRefusal("an entry", level, this.featureLevel));
    this.#keyspace.level = level;
  }

  #meta(): MachineMeta {
    const last = this.#lastProposal;
    const tenantDebts = this.#tenantWork.debts;
    return {
      level: this.level,
      nowMs: this.#nowMs,
      nextRow: this.#rows.next,
      tokenEpoch: this.#keyspace.tokenEpoch,
      tokenCounter: this.#keyspace.tokenCounter,
      lastProposal: last && { node: last.node, boot: last.boot, number: last.number },
      flushedBelow: [...this.#keyspace.flushedBelow],
      scriptsFlushedBelow: this.#scripts.flushedBelow,
      stateBytesMax: this.level < FEATURES.keptStateBytesMax ? 0 : this.entryBytesMax,
      ...(tenantDebts.length === 0 ? {} : { tenantDebts }),
      deadlocks: this.#keyspace.locks.deadlocks,
      deadlockLook: this.#keyspace.locks.deadlockLook,
      storedRows: this.#rows.storedRows,
      storedDigest: this.#rows.storedDigest,
    };
  }

  /** Executes an operation as a node has sent it, unless it has come to the wrong group [M2]. */
  #executeIfOwned(sent: Operation): Reply {
    const { ownership, reading } = this.#keyspace;
    // Only this node runs a read, so the group's level does not restrict it.
    const operation = upgrade(sent, reading ? FEATURE_LEVEL : this.level);
    if (operation.kind === "guard") {
      if (!isAsExpected(ownership, operation.expected)) return MOVED;
      return this.#executeMetered(operation.operation, sent);
    }
    if (!ownership.hasMoved) return this.#executeMetered(operation);
    if (isMisrouted(ownership, operation)) return MOVED;
    const reply = this.#executeMetered(operation);
    // The session lives on here at once; its node has to make sure that no packet has kept some of it away.
    if (operation.kind === "lock-session-attach") return MOVED;
    const isTicket = operation.kind === "lock-acquire" && operation.async;
    return isTicket && typeof reply === "number" ? this.#keyspace.shownTicket(reply) : reply;
  }

  #executeMetered(operation: Operation, sent = operation): Reply {
    const payer = payerOf(operation);
    if (payer === null) return this.#execute(operation);
    return this.#tenantWork.run(payer, { operation, sent }, () => this.#execute(operation));
  }

  /** A transaction has no effect if a limit rejects one of its commands. */
  #executeTransaction(transaction: TransactionOperation): Reply {
    const run = (): Reply =>
      executeTransaction(this.#keyspace, transaction, (part) => this.#executePart(part));
    if (this.#keyspace.reading || this.level < FEATURES.limitRollback) return run();
    const newScripts = new Map<string, { readonly db: number; readonly body: string }>();
    this.#newScripts = newScripts;
    this.#beginUndo(transaction);
    const reply = run();
    this.#keepOrUndo({ kind: isError(reply) ? "aborted" : "done", reply });
    this.#newScripts = null;
    for (const [sha, { db, body }] of newScripts) this.#keepScript(db, sha, body);
    return reply;
  }

  /** A transaction is not run again, so a part that needs keys of another group is rejected. */
  #executePart(part: Operation): Reply {
    const { ownership } = this.#keyspace;
    if (ownership.hasMoved && isOverAllKeys(part) && ownership.partOf(databaseOf(part)) < 1) {
      return WHOLE_KEYSPACE;
    }
    if (part.kind !== "eval") return this.#execute(part);
    reportRead(this.#keyspace, part);
    return this.#evaluate(part, false);
  }

  #execute(operation: Operation): Reply {
    reportRead(this.#keyspace, operation);
    return applyOperation(this.#keyspace, operation, this.#host);
  }

  /** Executes a forwarded operation unless a copy of it was before. */
  #executeOnce(operation: Operation, origin: OperationOrigin): Reply {
    const known = this.#replyWindows.answerOf(origin);
    if (known !== undefined) return known;
    const reply = this.#executeIfOwned(operation);
    if (reply !== SCRIPT_BODY_NEEDED || this.level >= FEATURES.keptNoScript)
      this.#replyWindows.keep(origin, reply);
    return reply;
  }

  #load({ sha, body, tenant = COMMON }: ScriptLoadOperation): Reply {
    const error = this.hasScript(sha) ? null : this.#engine.compile(sha, body, this.level);
    if (error !== null) return error;
    return this.#scripts.addLoaded(sha, body, tenant) ? sha : TOO_MANY_SCRIPTS;
  }

  /** Caches a script that EVAL brought. */
  #keepScript(db: number, sha: string, body: string): void {
    const isOwn = isTenantDatabase(db) && this.level >= FEATURES.tenantScripts;
    if (this.#newScripts === null) this.#scripts.addEvaluated(sha, body, isOwn ? db : COMMON);
    else this.#newScripts.set(sha, { db, body });
  }

  /** `mayRerun`: its node runs a script again that has touched a key of another group, when that key is here. */
  #evaluate(operation: EvalOperation, mayRerun: boolean): Reply {
    const { sha, keys, args, readOnly } = operation;
    let body = this.#scripts.body(sha) ?? this.#newScripts?.get(sha)?.body ?? null;
    if (body === null) {
      if (operation.body === null) return SCRIPT_BODY_NEEDED;
      const error = this.#engine.compile(sha, operation.body, this.level);
      if (error !== null) return error;
      body = operation.body;
      if (!this.#keyspace.reading) this.#keepScript(operation.db, sha, body);
    }
    const host = new RunningScript(this.#effects, this.#host, operation);
    const run = { sha, body, keys, args, readOnly, level: this.level };
    const keyspace = this.#keyspace;
    const { reading } = keyspace;
    // Inside a transaction, an aborted script is rolled back together with the transaction.
    const ownsJournal = !reading && this.#newScripts === null;
    if (ownsJournal) this.#beginUndo(operation);
    if (!reading) this.#messages.beginScript();
    keyspace.inScript = !reading;
    let outcome = this.#engine.run(run, host);
    keyspace.inScript = false;
    // The script has paid for what its commands have scanned.
    keyspace.scanned = 0;
    if (keyspace.work.isCutShort) outcome = { kind: "aborted", reply: TOO_MUCH_WORK };
    else if (host.limitError !== null && !readOnly && this.level >= FEATURES.limitRollback) {
      outcome = { kind: "aborted", reply: scriptRolledBack(host.limitError) };
    }
    if (mayRerun || operation.confinedTo !== undefined) {
      outcome = withoutForeignKeys(outcome, host.foreignSlot);
    }
    if (reading) return outcome.reply;
    const { error } = this.#messages;
    if (error !== null) outcome = { kind: "aborted", reply: error };
    return ownsJournal ? this.#keepOrUndo(outcome) : outcome.reply;
  }

  #beginUndo(operation: EvalOperation | TransactionOperation): void {
    this.#keyspace.beginUndo(payerOf(operation));
    this.#messages.beginUndo();
  }

  /** A script that broke a bound never happened; one that failed in itself did as far as it came. */
  #keepOrUndo(outcome: ScriptOutcome): Reply {
    if (outcome.kind === "aborted") {
      this.#keyspace.undo();
      this.#messages.undo();
    } else {
      this.#keyspace.keep();
    }
    return outcome.reply;
  }
}

/** No script may answer by itself as if it had not run: its node would run it again [M3]. */
function withoutForeignKeys(outcome: ScriptOutcome, foreignSlot: KeySlot | null): ScriptOutcome {
  if (foreignSlot !== null) return { kind: "aborted", reply: scriptNeeds(foreignSlot) };
  const reply = escapeScriptReply(outcome.reply);
  return reply === outcome.reply ? outcome : { ...outcome, reply };
}

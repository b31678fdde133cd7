/**
 * The in-memory Paxos log of one group: the entries that this node has accepted or knows to be chosen.
 *
 *        cut        applied        chosen                    last
 *     ───┤·············│··············│   ▫  ▪     ▫  ▫  ▪     │
 *
 * Entries up to `cut` were truncated after a checkpoint. All entries up to `chosen` are chosen, with no gaps.
 * Later entries are missing, accepted (▫) or chosen out of order (▪).
 */
import { assert, present } from "../base/assert.ts";
import { sameBytes } from "../base/encoding/bytes.ts";
import { ByteQueue } from "../base/collections/byte-queue.ts";
import type { Ballot, LogIndex } from "../base/ids.ts";
import { EntryTable } from "./entry-table.ts";
import { decodeMembers, isMembersValue } from "./members.ts";
import type { Member, VoterSet } from "./membership.ts";
import type { Outbox } from "./outbox.ts";
import type { AcceptedEntry, Recovered } from "./records.ts";
import { NO_OP } from "./records.ts";

/** The newest applied entries keep their buffers, because the leader may still relay them to a follower. */
const UNARCHIVED_ENTRIES = 8;

/**
 * A larger entry is archived as soon as it is applied. Applying a few such entries fills the young generation twice,
 * after which only a full garbage collection could free their buffers.
 */
const UNARCHIVED_ENTRY_BYTES_MAX = 32 * 1024;

/** The accepted ballot and value at one log index. The ballot never decreases [P2]. */
export class LogEntry {
  readonly index: LogIndex;
  ballot: Ballot;
  chosen = false;
  /** The disk write that stores this ballot and value, or 0 if they were recovered from the disk. */
  mark = 0;
  /** The voters that have accepted the entry. Used only by the leader of `ballot`. */
  votes: VoterSet = 0;
  /** The tick in which the entry was last sent. Used only by the leader of `ballot`. */
  sentTick = 0;
  /** The heartbeat round after which the leader first sent the entry, and how often it has sent it again. */
  sentRound = 0;
  resends = 0;
  #value: Uint8Array | ByteQueue;
  /** The offset and length of the value once it is archived. */
  #position = 0;
  #length = 0;

  constructor(index: LogIndex, ballot: Ballot, value: Uint8Array) {
    this.index = index;
    this.ballot = ballot;
    this.#value = value;
  }

  /** Each read of an archived value makes a copy. */
  get value(): Uint8Array {
    const value = this.#value;
    return value instanceof ByteQueue ? value.read(this.#position, this.#length) : value;
  }

  set value(value: Uint8Array) {
    this.#value = value;
  }

  get archivePosition(): number {
    return this.#position;
  }

  moveTo(archive: ByteQueue): void {
    const { value } = this;
    this.#position = archive.append(value);
    this.#length = value.length;
    this.#value = archive;
  }
}

/** Called when a membership change is committed, before any later entry is committed. */
export type MembersCommitted = (index: LogIndex, members: readonly Member[]) => void;

export class Log {
  readonly #entries: EntryTable<LogEntry>;
  readonly #outbox: Outbox;
  readonly #onMembers: MembersCommitted;
  /** The values of the entries after `cut` up to `#archived`, which are kept for lagging peers. */
  readonly #archive = new ByteQueue();
  #archived: LogIndex;
  #cut: LogIndex;
  #applied: LogIndex;
  #chosen: LogIndex;
  #last: LogIndex;

  constructor(recovered: Recovered, outbox: Outbox, onMembers: MembersCommitted) {
    this.#entries = new EntryTable(recovered.appliedIndex);
    this.#outbox = outbox;
    this.#onMembers = onMembers;
    this.#archived = recovered.appliedIndex;
    this.#cut = recovered.appliedIndex;
    this.#applied = recovered.appliedIndex;
    this.#chosen = recovered.appliedIndex;
    this.#last = recovered.appliedIndex;
    for (const { index, ballot, value } of recovered.accepted) {
      // An accepted value that the checkpoint covers may differ from the chosen one, so it is ignored.
      if (index > this.#cut) this.#put(index, ballot, value);
    }
  }

  /** The last log index that was removed by truncation. */
  get cut(): LogIndex {
    return this.#cut;
  }

  /** The last log index that the replica has applied. */
  get applied(): LogIndex {
    return this.#applied;
  }

  /** The commit index: all entries up to this one are chosen and have been emitted as commits. */
  get chosen(): LogIndex {
    return this.#chosen;
  }

  /** The highest log index with an accepted value, or `cut`. */
  get last(): LogIndex {
    return this.#last;
  }

  /** Returns the membership changes after the commit index, whether chosen or not. */
  openMembers(): readonly (readonly Member[])[] {
    const open: (readonly Member[])[] = [];
    for (const entry of this.#entries.after(this.#chosen)) {
      if (!isMembersValue(entry.value)) continue;
      open.push(present(decodeMembers(entry.value), "[P10] an accepted membership is well formed"));
    }
    return open;
  }

  hasMembersAfter(index: LogIndex): boolean {
    return this.#entries.after(index).some(({ value }) => isMembersValue(value));
  }

  get(index: LogIndex): LogEntry | undefined {
    return this.#entries.get(index);
  }

  /** Accepts a value and queues its record, which must be durable before the vote is sent [P3]. */
  accept(index: LogIndex, ballot: Ballot, value: Uint8Array): LogEntry {
    assert(index > this.#cut, "only entries above the cut are accepted");
    const entry = this.#put(index, ballot, value);
    this.#outbox.record({ kind: "accepted", index, ballot, value });
    entry.mark = this.#outbox.barrier;
    return entry;
  }

  /**
   * Stores a value that a peer reports as chosen. It is recorded like an accepted value, so that it survives a restart.
   * The entry's ballot is never lowered, because this node may already have reported it.
   */
  learn(learned: AcceptedEntry): void {
    const { index, ballot, value } = learned;
    const known = this.#entries.get(index);
    if (index <= this.#cut || known?.chosen === true) return;
    if (known === undefined || known.ballot < ballot) {
      this.accept(index, ballot, value).chosen = true;
    } else {
      // A value accepted in the chosen value's ballot, or a higher one, must be the chosen value.
      assert(sameBytes(known.value, value), "[P2] a log index has one chosen value");
      known.chosen = true;
    }
  }

  /**
   * Adopts the commit index of the leader of `ballot`. Stops at the first entry that is missing or was accepted in
   * another ballot, because its value may differ from the chosen one.
   */
  chooseThrough(through: LogIndex, ballot: Ballot): void {
    for (let index = this.#chosen + 1; index <= through; index += 1) {
      const entry = this.#entries.get(index);
      if (entry === undefined || (!entry.chosen && entry.ballot !== ballot)) break;
      entry.chosen = true;
    }
    this.advanceCommitIndex();
  }

  /** Commits the chosen entries that follow the commit index without a gap [P6]. */
  advanceCommitIndex(): void {
    let entry = this.#entries.get(this.#chosen + 1);
    while (entry?.chosen === true) {
      this.#chosen += 1;
      this.#commit(entry);
      entry = this.#entries.get(this.#chosen + 1);
    }
  }

  /** Records that the replica has applied all entries up to `index`. */
  apply(index: LogIndex): void {
    assert(index >= this.#applied, "[P6] entries are applied in order");
    assert(index <= this.#chosen, "[P6] only chosen entries are applied");
    this.#applied = index;
    if (index <= this.#archived) return;
    const isLarge = this.#appliedEntry(index).value.length > UNARCHIVED_ENTRY_BYTES_MAX;
    while (this.#archived < (isLarge ? index : index - UNARCHIVED_ENTRIES)) {
      this.#archived += 1;
      this.#appliedEntry(this.#archived).moveTo(this.#archive);
    }
  }

  /** Truncates the log up to `index`, which a checkpoint must cover. */
  cutThrough(index: LogIndex): void {
    assert(index <= this.#applied, "[P7] only applied entries are cut");
    this.#entries.cutThrough(index);
    if (index > this.#cut) this.#cut = index;
    this.#trimArchive();
  }

  /** Marks committed entries as applied and truncates them, because a snapshot has covered them. */
  cover(index: LogIndex): void {
    assert(index <= this.#chosen, "what a snapshot covers here is chosen");
    if (index > this.#applied) this.#applied = index;
    this.cutThrough(index);
  }

  /** Moves the log forward to a snapshot that is ahead of the commit index. */
  install(index: LogIndex): void {
    assert(index > this.#chosen, "[P12] a snapshot that replaces is ahead of the log");
    this.#entries.cutThrough(index);
    this.#cut = index;
    this.#applied = index;
    this.#chosen = index;
    if (index > this.#last) this.#last = index;
    this.#trimArchive();
  }

  #trimArchive(): void {
    const archive = this.#archive;
    this.#archived = Math.max(this.#archived, this.#cut);
    const oldest = this.#archived > this.#cut ? this.#appliedEntry(this.#cut + 1) : null;
    archive.discardBefore(oldest?.archivePosition ?? archive.end);
  }

  #appliedEntry(index: LogIndex): LogEntry {
    return present(this.#entries.get(index), "[P7] applied entries are kept until they are cut");
  }

  #commit(entry: LogEntry): void {
    const { index, value } = entry;
    if (!isMembersValue(value)) {
      this.#outbox.commit(index, value, null);
      return;
    }
    const members = present(decodeMembers(value), "[P10] a chosen membership is well formed");
    this.#outbox.commit(index, NO_OP, members);
    this.#onMembers(index, members);
  }

  #put(index: LogIndex, ballot: Ballot, value: Uint8Array): LogEntry {
    const known = this.#entries.get(index);
    if (index > this.#last) this.#last = index;
    if (known === undefined) {
      const entry = new LogEntry(index, ballot, value);
      this.#entries.add(entry);
      return entry;
    }
    assert(ballot >= known.ballot, "[P2] an acceptor's ballot of a log index only rises");
    assert(!known.chosen || sameBytes(known.value, value), "[P2] a log index has one chosen value");
    known.ballot = ballot;
    known.value = value;
    known.votes = 0;
    known.resends = 0;
    return known;
  }
}

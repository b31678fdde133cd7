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
import { ByteQueue } from "../base/byte-queue.ts";
import type { Ballot, Slot } from "../base/ids.ts";
import { decodeMembers, isMembersValue } from "./members.ts";
import type { Member, VoterSet } from "./membership.ts";
import type { Outbox } from "./outbox.ts";
import type { AcceptedEntry, Recovered } from "./records.ts";
import { NO_OP } from "./records.ts";

/** The newest applied entries keep their buffers, because the leader may still relay them to a follower. */
const UNARCHIVED_ENTRIES = 8;

/** The accepted ballot and value at one log index. The ballot never decreases [P2]. */
export class LogEntry {
  readonly slot: Slot;
  ballot: Ballot;
  chosen = false;
  /** The voters that have accepted the entry. Used only by the leader of `ballot`. */
  votes: VoterSet = 0;
  /** The tick in which the entry was last sent. Used only by the leader of `ballot`. */
  sentTick = 0;
  #value: Uint8Array | ByteQueue;
  /** The offset and length of the value once it is archived. */
  #position = 0;
  #length = 0;

  constructor(slot: Slot, ballot: Ballot, value: Uint8Array) {
    this.slot = slot;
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
export type MembersCommitted = (slot: Slot, members: readonly Member[]) => void;

export class Log {
  readonly #entries = new Map<Slot, LogEntry>();
  readonly #outbox: Outbox;
  readonly #onMembers: MembersCommitted;
  /** The values of the entries after `cut` up to `#archived`, which are kept for lagging peers. */
  readonly #archive = new ByteQueue();
  #archived: Slot;
  #cut: Slot;
  #applied: Slot;
  #chosen: Slot;
  #last: Slot;

  constructor(recovered: Recovered, outbox: Outbox, onMembers: MembersCommitted) {
    this.#outbox = outbox;
    this.#onMembers = onMembers;
    this.#archived = recovered.appliedSlot;
    this.#cut = recovered.appliedSlot;
    this.#applied = recovered.appliedSlot;
    this.#chosen = recovered.appliedSlot;
    this.#last = recovered.appliedSlot;
    for (const { slot, ballot, value } of recovered.accepted) {
      // An accepted value that the checkpoint covers may differ from the chosen one, so it is ignored.
      if (slot > this.#cut) this.#put(slot, ballot, value);
    }
  }

  /** The last log index that was removed by truncation. */
  get cut(): Slot {
    return this.#cut;
  }

  /** The last log index that the replica has applied. */
  get applied(): Slot {
    return this.#applied;
  }

  /** The commit index: all entries up to this one are chosen and have been emitted as commits. */
  get chosen(): Slot {
    return this.#chosen;
  }

  /** The highest log index with an accepted value, or `cut`. */
  get last(): Slot {
    return this.#last;
  }

  /** Returns the membership changes after the commit index, whether chosen or not. */
  openMembers(): readonly (readonly Member[])[] {
    const open: (readonly Member[])[] = [];
    for (const entry of this.#entries.values()) {
      if (entry.slot <= this.#chosen || !isMembersValue(entry.value)) continue;
      open.push(present(decodeMembers(entry.value), "[P10] an accepted membership is well formed"));
    }
    return open;
  }

  hasMembersAfter(slot: Slot): boolean {
    return [...this.#entries.values()].some(
      (entry) => entry.slot > slot && isMembersValue(entry.value),
    );
  }

  get(slot: Slot): LogEntry | undefined {
    return this.#entries.get(slot);
  }

  /** Accepts a value and queues its record, which must be durable before the vote is sent [P3]. */
  accept(slot: Slot, ballot: Ballot, value: Uint8Array): LogEntry {
    assert(slot > this.#cut, "only slots above the cut are accepted");
    const entry = this.#put(slot, ballot, value);
    this.#outbox.record({ kind: "accepted", slot, ballot, value });
    return entry;
  }

  /**
   * Stores a value that a peer reports as chosen. It is recorded like an accepted value, so that it survives a restart.
   * The entry's ballot is never lowered, because this node may already have reported it.
   */
  learn(learned: AcceptedEntry): void {
    const { slot, ballot, value } = learned;
    const known = this.#entries.get(slot);
    if (slot <= this.#cut || known?.chosen === true) return;
    if (known === undefined || known.ballot < ballot) {
      this.accept(slot, ballot, value).chosen = true;
    } else {
      // A value accepted in the chosen value's ballot, or a higher one, must be the chosen value.
      assert(sameBytes(known.value, value), "[P2] a slot has one chosen value");
      known.chosen = true;
    }
  }

  /**
   * Adopts the commit index of the leader of `ballot`. Stops at the first entry that is missing or was accepted in
   * another ballot, because its value may differ from the chosen one.
   */
  chooseThrough(through: Slot, ballot: Ballot): void {
    for (let slot = this.#chosen + 1; slot <= through; slot += 1) {
      const entry = this.#entries.get(slot);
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

  /** Records that the replica has applied all entries up to `slot`. */
  apply(slot: Slot): void {
    assert(slot >= this.#applied, "[P6] slots are applied in order");
    assert(slot <= this.#chosen, "[P6] only chosen slots are applied");
    this.#applied = slot;
    while (this.#archived < slot - UNARCHIVED_ENTRIES) {
      this.#archived += 1;
      this.#appliedEntry(this.#archived).moveTo(this.#archive);
    }
  }

  /** Truncates the log up to `slot`, which a checkpoint must cover. */
  cutThrough(slot: Slot): void {
    assert(slot <= this.#applied, "[P7] only applied slots are cut");
    for (let gone = this.#cut + 1; gone <= slot; gone += 1) this.#entries.delete(gone);
    if (slot > this.#cut) this.#cut = slot;
    this.#trimArchive();
  }

  /** Marks committed entries as applied and truncates them, because a snapshot has covered them. */
  cover(slot: Slot): void {
    assert(slot <= this.#chosen, "what a snapshot covers here is chosen");
    if (slot > this.#applied) this.#applied = slot;
    this.cutThrough(slot);
  }

  /** Moves the log forward to a snapshot that is ahead of the commit index. */
  install(slot: Slot): void {
    assert(slot > this.#chosen, "[P12] a snapshot that replaces is ahead of the log");
    for (const known of [...this.#entries.keys()]) {
      if (known <= slot) this.#entries.delete(known);
    }
    this.#cut = slot;
    this.#applied = slot;
    this.#chosen = slot;
    if (slot > this.#last) this.#last = slot;
    this.#trimArchive();
  }

  #trimArchive(): void {
    const archive = this.#archive;
    this.#archived = Math.max(this.#archived, this.#cut);
    const oldest = this.#archived > this.#cut ? this.#appliedEntry(this.#cut + 1) : null;
    archive.discardBefore(oldest?.archivePosition ?? archive.end);
  }

  #appliedEntry(slot: Slot): LogEntry {
    return present(this.#entries.get(slot), "[P7] applied entries are kept until they are cut");
  }

  #commit(entry: LogEntry): void {
    const { slot, value } = entry;
    if (!isMembersValue(value)) {
      this.#outbox.commit(slot, value, null);
      return;
    }
    const members = present(decodeMembers(value), "[P10] a chosen membership is well formed");
    this.#outbox.commit(slot, NO_OP, members);
    this.#onMembers(slot, members);
  }

  #put(slot: Slot, ballot: Ballot, value: Uint8Array): LogEntry {
    const known = this.#entries.get(slot);
    if (slot > this.#last) this.#last = slot;
    if (known === undefined) {
      const entry = new LogEntry(slot, ballot, value);
      this.#entries.set(slot, entry);
      return entry;
    }
    assert(ballot >= known.ballot, "[P2] an acceptor's ballot of a slot only rises");
    assert(!known.chosen || sameBytes(known.value, value), "[P2] a slot has one chosen value");
    known.ballot = ballot;
    known.value = value;
    known.votes = 0;
    return known;
  }
}

function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left === right) return true;
  if (left.length !== right.length) return false;
  for (let index = 0; index < left.length; index += 1) {
    if (left[index] !== right[index]) return false;
  }
  return true;
}

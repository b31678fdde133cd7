/**
 * Holds the reads of a leader that has no lease, until a majority shows that no other leader existed when they arrived
 * [P9]. The majority shows that by acknowledging a heartbeat round or an entry that was sent after the read arrived.
 * The reads of one cycle share a round.
 */
import type { LogIndex } from "../base/ids.ts";
import { PENDING_READ_BYTES_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import type { ReplySink } from "../group/request.ts";

export interface PendingRead {
  readonly operation: Operation;
  readonly sink: ReplySink;
  readonly sinceTick: number;
  /** The result is computed on arrival, before later writes are applied. The majority only confirms it. */
  readonly reply: Reply;
  /** The size of the reply. */
  readonly bytes: number;
  /** The log index of the first entry that is proposed after the read arrived. */
  readonly nextIndex: LogIndex;
}

interface Round {
  readonly number: number;
  /** The commit index when the round started. The log must be applied up to here before the replies are sent. */
  readonly index: LogIndex;
  reads: PendingRead[];
}

const NONE: readonly PendingRead[] = [];

export class ReadIndexQueue {
  #bytes = 0;
  #gathering: PendingRead[] = [];
  /** The oldest round first. */
  #rounds: Round[] = [];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** True if the waiting replies are so large that no more should be built. */
  get isFull(): boolean {
    return this.#bytes >= PENDING_READ_BYTES_MAX;
  }

  /** `round` is a heartbeat round that began after the read arrived. Reads still leave in the order of these calls. */
  add(read: PendingRead, round: number | null = null): void {
    const last = this.#rounds.at(-1);
    if (round === null || this.#gathering.length > 0) this.#gathering.push(read);
    else if (last !== undefined && last.number >= round) last.reads.push(read);
    else this.#rounds.push({ number: round, index: 0, reads: [read] });
    this.#size += 1;
    this.#bytes += read.bytes;
  }

  /** Starts a heartbeat round for the reads that have none yet. */
  begin(paxos: PaxosGroup, nowMs: number): void {
    if (this.#gathering.length === 0) return;
    const index = Math.max(paxos.chosenIndex, paxos.recoveredIndex);
    this.#rounds.push({ number: paxos.confirm(nowMs), index, reads: this.#gathering });
    this.#gathering = [];
  }

  /**
   * Removes and returns the reads of the oldest round if it is confirmed, and otherwise returns null. With `isApplying`,
   * the reads do not wait for the log, whose next slice may be waiting for them.
   */
  takeRound(
    { confirmedRound, appliedIndex }: PaxosGroup,
    isApplying = false,
  ): readonly PendingRead[] | null {
    const [round] = this.#rounds;
    if (
      round === undefined ||
      round.number > confirmedRound ||
      (round.index > appliedIndex && !isApplying)
    )
      return null;
    this.#rounds.shift();
    this.#size -= round.reads.length;
    for (const { bytes } of round.reads) this.#bytes -= bytes;
    return round.reads;
  }

  /** Removes and returns the reads that are confirmed because this leader's entry at `index` has been committed. */
  takeBefore(index: LogIndex): readonly PendingRead[] {
    return this.#size === 0 ? NONE : this.#take(({ nextIndex }) => nextIndex <= index);
  }

  /** Removes and returns all reads, after this node has lost the leadership. */
  takeAll(): readonly PendingRead[] {
    return this.#take(() => true);
  }

  /** Removes and returns the reads that arrived at or before `tick`. */
  takeLate(tick: number): readonly PendingRead[] {
    return this.#size === 0 ? NONE : this.#take(({ sinceTick }) => sinceTick <= tick);
  }

  /** Removes and returns the selected reads, oldest first. */
  #take(isSelected: (read: PendingRead) => boolean): readonly PendingRead[] {
    const taken: PendingRead[] = [];
    const keep = (read: PendingRead): boolean => {
      if (!isSelected(read)) return true;
      taken.push(read);
      this.#bytes -= read.bytes;
      return false;
    };
    for (const round of this.#rounds) round.reads = round.reads.filter(keep);
    this.#rounds = this.#rounds.filter(({ reads }) => reads.length > 0);
    this.#gathering = this.#gathering.filter(keep);
    this.#size -= taken.length;
    return taken;
  }
}

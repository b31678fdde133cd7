/**
 * Reads of a leader whose lease is not valid: each waits for a round of heartbeats that began after
 * it came in and that a majority has answered [P9]. Reads of one turn share a round.
 */
import type { Slot } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import type { ReplySink } from "../group/request.ts";

/** A read that waits for its round. */
export interface PendingRead {
  readonly operation: Operation;
  readonly sink: ReplySink;
  readonly sinceTick: number;
  /** The reply is read at its place, before later writes are applied, and only has to be confirmed. */
  readonly reply: Reply;
}

/** A read whose round has begun. */
interface BegunRead {
  readonly read: PendingRead;
  readonly round: number;
  /** Everything chosen when the round began is below or at this. */
  readonly slot: Slot;
}

export class ReadIndexQueue {
  #gathering: PendingRead[] = [];
  /** The oldest round first. */
  #begun: BegunRead[] = [];

  get size(): number {
    return this.#gathering.length + this.#begun.length;
  }

  add(read: PendingRead): void {
    this.#gathering.push(read);
  }

  /** Begins a round for what has gathered. */
  begin(paxos: PaxosGroup, nowMs: number): void {
    if (this.#gathering.length === 0) return;
    const slot = Math.max(paxos.chosenSlot, paxos.recoveredSlot);
    const round = paxos.sendHeartbeat(nowMs);
    for (const read of this.#gathering) this.#begun.push({ read, round, slot });
    this.#gathering = [];
  }

  /** The reads that may be answered now. */
  takeConfirmed({ confirmedRound, appliedSlot }: PaxosGroup): readonly PendingRead[] {
    const begun = this.#begun;
    const end = begun.findIndex(({ round, slot }) => round > confirmedRound || slot > appliedSlot);
    return begun.splice(0, end === -1 ? begun.length : end).map(({ read }) => read);
  }

  /** Hands over all reads: this node does not lead any more, or in another ballot. */
  takeAll(): readonly PendingRead[] {
    return [...this.#begun.splice(0).map(({ read }) => read), ...this.#gathering.splice(0)];
  }

  /** Takes out the reads that came in at or before a tick. */
  takeLate(tick: number): readonly PendingRead[] {
    const isLate = ({ sinceTick }: PendingRead): boolean => sinceTick <= tick;
    const late = [...this.#gathering, ...this.#begun.map(({ read }) => read)].filter(isLate);
    this.#gathering = this.#gathering.filter((read) => !isLate(read));
    this.#begun = this.#begun.filter(({ read }) => !isLate(read));
    return late;
  }
}

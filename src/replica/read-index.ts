/**
 * Holds the reads of a leader that has no valid lease. A read is confirmed when a majority acknowledges a heartbeat
 * round that started after the read arrived [P9]. The reads of one turn share a round.
 */
import type { Slot } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import type { ReplySink } from "../group/request.ts";

export interface PendingRead {
  readonly operation: Operation;
  readonly sink: ReplySink;
  readonly sinceTick: number;
  /** The result is computed on arrival, before later writes are applied. The round only confirms it. */
  readonly reply: Reply;
}

/** A read whose heartbeat round has started. */
interface BegunRead {
  readonly read: PendingRead;
  readonly round: number;
  /** The commit index when the round started. The log must be applied up to here before the reply is sent. */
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

  /** Starts a heartbeat round for the reads that have none yet. */
  begin(paxos: PaxosGroup, nowMs: number): void {
    if (this.#gathering.length === 0) return;
    const slot = Math.max(paxos.chosenSlot, paxos.recoveredSlot);
    const round = paxos.sendHeartbeat(nowMs);
    for (const read of this.#gathering) this.#begun.push({ read, round, slot });
    this.#gathering = [];
  }

  /** Removes and returns the reads that can be answered now. */
  takeConfirmed({ confirmedRound, appliedSlot }: PaxosGroup): readonly PendingRead[] {
    const begun = this.#begun;
    const end = begun.findIndex(({ round, slot }) => round > confirmedRound || slot > appliedSlot);
    return begun.splice(0, end === -1 ? begun.length : end).map(({ read }) => read);
  }

  /** Removes and returns all reads, after this node has lost the leadership. */
  takeAll(): readonly PendingRead[] {
    return [...this.#begun.splice(0).map(({ read }) => read), ...this.#gathering.splice(0)];
  }

  /** Removes and returns the reads that arrived at or before `tick`. */
  takeLate(tick: number): readonly PendingRead[] {
    const isLate = ({ sinceTick }: PendingRead): boolean => sinceTick <= tick;
    const late = [...this.#gathering, ...this.#begun.map(({ read }) => read)].filter(isLate);
    this.#gathering = this.#gathering.filter((read) => !isLate(read));
    this.#begun = this.#begun.filter(({ read }) => !isLate(read));
    return late;
  }
}

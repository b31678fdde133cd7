/**
 * Gives a group's whole state to a node whose log ends before this one's begins: chunks of the newest
 * durable checkpoint, a few on their way at a time, read from a view that stays as it is while serving
 * goes on.
 */
import type { GroupId, NodeId, Slot } from "../base/ids.ts";
import {
  SNAPSHOT_CHUNK_BYTES,
  SNAPSHOT_CHUNKS_IN_FLIGHT,
  SNAPSHOTS_SENT_MAX,
} from "../base/limits.ts";
import { ReadFailure, type SnapshotView, type StoredRow } from "../base/ports.ts";
import type { SnapshotAckMessage, SnapshotRequestMessage } from "../wire/peer-messages.ts";
import type { ReplicaContext } from "../group/context.ts";

interface Transfer {
  readonly group: GroupId;
  readonly to: NodeId;
  /** The least slot that the snapshot must have. */
  readonly slot: Slot;
  /** Null, and the number 0, while it waits for a checkpoint that is new enough. */
  view: SnapshotView | null;
  number: number;
  nextIndex: number;
  acknowledged: number;
  /** The rows of the next chunk; empty at the end. */
  ahead: readonly StoredRow[];
  done: boolean;
  progressTick: number;
}

const NO_META = new Uint8Array(0);

export class SnapshotSender {
  readonly #context: ReplicaContext;
  #transfers: Transfer[] = [];
  #nextNumber = 1;

  constructor(context: ReplicaContext) {
    this.#context = context;
  }

  /** Begins a transfer, or begins it anew if that node asks again. */
  requested(from: NodeId, { group, slot }: SnapshotRequestMessage): void {
    this.#drop((transfer) => transfer.to === from && transfer.group === group);
    if (this.#transfers.length >= SNAPSHOTS_SENT_MAX) return;
    const transfer: Transfer = {
      group,
      to: from,
      slot,
      view: null,
      number: 0,
      nextIndex: 0,
      acknowledged: 0,
      ahead: [],
      done: false,
      progressTick: this.#context.tick,
    };
    this.#transfers.push(transfer);
    if (!this.#goOn(transfer)) this.#context.wantCheckpoint(group);
  }

  acknowledged(from: NodeId, { group, transfer: number, index }: SnapshotAckMessage): void {
    const transfer = this.#transfers.find(
      (other) => other.number === number && other.to === from && other.group === group,
    );
    if (transfer === undefined || index < transfer.acknowledged) return;
    if (index >= transfer.nextIndex) return;
    transfer.acknowledged = index + 1;
    transfer.progressTick = this.#context.tick;
    if (transfer.done && transfer.acknowledged === transfer.nextIndex) {
      this.#drop((other) => other === transfer);
    } else {
      this.#goOn(transfer);
    }
  }

  /** A checkpoint of `group` is durable. */
  checkpointed(group: GroupId): void {
    for (const transfer of this.#transfers) {
      if (transfer.group !== group || transfer.view !== null) continue;
      // One that is too old even so asks again.
      if (!this.#goOn(transfer)) this.#drop((other) => other === transfer);
    }
  }

  disconnected(peer: NodeId): void {
    this.#drop(({ to }) => to === peer);
  }

  /** Gives up transfers that do not get on. */
  expire(): void {
    const { tick, timings } = this.#context;
    const late = tick - timings.snapshotPatienceMs / timings.tickMs;
    this.#drop(({ progressTick }) => progressTick < late);
  }

  /** Closes every view. */
  close(): void {
    this.#drop(() => true);
  }

  /**
   * Sends what it may; false without a checkpoint that is new enough. Where the disk cannot be read the transfer is
   * given up: the other node asks again.
   */
  #goOn(transfer: Transfer): boolean {
    const { group, to } = transfer;
    try {
      const view = transfer.view ?? this.#begin(transfer);
      if (view === null) return false;
      this.#sendMore(transfer, view);
    } catch (thrown) {
      if (!(thrown instanceof ReadFailure)) throw thrown;
      this.#drop((other) => other === transfer);
      this.#context.onEvent({ kind: "unread-snapshot", group, to, reason: thrown.message });
    }
    return true;
  }

  #begin(transfer: Transfer): SnapshotView | null {
    const view = this.#context.storage.openSnapshot(transfer.group);
    if (view === null || view.appliedSlot < transfer.slot) {
      view?.close();
      return null;
    }
    transfer.view = view;
    transfer.number = this.#nextNumber;
    transfer.progressTick = this.#context.tick;
    this.#nextNumber += 1;
    transfer.ahead = view.next(SNAPSHOT_CHUNK_BYTES);
    return view;
  }

  #sendMore(transfer: Transfer, view: SnapshotView): void {
    const { group, to, number } = transfer;
    while (
      !transfer.done &&
      transfer.nextIndex - transfer.acknowledged < SNAPSHOT_CHUNKS_IN_FLIGHT
    ) {
      const index = transfer.nextIndex;
      const rows = transfer.ahead;
      transfer.ahead = rows.length === 0 ? [] : view.next(SNAPSHOT_CHUNK_BYTES);
      transfer.done = transfer.ahead.length === 0;
      transfer.nextIndex += 1;
      this.#context.outbound.add(to, {
        kind: "snapshot-chunk",
        group,
        transfer: number,
        index,
        appliedSlot: view.appliedSlot,
        meta: index === 0 ? view.meta : NO_META,
        rows,
        last: transfer.done,
      });
    }
  }

  #drop(matches: (transfer: Transfer) => boolean): void {
    this.#transfers = this.#transfers.filter((transfer) => {
      if (!matches(transfer)) return true;
      transfer.view?.close();
      return false;
    });
  }
}

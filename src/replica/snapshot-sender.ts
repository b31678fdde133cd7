/**
 * Sends a snapshot of a group to a node that is too far behind to catch up from the log. The chunks come from a stable
 * view of the latest durable checkpoint, and only a few are unacknowledged at a time.
 */
import type { GroupId, NodeId, LogIndex } from "../base/ids.ts";
import {
  SNAPSHOT_CHUNK_BYTES,
  SNAPSHOT_CHUNKS_IN_FLIGHT,
  SNAPSHOTS_SENT_MAX,
} from "../base/limits.ts";
import { ReadFailure, type SnapshotView, type Storage, type StoredRow } from "../base/ports.ts";
import type { SnapshotAckMessage, SnapshotRequestMessage } from "../wire/peer-messages.ts";
import type { PeerContext } from "../group/context.ts";

interface Transfer {
  readonly group: GroupId;
  readonly to: NodeId;
  /** The snapshot must include at least this log index. */
  readonly index: LogIndex;
  /** Null while the transfer waits for a recent enough checkpoint. `number` is 0 until then. */
  view: SnapshotView | null;
  number: number;
  nextIndex: number;
  acknowledged: number;
  /** The rows of the next chunk. They are read in advance to find out whether the current chunk is the last. */
  ahead: readonly StoredRow[];
  done: boolean;
  progressTick: number;
}

const NO_META = new Uint8Array(0);

export class SnapshotSender {
  readonly #context: PeerContext;
  readonly #storage: Storage;
  readonly #wantCheckpoint: (group: GroupId) => void;
  #transfers: Transfer[] = [];
  #nextNumber = 1;

  constructor(context: PeerContext, storage: Storage, wantCheckpoint: (group: GroupId) => void) {
    this.#context = context;
    this.#storage = storage;
    this.#wantCheckpoint = wantCheckpoint;
  }

  /** Starts a transfer. A repeated request restarts it. */
  requested(from: NodeId, { group, index }: SnapshotRequestMessage): void {
    this.#drop((transfer) => transfer.to === from && transfer.group === group);
    if (this.#transfers.length >= SNAPSHOTS_SENT_MAX) return;
    const transfer: Transfer = {
      group,
      to: from,
      index,
      view: null,
      number: 0,
      nextIndex: 0,
      acknowledged: 0,
      ahead: [],
      done: false,
      progressTick: this.#context.tick,
    };
    this.#transfers.push(transfer);
    if (!this.#advance(transfer)) this.#wantCheckpoint(group);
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
      this.#advance(transfer);
    }
  }

  /** Starts the transfers that were waiting for a checkpoint of the group. */
  checkpointed(group: GroupId): void {
    for (const transfer of this.#transfers) {
      if (transfer.group !== group || transfer.view !== null) continue;
      // If the checkpoint is still too old, the receiver will repeat its request.
      if (!this.#advance(transfer)) this.#drop((other) => other === transfer);
    }
  }

  /** Aborts the transfers of a replica that is being deleted. */
  forget(id: GroupId): void {
    this.#drop(({ group }) => group === id);
  }

  disconnected(peer: NodeId): void {
    this.#drop(({ to }) => to === peer);
  }

  /** Aborts the transfers that have stalled. */
  expire(): void {
    const { tick, timings } = this.#context;
    const late = tick - timings.snapshotPatienceMs / timings.tickMs;
    this.#drop(({ progressTick }) => progressTick < late);
  }

  /** Aborts all transfers. */
  close(): void {
    this.#drop(() => true);
  }

  /**
   * Sends as many chunks as the window allows. Returns false if no checkpoint is recent enough. A read error aborts the
   * transfer, and the receiver repeats its request.
   */
  #advance(transfer: Transfer): boolean {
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
    const view = this.#storage.openSnapshot(transfer.group);
    if (view === null || view.appliedIndex < transfer.index) {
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
        appliedIndex: view.appliedIndex,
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

/**
 * Sends a snapshot of a group to a node that is too far behind to catch up from the log. The chunks come from a stable
 * view of the latest durable checkpoint, and a {@link BulkWindow} limits the unacknowledged bytes.
 *
 * The receiver decides when a transfer has failed, because only it sees the chunks arrive. The sender's timeouts just
 * free its resources.
 */
import { backOff } from "../base/scheduling/backoff.ts";
import { BulkWindow } from "../base/scheduling/bulk-window.ts";
import type { GroupId, NodeId, LogIndex } from "../base/ids.ts";
import {
  SNAPSHOT_CHUNK_BYTES,
  SNAPSHOT_CHUNKS_IN_FLIGHT,
  SNAPSHOT_PATIENCE_FACTOR_MAX,
  SNAPSHOTS_SENT_MAX,
} from "../base/limits.ts";
import { ReadFailure, type SnapshotView, type Storage, type StoredRow } from "../base/ports.ts";
import type { SnapshotAckMessage, SnapshotRequestMessage } from "../wire/peer-messages.ts";
import type { PeerContext } from "../group/context.ts";
import type { GroupSummary } from "../group/summary.ts";

interface Transfer {
  readonly group: GroupId;
  readonly to: NodeId;
  /** The snapshot must include at least this log index. */
  readonly index: LogIndex;
  /** The log index that the snapshot should include if a checkpoint reaches it soon, or 0. */
  freshIndex: LogIndex;
  /** Null while the transfer waits for a recent enough checkpoint. `number` is 0 until then. */
  view: SnapshotView | null;
  number: number;
  nextIndex: number;
  acknowledged: number;
  readonly window: BulkWindow;
  /** For each unacknowledged chunk, when it was sent and the size of the window then. */
  readonly inFlight: { readonly tick: number; readonly windowBytes: number }[];
  /** The first row of the next chunk. It is read in advance to find out whether the current chunk is the last. */
  ahead: readonly StoredRow[];
  done: boolean;
  progressTick: number;
}

const NO_META = new Uint8Array(0);

const WINDOW_BYTES_MAX = SNAPSHOT_CHUNKS_IN_FLIGHT * SNAPSHOT_CHUNK_BYTES;

/** How long a transfer waits for a new checkpoint if an older one would do, as a fraction of its timeout. */
const FRESH_WAIT_PART = 1 / 5;

export class SnapshotSender {
  readonly #context: PeerContext;
  readonly #storage: Storage;
  readonly #wantCheckpoint: (group: GroupId) => void;
  #transfers: Transfer[] = [];
  #nextNumber = 1;
  /** For each peer, the number of stalled transfers that have made room for others since one was completed. */
  readonly #stalls = new Map<NodeId, number>();

  constructor(context: PeerContext, storage: Storage, wantCheckpoint: (group: GroupId) => void) {
    this.#context = context;
    this.#storage = storage;
    this.#wantCheckpoint = wantCheckpoint;
  }

  /**
   * Starts a transfer. A repeated request restarts it. A large state is checkpointed first: the entries after an older
   * checkpoint could be truncated during the transfer, and the peer would then need a second snapshot.
   */
  requested(
    from: NodeId,
    { group, index }: SnapshotRequestMessage,
    state: Pick<GroupSummary, "appliedIndex" | "stateBytes">,
  ): void {
    this.#drop((transfer) => transfer.to === from && transfer.group === group);
    if (this.#transfers.length >= SNAPSHOTS_SENT_MAX && !this.#dropStalled()) return;
    const transfer: Transfer = {
      group,
      to: from,
      index,
      freshIndex: state.stateBytes > WINDOW_BYTES_MAX ? state.appliedIndex : 0,
      view: null,
      number: 0,
      nextIndex: 0,
      acknowledged: 0,
      window: new BulkWindow(WINDOW_BYTES_MAX),
      inFlight: [],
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
    for (const sent of transfer.inFlight.splice(0, index + 1 - transfer.acknowledged))
      transfer.window.acknowledged(sent.windowBytes, this.#context.tick - sent.tick);
    transfer.acknowledged = index + 1;
    transfer.progressTick = this.#context.tick;
    if (transfer.done && transfer.acknowledged === transfer.nextIndex) {
      this.#stalls.delete(from);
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
      if (!this.#advance(transfer) && transfer.freshIndex === 0)
        this.#drop((other) => other === transfer);
    }
  }

  /** Aborts the transfers of a replica that is being deleted. */
  forget(id: GroupId): void {
    this.#drop(({ group }) => group === id);
  }

  disconnected(peer: NodeId): void {
    this.#stalls.delete(peer);
    this.#drop(({ to }) => to === peer);
  }

  /** Aborts the transfers for which no receiver can still be waiting. */
  expire(): void {
    const patience = this.#patienceTicks;
    for (const transfer of this.#transfers) {
      const { view, freshIndex, progressTick } = transfer;
      const waitedTicks = this.#context.tick - progressTick;
      if (waitedTicks > patience * SNAPSHOT_PATIENCE_FACTOR_MAX) {
        this.#drop((other) => other === transfer);
      } else if (view === null && freshIndex > 0 && waitedTicks > patience * FRESH_WAIT_PART) {
        transfer.freshIndex = 0;
        this.#advance(transfer);
      } else if (view === null && waitedTicks > patience) {
        this.#drop((other) => other === transfer);
      }
    }
  }

  /** Aborts all transfers. */
  close(): void {
    this.#drop(() => true);
  }

  get #patienceTicks(): number {
    const { snapshotPatienceMs, tickMs } = this.#context.timings;
    return snapshotPatienceMs / tickMs;
  }

  /** Makes room for another transfer. Returns false if none has stalled. */
  #dropStalled(): boolean {
    const stallsOf = (peer: NodeId): number => this.#stalls.get(peer) ?? 0;
    const stalled = this.#transfers.find(
      ({ to, progressTick }) =>
        this.#context.tick - progressTick >
        backOff(this.#patienceTicks, stallsOf(to), SNAPSHOT_PATIENCE_FACTOR_MAX),
    );
    if (stalled === undefined) return false;
    if (!stalled.done) this.#stalls.set(stalled.to, stallsOf(stalled.to) + 1);
    this.#drop((other) => other === stalled);
    return true;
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
    if (view === null || view.appliedIndex < Math.max(transfer.index, transfer.freshIndex)) {
      view?.close();
      return null;
    }
    transfer.view = view;
    transfer.number = this.#nextNumber;
    transfer.progressTick = this.#context.tick;
    this.#nextNumber += 1;
    transfer.ahead = view.next(1);
    return view;
  }

  #sendMore(transfer: Transfer, view: SnapshotView): void {
    const { group, to, number } = transfer;
    const windowBytes = transfer.window.bytes;
    // Few large chunks need fewer disk writes than many small ones.
    const chunkBytes = Math.min(windowBytes, SNAPSHOT_CHUNK_BYTES);
    while (!transfer.done && transfer.inFlight.length * chunkBytes < windowBytes) {
      const index = transfer.nextIndex;
      const room = chunkBytes - (transfer.ahead[0]?.bytes.length ?? chunkBytes);
      const more = room > 0 ? view.next(room) : [];
      // The view returns a row even if it does not fit. That row begins the next chunk.
      const overflows = more.length === 1 && (more[0]?.bytes.length ?? 0) > room;
      const rows = overflows ? transfer.ahead : [...transfer.ahead, ...more];
      if (overflows) transfer.ahead = more;
      else transfer.ahead = rows.length === 0 ? [] : view.next(1);
      transfer.inFlight.push({ tick: this.#context.tick, windowBytes });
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

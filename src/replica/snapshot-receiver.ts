/**
 * Takes a group's whole state from another node: the rows go to the disk beside the old state, and
 * into a machine of their own, and take the place of both at once.
 *
 *     needed ─▶ asked ─▶ receiving (write a chunk, acknowledge it, …) ─▶ swapping ─▶ installed
 *                 └──────────┴─ silence, a bad row, a link that is gone ─▶ given up, asked again
 *
 * Until the swap is durable the old state is the valid one. While it is being made durable, nothing is
 * applied to the old one.
 */
import type { GroupId, NodeId, Slot } from "../base/ids.ts";
import { SNAPSHOTS_RECEIVED_MAX } from "../base/limits.ts";
import type { SnapshotInstall } from "../base/ports.ts";
import { levelRefusal } from "../machine/feature-level.ts";
import type { Machine } from "../machine/machine.ts";
import type { Member } from "../paxos/members.ts";
import type { SnapshotChunkMessage } from "../wire/peer-messages.ts";
import { decodeGroupMeta, decodeStateRow } from "../wire/state-codec.ts";
import type { CheckpointSchedule } from "./checkpoint-schedule.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { GroupReplica } from "./group-replica.ts";
import type { ReplicaEvent } from "./options.ts";

/** A snapshot as its first chunk describes it, and the machine that its rows go into. */
interface Snapshot extends Pick<SnapshotChunkMessage, "transfer" | "appliedSlot" | "meta"> {
  readonly members: readonly Member[];
  readonly machine: Machine;
}

interface Intake {
  readonly group: GroupReplica;
  readonly from: NodeId;
  progressTick: number;
  /** Chunks that came and wait for the disk, in order; never more than the sender may have out. */
  readonly chunks: SnapshotChunkMessage[];
  nextIndex: number;
  /** Null while it is only asked for. */
  snapshot: Snapshot | null;
  install: SnapshotInstall | null;
  /** The write that is on its way to the disk. */
  writing: "rows" | "swap" | null;
}

const NOT_NEEDED = "it is no longer needed";

type IntakeState = Extract<ReplicaEvent, { kind: "snapshot" }>["state"];

export class SnapshotReceiver {
  readonly #context: NodeContext;
  readonly #checkpoints: CheckpointSchedule;
  readonly #intakes = new Map<GroupId, Intake>();
  /** Groups whose intake was given up while a write of it was on its way. */
  readonly #ending = new Set<GroupId>();

  constructor(context: NodeContext, checkpoints: CheckpointSchedule) {
    this.#context = context;
    this.#checkpoints = checkpoints;
  }

  /** A group lacks what only a snapshot has; `from` has one of at least `slot`. */
  needed(group: GroupReplica, from: NodeId, slot: Slot): void {
    if (this.#intakes.has(group.id) || this.#ending.has(group.id)) return;
    if (this.#intakes.size >= SNAPSHOTS_RECEIVED_MAX) return;
    const intake: Intake = {
      group,
      from,
      progressTick: this.#context.tick,
      chunks: [],
      nextIndex: 0,
      snapshot: null,
      install: null,
      writing: null,
    };
    this.#intakes.set(group.id, intake);
    this.#context.outbound.add(from, { kind: "snapshot-request", group: group.id, slot });
    this.#tell(intake, "begun", `from log index ${group.machine.appliedSlot}`);
  }

  received(from: NodeId, chunk: SnapshotChunkMessage): void {
    const intake = this.#intakes.get(chunk.group);
    if (intake?.from !== from || intake.writing === "swap") return;
    if (chunk.index !== intake.nextIndex + intake.chunks.length) return;
    const snapshot = intake.snapshot ?? this.#begin(intake.group, chunk);
    if (typeof snapshot === "string") {
      this.#giveUp(intake, snapshot);
      return;
    }
    if (chunk.transfer !== snapshot.transfer || chunk.appliedSlot !== snapshot.appliedSlot) return;
    intake.snapshot = snapshot;
    intake.progressTick = this.#context.tick;
    intake.chunks.push(chunk);
    this.#write(intake);
  }

  /** A checkpoint of `group` is durable, behind which an intake may have waited. */
  checkpointed(group: GroupId): void {
    const intake = this.#intakes.get(group);
    if (intake !== undefined) this.#write(intake);
  }

  disconnected(peer: NodeId): void {
    for (const intake of [...this.#intakes.values()]) {
      if (intake.from === peer) this.#giveUp(intake, "the connection was lost");
    }
  }

  /** Gives up what does not get on; the group asks again. */
  expire(): void {
    const { tick, timings } = this.#context;
    const late = tick - timings.snapshotPatienceMs / timings.tickMs;
    for (const intake of [...this.#intakes.values()]) {
      // A disk that takes its time is no silence.
      if (intake.progressTick < late && intake.writing === null)
        this.#giveUp(intake, "no data arrived in time");
    }
  }

  /** Clears away what is half there; the caller reports no need from then on. */
  close(): void {
    for (const intake of [...this.#intakes.values()]) this.#giveUp(intake, "the node is stopping");
  }

  /** The snapshot that a first chunk begins, or why it is of no use. */
  #begin(group: GroupReplica, chunk: SnapshotChunkMessage): Snapshot | string {
    const { transfer, appliedSlot, meta } = chunk;
    const head = decodeGroupMeta(meta);
    if (head === null || head.members.length === 0) return "its header is incomplete";
    const { level } = head.machine;
    const { featureLevel } = group.machine;
    if (level > featureLevel) return levelRefusal("the state", level, featureLevel);
    if (appliedSlot <= group.machine.appliedSlot) return NOT_NEEDED;
    const machine = this.#context.options.newMachine(group.id);
    machine.restoreMeta(head.machine);
    this.#checkpoints.block(group.id);
    return { transfer, appliedSlot, meta, members: head.members, machine };
  }

  #write(intake: Intake): void {
    const chunk = intake.chunks[0];
    const { snapshot, group } = intake;
    if (intake.writing !== null || chunk === undefined || snapshot === null) return;
    // One that was handed over before this began comes to its end first.
    if (this.#checkpoints.isWriting(group.id)) return;
    for (const { row, bytes } of chunk.rows) {
      const stateRow = decodeStateRow(bytes);
      if (stateRow === null || stateRow.row !== row || !snapshot.machine.restoreRow(stateRow)) {
        this.#giveUp(intake, `row ${row} is incomplete`);
        return;
      }
    }
    intake.install ??= this.#context.storage.install(group.id);
    if (chunk.rows.length === 0) {
      this.#written(intake, chunk);
      return;
    }
    intake.writing = "rows";
    intake.install.rows(chunk.rows, (failure) => {
      intake.writing = null;
      if (this.#ending.delete(group.id)) {
        this.#abort(intake);
        this.#context.wake(group.id);
      } else if (failure !== null) this.#giveUp(intake, failure.message);
      else this.#written(intake, chunk);
    });
  }

  #written(intake: Intake, chunk: SnapshotChunkMessage): void {
    intake.chunks.shift();
    intake.nextIndex += 1;
    intake.progressTick = this.#context.tick;
    const { transfer, index } = chunk;
    const group = intake.group.id;
    this.#context.outbound.add(intake.from, { kind: "snapshot-ack", group, transfer, index });
    if (chunk.last) this.#finish(intake);
    else this.#write(intake);
    this.#context.wake();
  }

  #finish(intake: Intake): void {
    const { group, snapshot, install } = intake;
    if (snapshot === null || install === null) return;
    const { machine, appliedSlot, meta } = snapshot;
    const isBehind = group.machine.appliedSlot < appliedSlot;
    const fault = machine.finishRestore(appliedSlot) ?? (isBehind ? null : NOT_NEEDED);
    if (fault !== null) {
      this.#giveUp(intake, fault);
      return;
    }
    intake.writing = "swap";
    group.holdBack();
    install.finish({ appliedSlot, meta, cutThrough: appliedSlot }, (failure) => {
      this.#intakes.delete(group.id);
      if (failure === null) {
        this.#checkpoints.unblock(group.id);
        group.install(machine, snapshot.members);
        this.#tell(intake, "installed", `log index ${appliedSlot}`);
      } else {
        this.#abort(intake);
        group.goOn();
        this.#tell(intake, "given up", failure.message);
      }
      this.#context.wake(group.id);
    });
  }

  #giveUp(intake: Intake, reason: string): void {
    const { group, writing } = intake;
    // Rows on their way to the disk are aborted when they have arrived; a swap cannot be called back.
    if (writing === "swap") return;
    this.#intakes.delete(group.id);
    if (writing === "rows") this.#ending.add(group.id);
    else this.#abort(intake);
    this.#tell(intake, "given up", reason);
    this.#context.wake(group.id);
  }

  /** Only now is the install over, and checkpoints of the group may go on. */
  #abort({ group, install }: Intake): void {
    install?.abort();
    this.#checkpoints.unblock(group.id);
  }

  #tell({ group, from }: Intake, state: IntakeState, detail: string): void {
    this.#context.onEvent({ kind: "snapshot", group: group.id, from, state, detail });
  }
}

/**
 * Stops using abandoned groups on this node, and retires their surviving replicas [A1].
 *
 *     running ── the map lists the group ─▶ stopped, kept in memory and on disk ── slots restored ─▶ deleted
 *
 * The inbox drops all messages of an abandoned group, so its replica casts no more votes even before it has stopped.
 */
import type { Checkpoint } from "../backup/copy.ts";
import { contradicts, replay, type Replayed } from "../backup/replay.ts";
import { RequestedLeases } from "../backup/requested-leases.ts";
import { present } from "../base/assert.ts";
import { ByteWriter } from "../base/encoding/bytes.ts";
import type { GroupId, LogIndex } from "../base/ids.ts";
import { type DropMark, ReadFailure, type SnapshotView } from "../base/ports.ts";
import { rowsOf } from "../base/stored-rows.ts";
import type { SurvivingReplica } from "../cluster/abandon/survivors.ts";
import { ApplyError } from "../machine/apply-error.ts";
import type { AbandonedGroup } from "../machine/cluster/cluster-map.ts";
import { REPLAY_FLOOR } from "../machine/frozen-machine.ts";
import type { Machine } from "../machine/machine.ts";
import { isMembersValue } from "../paxos/members.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { Replica } from "../replica/replica.ts";
import type { NodeContext } from "../router/node-context.ts";
import { decodeEntry, entryFault } from "../wire/entry-codec.ts";
import { RowBlocks } from "../wire/row-blocks.ts";

interface AbandonHooks {
  /** Removes the group from this node's routes, and ends its requests. */
  close(group: GroupId): void;
  /** Called when the group's replica has stopped. */
  detach(group: GroupId): void;
  /** Closes the connections that may have had a bound lock in an abandoned group. */
  closeSessions(): void;
}

export class AbandonedReplicas {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #hooks: AbandonHooks;
  readonly #stopped = new Map<
    GroupId,
    { readonly machine: Machine | undefined; readonly mark: DropMark }
  >();
  /** The records that this node has acted on. */
  #records: readonly AbandonedGroup[] = [];

  constructor(context: NodeContext, replica: Replica, hooks: AbandonHooks) {
    this.#context = context;
    this.#replica = replica;
    this.#hooks = hooks;
  }

  /** Call this at the start, and whenever the cluster map may have changed. */
  follow(): void {
    const { routes, tick, onEvent } = this.#context;
    const { abandoned = [] } = routes.map;
    const before = this.#records;
    this.#records = abandoned;
    for (const { group, stage } of abandoned) {
      const known = before.find((record) => record.group === group)?.stage;
      if (known === stage) continue;
      if (known === undefined) this.#hooks.close(group);
      if (tick === 0) continue;
      // After a restart from an older checkpoint, the replica would vote again.
      if (known === undefined) this.#replica.wantCheckpoint(0);
      // A session that is resumed before the groups are sealed learns of no loss, so it is closed again afterwards.
      if (known !== "loading") this.#hooks.closeSessions();
      const isRestored = stage === "done";
      if (known === undefined || isRestored) onEvent({ kind: "abandoned", group, isRestored });
    }
  }

  tick(): void {
    for (const { group, stage } of this.#records) {
      const running = this.#replica.find(group);
      if (running !== undefined && this.#replica.mayRemove(running)) this.#stop(running);
      const mark = this.#stopped.get(group)?.mark;
      if (stage !== "done" || mark === undefined) continue;
      this.#stopped.delete(group);
      this.#replica.disk.drop(mark, () => this.#context.onEvent({ kind: "dropped", group }));
    }
  }

  /** Describes the local replica of a group, whether it is running or has stopped. */
  find(group: GroupId): SurvivingReplica | null {
    const running = this.#replica.find(group);
    const machine = (running ?? this.#stopped.get(group))?.machine;
    // A replica whose migration has dropped its keys can show its leases only once it has stopped.
    if (machine === undefined || running?.migration?.hasDroppedKeys === true) return null;
    const { inspect, appliedIndex } = machine;
    const tail = running === undefined ? [] : acceptedTail(running);
    const requestedLeases = (): RequestedLeases => {
      const leases = new RequestedLeases(machine);
      // An entry after a gap is not recovered, but it may have been committed.
      for (let index = appliedIndex + 1; index < (running?.paxos.nextIndex ?? 0); index += 1) {
        const value = running?.paxos.acceptedAt(index);
        if (value !== undefined) leases.add(value);
      }
      return leases;
    };
    const lastIndex = appliedIndex + tail.length;
    return { isStopped: running === undefined, lastIndex, requestedLeases, state: inspect };
  }

  /**
   * Stops a replica and applies the entries that it accepted without learning of their commit, which after a restart is
   * its whole log. An uncommitted entry does no harm, because the slots are frozen [R1].
   */
  #stop(group: GroupReplica): void {
    const { id, paxos } = group;
    const mark = { group: id, promised: paxos.promised, through: paxos.nextIndex - 1 };
    group.close();
    this.#hooks.detach(id);
    this.#replica.stopGroup(group);
    this.#stopped.set(id, { machine: this.#finalState(group), mark });
  }

  #finalState(group: GroupReplica): Machine | undefined {
    const tail = acceptedTail(group);
    const last = tail.at(-1)?.index ?? group.machine.appliedIndex;
    const report = (first: LogIndex, reason: string): void =>
      this.#context.onEvent({ kind: "left-out", group: group.id, first, last, reason });
    // The group has lost its majority, so its own migration will never finish [U1].
    if (group.machine.level < REPLAY_FLOOR) {
      const { machine, omission } = this.#replay(group, last) ?? {};
      if (typeof omission?.failure === "string") report(omission.first, omission.failure);
      return machine;
    }
    try {
      applyAll(group, tail);
      return group.machine;
    } catch (thrown) {
      if (!(thrown instanceof ApplyError)) throw thrown;
      report(thrown.index, thrown.message);
      // No part of that entry may survive [R4].
      return this.#replay(group, thrown.index - 1)?.machine;
    }
  }

  /** Builds the state again from the checkpoint. Returns undefined if the checkpoint is unreadable. */
  #replay({ id, paxos, machine }: GroupReplica, last: LogIndex): Replayed | undefined {
    const { storage, newMachine } = this.#replica.options;
    const valueAt = (at: LogIndex): Uint8Array =>
      present(paxos.acceptedAt(at), "the log after the checkpoint is kept");
    try {
      const view = storage.openSnapshot(id);
      const stored = view === null ? null : readCheckpoint(view);
      const newFrozen = () => this.#replica.newFrozen(id);
      const { featureLevel } = machine;
      return replay({ id, newMachine, newFrozen, stored, valueAt, last, featureLevel });
    } catch (thrown) {
      if (!(thrown instanceof ReadFailure)) throw thrown;
      return undefined;
    }
  }
}

interface Accepted {
  readonly index: LogIndex;
  readonly value: Uint8Array;
}

/** Throws an {@link ApplyError}, after which the machine is unusable. */
function applyAll({ id, machine }: GroupReplica, tail: readonly Accepted[]): void {
  for (const { index, value } of tail) {
    if (value.length === 0 || isMembersValue(value)) continue;
    const entry = decodeEntry(value);
    if (entry === null)
      throw new ApplyError(id, index, "outside its operations", entryFault(value));
    if (contradicts(entry, machine)) return;
    machine.apply(entry, index);
  }
}

/** Throws a {@link ReadFailure}. */
function readCheckpoint(view: SnapshotView): Checkpoint {
  try {
    return {
      appliedIndex: view.appliedIndex,
      meta: view.meta,
      rows: RowBlocks.of(rowsOf(view), new ByteWriter()),
    };
  } finally {
    view.close();
  }
}

/** Returns the entries that follow the applied state, up to the first gap in the log. */
function acceptedTail({ paxos, machine }: GroupReplica): Accepted[] {
  const tail = [];
  for (let index = machine.appliedIndex + 1; ; index += 1) {
    const value = paxos.acceptedAt(index);
    if (value === undefined) return tail;
    tail.push({ index, value });
  }
}

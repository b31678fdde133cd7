/**
 * Rebuilds a group's state from a checkpoint and the log after it, up to the first entry that cannot be applied [R4].
 * Only a restore or an abandon may use the result, because the group itself must never skip an entry.
 */
import type { GroupId, LogIndex } from "../base/ids.ts";
import { ApplyError } from "../machine/apply-error.ts";
import type { Entry } from "../machine/entry.ts";
import { REPLAY_FLOOR } from "../machine/frozen-machine.ts";
import type { Machine } from "../machine/machine.ts";
import type { Member } from "../paxos/members.ts";
import { decodeMembers, isMembersValue } from "../paxos/members.ts";
import { decodeEntry, entryFault, featureLevelOf } from "../wire/entry-codec.ts";
import { decodeGroupMeta, decodeStateRow } from "../wire/state-codec.ts";
import type { Checkpoint, Omission } from "./copy.ts";
import { CopyError, damagedGroup, interpreting } from "./copy.ts";
import { checkLevel } from "./group-contents.ts";
import type { StoredGroup } from "./migrate.ts";
import { changeMembers, isOld, migrate } from "./migrate.ts";
import { RequestedLeases } from "./requested-leases.ts";

export interface Replay extends StoredGroup {
  readonly newMachine: (group: GroupId) => Machine;
  /** The ascending indexes of the entries after a gap that follows {@link last}. They may have been committed. */
  readonly afterGap?: readonly LogIndex[];
}

export interface Replayed {
  readonly machine: Machine;
  /** The checkpoint from which the machine has started. For an old state, it is the result of the migration. */
  readonly stored: Checkpoint | null;
  readonly members: readonly Member[];
  readonly omission?: Omission;
}

/** Throws {@link CopyError}. */
export function replay(job: Replay): Replayed {
  const { id, stored, valueAt, last } = job;
  if (stored !== null && isOld(stored)) return replayOld(job);
  const machine = job.newMachine(id);
  let members = stored === null ? [] : interpreting(() => restore(machine, id, stored));
  for (let index = machine.appliedIndex + 1; index <= last; index += 1) {
    const value = valueAt(index);
    const level = featureLevelOf(value);
    checkLevel(level, machine.featureLevel);
    if (value.length > 0 && Math.max(machine.level, level) < REPLAY_FLOOR) return replayOld(job);
    const changed = isMembersValue(value) ? decodeMembers(value) : null;
    const entry = value.length === 0 || changed !== null ? machine.gapEntry() : decodeEntry(value);
    if (entry !== null && contradicts(entry, machine)) {
      return { machine, stored, members, omission: omissionAfter(job, machine, null) };
    }
    try {
      if (entry === null) throw new CopyError(`it cannot be read: ${entryFault(value)}`);
      machine.apply(entry, index);
      if (changed !== null) members = changeMembers(machine, members, changed);
    } catch (thrown) {
      const error =
        thrown instanceof ApplyError
          ? thrown
          : new ApplyError(id, index, "outside its operations", thrown);
      // The entry may be partly applied, so the state is built again without it.
      const before = replay({ ...job, last: index - 1 });
      const failure = before.omission?.failure ?? error.message;
      return { ...before, omission: omissionAfter(job, before.machine, failure) };
    }
  }
  if (job.afterGap?.[0] === undefined) return { machine, stored, members };
  return { machine, stored, members, omission: omissionAfter(job, machine, null) };
}

function replayOld(job: Replay): Replayed {
  const { checkpoint: stored, failure } = migrate(job);
  if (failure === undefined) return replay({ ...job, stored });
  const before = replay({ ...job, stored, last: stored.appliedIndex, afterGap: [] });
  return { ...before, omission: omissionAfter(job, before.machine, failure) };
}

/** True if two leaders disagree about the time. The entry of one of them was then never committed, which is no bug. */
export function contradicts(entry: Entry, machine: Machine): boolean {
  return !machine.isVoid(entry) && entry.nowMs < machine.nowMs;
}

/** Describes the entries after the state of `machine`. */
function omissionAfter(
  { id, valueAt, last, afterGap = [] }: Replay,
  machine: Machine,
  failure: string | null,
): Omission {
  const first = machine.appliedIndex + 1;
  const leases = new RequestedLeases(machine);
  for (let index = first; index <= last; index += 1) leases.add(valueAt(index));
  for (const index of afterGap) leases.add(valueAt(index));
  const { operations, longestMs: leaseMs, hasScripts } = leases;
  return {
    group: id,
    first,
    last: afterGap.at(-1) ?? last,
    operations,
    leaseMs,
    hasScripts,
    failure,
  };
}

/** Loads a checkpoint into a new machine, and returns its members. */
function restore(machine: Machine, id: GroupId, stored: Checkpoint): readonly Member[] {
  const damaged = (reason: string): CopyError => damagedGroup(id, reason);
  const meta = decodeGroupMeta(stored.meta);
  if (meta === null) throw damaged("its metadata cannot be read");
  checkLevel(meta.machine.level, machine.featureLevel);
  machine.checkpoints.restoreMeta(meta.machine);
  for (const { row, bytes } of stored.rows) {
    const decoded = bytes === null ? null : decodeStateRow(bytes);
    if (decoded === null || !machine.checkpoints.restoreRow(decoded)) {
      throw damaged(`row ${row} cannot be loaded`);
    }
  }
  const fault = machine.checkpoints.finishRestore(stored.appliedIndex);
  if (fault !== null) throw damaged(fault);
  return meta.members;
}

/**
 * Raises a copied state to the replay floor with the frozen machine, as a running replica would. The copy has no leader
 * to log the raising entry, so that entry gets no log index of its own.
 */
import { ByteWriter } from "../base/encoding/bytes.ts";
import type { GroupId, LogIndex } from "../base/ids.ts";
import { mergedRows } from "../base/stored-rows.ts";
import { ApplyError } from "../machine/apply-error.ts";
import type { FrozenMachine, NewFrozenMachine } from "../machine/frozen-machine.ts";
import { REPLAY_FLOOR } from "../machine/frozen-machine.ts";
import type { Member } from "../paxos/members.ts";
import { decodeMembers, isMembersValue } from "../paxos/members.ts";
import { featureLevelOf } from "../wire/entry-codec.ts";
import { RowBlocks } from "../wire/row-blocks.ts";
import { decodeGroupMeta } from "../wire/state-codec.ts";
import type { Checkpoint, GroupSnapshot } from "./copy.ts";
import { damagedGroup, interpreting } from "./copy.ts";
import { checkLevel } from "./group-contents.ts";

export interface StoredGroup {
  readonly id: GroupId;
  readonly newFrozen: NewFrozenMachine;
  readonly stored: Checkpoint | null;
  /** Returns the entry at a log index after the checkpoint. */
  readonly valueAt: (index: LogIndex) => Uint8Array;
  readonly last: LogIndex;
  /** See `MachineOptions.featureLevel`. */
  readonly featureLevel?: number;
}

export interface Migrated {
  /** The state after the first entry that raises it to the floor, or else after the last one that can be applied. */
  readonly checkpoint: Checkpoint;
  /** Present if the next entry cannot be applied. See `Omission.failure`. */
  readonly failure?: string | null;
}

const GAP = new Uint8Array(0);

const neverPause = (): boolean => false;

/** False for damaged metadata, which its reader reports. */
export function isOld({ appliedIndex, meta }: Checkpoint): boolean {
  return appliedIndex > 0 && (decodeGroupMeta(meta)?.machine.level ?? Infinity) < REPLAY_FLOOR;
}

/** Returns a snapshot at the floor or above. Throws `CopyError`. */
export function migrateSnapshot(stored: GroupSnapshot, newFrozen: NewFrozenMachine): GroupSnapshot {
  const { id, appliedIndex: last } = stored;
  if (!isOld(stored)) return stored;
  return { ...stored, ...migrate({ id, newFrozen, stored, valueAt: () => GAP, last }).checkpoint };
}

/** The state must be below the floor. Throws `CopyError`. */
export function migrate(group: StoredGroup): Migrated {
  const { id, stored, valueAt, last } = group;
  const frozen = group.newFrozen(id);
  let members = stored === null ? [] : interpreting(() => restore(frozen, id, stored));
  for (let index = (stored?.appliedIndex ?? 0) + 1; index <= last; index += 1) {
    const value = valueAt(index);
    checkLevel(featureLevelOf(value), group.featureLevel);
    const changed = isMembersValue(value) ? decodeMembers(value) : null;
    if (changed === null && frozen.contradicts(value))
      return { checkpoint: finish(group, frozen, index - 1, members), failure: null };
    try {
      frozen.apply(changed === null ? value : GAP, index, neverPause);
      if (changed !== null) members = changeMembers(frozen, members, changed);
    } catch (thrown) {
      // The entry may be partly applied, so the state is built again without it [R4].
      const { message } = new ApplyError(id, index, "in the frozen machine", thrown);
      return { failure: message, ...migrate({ ...group, last: index - 1 }) };
    }
    if (frozen.level >= REPLAY_FLOOR) return { checkpoint: finish(group, frozen, index, members) };
  }
  return { checkpoint: finish(group, frozen, last, members) };
}

/** Returns `after`. A log that starts at index 1 does not name the initial members: they are the voters of its first change. */
export function changeMembers(
  machine: Pick<FrozenMachine, "changeMembers">,
  known: readonly Member[],
  after: readonly Member[],
): readonly Member[] {
  const before = known.length > 0 ? known : after.filter(({ voter }) => voter);
  const idsOf = (members: readonly Member[]): number[] => members.map(({ id }) => id);
  machine.changeMembers(idsOf(before), idsOf(after));
  return after;
}

function finish(
  { id, stored }: StoredGroup,
  frozen: FrozenMachine,
  appliedIndex: LogIndex,
  members: readonly Member[],
): Checkpoint {
  const { level } = frozen;
  try {
    if (level < REPLAY_FLOOR) frozen.apply(frozen.raisingEntry(0, 0), appliedIndex + 1, neverPause);
  } catch (thrown) {
    throw damagedGroup(id, `it cannot be migrated (${String(thrown)})`);
  }
  return interpreting(() => {
    const { meta, rows: changes } = frozen.takeChanges(members);
    const rows = RowBlocks.of(mergedRows(stored?.rows ?? [], changes), new ByteWriter());
    return { appliedIndex, meta, rows, ...(level < REPLAY_FLOOR ? { oldLevel: level } : {}) };
  });
}

/** Returns the members of the checkpoint. */
function restore(frozen: FrozenMachine, id: GroupId, stored: Checkpoint): readonly Member[] {
  const members = decodeGroupMeta(stored.meta)?.members;
  if (members === undefined || !frozen.restoreMeta(stored.meta))
    throw damagedGroup(id, "its metadata cannot be read");
  for (const { row, bytes } of stored.rows) {
    if (bytes === null || !frozen.restoreRow(bytes))
      throw damagedGroup(id, `row ${row} cannot be loaded`);
  }
  const fault = frozen.finishRestore(stored.appliedIndex);
  if (fault !== null) throw damagedGroup(id, fault);
  return members;
}

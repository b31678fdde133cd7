/**
 * Builds group snapshots from the stored data of a stopped node: each group's checkpoint, plus the log after it.
 *
 * The log does not say which entries were committed, so all accepted entries up to the first gap are applied. An entry
 * that was never committed holds only requests whose outcome no client learned, and restore never resumes this log.
 */
import { BugError } from "../base/assert.ts";
import { ByteWriter } from "../base/bytes.ts";
import type { GroupId, LogIndex, WallMillis } from "../base/ids.ts";
import { WINDOW_ENTRIES } from "../base/limits.ts";
import type { AcceptedRecord, Recovery, RowWrite } from "../base/ports.ts";
import type { Entry } from "../machine/entry.ts";
import type { Machine } from "../machine/machine.ts";
import type { Member } from "../paxos/members.ts";
import { decodeMembers, isMembersValue } from "../paxos/members.ts";
import { decodeEntry, featureLevelOf } from "../wire/entry-codec.ts";
import { RowBlocks } from "../wire/row-blocks.ts";
import {
  decodeGroupMeta,
  decodeStateRow,
  encodeGroupMeta,
  encodeRows,
} from "../wire/state-codec.ts";
import type { GroupSnapshot } from "./copy.ts";
import { CopyError } from "./copy.ts";
import { checkLevel } from "./group-contents.ts";

type Checkpoint = Pick<GroupSnapshot, "appliedIndex" | "meta" | "rows">;

/** The accepted records of one group by log index. */
type Log = ReadonlyMap<LogIndex, AcceptedRecord>;

/**
 * Returns a snapshot of each group that the node hosted. `obsolete` may list records that checkpoints have replaced,
 * which serve only to date a snapshot. Throws {@link CopyError}, or the storage's error for damaged data.
 */
export function survivorSnapshots(
  recovery: Recovery,
  newMachine: (group: GroupId) => Machine,
  obsolete: readonly AcceptedRecord[] = [],
): GroupSnapshot[] {
  const snapshots: GroupSnapshot[] = [];
  const startTimes: WallMillis[] = [];
  let membersMax = 0;
  for (let id = 0; id < recovery.groups; id += 1) {
    const log = new Map<LogIndex, AcceptedRecord>();
    for (const record of obsolete) if (record.group === id) log.set(record.index, record);
    recovery.log(id, (record) => log.set(record.index, record));
    const stored = readCheckpoint(recovery, id);
    const hasBegun = recovery.dropped(id) === null && (log.has(1) || recovery.promise(id) > 0);
    if (stored === null && !hasBegun) continue;
    const storedIndex = stored?.appliedIndex ?? 0;
    let last = storedIndex;
    while (log.has(last + 1)) last += 1;
    const state =
      stored !== null && last === storedIndex
        ? stored
        : replay(() => newMachine(id), { id, stored, log, last });
    const members = decodeGroupMeta(state.meta)?.members.length ?? 0;
    const committed = members === 1 ? last : committedThrough(log, storedIndex, state.appliedIndex);
    const entry = datingEntry(log, committed, state.appliedIndex);
    snapshots.push({ id, ...state, wallMs: entry?.wallMs ?? 0 });
    membersMax = Math.max(membersMax, members);
    // Group time falls behind at each failover, by as long as the group has been idle, so the oldest entry is used.
    const oldest = datingEntry(log, 0, state.appliedIndex);
    if (oldest !== null) startTimes.push(oldest.wallMs - oldest.nowMs);
  }
  // A single node misses no entry, so its idle groups are as recent as its busiest one.
  const newestMs = Math.max(...snapshots.map(({ wallMs }) => wallMs));
  if (membersMax === 1) return snapshots.map((snapshot) => ({ ...snapshot, wallMs: newestMs }));
  // An idle group may have no dated entry: it never had one, arrived as a snapshot, or its log has been deleted. It
  // counts as being as old as the cluster, whose start the group times of the others show.
  const startMs = startTimes.length === 0 ? 0 : Math.min(...startTimes);
  return snapshots.map((one) => (one.wallMs === 0 ? { ...one, wallMs: startMs } : one));
}

/**
 * Returns the newer of two replicas of a group. If all groups of a node are idle, its replicas may have no time, but
 * the newer one has every write of an older replica.
 */
export function newerSnapshot(a: GroupSnapshot, b: GroupSnapshot): GroupSnapshot {
  const isSecondNewer = (b.appliedIndex - a.appliedIndex || b.wallMs - a.wallMs) > 0;
  const [newer, older] = isSecondNewer ? [b, a] : [a, b];
  return newer.wallMs === 0 ? { ...newer, wallMs: older.wallMs } : newer;
}

function readCheckpoint(recovery: Recovery, id: GroupId): Checkpoint | null {
  const checkpoint = recovery.checkpoint(id);
  if (checkpoint === null) return null;
  const scratch = new ByteWriter();
  const rows = new RowBlocks(scratch);
  recovery.rows(id, (row, bytes) => {
    rows.beginRow(row);
    scratch.bytes(bytes);
    rows.endRow();
  });
  return { appliedIndex: checkpoint.appliedIndex, meta: Uint8Array.from(checkpoint.meta), rows };
}

/**
 * Returns the highest log index that is known to be committed. A leader proposes an entry only after its own entry one
 * window earlier has been committed.
 */
function committedThrough(log: Log, storedIndex: LogIndex, last: LogIndex): LogIndex {
  for (let index = last - WINDOW_ENTRIES; index > storedIndex; index -= 1) {
    if (log.get(index)?.ballot === log.get(index + WINDOW_ENTRIES)?.ballot) return index;
  }
  return storedIndex;
}

/**
 * Returns the last committed entry, whose wall time dates the snapshot. A later entry proves nothing, because a deposed
 * leader may have stamped it long after its successor took over. If the log has no committed entry, the oldest is used.
 */
function datingEntry(log: Log, committed: LogIndex, last: LogIndex): Entry | null {
  const indexes = [...log.keys()].sort((a, b) => a - b);
  const earlier = indexes.filter((index) => index <= committed).reverse();
  for (const index of [...earlier, ...indexes.filter((one) => one > committed && one <= last)]) {
    const entry = decodeEntry(log.get(index)?.value ?? new Uint8Array());
    if (entry !== null && entry.wallMs > 0) return entry;
  }
  return null;
}

interface Replay {
  readonly id: GroupId;
  readonly stored: Checkpoint | null;
  readonly log: Log;
  /** The last log index to apply. The log has no gap before it. */
  readonly last: LogIndex;
}

function replay(newMachine: () => Machine, job: Replay): Checkpoint {
  const { id, stored, log, last } = job;
  const machine = newMachine();
  let members = stored === null ? [] : restore(machine, id, stored);
  for (let index = machine.appliedIndex + 1; index <= last; index += 1) {
    const value = log.get(index)?.value ?? new Uint8Array();
    checkLevel(featureLevelOf(value));
    const changed = isMembersValue(value) ? decodeMembers(value) : null;
    const entry = value.length === 0 || changed !== null ? machine.gapEntry() : decodeEntry(value);
    if (entry === null) throw new CopyError(`log index ${index} of group ${id} cannot be read`);
    try {
      machine.apply(entry, index);
    } catch (thrown) {
      if (!(thrown instanceof BugError)) throw thrown;
      // Entries of different leaders may contradict each other if one of them was never committed.
      return replay(newMachine, { ...job, last: index - 1 });
    }
    if (changed === null) continue;
    const before = members.length > 0 ? members : changed.filter(({ voter }) => voter);
    machine.changeMembers(idsOf(before), idsOf(changed));
    members = changed;
  }
  const { meta, changed, removed } = machine.checkpoints.take(Infinity);
  const rows = merged(stored?.rows ?? [], encodeRows(changed, removed));
  return {
    appliedIndex: machine.appliedIndex,
    meta: encodeGroupMeta({ machine: meta, members }),
    rows: RowBlocks.of(rows, new ByteWriter()),
  };
}

function idsOf(members: readonly Member[]): number[] {
  return members.map(({ id }) => id);
}

/** Loads a checkpoint into a new machine, and returns its members. */
function restore(machine: Machine, id: GroupId, stored: Checkpoint): readonly Member[] {
  const damaged = (reason: string): CopyError =>
    new CopyError(`the data of group ${id} is damaged: ${reason}`);
  const meta = decodeGroupMeta(stored.meta);
  if (meta === null) throw damaged("its metadata cannot be read");
  checkLevel(meta.machine.level);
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

/** Applies changes to rows. Both ascend by id, and so does the result. */
function* merged(rows: Iterable<RowWrite>, changes: Iterable<RowWrite>): Generator<RowWrite> {
  const iterator = rows[Symbol.iterator]();
  let next = iterator.next();
  for (const change of changes) {
    for (; next.done !== true && next.value.row <= change.row; next = iterator.next()) {
      if (next.value.row < change.row) yield next.value;
    }
    if (change.bytes !== null) yield change;
  }
  for (; next.done !== true; next = iterator.next()) yield next.value;
}

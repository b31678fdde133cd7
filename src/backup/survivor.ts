/**
 * Builds group snapshots from the stored data of a stopped node: each group's checkpoint, plus the log after it.
 *
 * The log does not say which entries were committed, so all accepted entries up to the first gap are applied. An entry
 * that was never committed holds only requests whose outcome no client learned, and restore never resumes this log.
 */
import { present } from "../base/assert.ts";
import { ByteWriter } from "../base/encoding/bytes.ts";
import type { GroupId, LogIndex, WallMillis } from "../base/ids.ts";
import { WINDOW_ENTRIES } from "../base/limits.ts";
import type { AcceptedRecord, Recovery } from "../base/ports.ts";
import { mergedRows } from "../base/stored-rows.ts";
import type { Entry } from "../machine/entry.ts";
import { decodeEntry } from "../wire/entry-codec.ts";
import { RowBlocks } from "../wire/row-blocks.ts";
import { decodeGroupMeta, encodeGroupMeta, encodeRows } from "../wire/state-codec.ts";
import type { CopySource } from "./build-copy.ts";
import type { Checkpoint, GroupSnapshot, Omission } from "./copy.ts";
import { isOld } from "./migrate.ts";
import { type Replay, replay } from "./replay.ts";

/** The accepted records of one group by log index. */
type Log = ReadonlyMap<LogIndex, AcceptedRecord>;

/**
 * Returns a snapshot of each group that the node hosted. `obsolete` may list records that checkpoints have replaced,
 * which serve only to date a snapshot. Throws `CopyError`, or the storage's error for damaged data.
 */
export function survivorSnapshots(
  recovery: Recovery,
  machines: Pick<Replay, "newMachine" | "newFrozen">,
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
    const afterGap = [...log.keys()].filter((index) => index > last).sort((a, b) => a - b);
    const valueAt = (index: LogIndex): Uint8Array =>
      present(log.get(index), "the log has the entry").value;
    const state =
      stored !== null && last === storedIndex && afterGap.length === 0 && !isOld(stored)
        ? stored
        : replayedCheckpoint({ ...machines, id, stored, valueAt, last, afterGap });
    const members = decodeGroupMeta(state.meta)?.members.length ?? 0;
    const committed =
      members === 1 ? state.appliedIndex : committedThrough(log, storedIndex, state.appliedIndex);
    const entry = datingEntry(log, committed, state.appliedIndex);
    snapshots.push({ id, ...state, wallMs: entry?.wallMs ?? 0 });
    membersMax = Math.max(membersMax, members);
    // Group time falls behind at each failover, by as long as the group has been idle, so the oldest entry is used.
    const oldest = datingEntry(log, 0, state.appliedIndex);
    if (oldest !== null) startTimes.push(oldest.wallMs - oldest.nowMs);
  }
  // A single node misses no entry, so its idle groups are as recent as its busiest one.
  const newestMs = Math.max(...snapshots.map(({ wallMs }) => wallMs));
  if (membersMax === 1) {
    return snapshots.map((one) =>
      one.omission === undefined ? { ...one, wallMs: newestMs } : one,
    );
  }
  // An idle group may have no dated entry: it never had one, arrived as a snapshot, or its log has been deleted. It
  // counts as being as old as the cluster, whose start the group times of the others show.
  const startMs = startTimes.length === 0 ? 0 : Math.min(...startTimes);
  return snapshots.map((one) => (one.wallMs === 0 ? { ...one, wallMs: startMs } : one));
}

/** Selects the newest replica of each group from those of all survivors. */
export function selectSnapshots(
  all: readonly GroupSnapshot[],
): Pick<CopySource, "snapshots" | "unused"> {
  const newest = new Map<GroupId, GroupSnapshot>();
  for (const one of all) newest.set(one.id, newerSnapshot(newest.get(one.id) ?? one, one));
  const unused = all.filter(({ id, rows }) => newest.get(id)?.rows !== rows);
  return { snapshots: [...newest.values()], unused };
}

/**
 * Returns the newer of two replicas of a group. If all groups of a node are idle, its replicas may have no time, but
 * the newer one has every write of an older replica.
 */
export function newerSnapshot(a: GroupSnapshot, b: GroupSnapshot): GroupSnapshot {
  const isSecondNewer = (b.appliedIndex - a.appliedIndex || b.wallMs - a.wallMs) > 0;
  const [newer, older] = isSecondNewer ? [b, a] : [a, b];
  const dated = newer.wallMs === 0 ? { ...newer, wallMs: older.wallMs } : newer;
  // Only one of the replicas may have received the entries that are left out.
  const { omission } = older;
  if (omission === undefined || omission.last <= newer.appliedIndex) return dated;
  const failure = omission.first > newer.appliedIndex ? omission.failure : null;
  const rest = { ...omission, first: newer.appliedIndex + 1, failure };
  return { ...dated, omission: combined(rest, newer.omission ?? rest) };
}

/** Combines two omissions that start at the same log index. */
function combined(a: Omission, b: Omission): Omission {
  return {
    ...(a.last > b.last ? a : b),
    leaseMs: Math.max(a.leaseMs, b.leaseMs),
    hasScripts: a.hasScripts || b.hasScripts,
    failure: b.failure ?? a.failure,
  };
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

function replayedCheckpoint(job: Replay): Omit<GroupSnapshot, "id" | "wallMs"> {
  const { machine, stored, members, omission } = replay(job);
  const { meta, changed, removed } = machine.checkpoints.take(Infinity);
  const rows = mergedRows(stored?.rows ?? [], encodeRows(changed, removed));
  return {
    appliedIndex: machine.appliedIndex,
    meta: encodeGroupMeta({ machine: meta, members }),
    rows: RowBlocks.of(rows, new ByteWriter()),
    ...(omission === undefined ? {} : { omission }),
    ...(stored?.oldLevel === undefined ? {} : { oldLevel: stored.oldLevel }),
  };
}

/** Reads each group's promise, accepted entries and checkpoint from the data directory at startup. */
import { assert, present } from "../base/assert.ts";
import type { Ballot, GroupId, NodeId, LogIndex } from "../base/ids.ts";
import { GROUPS_MAX } from "../base/limits.ts";
import type { AcceptedRecord, DropMark, Recovery } from "../base/ports.ts";
import { isIntact } from "../wire/state-codec.ts";
import type { OpenFolder } from "./folder.ts";
import {
  BOOT_ROW,
  checkpointRow,
  DATA_FILE,
  decodeCounter,
  decodeCheckpoint,
  decodeDropMark,
  decodeIp,
  decodeLogHead,
  decodePeer,
  dropRow,
  isPeerRow,
  LOG_ROW,
  peerIpRow,
  peerLogEndRow,
  rowsTable,
  type CheckpointHead,
  type LogHead,
  type PeerStart,
  type Side,
} from "./format.ts";
import { RetainedRecords } from "./retained-records.ts";
import { readLog, type LogEnd } from "./log-reader.ts";
import { frameSeed, segmentName } from "./log-segment.ts";
import { corrupt, type StorageOpenError } from "./open-error.ts";
import type { StateFile } from "./state-file.ts";
import { StateDamage } from "./state-rows.ts";

type ReadableFolder = Pick<OpenFolder, "directory" | "meta" | "state" | "values">;

type Checkpoint = { readonly head: CheckpointHead; readonly meta: Uint8Array } | null;

interface RecoveredGroup {
  promise: Ballot;
  readonly checkpoint: Checkpoint;
  readonly dropped: DropMark | null;
  /** Log records up to this index are obsolete. */
  readonly cutThrough: LogIndex;
  readonly log: AcceptedRecord[];
  /** The highest ballot in `log` for each log index. */
  readonly ballots: Map<LogIndex, Ballot>;
}

/** Keeps the log and the checkpoint headers in memory, and reads state rows from the state file on demand. */
export class FolderRecovery implements Recovery {
  readonly #groups: RecoveredGroup[];
  readonly #directory: string;
  #state: StateFile | null;

  constructor(groups: RecoveredGroup[], state: StateFile, directory: string) {
    this.#groups = groups;
    this.#state = state;
    this.#directory = directory;
  }

  get groups(): number {
    return this.#groups.length;
  }

  promise(group: GroupId): Ballot {
    return this.#of(group).promise;
  }

  dropped(group: GroupId): DropMark | null {
    return this.#of(group).dropped;
  }

  checkpoint(
    group: GroupId,
  ): { readonly appliedIndex: LogIndex; readonly meta: Uint8Array } | null {
    const { checkpoint } = this.#of(group);
    if (checkpoint === null) return null;
    return { appliedIndex: checkpoint.head.appliedIndex, meta: checkpoint.meta };
  }

  /** Throws {@link StorageOpenError} `corrupt` at a damaged row. */
  rows(group: GroupId, visit: (row: number, bytes: Uint8Array) => void): void {
    const state = present(this.#state, "rows are read before the first commit");
    const side = this.#of(group).checkpoint?.head.side ?? 0;
    try {
      state.visit(rowsTable({ group, side }), visit);
    } catch (thrown) {
      if (!(thrown instanceof StateDamage)) throw thrown;
      throw corrupt(this.#directory, `the state of group ${group} in ${DATA_FILE}`, thrown.message);
    }
  }

  damage(place: string, reason: string): StorageOpenError {
    return corrupt(this.#directory, place, reason);
  }

  log(group: GroupId, visit: (record: AcceptedRecord) => void): void {
    for (const record of this.#of(group).log) visit(record);
  }

  /** Frees the data that was read at startup. No other method may be called afterwards. */
  end(): void {
    this.#groups.length = 0;
    this.#state = null;
  }

  #of(group: GroupId): RecoveredGroup {
    assert(this.#state !== null, "the recovery is not over");
    return this.#groups[group] ?? storedGroup(null, null);
  }
}

export interface Scan {
  readonly recovery: FolderRecovery;
  readonly retained: RetainedRecords;
  /** The seed of the frame checksums. */
  readonly seed: number;
  readonly logHead: LogHead;
  readonly logEnd: LogEnd;
  /** The boot counter of the previous start. */
  readonly boot: number;
  readonly peers: ReadonlyMap<NodeId, PeerStart>;
  /** Each group's active row table. */
  readonly sides: readonly Side[];
  readonly promises: readonly Ballot[];
  readonly hasDropMarks: boolean;
}

/** Reads everything but the rows. Throws {@link StorageOpenError} `corrupt`; changes nothing. */
export function scan(folder: ReadableFolder): Scan {
  const { state, meta, directory } = folder;
  const { boot, logHead, peers } = readFolderValues(folder);
  const groups = Array.from({ length: GROUPS_MAX }, (_, group) =>
    storedGroup(readCheckpoint(folder, group), readDropMark(folder, group)),
  );
  const last = groups.findLastIndex(({ checkpoint, dropped }) => (checkpoint ?? dropped) !== null);
  groups.length = Math.max(meta.groups, last + 1);
  const sides = groups.map(({ checkpoint }) => checkpoint?.head.side ?? 0);
  const retained = new RetainedRecords();
  groups.forEach(({ cutThrough }, group) => retained.cut(group, cutThrough));
  const seed = frameSeed(meta.incarnation);
  const source = { directory, seed, head: logHead };
  const logEnd = readLog(source, (segment, { sequence, records, promises }) => {
    const of = (group: GroupId): RecoveredGroup => {
      while (groups.length <= group && group < GROUPS_MAX) groups.push(storedGroup(null, null));
      const found = groups[group];
      if (found !== undefined) return found;
      const place = `write batch ${sequence} in ${segmentName(segment)}`;
      throw corrupt(directory, place, `it names group ${group}`);
    };
    for (const { group, ballot } of promises) of(group).promise = ballot;
    for (const record of records) {
      const { cutThrough, log, ballots } = of(record.group);
      if (record.index <= cutThrough) continue;
      // A record that was copied to a newer segment may appear after the record that replaced it.
      if (record.ballot <= (ballots.get(record.index) ?? -1)) continue;
      ballots.set(record.index, record.ballot);
      // Copy the value, because a view would keep the whole segment in memory.
      const kept = { ...record, value: Uint8Array.from(record.value) };
      log.push(kept);
      retained.add(segment, [kept]);
    }
  });
  return {
    recovery: new FolderRecovery(groups, state, directory),
    retained,
    seed,
    logHead,
    logEnd,
    boot,
    peers,
    sides,
    hasDropMarks: groups.some(({ dropped }) => dropped !== null),
    promises: groups.map(({ promise }) => promise),
  };
}

function storedGroup(checkpoint: Checkpoint, dropped: DropMark | null): RecoveredGroup {
  const cutThrough = Math.max(checkpoint?.head.cutThrough ?? 0, dropped?.through ?? 0);
  return { promise: 0, checkpoint, dropped, cutThrough, log: [], ballots: new Map() };
}

function readFolderValues({
  values,
  directory,
}: ReadableFolder): Pick<Scan, "boot" | "logHead" | "peers"> {
  const read = <T>(row: number, place: string, decode: (bytes: Uint8Array) => T | null): T => {
    const bytes = values.get(row);
    const value = bytes === undefined ? null : decode(bytes);
    if (value === null) throw corrupt(directory, place, "it cannot be read");
    return value;
  };
  const peers = new Map<NodeId, PeerStart>();
  for (const row of [...values.keys()].filter(isPeerRow)) {
    const { node, ...start } = read(row, "a peer record", decodePeer);
    const endRow = peerLogEndRow(node);
    const end = values.has(endRow) && { logEnd: read(endRow, "a peer record", decodeCounter) };
    const ipRow = peerIpRow(node);
    const ip = values.has(ipRow) && { ip: read(ipRow, "a peer record", decodeIp) };
    peers.set(node, { ...start, ...end, ...ip });
  }
  const boot = read(BOOT_ROW, "the boot counter", decodeCounter);
  return { boot, logHead: read(LOG_ROW, "the record of the log's extent", decodeLogHead), peers };
}

function readCheckpoint({ values, directory }: ReadableFolder, group: GroupId): Checkpoint {
  const bytes = values.get(checkpointRow(group));
  if (bytes === undefined) return null;
  const checkpoint = decodeCheckpoint(bytes);
  if (checkpoint?.head.group !== group || !isIntact(checkpoint.meta)) {
    throw corrupt(directory, `the checkpoint of group ${group}`, "it is damaged");
  }
  if (checkpoint.head.cutThrough > checkpoint.head.appliedIndex) {
    const reason = "it discards log entries that it does not contain";
    throw corrupt(directory, `the checkpoint of group ${group}`, reason);
  }
  return checkpoint;
}

function readDropMark({ values, directory }: ReadableFolder, group: GroupId): DropMark | null {
  const bytes = values.get(dropRow(group));
  if (bytes === undefined) return null;
  const mark = decodeDropMark(bytes);
  if (mark?.group === group) return mark;
  throw corrupt(directory, `the drop mark of group ${group}`, "it is damaged");
}

/**
 * Tracks which log records are still needed, which segment holds each one, and how many bytes each group
 * retains.
 *
 * Each group's records form a queue in write order. Truncation removes records from the front and stops at
 * the first one beyond the truncation point, so a record written out of order waits for the next truncation.
 *
 * A copy of each record is kept, so that a few records that pin an old segment can be written to a
 * new one.
 */
import { present } from "../base/assert.ts";
import { ByteQueue } from "../base/collections/byte-queue.ts";
import type { Ballot, GroupId, LogIndex } from "../base/ids.ts";
import type { AcceptedRecord } from "../base/ports.ts";

/** The approximate size of a record without its value. */
const RECORD_HEAD_BYTES = 20;

interface NeededRecord {
  readonly index: LogIndex;
  readonly ballot: Ballot;
  readonly segment: number;
  /** The offset of the value in {@link GroupRecords.values}. */
  readonly position: number;
  readonly length: number;
}

interface GroupRecords {
  readonly id: GroupId;
  readonly queue: NeededRecord[];
  readonly values: ByteQueue;
  bytes: number;
  cut: LogIndex;
}

export class RetainedRecords {
  readonly #groups: GroupRecords[] = [];
  /** The bytes of needed records in each segment that has any, oldest segment first. */
  readonly #segments = new Map<number, number>();

  /** The total size of the needed records of all groups. */
  get totalBytes(): number {
    return this.#groups.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The oldest segment that contains a needed record, or null. */
  get oldestSegment(): number | null {
    for (const segment of this.#segments.keys()) return segment;
    return null;
  }

  /** Returns the size of the group's records that have not been truncated. */
  bytes(group: GroupId): number {
    return this.#of(group).bytes;
  }

  /** Returns the size of the needed records in a segment. */
  segmentBytes(segment: number): number {
    return this.#segments.get(segment) ?? 0;
  }

  /** Registers stored records. `segment` must not decrease between calls. */
  add(segment: number, records: readonly AcceptedRecord[]): void {
    for (const { group: id, index, ballot, value } of records) {
      const group = this.#of(id);
      if (index <= group.cut) continue;
      const { length } = value;
      group.queue.push({ index, ballot, segment, position: group.values.append(value), length });
      this.#count(group, segment, length + RECORD_HEAD_BYTES);
    }
  }

  /** Truncates a group's records up to log index `through`. */
  cut(id: GroupId, through: LogIndex): void {
    const group = this.#of(id);
    group.cut = Math.max(group.cut, through);
    this.#remove(group, front(group, ({ index }) => index <= group.cut).length);
  }

  /** Records of the segments up to `through` that are still needed, by group and in the order written. */
  oldestRecords(through = this.oldestSegment ?? 0): readonly AcceptedRecord[] {
    return this.#groups.flatMap((group) => frontRecords(group, through));
  }

  /** Records that the needed records of all segments up to `from` were copied to the newest one. */
  move(from: number, to: number): void {
    for (const group of this.#groups) {
      const moved = frontRecords(group, from);
      this.#remove(group, moved.length);
      this.add(to, moved);
    }
  }

  /** Removes a group's oldest records. */
  #remove(group: GroupRecords, count: number): void {
    const { queue, values } = group;
    for (const { segment, length } of queue.splice(0, count)) {
      this.#count(group, segment, -(length + RECORD_HEAD_BYTES));
    }
    values.discardBefore(queue[0]?.position ?? values.end);
  }

  #count(group: GroupRecords, segment: number, bytes: number): void {
    group.bytes += bytes;
    const segmentBytes = this.segmentBytes(segment) + bytes;
    if (segmentBytes === 0) this.#segments.delete(segment);
    else this.#segments.set(segment, segmentBytes);
  }

  #of(group: GroupId): GroupRecords {
    // Groups can be created while the node runs.
    for (let id = this.#groups.length; id <= group; id += 1) {
      this.#groups.push({ id, queue: [], values: new ByteQueue(), bytes: 0, cut: 0 });
    }
    return present(this.#groups[group], "the group exists");
  }
}

/** Returns the longest prefix of the queue whose records all match. */
function front(
  { queue }: GroupRecords,
  matches: (needed: NeededRecord) => boolean,
): NeededRecord[] {
  const end = queue.findIndex((needed) => !matches(needed));
  return queue.slice(0, end === -1 ? queue.length : end);
}

/** Copies the records at the front of a group's queue that are in segments up to the given one. */
function frontRecords(group: GroupRecords, segment: number): AcceptedRecord[] {
  return front(group, (needed) => needed.segment <= segment).map(
    ({ index, ballot, position, length }) => ({
      group: group.id,
      index,
      ballot,
      value: group.values.read(position, length),
    }),
  );
}

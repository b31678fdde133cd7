/**
 * Tracks which log records are still needed, which segment holds each one, and how many bytes each group
 * retains.
 *
 * Each group's records form a queue in write order. Truncation removes records from the front and stops at
 * the first one beyond the truncation point, so a record written out of order waits for the next truncation.
 *
 * The index keeps the records themselves, so that a few records that pin an old segment can be copied to a
 * new one. This needs little extra memory, because the Paxos log already references the same values.
 */
import { present } from "../base/assert.ts";
import type { GroupId, Slot } from "../base/ids.ts";
import type { AcceptedRecord } from "../base/ports.ts";

/** Bytes that a record takes besides its value, roughly. */
const RECORD_HEAD_BYTES = 20;

interface NeededRecord {
  readonly record: AcceptedRecord;
  readonly segment: number;
}

interface GroupRecords {
  readonly queue: NeededRecord[];
  bytes: number;
  cut: Slot;
}

export class LogIndex {
  readonly #groups: GroupRecords[] = [];
  /** Segments with records that are still needed, oldest first, with the bytes of those. */
  readonly #segments = new Map<number, number>();

  /** Bytes of records that all groups need. */
  get totalBytes(): number {
    return this.#groups.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The oldest segment of which anything is needed, or null. */
  get oldestSegment(): number | null {
    for (const segment of this.#segments.keys()) return segment;
    return null;
  }

  /** Bytes of records that the group has not cut. */
  bytes(group: GroupId): number {
    return this.#of(group).bytes;
  }

  /** Bytes of records that are needed of a segment. */
  segmentBytes(segment: number): number {
    return this.#segments.get(segment) ?? 0;
  }

  /** Takes note of stored records. Segments never go down from call to call. */
  add(segment: number, records: readonly AcceptedRecord[]): void {
    for (const record of records) {
      const group = this.#of(record.group);
      if (record.slot <= group.cut) continue;
      group.queue.push({ record, segment });
      this.#count(group, segment, sizeOf(record));
    }
  }

  /** The group needs no record at or below `through` any more. */
  cut(id: GroupId, through: Slot): void {
    const group = this.#of(id);
    group.cut = Math.max(group.cut, through);
    this.#takeWhile(group, ({ record }) => record.slot <= group.cut);
  }

  /** Records of the oldest segment that are still needed, by group and in the order written. */
  oldestRecords(): readonly AcceptedRecord[] {
    const oldest = this.oldestSegment;
    return this.#groups.flatMap((group) =>
      front(group, ({ segment }) => segment === oldest).map(({ record }) => record),
    );
  }

  /** Records of the oldest segment that are still needed lie in the newest one now. */
  move(from: number, to: number): void {
    for (const group of this.#groups) {
      const moved = this.#takeWhile(group, ({ segment }) => segment === from);
      this.add(to, moved);
    }
  }

  #takeWhile(group: GroupRecords, matches: (needed: NeededRecord) => boolean): AcceptedRecord[] {
    const taken = front(group, matches);
    group.queue.splice(0, taken.length);
    for (const { record, segment } of taken) this.#count(group, segment, -sizeOf(record));
    return taken.map(({ record }) => record);
  }

  #count(group: GroupRecords, segment: number, bytes: number): void {
    group.bytes += bytes;
    const segmentBytes = this.segmentBytes(segment) + bytes;
    if (segmentBytes === 0) this.#segments.delete(segment);
    else this.#segments.set(segment, segmentBytes);
  }

  #of(group: GroupId): GroupRecords {
    // Groups are founded while the node runs.
    while (this.#groups.length <= group) this.#groups.push({ queue: [], bytes: 0, cut: 0 });
    return present(this.#groups[group], "the group exists");
  }
}

/** The records of a queue before the first that does not match. */
function front(
  { queue }: GroupRecords,
  matches: (needed: NeededRecord) => boolean,
): NeededRecord[] {
  const end = queue.findIndex((needed) => !matches(needed));
  return queue.slice(0, end === -1 ? queue.length : end);
}

function sizeOf(record: AcceptedRecord): number {
  return record.value.length + RECORD_HEAD_BYTES;
}

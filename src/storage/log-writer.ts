/**
 * Appends commits to the log, starts new segments and deletes obsolete ones.
 *
 * A failed commit is retried at the same position and overwrites all bytes of the failed attempt, so no
 * sequence number appears twice in the log.
 */
import { assert } from "../base/assert.ts";
import type { Ballot } from "../base/ids.ts";
import { LOG_CARRIED_BYTES_MAX } from "../base/limits.ts";
import type { Commit, PromiseRecord, Stored } from "../base/ports.ts";
import type { LogHead } from "./format.ts";
import type { RetainedRecords } from "./retained-records.ts";
import { SEGMENT_HEAD_BYTES, writeFrame, writeSegmentHead } from "./log-segment.ts";
import type { ExpectedSegment } from "./log-verifier.ts";
import type { Scan } from "./recovery.ts";
import type { SegmentFiles } from "./segment-files.ts";
import type { WorkThread } from "./work-thread.ts";

/** The log is compacted when it exceeds this multiple of its needed bytes, plus this many segments. */
const SLACK_FACTOR = 4;
const SLACK_SEGMENTS = 8;

/**
 * The oldest segment is also compacted if its needed records take at most the segment size divided by this. Deleting it
 * then frees far more space than the copies take.
 */
const CHEAP_PART = 16;

export interface LogWriterOptions {
  readonly thread: WorkThread;
  readonly files: SegmentFiles;
  /** Called after the first commit to a segment. */
  readonly onBegun: () => void;
}

export class LogWriter {
  readonly #thread: WorkThread;
  readonly #files: SegmentFiles;
  readonly #retained: RetainedRecords;
  readonly #seed: number;
  /** Each group's promised ballot, or 0. */
  readonly #promises: Ballot[];
  readonly #onBegun: () => void;
  /** The first sequence number in each non-empty segment, oldest segment first. */
  readonly #firstSequences: Map<number, number>;
  #firstSegment: number;
  #segment: number;
  /** The offset of the next frame, or 0 if the segment has no header yet. */
  #position: number;
  /** The sequence number of the last durable commit. */
  #sequence: number;
  /** Failed commits may have left bytes in the segment up to this offset. */
  #failedThrough = 0;
  /** The segment and the highest end offset of the writes that have been started in it. */
  readonly #started = { segment: 0, end: 0 };
  /** The segments up to this one must become obsolete, because it is damaged. */
  #damaged = 0;

  /** Continues the log that was read at startup. */
  constructor({ retained, seed, promises, logHead, logEnd }: Scan, options: LogWriterOptions) {
    this.#thread = options.thread;
    this.#files = options.files;
    this.#onBegun = options.onBegun;
    this.#retained = retained;
    this.#seed = seed;
    this.#promises = [...promises];
    this.#firstSequences = new Map(logEnd.firstSequences);
    this.#firstSegment = logHead.firstSegment;
    this.#segment = logEnd.segment;
    this.#position = logEnd.position > 0 ? logEnd.position : this.#startOf(logEnd.segment);
    this.#sequence = logEnd.lastSequence;
  }

  /** The sequence number of the last durable commit. */
  get sequence(): number {
    return this.#sequence;
  }

  /** The number of segments in use. */
  get segments(): number {
    return this.#segment - this.#firstSegment + 1;
  }

  /** The current extent of the log. */
  get head(): LogHead {
    const firstSegment = this.#firstSegment;
    const firstSequence = this.#firstSequences.get(firstSegment) ?? this.#sequence + 1;
    return { firstSegment, firstSequence, lastSequence: this.#sequence };
  }

  /** The extent of the log without its obsolete segments, or null if there are none. */
  get headWithoutOld(): LogHead | null {
    const firstSegment = Math.min(this.#retained.oldestSegment ?? this.#segment, this.#segment);
    const firstSequence = this.#firstSequences.get(firstSegment);
    if (firstSegment <= this.#firstSegment || firstSequence === undefined) return null;
    return { firstSegment, firstSequence, lastSequence: this.#sequence };
  }

  /** True while a damaged segment has promises or records that no later segment has. */
  get needsDamagedSegment(): boolean {
    const { firstSegment } = this.headWithoutOld ?? this.head;
    return firstSegment <= this.#damaged;
  }

  /** Makes the next commit start a new segment, with all promises and the needed records of the segments up to this one. */
  evacuate(segment: number): void {
    this.#damaged = Math.max(this.#damaged, segment);
  }

  /** Returns the contents that a segment must have, or null if it is neither part of the log nor preallocated. */
  expected(segment: number): ExpectedSegment | null {
    const first = this.#firstSequences.get(segment);
    if (first === undefined && (segment < this.#segment || !this.#files.isReady(segment)))
      return null;
    const next = this.#firstSequences.get(segment + 1) ?? this.#sequence + 1;
    const isClosed = segment < this.#segment;
    const writtenThrough = (): number => {
      if (isClosed || this.#started.segment < segment) return 0;
      return this.#started.segment === segment ? this.#started.end : Infinity;
    };
    return { segment, seed: this.#seed, frames: next - (first ?? next), writtenThrough };
  }

  /** Deletes the segments before the given extent, which must already be stored durably. */
  deleteBefore({ firstSegment }: LogHead): void {
    assert(firstSegment <= this.#segment, "the segment in use is kept");
    this.#firstSegment = firstSegment;
    for (const segment of this.#firstSequences.keys()) {
      if (segment < firstSegment) this.#firstSequences.delete(segment);
    }
    this.#files.deleteBelow(firstSegment);
  }

  /** Makes a commit durable. Only one commit may be in flight at a time. */
  write(commit: Commit, done: Stored): void {
    const { bytes } = this.#thread;
    this.#list(this.#segment, this.#position, commit);
    const evacuates = this.#damaged >= this.#firstSegment && this.needsDamagedSegment;
    const fits = !evacuates && this.#position + bytes.length <= this.#files.segmentBytes;
    const fresh = this.#position <= SEGMENT_HEAD_BYTES;
    if (fits || fresh || this.#failedThrough > this.#position) {
      this.#write(this.#segment, this.#position, { commit, carriedFrom: null }, done);
      return;
    }
    const segment = this.#segment + 1;
    const position = this.#startOf(segment);
    const carriedFrom = evacuates ? this.#damaged : this.#worthCarrying();
    const carried = carriedFrom === null ? [] : this.#retained.oldestRecords(carriedFrom);
    this.#list(segment, position, { ...commit, log: [...carried, ...commit.log] });
    this.#write(segment, position, { commit, carriedFrom }, done);
  }

  /** Returns the offset of the first write to a segment. Unless it was preallocated, that write includes the header. */
  #startOf(segment: number): number {
    return this.#files.isReady(segment) ? SEGMENT_HEAD_BYTES : 0;
  }

  #list(segment: number, position: number, commit: Commit): void {
    const { bytes } = this.#thread;
    const { log } = commit;
    // A segment's first frame repeats all promises, so that no old segment is needed for its promises.
    const first = position <= SEGMENT_HEAD_BYTES;
    const promises = first ? this.#inForce(commit.promises) : commit.promises;
    bytes.reset();
    if (position === 0) writeSegmentHead(bytes, segment);
    const place = { seed: this.#seed, segment, position: Math.max(position, SEGMENT_HEAD_BYTES) };
    writeFrame(bytes, place, { sequence: this.#sequence + 1, records: log, promises });
  }

  #write(
    segment: number,
    position: number,
    { commit, carriedFrom }: { readonly commit: Commit; readonly carriedFrom: number | null },
    done: Stored,
  ): void {
    const { bytes } = this.#thread;
    const end = position + bytes.length;
    while (position + bytes.length < this.#failedThrough) bytes.u8(0);
    this.#files.use(segment);
    this.#started.segment = segment;
    this.#started.end = Math.max(end, this.#failedThrough);
    this.#thread.write(
      (failure) => {
        if (failure !== null) {
          this.#begin(segment, position);
          this.#failedThrough = Math.max(this.#failedThrough, end);
          done(failure);
          return;
        }
        this.#begin(segment, end);
        this.#sequence += 1;
        if (!this.#firstSequences.has(segment)) {
          this.#firstSequences.set(segment, this.#sequence);
          this.#files.prepareNext();
          this.#onBegun();
        }
        for (const { group, ballot } of commit.promises) this.#promises[group] = ballot;
        if (carriedFrom !== null) this.#retained.move(carriedFrom, segment);
        this.#retained.add(segment, commit.log);
        done(null);
      },
      segment,
      position,
    );
  }

  #begin(segment: number, position: number): void {
    if (segment !== this.#segment) this.#failedThrough = 0;
    this.#segment = segment;
    this.#position = position;
  }

  /** Returns the current promise of each group, updated with `promises`. */
  #inForce(promises: readonly PromiseRecord[]): PromiseRecord[] {
    // The array may be sparse, because a new group can promise before a group with a lower ID does.
    const ballots = this.#promises.slice();
    for (const { group, ballot } of promises) ballots[group] = ballot;
    return ballots.flatMap((ballot, group) => (ballot === 0 ? [] : [{ group, ballot }]));
  }

  /**
   * Returns the oldest segment if its needed records should be copied forward so that it can be deleted, or else null.
   */
  #worthCarrying(): number | null {
    const oldest = this.#retained.oldestSegment;
    if (oldest === null || oldest === this.#segment) return null;
    const { segmentBytes } = this.#files;
    const slack = SLACK_FACTOR * this.#retained.totalBytes + SLACK_SEGMENTS * segmentBytes;
    const tooLong = this.segments * segmentBytes > slack;
    const cheapBytes = Math.min(LOG_CARRIED_BYTES_MAX, segmentBytes / CHEAP_PART);
    const cheap = this.#retained.segmentBytes(oldest) <= cheapBytes;
    return tooLong || cheap ? oldest : null;
  }
}

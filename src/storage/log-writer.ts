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
import type { LogIndex } from "./log-index.ts";
import { SEGMENT_HEAD_BYTES, writeFrame, writeSegmentHead } from "./log-segment.ts";
import type { Scan } from "./recovery.ts";
import type { SegmentFiles } from "./segment-files.ts";
import type { WorkThread } from "./work-thread.ts";

/** The log may be so many times what is needed of it, and some segments more, before it is tidied up. */
const SLACK_FACTOR = 4;
const SLACK_SEGMENTS = 8;

/**
 * Records of the oldest segment are written again, though the log is not too long, if they take at most a
 * segment's bytes divided by this: deleting the segment then frees far more than they take.
 */
const CHEAP_PART = 16;

export interface LogWriterOptions {
  readonly thread: WorkThread;
  readonly files: SegmentFiles;
  /** Called when a segment has got its first turn. */
  readonly onBegun: () => void;
}

export class LogWriter {
  readonly #thread: WorkThread;
  readonly #files: SegmentFiles;
  readonly #index: LogIndex;
  readonly #seed: number;
  /** By group; 0 where there is none. */
  readonly #promises: Ballot[];
  readonly #onBegun: () => void;
  /** The first sequence of each segment that has turns, oldest first. */
  readonly #firstSequences: Map<number, number>;
  #firstSegment: number;
  #segment: number;
  /** Where the next frame begins; 0 in a segment without a head. */
  #position: number;
  /** Of the last durable turn. */
  #sequence: number;
  /** Bytes of failed commits may lie in the segment before this position. */
  #failedThrough = 0;

  /** Goes on with the log that a start has read. */
  constructor({ index, seed, promises, logHead, logEnd }: Scan, options: LogWriterOptions) {
    this.#thread = options.thread;
    this.#files = options.files;
    this.#onBegun = options.onBegun;
    this.#index = index;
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

  /** How many segments hold the log. */
  get segments(): number {
    return this.#segment - this.#firstSegment + 1;
  }

  /** Segments and turns that the log must hold now. */
  get head(): LogHead {
    const firstSegment = this.#firstSegment;
    const firstSequence = this.#firstSequences.get(firstSegment) ?? this.#sequence + 1;
    return { firstSegment, firstSequence, lastSequence: this.#sequence };
  }

  /** The head once segments that nobody needs are deleted; null when all are needed. */
  get headWithoutOld(): LogHead | null {
    const firstSegment = Math.min(this.#index.oldestSegment ?? this.#segment, this.#segment);
    const firstSequence = this.#firstSequences.get(firstSegment);
    if (firstSegment <= this.#firstSegment || firstSequence === undefined) return null;
    return { firstSegment, firstSequence, lastSequence: this.#sequence };
  }

  /** Deletes the segments before a head that is durable. */
  deleteBefore({ firstSegment }: LogHead): void {
    assert(firstSegment <= this.#segment, "the segment in use is kept");
    this.#firstSegment = firstSegment;
    for (const segment of this.#firstSequences.keys()) {
      if (segment < firstSegment) this.#firstSequences.delete(segment);
    }
    this.#files.deleteBelow(firstSegment);
  }

  /** Makes a commit durable. One is in flight at a time. */
  write(commit: Commit, done: Stored): void {
    const { bytes } = this.#thread;
    this.#list(this.#segment, this.#position, commit);
    const fits = this.#position + bytes.length <= this.#files.segmentBytes;
    const fresh = this.#position <= SEGMENT_HEAD_BYTES;
    if (fits || fresh || this.#failedThrough > this.#position) {
      this.#write(this.#segment, this.#position, { commit, carriedFrom: null }, done);
      return;
    }
    const segment = this.#segment + 1;
    const position = this.#startOf(segment);
    const carriedFrom = this.#worthCarrying();
    const carried = carriedFrom === null ? [] : this.#index.oldestRecords();
    this.#list(segment, position, { ...commit, log: [...carried, ...commit.log] });
    this.#write(segment, position, { commit, carriedFrom }, done);
  }

  /** Where the first write to a segment begins: one that nobody prepared lacks its head. */
  #startOf(segment: number): number {
    return this.#files.isReady(segment) ? SEGMENT_HEAD_BYTES : 0;
  }

  #list(segment: number, position: number, commit: Commit): void {
    const { bytes } = this.#thread;
    const { log } = commit;
    // Nothing but records keeps an old segment, so that each segment has all promises in its first frame.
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
        if (carriedFrom !== null) this.#index.move(carriedFrom, segment);
        this.#index.add(segment, commit.log);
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

  /** All promises, with those that are about to be made. */
  #inForce(promises: readonly PromiseRecord[]): PromiseRecord[] {
    // A group that was founded later leaves a gap where one before it has promised nothing yet.
    const ballots = this.#promises.slice();
    for (const { group, ballot } of promises) ballots[group] = ballot;
    return ballots.flatMap((ballot, group) => (ballot === 0 ? [] : [{ group, ballot }]));
  }

  /** The oldest segment, when what is needed of it should be written again so that it can go. */
  #worthCarrying(): number | null {
    const oldest = this.#index.oldestSegment;
    if (oldest === null || oldest === this.#segment) return null;
    const { segmentBytes } = this.#files;
    const slack = SLACK_FACTOR * this.#index.totalBytes + SLACK_SEGMENTS * segmentBytes;
    const tooLong = this.segments * segmentBytes > slack;
    const cheapBytes = Math.min(LOG_CARRIED_BYTES_MAX, segmentBytes / CHEAP_PART);
    const cheap = this.#index.segmentBytes(oldest) <= cheapBytes;
    return tooLong || cheap ? oldest : null;
  }
}

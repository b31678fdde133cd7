/**
 * Preallocates the next log segment and deletes old segments, in Node's thread pool so that commits are not
 * delayed.
 */
import { renameSync } from "node:fs";
import { open, readdir, rm, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { ByteWriter } from "../base/encoding/bytes.ts";
import type { LogEnd } from "./log-reader.ts";
import { segmentName, segmentNumber, writeSegmentHead } from "./log-segment.ts";

/** Preallocation fsyncs after this many bytes, so that a commit never waits for a whole segment to be written. */
const STEP_BYTES = 1024 * 1024;

/**
 * The size of each write. Linux caches data in folios as large as the write, and each commit scans its whole folio.
 * With writes of 1 MB, that takes 3 µs of a commit's 43 µs.
 */
const CALL_BYTES = 128 * 1024;

/** The file name suffix of a segment that is being preallocated. */
const PREPARATION = ".new";

export class SegmentFiles {
  readonly segmentBytes: number;
  readonly #directory: string;
  /** The newest segment that is ready for use. */
  #ready: number;
  /** The highest segment in use. Only later segments may be preallocated. */
  #used: number;
  #work: Promise<void> = Promise.resolve();
  #closed = false;

  /** If the log's last segment has no commits, `rewriteLogEnd` has already deleted it. */
  constructor(directory: string, segmentBytes: number, end: LogEnd) {
    this.#directory = directory;
    this.segmentBytes = segmentBytes;
    this.#used = end.position === 0 ? end.segment - 1 : end.segment;
    this.#ready = end.position === 0 ? this.#used : end.preparedThrough;
  }

  /** True if the segment has been preallocated. */
  isReady(segment: number): boolean {
    return segment <= this.#ready;
  }

  /** Marks a segment as in use, which cancels its preallocation. */
  use(segment: number): void {
    this.#used = Math.max(this.#used, segment);
  }

  /**
   * Starts preallocating the next segment. If that fails, the segment is created on first use and grows with each
   * write.
   */
  prepareNext(): void {
    const segment = this.#used + 1;
    this.#then(() => this.#prepare(segment));
  }

  /** Preallocates a damaged segment again. Returns false if it is in use. */
  prepareAgain(segment: number): boolean {
    if (segment <= this.#used) return false;
    this.#ready = this.#used;
    this.prepareNext();
    return true;
  }

  /**
   * Starts deleting all segments before `segment`, and any partly preallocated ones. The next start retries failed
   * deletions.
   */
  deleteBelow(segment: number): void {
    this.#then(async () => {
      const names = (await readdir(this.#directory)).filter((name) => isLeftover(name, segment));
      for (const name of names) await rm(join(this.#directory, name), { force: true });
      if (names.length > 0) await this.#syncFolder();
    });
  }

  /** Resolves when all tasks queued so far have ended. */
  settled(): Promise<void> {
    return this.#work;
  }

  /** Cancels the queued tasks, and waits for the running one to stop. */
  close(): Promise<void> {
    this.#closed = true;
    return this.#work;
  }

  /** Runs tasks in order. Failures are ignored, because they cost only speed or disk space. */
  #then(task: () => Promise<void>): void {
    this.#work = this.#work.then(() => (this.#closed ? undefined : task())).catch(() => undefined);
  }

  async #prepare(segment: number): Promise<void> {
    if (!this.#wanted(segment)) return;
    const path = join(this.#directory, segmentName(segment) + PREPARATION);
    try {
      const file = await open(path, "w", 0o600);
      await this.#fill(file, segment).finally(() => file.close());
      // The check and the rename are synchronous, so a segment that is in use is never replaced.
      if (this.#wanted(segment)) {
        renameSync(path, join(this.#directory, segmentName(segment)));
        await this.#syncFolder();
        if (this.#wanted(segment)) this.#ready = segment;
        return;
      }
    } catch {
      // A disk without space for a whole segment may still have space for some commits.
    }
    await rm(path, { force: true });
  }

  async #fill(file: FileHandle, segment: number): Promise<void> {
    const head = new ByteWriter();
    writeSegmentHead(head, segment);
    const bytes = new Uint8Array(CALL_BYTES);
    bytes.set(head.written());
    for (let position = 0; position < this.segmentBytes;) {
      if (!this.#wanted(segment)) return;
      const length = Math.min(CALL_BYTES, this.segmentBytes - position);
      await file.write(bytes, 0, length, position);
      if (position === 0) bytes.fill(0);
      position += length;
      if (position % STEP_BYTES === 0) await file.datasync();
    }
    await file.datasync();
  }

  #wanted(segment: number): boolean {
    return !this.#closed && segment > this.#used && segment > this.#ready;
  }

  async #syncFolder(): Promise<void> {
    const folder = await open(this.#directory, "r");
    await folder.sync().finally(() => folder.close());
  }
}

function isLeftover(name: string, firstSegment: number): boolean {
  if (name.endsWith(PREPARATION)) return segmentNumber(name.slice(0, -PREPARATION.length)) !== null;
  return (segmentNumber(name) ?? Infinity) < firstSegment;
}

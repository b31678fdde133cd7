/**
 * Preallocates the next log segment and deletes old segments, in Node's thread pool so that commits are not
 * delayed.
 */
import { renameSync } from "node:fs";
import { open, readdir, rm, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { ByteWriter } from "../base/bytes.ts";
import type { LogEnd } from "./log-reader.ts";
import { segmentName, segmentNumber, writeSegmentHead } from "./log-segment.ts";

/** Zeros written and flushed at a time, so that commits do not queue behind all of a segment. */
const STEP_BYTES = 1024 * 1024;

/**
 * Bytes of a step that one call writes. Linux caches them in pieces as large as the call, and each commit
 * walks over all of the piece that it lies in: 3 µs of a commit's 43 with calls of a megabyte.
 */
const CALL_BYTES = 128 * 1024;

/** End of the name of a segment that is being prepared. */
const PREPARATION = ".new";

export class SegmentFiles {
  readonly segmentBytes: number;
  readonly #directory: string;
  /** The newest segment that is ready for use. */
  #ready: number;
  /** The highest segment in use: not to be prepared any more. */
  #used: number;
  #work: Promise<void> = Promise.resolve();
  #closed = false;

  /** A segment without a turn at the end of the log is not there: `rewriteLogEnd` has deleted it. */
  constructor(directory: string, segmentBytes: number, end: LogEnd) {
    this.#directory = directory;
    this.segmentBytes = segmentBytes;
    this.#used = end.position === 0 ? end.segment - 1 : end.segment;
    this.#ready = end.position === 0 ? this.#used : end.preparedThrough;
  }

  /** True when a segment is there, full of zeros behind its head. */
  isReady(segment: number): boolean {
    return segment <= this.#ready;
  }

  /** From now on the segment is written to and prepared no more. */
  use(segment: number): void {
    this.#used = Math.max(this.#used, segment);
  }

  /** Begins to prepare the segment after the one in use. Where that fails it is made when it is used, growing as it is written. */
  prepareNext(): void {
    const segment = this.#used + 1;
    this.#then(() => this.#prepare(segment));
  }

  /**
   * Begins to delete all segments below one, and what an interrupted preparation has left. What cannot be deleted
   * is left to the next start.
   */
  deleteBelow(segment: number): void {
    this.#then(async () => {
      const names = (await readdir(this.#directory)).filter((name) => isLeftover(name, segment));
      for (const name of names) await rm(join(this.#directory, name), { force: true });
      if (names.length > 0) await this.#syncFolder();
    });
  }

  /** Resolves when everything that was begun so far is over. */
  settled(): Promise<void> {
    return this.#work;
  }

  /** Stops what is under way. */
  close(): Promise<void> {
    this.#closed = true;
    return this.#work;
  }

  /** One thing after the other. A failure costs speed or space, never safety, so it is not reported. */
  #then(task: () => Promise<void>): void {
    this.#work = this.#work.then(() => (this.#closed ? undefined : task())).catch(() => undefined);
  }

  async #prepare(segment: number): Promise<void> {
    if (!this.#wanted(segment)) return;
    const path = join(this.#directory, segmentName(segment) + PREPARATION);
    try {
      const file = await open(path, "w", 0o600);
      await this.#fill(file, segment).finally(() => file.close());
      // Nothing can come in between: a segment in use must not be replaced.
      if (this.#wanted(segment)) {
        renameSync(path, join(this.#directory, segmentName(segment)));
        await this.#syncFolder();
        if (this.#wanted(segment)) this.#ready = segment;
        return;
      }
    } catch {
      // Without room for it there may still be room for a few turns.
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

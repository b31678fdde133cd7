/** Reads all log segments at startup, and finds the position at which writing continues. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LogHead } from "./format.ts";
import { readSegment, segmentName, segmentNumber, type FrameContent } from "./log-segment.ts";
import { corrupt } from "./open-error.ts";

/** The position at which writing continues. */
export interface LogEnd {
  /** The sequence number of the last commit, or 0. */
  readonly lastSequence: number;
  /** The segment for the next commit. Its file may not exist yet. */
  readonly segment: number;
  /** The offset of the next commit, or 0 if the segment has no commit yet. */
  readonly position: number;
  /** The bytes of the last commit, which end at `position`. */
  readonly lastWrite: Uint8Array;
  /** The last preallocated empty segment, or `segment` if there is none. */
  readonly preparedThrough: number;
  /** The first sequence number in each non-empty segment, oldest segment first. */
  readonly firstSequences: ReadonlyMap<number, number>;
}

export interface LogSource {
  readonly directory: string;
  readonly seed: number;
  readonly head: LogHead;
}

/**
 * Calls `visit` with every frame of the log, in order, without modifying any file. Throws `StorageOpenError` if written
 * data is missing or damaged.
 */
export function readLog(
  source: LogSource,
  visit: (segment: number, frame: FrameContent) => void,
): LogEnd {
  const { directory, head } = source;
  const firstSequences = new Map<number, number>();
  let nextSequence = head.firstSequence;
  let end = { segment: head.firstSegment, position: 0, lastWrite: new Uint8Array(0) };
  let preparedThrough = head.firstSegment;
  /** Set at an incomplete frame, and thrown if any data follows that frame. */
  let damage: Error | null = null;
  for (const segment of listSegments(source)) {
    const bytes = readFileSync(join(directory, segmentName(segment)));
    const sequence = nextSequence;
    const read = readSegment({ bytes, seed: source.seed, segment, sequence }, (frame) => {
      if (damage !== null) throw damage;
      if (!firstSequences.has(segment)) firstSequences.set(segment, frame.sequence);
      visit(segment, frame);
    });
    nextSequence = read.nextSequence;
    const { rest } = read;
    const hasCommits = firstSequences.has(segment);
    if (rest.kind !== "zeros") {
      if (damage !== null) throw damage;
      damage = corrupt(directory, `${segmentName(segment)}, byte ${read.position}`, rest.reason);
      if (rest.kind === "damaged") throw damage;
    }
    if (hasCommits || segment === head.firstSegment || rest.kind !== "zeros") {
      const position = hasCommits ? read.position : 0;
      // Keep a copy for the rewrite. Reading the file again could miss data that was only in the page cache.
      end = {
        segment,
        position,
        lastWrite: Uint8Array.from(bytes.subarray(read.lastWrite, position)),
      };
      preparedThrough = segment;
    } else if (read.position > 0 && preparedThrough === segment - 1) {
      preparedThrough = segment;
    }
  }
  const lastSequence = nextSequence - 1;
  if (lastSequence < head.lastSequence) {
    const place = `${segmentName(end.segment)}, byte ${end.position}`;
    throw corrupt(
      directory,
      place,
      `the log ends with write batch ${lastSequence}, but batch ${head.lastSequence} was written`,
    );
  }
  return { ...end, preparedThrough, lastSequence, firstSequences };
}

/** Returns the segment numbers from the first needed one on. Throws if a segment is missing. */
function listSegments({ directory, head }: LogSource): readonly number[] {
  const numbers = readdirSync(directory)
    .flatMap((name) => segmentNumber(name) ?? [])
    .filter((number) => number >= head.firstSegment)
    .sort((a, b) => a - b);
  numbers.forEach((number, place) => {
    const expected = head.firstSegment + place;
    if (number !== expected) throw corrupt(directory, segmentName(expected), "it is missing");
  });
  if (numbers.length === 0 && head.lastSequence > 0) {
    throw corrupt(directory, segmentName(head.firstSegment), "it is missing");
  }
  return numbers;
}

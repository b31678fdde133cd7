/** Reads all log segments at startup, and finds the position at which writing continues. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LogHead } from "./format.ts";
import { readSegment, segmentName, segmentNumber, type FrameContent } from "./log-segment.ts";
import { corrupt } from "./open-error.ts";

/** Where the log goes on. */
export interface LogEnd {
  /** Of the last turn, or 0. */
  readonly lastSequence: number;
  /** The segment that takes the next turn; it may not be there yet. */
  readonly segment: number;
  /** Where in it; 0 when the segment has no turn yet. */
  readonly position: number;
  /** The bytes before `position` that were written with the last turn. */
  readonly lastWrite: Uint8Array;
  /** The last segment that is there and blank behind its head, or `segment` itself. */
  readonly preparedThrough: number;
  /** The first sequence of each segment that has turns, oldest first. */
  readonly firstSequences: ReadonlyMap<number, number>;
}

export interface LogSource {
  readonly directory: string;
  readonly seed: number;
  readonly head: LogHead;
}

/**
 * Calls `visit` with every frame of the log, in order, and changes nothing. Throws the error that ends
 * a start where something that was written is missing or damaged.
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
  /** An unfinished frame was found: it is damage if anything but zeros comes after it. */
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
    const hasTurns = firstSequences.has(segment);
    if (rest.kind !== "zeros") {
      if (damage !== null) throw damage;
      damage = corrupt(directory, `${segmentName(segment)}, byte ${read.position}`, rest.reason);
      if (rest.kind === "damaged") throw damage;
    }
    if (hasTurns || segment === head.firstSegment || rest.kind !== "zeros") {
      const position = hasTurns ? read.position : 0;
      // A copy, since it is written again: the file may be read anew by then, from a disk that lacks it.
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

/** The segments from the first that is needed, without a gap. */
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

/** The checker for [H1], shared by the simulator and the conformance suite: every event is stored or in a counted gap. */
import type { SinkProgress } from "../../src/base/history-sink.ts";

/** The contents of a sink for one stream. */
export interface StreamContents {
  readonly sequences: readonly number[];
  /** Inclusive ranges. If an event reports a loss, its gap starts at that event's negated sequence number. */
  readonly gaps: readonly { readonly first: number; readonly last: number }[];
}

export interface Expected extends Pick<SinkProgress, "start" | "dropped"> {
  /** The sequence number of the newest event. */
  readonly sequence: number;
  /** The sequence numbers of the events that report a loss. */
  readonly notices: readonly number[];
  readonly mayRepeat: boolean;
}

/** Describes the first violation, or returns null. Call it once the sink has confirmed all events. */
export function findSilentLoss(
  { sequences, gaps }: StreamContents,
  expected: Expected,
): string | null {
  const stored = new Set(sequences);
  if (stored.size < sequences.length && !expected.mayRepeat) return "an event is stored twice";
  if (sequences.some((sequence) => sequence > expected.sequence)) return "an event is invented";
  let lost = 0;
  for (let sequence = expected.start + 1; sequence <= expected.sequence; sequence += 1) {
    if (stored.has(sequence)) continue;
    lost += 1;
    if (!gaps.some(({ first, last }) => first > 0 && first <= sequence && sequence <= last)) {
      return `event ${sequence} is neither stored nor in a gap`;
    }
  }
  for (const notice of expected.notices.filter((sequence) => stored.has(sequence))) {
    const gap = gaps.find(({ first }) => first === -notice);
    if (gap === undefined) return `the loss that event ${notice} reports has no gap`;
    lost += gap.last - gap.first + 1;
  }
  return lost > expected.dropped
    ? `${lost} events are lost, but ${expected.dropped} are counted`
    : null;
}

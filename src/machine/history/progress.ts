/**
 * The accounting of an outbox's sinks. Every event that has left the outbox and is above a sink's `confirmed` is counted
 * in that sink's `dropped` [H1].
 */
import type { SinkProgress } from "../../base/history-sink.ts";
import type { WallMillis } from "../../base/ids.ts";

export interface Progress {
  /** The last sequence number that has been trimmed or dropped. */
  readonly removed: number;
  readonly sinks: readonly SinkProgress[];
  /** Set while history is off: the last event that the former sinks had confirmed. */
  readonly resumeAfter?: number;
}

/** Returns a sink's progress with `count` more lost events. */
export function withLoss(sink: SinkProgress, count: number, lostMs: WallMillis): SinkProgress {
  if (count <= 0) return sink;
  return { ...sink, dropped: sink.dropped + count, lostMs };
}

/** Returns the last event that all sinks have confirmed. `sequence` is the newest event. */
export function confirmedByAll(sinks: readonly SinkProgress[], sequence: number): number {
  return Math.min(sequence, ...sinks.map(({ confirmed }) => confirmed));
}

/**
 * Returns the progress after a change of the sinks. A new name may be the corrected address of an existing sink, so it
 * starts at the oldest event that any sink still waits for.
 */
export function withSinks(
  old: Progress,
  names: readonly string[],
  { sequence, wallMs }: { readonly sequence: number; readonly wallMs: WallMillis },
): Omit<Progress, "removed"> {
  const start = old.resumeAfter ?? confirmedByAll(old.sinks, sequence);
  const sinks = names.map(
    (name) =>
      old.sinks.find((sink) => sink.name === name) ??
      withLoss({ name, start, confirmed: start, dropped: 0 }, old.removed - start, wallMs),
  );
  return sinks.length > 0 ? { sinks } : { sinks, resumeAfter: start };
}

/** Counts the events that only removed sinks were waiting for, and that no remaining sink receives. */
export function countOrphaned(
  before: readonly SinkProgress[],
  now: readonly SinkProgress[],
  sequence: number,
): number {
  const removed = before.filter((old) => !now.some(({ name }) => name === old.name));
  const coveredAfter = Math.min(sequence, ...now.map(({ start }) => start));
  return Math.max(0, coveredAfter - confirmedByAll(removed, sequence));
}

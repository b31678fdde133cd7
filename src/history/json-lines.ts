/**
 * Writes history as one JSON object per line.
 *
 * A file has no cursor that other nodes can read, so events that were written just before a crash or failover are
 * written again. Readers can remove such duplicates by `stream` and `sequence`.
 */
import { open } from "node:fs/promises";
import type { HistoryBatch, HistorySink, StreamProgress } from "../base/history-sink.ts";
import { eventDocument, gapDocument } from "./documents.ts";

/** Appends whole lines, and resolves once they are as durable as the destination allows. */
export type AppendLines = (lines: string) => Promise<void>;

export class JsonLinesSink implements HistorySink {
  readonly #append: AppendLines;
  readonly #cursors = new Map<string, number>();
  /** Batches of different streams are written one at a time, so that their lines do not interleave. */
  #idle: Promise<unknown> = Promise.resolve();

  constructor(append: AppendLines) {
    this.#append = append;
  }

  async cursor({ stream, confirmed }: StreamProgress): Promise<number> {
    await this.#idle;
    const cursor = Math.max(confirmed, this.#cursors.get(stream) ?? 0);
    this.#cursors.set(stream, cursor);
    return cursor;
  }

  async store(batch: HistoryBatch): Promise<number> {
    const stored = this.#idle.then(async () => this.#write(batch));
    this.#idle = stored.catch(() => undefined);
    return stored;
  }

  /** Old lines are left to the operator's log rotation. */
  async expire(): Promise<void> {}

  async close(): Promise<void> {
    await this.#idle;
  }

  async #write(batch: HistoryBatch): Promise<number> {
    const { stream, after, events } = batch;
    const cursor = this.#cursors.get(stream) ?? after;
    if (cursor !== after) return cursor;
    const gap = gapDocument(batch);
    let lines = gap === null ? "" : `${JSON.stringify(gap)}\n`;
    for (const event of events) lines += `${JSON.stringify(eventDocument(batch, event))}\n`;
    await this.#append(lines);
    const last = events.at(-1)?.sequence ?? after;
    this.#cursors.set(stream, last);
    return last;
  }
}

const NEWLINE = 0x0a;

/** Opens the file for each batch, so that it can be rotated by renaming it. */
export function appendToFile(path: string): AppendLines {
  return async (lines) => {
    const file = await open(path, "a+", 0o640);
    try {
      const { size } = await file.stat();
      const last = Buffer.of(NEWLINE);
      if (size > 0) await file.read(last, 0, 1, size - 1);
      // A crash or a full disk may have left an incomplete line, which must not swallow the next event.
      await file.appendFile(last[0] === NEWLINE ? lines : `\n${lines}`);
      await file.datasync();
    } finally {
      await file.close();
    }
  };
}

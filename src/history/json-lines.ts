/**
 * Writes history as one JSON object per line.
 *
 * A file has no cursor that other nodes can read, so events that were written just before a crash or failover are
 * written again. Readers can remove such duplicates by `stream` and `sequence`.
 */
import type { HistoryBatch, HistorySink, StreamProgress } from "../base/history-sink.ts";
import { eventDocument, gapDocument, lossDocument } from "./documents.ts";
import type { LineOutput } from "./line-output.ts";

export class JsonLinesSink implements HistorySink {
  readonly #output: LineOutput;
  readonly #cursors = new Map<string, number>();
  /** Batches of different streams are written one at a time, so that their lines do not interleave. */
  #idle: Promise<unknown> = Promise.resolve();

  constructor(output: LineOutput) {
    this.#output = output;
  }

  async cursor({ stream, confirmed }: StreamProgress): Promise<number> {
    await this.#idle;
    const cursor = Math.max(confirmed, this.#cursors.get(stream) ?? 0);
    this.#cursors.set(stream, cursor);
    return cursor;
  }

  async store(batch: HistoryBatch): Promise<number> {
    return this.#serially(async () => this.#write(batch));
  }

  /** Old lines are left to the operator's log rotation. This only checks that the destination can be opened. */
  async expire(): Promise<void> {
    await this.#serially(async () => this.#output.append(""));
  }

  async close(): Promise<void> {
    await this.#serially(async () => this.#output.close());
  }

  async #serially<Result>(task: () => Promise<Result>): Promise<Result> {
    const result = this.#idle.then(task);
    this.#idle = result.catch(() => undefined);
    return result;
  }

  async #write(batch: HistoryBatch): Promise<number> {
    const { stream, after, events } = batch;
    const cursor = this.#cursors.get(stream) ?? after;
    if (cursor !== after) return cursor;
    let lines = "";
    for (const gap of [gapDocument(batch), lossDocument(batch)]) {
      if (gap !== null) lines += `${JSON.stringify(gap)}\n`;
    }
    for (const event of events) lines += `${JSON.stringify(eventDocument(batch, event))}\n`;
    await this.#output.append(lines);
    const last = events.at(-1)?.sequence ?? after;
    this.#cursors.set(stream, last);
    return last;
  }
}

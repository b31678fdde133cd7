/** Decodes the chunks of an outbox into batches for the sinks. */
import { ByteReader } from "../../base/encoding/bytes.ts";
import type { HistoryBatch, HistoryClient, HistoryEvent } from "../../base/history-sink.ts";
import { HISTORY_BATCH_BYTES } from "../../base/limits.ts";
import type { Chunks } from "./chunks.ts";
import { readEvent } from "./event-bytes.ts";

export function readBatch(
  chunks: Chunks,
  stream: string,
  after: number,
  eventsMax: number,
): HistoryBatch | null {
  const { list } = chunks;
  const start = chunks.indexAfter(after);
  const cluster = list[start]?.cluster;
  if (cluster === undefined) return null;
  const events: HistoryEvent[] = [];
  const batch = { cluster, stream, after, events };
  const clients = new Map<string, HistoryClient>();
  let size = 0;
  for (let index = start; size < HISTORY_BATCH_BYTES; index += 1) {
    const chunk = list[index];
    if (chunk?.cluster !== cluster) break;
    const bytes = chunks.bytesOf(chunk);
    const reader = new ByteReader(bytes);
    size += bytes.length;
    for (let sequence = chunk.first; sequence <= chunk.last; sequence += 1) {
      const event = readEvent(reader, sequence, clients);
      if (sequence <= after) continue;
      if (event.untracked !== undefined && events.length > 0) return batch;
      if (events.push(event) >= eventsMax) return batch;
    }
  }
  return batch;
}

/**
 * The encoded events of an outbox, in chunks of one checkpoint row each. Only the newest chunk grows.
 *
 * Events are appended during an entry and may be rolled back. They get their rows when the entry ends.
 */
import { ByteWriter, latin1 } from "../../base/encoding/bytes.ts";
import type { Digest } from "../checks/digest.ts";
import { rowFormat } from "../checkpoint/row-fields.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { markOf, NOT_STORED } from "../checkpoint/row-ledger.ts";

export interface ChunkFields {
  readonly row: number;
  /** The sequence numbers of its first and last event. */
  readonly first: number;
  readonly last: number;
  /** The cluster in which the events happened. A split changes it. */
  readonly cluster: string;
  readonly isClosed: boolean;
}

export const HISTORY_ROW = rowFormat((fields, from: ChunkFields & { events: string }) => ({
  kind: "history" as const,
  row: fields.varint(from.row),
  first: fields.varint(from.first),
  last: fields.varint(from.last),
  isClosed: fields.flag(0, from.isClosed),
  cluster: fields.text(from.cluster),
  events: fields.text(from.events),
}));

export type HistoryRow = ReturnType<typeof HISTORY_ROW>;

export interface Chunk extends Omit<ChunkFields, "row" | "last" | "isClosed"> {
  /** The chunk's row ID. It is 0 until the log entry that created the chunk has been applied. */
  row: number;
  last: number;
  /** Null for the open chunk, whose bytes are in the writer. */
  bytes: Uint8Array | null;
  storedMark: number;
}

export class Chunks {
  /** The number of the newest event, even if it has been removed. */
  sequence = 0;
  readonly #rows: RowLedger;
  /** Oldest first. */
  #list: Chunk[] = [];
  #open: Chunk | null = null;
  readonly #writer = new ByteWriter();
  #closedBytes = 0;
  /** The sequence number from which chunks have changed since the last checkpoint. */
  #dirtyFrom = Infinity;
  /** The unchanged chunks that the next checkpoint must write again. */
  readonly #touched: Chunk[] = [];
  #undo = { sequence: 0, chunks: 0, length: 0, open: null as Chunk | null };

  constructor(rows: RowLedger) {
    this.#rows = rows;
  }

  get list(): readonly Chunk[] {
    return this.#list;
  }

  get bytes(): number {
    return this.#closedBytes + this.#writer.length;
  }

  /** Returns a chunk's encoded events. The result is valid until the chunks next change. */
  bytesOf(chunk: Chunk): Uint8Array {
    return chunk.bytes ?? this.#writer.written();
  }

  /** Numbers the next event, and returns the writer to which the caller must append it. */
  append(cluster: string, chunkBytes: number): ByteWriter {
    if (this.#writer.length >= chunkBytes) this.close();
    this.sequence += 1;
    if (this.#open === null) {
      const first = this.sequence;
      this.#open = { row: 0, first, last: first, cluster, bytes: null, storedMark: NOT_STORED };
      this.#list.push(this.#open);
    }
    this.#open.last = this.sequence;
    if (this.#open.first < this.#dirtyFrom) this.#dirtyFrom = this.#open.first;
    return this.#writer;
  }

  /** Makes the next event start a new chunk. */
  close(): void {
    if (this.#open === null) return;
    this.#open.bytes = this.#writer.take();
    this.#closedBytes += this.#writer.length;
    this.#dirtyFrom = Math.min(this.#dirtyFrom, this.#open.first);
    this.#writer.reset();
    this.#open = null;
  }

  beginUndo(): void {
    const undo = this.#undo;
    undo.sequence = this.sequence;
    undo.chunks = this.#list.length;
    undo.length = this.#writer.length;
    undo.open = this.#open;
  }

  undo(): void {
    const { sequence, chunks, length, open } = this.#undo;
    for (const { bytes } of this.#list.splice(chunks)) this.#closedBytes -= bytes?.length ?? 0;
    if (open !== null && open.bytes !== null) {
      this.#closedBytes -= open.bytes.length;
      this.#writer.reset();
      this.#writer.bytes(open.bytes);
      open.bytes = null;
    }
    this.#writer.cut(length);
    if (open !== null) open.last = sequence;
    this.#open = open;
    this.sequence = sequence;
  }

  /** Assigns row IDs to the chunks that the current log entry has created. */
  endEntry(): void {
    const list = this.#list;
    let index = list.length;
    while (index > 0 && list[index - 1]?.row === 0) index -= 1;
    for (; index < list.length; index += 1) (list[index] as Chunk).row = this.#rows.take();
  }

  /** Removes the oldest chunk. Never call it in a script or transaction. */
  shift(): void {
    const chunk = this.#list.shift();
    if (chunk === undefined) return;
    if (chunk.storedMark !== NOT_STORED) this.#rows.remove(chunk.row, chunk.storedMark);
    if (chunk.bytes !== null) this.#closedBytes -= chunk.bytes.length;
    else {
      this.#open = null;
      this.#writer.reset();
    }
  }

  /** Returns the index in {@link list} of the first chunk that has an event after `sequence`. */
  indexAfter(sequence: number): number {
    let [low, high] = [0, this.#list.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#list[middle] as Chunk).last > sequence) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  get dirtySize(): number {
    return this.#list.length - this.indexAfter(this.#dirtyFrom - 1);
  }

  /** Marks one chunk per step as changed, and yields its size. See `touch-rows.ts`. */
  *touchAll(): Generator<number, void, void> {
    for (let after = 0, end = this.sequence; after < end;) {
      const chunk = this.#list[this.indexAfter(after)];
      if (chunk === undefined) return;
      after = chunk.last;
      if (chunk.last < this.#dirtyFrom) this.#touched.push(chunk);
      yield chunk.bytes?.length ?? this.#writer.length;
    }
  }

  takeChanged(): HistoryRow[] {
    const dirty = this.#list.slice(this.indexAfter(this.#dirtyFrom - 1));
    const changed = [...this.#touched.splice(0), ...dirty].map((chunk) => {
      const row = this.#rowOf(chunk);
      const mark = markOfChunk(row);
      this.#rows.store(chunk.storedMark, mark);
      chunk.storedMark = mark;
      return row;
    });
    this.#dirtyFrom = Infinity;
    return changed;
  }

  /** Returns false if the row does not continue the previous one. */
  restoreRow(stored: HistoryRow): boolean {
    const { row, first, last, cluster, events } = stored;
    const storedMark = markOfChunk(stored);
    this.#rows.store(NOT_STORED, storedMark);
    if (this.#open !== null || (this.#list.length > 0 && first !== this.sequence + 1)) return false;
    const bytes = new Uint8Array(events.length);
    for (let at = 0; at < bytes.length; at += 1) bytes[at] = events.charCodeAt(at);
    const chunk: Chunk = { row, first, last, cluster, bytes: null, storedMark };
    this.#list.push(chunk);
    this.sequence = last;
    if (stored.isClosed) {
      chunk.bytes = bytes;
      this.#closedBytes += bytes.length;
    } else {
      this.#writer.bytes(bytes);
      this.#open = chunk;
    }
    return true;
  }

  digest(digest: Digest): void {
    for (const chunk of this.#list) this.digestChunk(digest, chunk);
  }

  digestChunk(digest: Digest, chunk: Chunk): void {
    const row = this.#rowOf(chunk);
    digest.addNumber(markOfChunk(row));
    digest.addString(row.cluster + row.events);
  }

  #rowOf(chunk: Chunk): HistoryRow {
    const { row, first, last, cluster } = chunk;
    const bytes = this.bytesOf(chunk);
    const events = latin1(bytes, 0, bytes.length);
    return { kind: "history", row, first, last, isClosed: chunk.bytes !== null, cluster, events };
  }
}

function markOfChunk({ row, first, last, isClosed }: ChunkFields): number {
  return markOf({ row, tokenCounter: last, deadlineMs: first, writtenMs: Number(isClosed) });
}

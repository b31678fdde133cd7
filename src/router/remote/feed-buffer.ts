/** The recent events of a local replica, from which other nodes read their feeds [F2]. */
import type { Millis, NodeId, LogIndex } from "../../base/ids.ts";
import { FEED_BATCH_BYTES, FEED_BUFFER_BYTES_MAX } from "../../base/limits.ts";
import type { GroupSummary } from "../../group/summary.ts";
import { startedIndex } from "../../group/summary.ts";
import type { Entry } from "../../machine/entry.ts";
import type { EventKind, GroupEvent } from "../../machine/events.ts";
import { event as eventField } from "../../wire/event-codec.ts";
import { feedEntry } from "../../wire/remote-codec.ts";
import type { FeedEntry, FeedOwnership } from "../../wire/remote-messages.ts";
import type { FeedFilter } from "./feed-filter.ts";
import { bucketsOf } from "./feed-filter.ts";

/** The estimated memory of a buffered event without its strings, and of an origin or a bound of a slot range. */
const EVENT_BYTES = 128;
const SMALL_BYTES = 16;

interface BufferedEntry {
  readonly index: LogIndex;
  readonly atMs: Millis;
  readonly events: readonly GroupEvent[];
  readonly origins: Entry["origins"];
  readonly ownership: FeedOwnership | null;
  readonly bytes: number;
  /** The name hashes by which each event is filtered. They are computed for the first subscriber. */
  buckets: readonly (readonly number[] | null)[] | null;
}

/** One run of a node that reads a feed. */
export interface FeedReader {
  readonly node: NodeId;
  readonly boot: number;
  readonly filter: FeedFilter;
}

export function feedOwnershipOf({ ownership, slots }: GroupSummary): FeedOwnership {
  const { version, versionBase } = ownership;
  return { version, versionBase, slots: slots.text };
}

export class FeedBuffer {
  /** The entries up to this log index are not in the buffer. */
  start: LogIndex;
  readonly summary: GroupSummary;
  /** For each buffered kind, the log index after which it is complete. */
  readonly #since = new Map<EventKind, LogIndex>();
  #entries: BufferedEntry[] = [];
  #bytes = 0;
  /** The events of the current entry so far, and their size. Readers receive only whole entries. */
  #open: GroupEvent[] = [];
  #openBytes = 0;
  #ownership: GroupSummary["ownership"];

  constructor(summary: GroupSummary, kinds: Iterable<EventKind>) {
    this.summary = summary;
    this.start = startedIndex(summary);
    this.#ownership = summary.ownership;
    for (const kind of kinds) this.startKind(kind);
  }

  startKind(kind: EventKind): void {
    this.#since.set(kind, startedIndex(this.summary));
  }

  stopKind(kind: EventKind): void {
    this.#since.delete(kind);
  }

  /** Returns the log index after which the buffer has all events of a kind. */
  since(kind: EventKind): LogIndex {
    return this.#since.get(kind) ?? startedIndex(this.summary);
  }

  /** Stores the slice that has just been applied. */
  append(all: readonly GroupEvent[], allOrigins: Entry["origins"], atMs: Millis): void {
    const { summary } = this;
    for (const event of all) {
      // The leader reports the end of other waits directly to the client's node.
      if (!this.#since.has(event.kind) || (event.kind === "wait-ended" && event.ticket === 0))
        continue;
      this.#openBytes += EVENT_BYTES + (eventField.size?.(event) ?? 0);
      // A larger entry is dropped below, and its readers receive a gap.
      if (this.#openBytes <= FEED_BUFFER_BYTES_MAX) this.#open.push(event);
    }
    if (summary.isMidEntry === true) return;
    const events = this.#open;
    const eventBytes = this.#openBytes;
    this.#open = [];
    this.#openBytes = 0;
    const origins = this.#since.has("keys-read") ? allOrigins : [];
    const { version, versionBase } = summary.ownership;
    // A restore or abandon raises the lock versions without moving any slot.
    const hasMoved =
      version !== this.#ownership.version || versionBase !== this.#ownership.versionBase;
    if (eventBytes + origins.length === 0 && !hasMoved) return;
    this.#ownership = summary.ownership;
    const ownership = hasMoved ? feedOwnershipOf(summary) : null;
    const bytes =
      EVENT_BYTES + eventBytes + SMALL_BYTES * origins.length + (ownership?.slots.length ?? 0);
    const index = summary.appliedIndex;
    this.#entries.push({ index, atMs, events, origins, ownership, bytes, buckets: null });
    this.#bytes += bytes;
    // Dropping a quarter at once avoids moving the array for every entry.
    if (this.#bytes > FEED_BUFFER_BYTES_MAX) {
      this.#dropWhile(() => this.#bytes > 0.75 * FEED_BUFFER_BYTES_MAX);
    }
  }

  dropOlderThan(ms: Millis): void {
    this.#dropWhile(({ atMs }) => atMs < ms);
  }

  /** Returns the reader's entries after a log index. They are complete up to the index `through`. */
  read(after: LogIndex, reader: FeedReader): { entries: FeedEntry[]; through: LogIndex } {
    const all = this.#entries;
    const entries: FeedEntry[] = [];
    let bytes = 0;
    for (const buffered of all.slice(all.findLastIndex(({ index }) => index <= after) + 1)) {
      const entry = select(buffered, reader);
      if (entry === null) continue;
      entries.push(entry);
      bytes += feedEntry.size(entry);
      if (bytes >= FEED_BATCH_BYTES) return { entries, through: entry.index };
    }
    return { entries, through: this.summary.appliedIndex };
  }

  #dropWhile(shouldDrop: (entry: BufferedEntry) => boolean): void {
    let count = 0;
    for (const entry of this.#entries) {
      if (!shouldDrop(entry)) break;
      this.#bytes -= entry.bytes;
      this.start = entry.index;
      count += 1;
    }
    if (count > 0) this.#entries = this.#entries.slice(count);
  }
}

/** Returns the part of an entry that the reader wants, or null if there is none. */
function select(entry: BufferedEntry, { node, boot, filter }: FeedReader): FeedEntry | null {
  const origins = filter.hasKind("keys-read")
    ? entry.origins
        .filter((origin) => origin.node === node && origin.boot === boot)
        .map(({ index, sequence }) => ({ index, sequence }))
    : [];
  const buckets = (entry.buckets ??= entry.events.map(bucketsOf));
  const events = entry.events.filter((event, at) =>
    // Only the node whose client has read the keys tracks them.
    event.kind === "keys-read"
      ? origins.some(({ index }) => index === event.operation)
      : filter.matches(event.kind, buckets[at] ?? null),
  );
  const { index, ownership } = entry;
  if (events.length + origins.length === 0 && ownership === null) return null;
  return { index, events, origins, ownership };
}

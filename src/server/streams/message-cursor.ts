/** A position in the events of every group. A subscriber has received all messages up to its cursor. */
import { ByteReader, ByteWriter } from "../../base/encoding/bytes.ts";
import type { GroupId, LogIndex } from "../../base/ids.ts";
import { GROUPS_MAX } from "../../base/limits.ts";
import type { MessageOrigin } from "../messages/subscriber.ts";

interface Place {
  readonly index: LogIndex;
  /** {@link WHOLE_ENTRY}, or the position of an event in the entry. */
  readonly position: number;
}

const WHOLE_ENTRY = Infinity;

/** The place of a group that a cursor does not list, because the group is newer. */
const START: Place = { index: 0, position: WHOLE_ENTRY };

export class MessageCursor {
  readonly #places = new Map<GroupId, Place>();

  /** Returns null if the bytes are malformed. */
  static decode(bytes: Uint8Array): MessageCursor | null {
    const reader = new ByteReader(bytes);
    const cursor = new MessageCursor();
    while (reader.remaining > 0) {
      const [group, index, position] = [reader.varint(), reader.varint(), reader.varint()];
      if (group >= GROUPS_MAX) return null;
      cursor.#places.set(group, { index, position: position === 0 ? WHOLE_ENTRY : position });
    }
    return reader.finished() ? cursor : null;
  }

  encode(): Uint8Array {
    const writer = new ByteWriter(16 * this.#places.size);
    for (const [group, { index, position }] of this.#places) {
      writer.varint(group);
      writer.varint(index);
      writer.varint(position === WHOLE_ENTRY ? 0 : position);
    }
    return writer.written();
  }

  includes(event: MessageOrigin): boolean {
    const { index, position } = this.#places.get(event.group) ?? START;
    return event.index < index || (event.index === index && event.position <= position);
  }

  includesAll(other: MessageCursor): boolean {
    for (const [group, place] of other.#places)
      if (!this.includes({ group, ...place })) return false;
    return true;
  }

  /** Moves the cursor to an event, unless it already includes it. Returns true if it has moved. */
  advance({ group, index, position }: MessageOrigin): boolean {
    if (this.includes({ group, index, position })) return false;
    this.#places.set(group, { index, position });
    return true;
  }

  advanceThroughEntry(group: GroupId, index: LogIndex): void {
    this.advance({ group, index, position: WHOLE_ENTRY });
  }

  advanceTo(other: MessageCursor): boolean {
    let hasMoved = false;
    for (const [group, place] of other.#places)
      hasMoved = this.advance({ group, ...place }) || hasMoved;
    return hasMoved;
  }
}

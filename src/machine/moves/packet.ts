/**
 * A packet: all rows of some key slots, on their way from one group to another. It is JSON, in the log of the group
 * that takes it and in the state of the one that sent it, and so is read for ever.
 */
import type { Millis } from "../../base/ids.ts";
import type { SlotBounds } from "../../base/key-slots.ts";
import type { RowFields, RowFormat } from "../row-fields.ts";
import type { StateRow } from "../state.ts";
import { ROW_FORMATS } from "../state.ts";

/** Rows that belong to keys, and the sessions that those belong to. */
export type PacketRow = Exclude<
  StateRow,
  {
    readonly kind:
      | "script"
      | "tenant-script"
      | "reply-window"
      | "element-answer"
      | "document"
      | "lost-session";
  }
>;

/** The state of the old group as the packet left: the new one goes on above it [M4]. */
export interface PacketHead {
  readonly slots: SlotBounds;
  /** Bytes that the rows count for the bound of the state. */
  readonly bytes: number;
  readonly nowMs: Millis;
  readonly nextRow: number;
  readonly tokenEpoch: number;
  readonly tokenCounter: number;
  /** Of LOCK.WATCH. */
  readonly lockVersion: number;
  /** How many groups are open. */
  readonly groups: number;
  /** See `leave`. */
  readonly tiedFor?: number | undefined;
  /** See `redlock-votes.ts`. Absent below its feature level. */
  readonly voteFence?: string | undefined;
  /** Names and fields, for a group that has had no slots and may have missed changes. */
  readonly tenants: readonly (readonly [string, readonly (readonly [string, string])[]])[];
}

export interface Packet extends PacketHead {
  readonly rows: readonly PacketRow[];
}

const FORMATS = ROW_FORMATS as unknown as Readonly<
  Record<PacketRow["kind"], RowFormat<never, PacketRow>>
>;

/** A row as a packet has it: its kind, then its fields in the order of its format. */
export function encodePacketRow(row: PacketRow): string {
  const values: unknown[] = [row.kind];
  FORMATS[row.kind](
    fieldsOf((value) => {
      values.push(value);
      return value;
    }),
    row,
  );
  return JSON.stringify(values);
}

/** `rows` are those of {@link encodePacketRow}, in any order. */
export function encodePacket(head: PacketHead, rows: readonly string[]): string {
  return `[${JSON.stringify(head)},[${rows.join(",")}]]`;
}

export function decodePacket(text: string): Packet {
  const [head, encoded] = JSON.parse(text) as readonly [PacketHead, readonly unknown[][]];
  let values: readonly unknown[] = [];
  let next = 0;
  const fields = fieldsOf(<T>() => values[next++] as T);
  const rows = encoded.map((row) => {
    values = row;
    next = 1;
    return FORMATS[row[0] as PacketRow["kind"]](fields, {} as never);
  });
  return { ...head, rows };
}

/** Fields that are all one value of JSON. */
function fieldsOf(take: <T>(value: T) => T): RowFields {
  const second = <T>(_how: unknown, value: T): T => take(value);
  return {
    varint: take,
    number: take,
    text: take,
    texts: take,
    db: take,
    node: take,
    optionalNode: take,
    word: second,
    flag: second,
    part: second,
    optionalPart: second,
    replies: second,
  };
}
